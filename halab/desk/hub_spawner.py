"""For JupyterHub: each user gets JupyterLab in a separate lab.

In `jupyterhub_config.py`:

    c.JupyterHub.spawner_class = "halab.desk.hub_spawner.LabSpawner"
    c.JupyterHub.subdomain_host = "https://class.example.org"

The hub runs as root on the machine that holds the labs, and its users have accounts there.
"""

from collections.abc import Callable

from jupyterhub.spawner import LocalProcessSpawner
from tornado.web import HTTPError
from traitlets import Bool, default

from halab.core.command import build_python_command

SHARED_HOST_NAME_ERROR = (
    "all users of this hub share one host name, so a student's page could use a visitor's login; "
    "set c.JupyterHub.subdomain_host, or c.LabSpawner.users_trust_each_other = True"
)


class LabSpawner(LocalProcessSpawner):
    """Starts `hub_server` as root. Only the parts of it that need root keep that."""

    users_trust_each_other = Bool(
        False, config=True, help="Start servers although the hub has no `subdomain_host`."
    )

    async def start(self) -> tuple[str, int]:
        """Raise HTTPError, which the hub shows and logs, unless each user has a host name."""
        if not (self.user.settings.get("subdomain_host") or self.users_trust_each_other):
            raise HTTPError(500, SHARED_HOST_NAME_ERROR)
        return await super().start()

    @default("cmd")
    def _default_command(self) -> list[str]:
        return build_python_command("halabctl.jupyter.hub_server")

    @default("http_timeout")
    def _default_http_timeout(self) -> int:
        """Return how many seconds the hub waits for the page. A lab and JupyterLab start first."""
        return 300

    def get_args(self) -> list[str]:
        """Return no arguments, because those of the hub are meant for `jupyterhub-singleuser`."""
        return []

    def make_preexec_fn(self, name: str) -> Callable[[], None]:
        """Stay root, where LocalProcessSpawner becomes the user."""
        return lambda: None

    def user_env(self, env: dict[str, str]) -> dict[str, str]:
        """Do not add HOME: the program runs as root, and must not read the user's configuration."""
        return env
