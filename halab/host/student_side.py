"""The student's side of a lab host: a user namespace that owns the lab's network.

Root on this side may change the lab's network, as the chapters do, but is an ordinary user on the
machine (user_namespaces(7)). This side sees the lab host's processes, but has mounts of its own
(`halab.host.student_mounts`).
"""

import fcntl
import os
import subprocess
from contextlib import suppress
from pathlib import Path

from halab.core.command import python
from halab.core.paths import MARK as MARK
from halab.core.process import Process
from halab.core.timeouts import eventually
from halab.host import idmap, libc
from halab.host.idmap import STUDENTS

#: The home of the side's root.
HOME = "/run/home"
#: What the side sees as /run/libvirt: the socket for clients that may only look.
OPEN = Path("/run/halab/open")
#: The folders of Open vSwitch's daemons, which run on this side (ovs-vswitchd(8), "FILES").
SWITCH = (Path("/run/openvswitch"), Path("/var/lib/openvswitch"))
SWITCH_DAEMONS = ("/usr/sbin/ovsdb-server", "/usr/sbin/ovs-vswitchd")
#: Descriptors of the supervisor that keep the side's namespaces: of users, mounts and IPC.
USER, MOUNTS, IPC = 10, 11, 12

_NS_GET_USERNS = 0xB701  # ioctl_ns(2)
_KEYCTL = 250 if os.uname().machine == "x86_64" else 219  # asm/unistd.h
_JOIN_SESSION_KEYRING = 1  # linux/keyctl.h


def here() -> bool:
    """True in a process of the student's side."""
    mapping = Path("/proc/self/uid_map").read_text().split()
    return mapping[1:2] == [str(STUDENTS.outside)]


def enter_network() -> None:
    """Move this process into a new network that a new user namespace owns. Raises OSError."""
    with idmap.user_namespace(STUDENTS, "--net", owner=STUDENTS.outside) as inside:
        network = os.open(f"/proc/{inside}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    libc.setns(network, libc.CLONE_NEWNET)
    os.close(network)


def prepare(lab: Path) -> None:
    """Make the mounts of the side, and keep its namespaces open in this process.

    `lab` is the lab's folder. Raises OSError.
    """
    network = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    _keep(fcntl.ioctl(network, _NS_GET_USERNS), USER)
    os.close(network)
    command = ["unshare", "--mount", "--ipc", "--propagation=private"]
    command += python("halab.host.student_mounts", str(lab))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as mounts:
        assert mounts.stdout
        if not mounts.stdout.readline():
            raise OSError("the mounts of the student's side could not be made")
        for name, number in (("mnt", MOUNTS), ("ipc", IPC)):
            _keep(os.open(f"/proc/{mounts.pid}/ns/{name}", os.O_RDONLY | os.O_CLOEXEC), number)


def leave_keyring() -> None:
    """Give this process a new, empty session keyring, if the kernel has keyrings.

    Programs inherit the keyring, and could read the keys of whoever started them
    (session-keyring(7)).
    """
    with suppress(OSError):
        libc.syscall(_KEYCTL, _JOIN_SESSION_KEYRING, None)


def command(*argv: str) -> list[str]:
    """The command line that runs `argv` on this side; for root on the machine's side."""
    supervisor = Process.of(1).children[0]
    return ["nsenter", *entrance(supervisor), "--", *argv]


def entrance(supervisor: int) -> list[str]:
    """Options of nsenter(1) that lead to the side; `supervisor` is the process that prepared it.

    They stand for the options --mount and --ipc.
    """
    kept = f"/proc/{supervisor}/fd"
    return [f"--mount={kept}/{MOUNTS}", f"--ipc={kept}/{IPC}", f"--user={kept}/{USER}"]


def end_orphans(*, switch: bool) -> None:
    """Kill what notebooks left running: this side's processes whose parents have ended.

    `switch`: the lab has an Open vSwitch, whose daemons are such processes too, and go on. For root
    on the machine's side. Raises DeadlinePassed when there are always new ones.
    """
    # Debian's are links (update-alternatives(1)).
    spared = {os.path.realpath(daemon) for daemon in SWITCH_DAEMONS if switch}
    eventually(
        lambda: not _killed(spared), within="fact", what="no program of a notebook is left over"
    )


def _killed(spared: set[str]) -> bool:
    """Kill the orphans of this moment, but not these programs. False without any.

    Their children are the next ones.
    """
    found = False
    for pid in Process.of(1).children:
        with suppress(OSError):
            process, folder = Process.of(pid), Path("/proc", str(pid))
            theirs = folder.stat().st_uid - STUDENTS.outside in range(STUDENTS.count)
            if theirs and process.alive and os.readlink(folder / "exe") not in spared:
                process.kill()
                found = True
    return found


def _keep(descriptor: int, number: int) -> None:
    """Give a descriptor this number; programs that we start do not inherit it."""
    os.dup2(descriptor, number, inheritable=False)
    os.close(descriptor)
