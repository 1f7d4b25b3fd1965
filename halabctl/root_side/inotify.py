"""How many labs fit under the kernel's limit of inotify instances for each user (inotify(7))."""

import ctypes
import errno
import os
from contextlib import ExitStack
from pathlib import Path
from threading import Lock

from halab.core.errors import MachineLacks

LIMIT = Path("/proc/sys/fs/inotify/max_user_instances")
#: What systemd holds in a container. It counts as root's, because root owns the user namespace.
PER_NODE = 6
#: What labs leave to the machine's own services, which fail to start without an instance.
RESERVE = 16
RAISE_COMMAND = "sysctl -w fs.inotify.max_user_instances=1024"
#: Nodes start in parallel, and two counts at once would take each other's free instances.
_counting = Lock()


def count_fitting_labs(nodes: int) -> int:
    """Return how many labs with this number of containers fit under the limit."""
    return max(int(LIMIT.read_text()) - RESERVE, 0) // (PER_NODE * nodes)


def has_room_for(nodes: int) -> bool:
    """Tell whether so many more containers fit now, besides the reserve. Needs root.

    The kernel does not say how many instances are in use, so this takes them for a moment.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    with _counting, ExitStack() as taken:
        for _ in range(PER_NODE * nodes + RESERVE):
            instance = libc.inotify_init1(os.O_CLOEXEC)
            if instance < 0:
                return ctypes.get_errno() != errno.EMFILE
            taken.callback(os.close, instance)
    return True


def make_exhausted_error(what: str) -> MachineLacks:
    """Return the error for a lab or a node that cannot get enough instances."""
    return MachineLacks(
        f"too few inotify instances are free to start {what}: each node needs {PER_NODE}, "
        f"{RESERVE} must stay free for this machine, "
        f"and all labs share a limit of {int(LIMIT.read_text())}",
        fix=f"stop another lab, or run this as root on the machine: {RAISE_COMMAND}",
    )
