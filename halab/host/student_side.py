"""The student's side of a lab host: a user namespace that owns the lab's network.

Root on this side may change the lab's network, as the chapters do, but is an ordinary user on the
machine (user_namespaces(7)). This side sees the lab host's processes, but has mounts of its own
(`halabctl.host.isolation.student_mounts`).
"""

from pathlib import Path

from halab._compat import split
from halab.core.paths import MARK as MARK
from halab.host._ids import STUDENTS

#: The home of the side's root.
HOME = "/run/home"
#: Descriptors of the supervisor that keep the side's namespaces: of users, mounts and IPC.
USER, MOUNTS, IPC = 10, 11, 12


def here() -> bool:
    """True in a process of the student's side."""
    mapping = Path("/proc/self/uid_map").read_text().split()
    return mapping[1:2] == [str(STUDENTS.outside)]


def entrance(supervisor: int) -> list[str]:
    """Options of nsenter(1) that lead to the side; `supervisor` is the process that prepared it.

    They stand for the options --mount and --ipc.
    """
    kept = f"/proc/{supervisor}/fd"
    return [f"--mount={kept}/{MOUNTS}", f"--ipc={kept}/{IPC}", f"--user={kept}/{USER}"]


split.add_old_names(__name__)
