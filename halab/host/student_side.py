"""The student's side of a lab host: a user namespace that owns the lab's network.

Root on this side may change the lab's network, as the chapters do, but is an ordinary user on the
machine (user_namespaces(7)). This side sees the lab host's processes, but has mounts of its own
(`halabctl.root_side.isolation.student_mounts`).
"""

import sys
from pathlib import Path

from halab.host.user_ids import STUDENTS

#: The home of the side's root.
HOME = "/run/home"
#: Descriptors of the supervisor that keep the side's namespaces: of users, mounts and IPC.
USER, MOUNTS, IPC = 10, 11, 12


def is_here() -> bool:
    """Tell whether this process runs on the student's side."""
    mapping = Path("/proc/self/uid_map").read_text().split()
    # The second word is the id that this namespace's root has on the machine.
    return mapping[1:2] == [str(STUDENTS.outside)]


def build_entry_prefix(supervisor: int, *options: str) -> list[str]:
    """Return the prefix that runs a command on the student's side of this supervisor's lab.

    `options` are those of nsenter(1) for the namespaces that both sides share.
    """
    descriptors = f"/proc/{supervisor}/fd"
    own_namespaces = [
        f"--mount={descriptors}/{MOUNTS}",
        f"--ipc={descriptors}/{IPC}",
        f"--user={descriptors}/{USER}",
    ]
    restricted = Path(__file__).with_name("restricted.py")
    return [sys.executable, "-I", "-S", str(restricted), "nsenter", *options, *own_namespaces, "--"]
