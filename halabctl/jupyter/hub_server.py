"""The server of one JupyterHub user: a lab, JupyterLab in it, and the proxy that asks the hub.

`halab.desk.hub_spawner` starts this program as root. The proxy runs as the user. It asks the hub
who has logged in with the browser, and admits only this user (`halabctl.jupyter.hub_proxy`). The
lab stops with the server, so that unused labs do not fill the memory. The next server resumes it.
"""

import os
import pwd
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread
from urllib.parse import urlsplit

from halab.core.command import build_python_command
from halab.core.errors import HalabError
from halab.core.locks import lock_or_refuse
from halab.core.paths import IN_CHECKOUT, WRITABLE
from halab.lab.lab import get_current_lab
from halabctl.jupyter import hub_account
from halabctl.jupyter.proxy import Hub, open_jupyterlab
from halabctl.root_side.isolation import cgroups
from halabctl.root_side.isolation.limits import compute_limits

#: The user's notebooks, in the home folder.
FOLDER = "ha-workbook"
#: Settings of all labs of the hub. Root must not read those of a user.
CONFIG = "/etc/halab.toml"


def main() -> int:
    """Serve until the hub ends this program. Returns the exit status."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    hub_variables = {
        name: value for name, value in os.environ.items() if name.startswith("JUPYTERHUB_")
    }
    user = pwd.getpwnam(hub_variables["JUPYTERHUB_USER"])
    url = hub_variables.get("JUPYTERHUB_PUBLIC_URL") or hub_variables["JUPYTERHUB_SERVICE_PREFIX"]
    for name in hub_variables:  # the user's key for the hub is not for notebooks
        del os.environ[name]
    # As if the user had called halab with sudo(8).
    os.environ |= {"SUDO_USER": user.pw_name, "SUDO_UID": str(user.pw_uid)}
    os.environ |= {"SUDO_GID": str(user.pw_gid), "HALAB_NAME": f"hub-{user.pw_uid}"}
    os.environ.setdefault("HALAB_CONFIG", CONFIG)

    with (
        lock_or_refuse(Path(f"/run/{os.environ['HALAB_NAME']}.lock"), "a server"),
        _reserve_port(hub_variables) as port,
    ):
        for shared in WRITABLE if IN_CHECKOUT else ():
            shared.mkdir(exist_ok=True)  # while it is root's, each lab gets its own
        try:
            return _serve(user, hub_variables, url, port)
        finally:
            # The hub repeats its signal if the end takes long.
            for number in (signal.SIGINT, signal.SIGTERM):
                signal.signal(number, signal.SIG_IGN)
            ending_command = (
                "stop" if get_current_lab().settings.capabilities.private_host else "down"
            )
            subprocess.run(
                build_python_command("halab", ending_command), stdin=subprocess.DEVNULL, check=False
            )


def _serve(
    user: pwd.struct_passwd, hub_variables: dict[str, str], url: str, port: socket.socket
) -> int:
    """Start the lab and JupyterLab, and the proxy when JupyterLab answers."""
    folder, host = Path(user.pw_dir, FOLDER), get_current_lab().host
    token = hub_account.read_token(user)
    if host.folder.exists() and not hub_account.is_lab_of_account(host, user, token, folder):
        name = hub_account.set_lab_aside(host)
        print(f"halab: the lab of an earlier account with this user id is now {name}", flush=True)
    subprocess.run(
        [*hub_account.make_user_prefix(user), "mkdir", "--parents", str(folder)], check=True
    )
    up = build_python_command("halab", "up", "--empty", "--work", str(folder))
    if code := subprocess.run(up, check=False).returncode:
        return code
    hub_account.record_token(host, token)
    settings = host.settings
    if memory := os.environ.get("MEM_LIMIT"):
        cgroups.apply_limits(settings.name, replace(compute_limits(settings), memory=int(memory)))
    with TemporaryDirectory(prefix="halab-hub-") as private, ExitStack() as stack:
        os.chmod(private, 0o711)  # it stays root's, and the socket in it will be the user's
        path = Path(private, "jupyterlab")

        def ready() -> None:
            port.close()  # now the proxy takes it
            stack.enter_context(_run_proxy(user, hub_variables, path))

        sockets_folder = settings.paths.desk
        return open_jupyterlab(
            folder, "student", None, sockets_folder, print, hub=Hub(path, url, ready)
        )


def _reserve_port(hub_variables: dict[str, str]) -> socket.socket:
    """Reserve the port that the hub will ask: other users of the machine could listen there."""
    address = urlsplit(hub_variables["JUPYTERHUB_SERVICE_URL"])
    reserved = socket.socket()
    reserved.bind((address.hostname, address.port))
    return reserved


@contextmanager
def _run_proxy(
    user: pwd.struct_passwd, hub_variables: dict[str, str], path: Path
) -> Iterator[None]:
    """Relay the hub's requests to a socket while the block runs.

    If the proxy ends, this program ends too.
    """
    command = [
        *hub_account.make_user_prefix(user),
        *build_python_command("halabctl.jupyter.hub_proxy", str(path)),
    ]
    env = {**os.environ, **hub_variables, "HOME": user.pw_dir}
    with subprocess.Popen(command, env=env, cwd=user.pw_dir) as process:

        def watch() -> None:
            process.wait()
            os.kill(os.getpid(), signal.SIGTERM)

        Thread(target=watch, daemon=True).start()
        try:
            yield
        finally:
            process.terminate()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except HalabError as error:
        print(f"halab: {error}", file=sys.stderr)
        sys.exit(error.exit_code)
    except KeyboardInterrupt:
        sys.exit(0)
