"""Keep programs outside the lab host away from a lab that has a network of its own.

In the machine's network, the lab's addresses belong to other computers, or to nobody.
"""

import os
import shlex
import shutil
import sys
from contextlib import suppress
from ipaddress import IPv4Address
from pathlib import Path

lazy import psutil

from halab.core.errors import HostDown
from halab.core.paths import LAB_HOST_MARKER
from halab.core.settings import Settings, load


def require_lab_host(settings: Settings) -> None:
    """Raise HostDown if the lab has a network of its own, and this process is outside it."""
    if settings.capabilities.private_host and not LAB_HOST_MARKER.exists():
        raise make_outside_error()


def require_reachable(address: object) -> None:
    """Raise HostDown if this is an address of the lab, and this process is outside its network."""
    settings = load()
    if os.environ.get("HALAB_INSIDE") == settings.name:
        return  # we are inside, and `settings` may show the default engine instead of the lab's
    with suppress(ValueError):  # a name, so no address of the lab
        target = IPv4Address(str(address))
        if target in settings.subnet or target in settings.outside:
            require_lab_host(settings)


def make_outside_error() -> HostDown:
    """Return the error for a program outside the lab host, with a command to run it inside."""
    return HostDown(
        "this program does not run inside the lab host, so it cannot reach the nodes",
        fix=_advise_running_inside(_read_parent_command()),
    )


def find_halab_command() -> str:
    """Return what the user must type in a shell to call this installation of halab."""
    halab = str(Path(sys.executable).with_name("halab"))
    return "halab" if shutil.which("halab") == halab else shlex.quote(halab)


def _advise_running_inside(started_by: list[str]) -> str:
    """Advise how to run inside the lab host. `started_by` is our parent's command line."""
    names = [Path(word).name for word in started_by]
    if "papermill" in names:
        return shlex.join([*started_by, "--kernel=halab"])
    if "pytest" in names and {"--nbval", "--nbval-lax"}.intersection(names):
        words = [word for word in started_by if not word.endswith("-current-env")]
        return shlex.join([*words, "--nbval-kernel-name=halab"])
    in_notebook = 'in a notebook, choose the kernel "Python 3 (HA lab)"'
    return f"{in_notebook}; for another program, run {find_halab_command()} exec --up -- PROGRAM"


def _read_parent_command() -> list[str]:
    with suppress(psutil.Error):
        if parent := psutil.Process().parent():
            return parent.cmdline()
    return []
