"""The course's variables for an interactive shell."""

import shlex

from halab.core.settings import Settings

#: Every login shell of a node reads this file.
PATH = "/etc/profile.d/halab.sh"


def render(settings: Settings) -> str:
    """Return the profile's text. It exports nothing, so no program inherits the variables."""
    return "".join(f"{name}={shlex.quote(str(value))}\n" for name, value in settings.names.items())
