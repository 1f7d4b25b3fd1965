"""Make the student's side of a lab host (`halab.host.student_side`), and act on it as root."""

import fcntl
import os
import subprocess
from contextlib import suppress
from pathlib import Path

from halab.core.command import build_python_command
from halab.core.process import Process
from halab.core.timeouts import eventually
from halab.host.student_side import IPC, MOUNTS, USER, build_entry_prefix
from halab.host.user_ids import STUDENTS
from halabctl.root_side.isolation import idmap

#: What the side sees as /run/libvirt: the broker's filter, in place of libvirt's own socket.
FILTERED_LIBVIRT_FOLDER = Path("/run/halab/open")
#: The folders of Open vSwitch's daemons, which run on this side (ovs-vswitchd(8), "FILES").
SWITCH_FOLDERS = (Path("/run/openvswitch"), Path("/var/lib/openvswitch"))
SWITCH_DAEMONS = ("/usr/sbin/ovsdb-server", "/usr/sbin/ovs-vswitchd")
_NS_GET_USERNS = 0xB701  # ioctl_ns(2)


def enter_network() -> None:
    """Move this process into a new network that a new user namespace owns. Raises OSError."""
    with idmap.user_namespace(STUDENTS, "--net", owner=STUDENTS.outside) as inside:
        network = os.open(f"/proc/{inside}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    os.setns(network, os.CLONE_NEWNET)
    os.close(network)


def prepare(lab: Path) -> None:
    """Make the mounts of the side, and keep its namespaces open in this process.

    `lab` is the lab's folder. Raises OSError.
    """
    network = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    _move_descriptor(fcntl.ioctl(network, _NS_GET_USERNS), USER)
    os.close(network)
    command = ["unshare", "--mount", "--ipc", "--propagation=private"]
    command += build_python_command("halabctl.root_side.isolation.student_mounts", str(lab))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as mounts:
        assert mounts.stdout
        if not mounts.stdout.readline():
            raise OSError("the mounts of the student's side could not be made")
        for name, number in (("mnt", MOUNTS), ("ipc", IPC)):
            _move_descriptor(
                os.open(f"/proc/{mounts.pid}/ns/{name}", os.O_RDONLY | os.O_CLOEXEC), number
            )


def build_command(*argv: str) -> list[str]:
    """Return the command line with which the machine's root runs `argv` on the student's side."""
    supervisor = Process.from_pid(1).children[0]
    return [*build_entry_prefix(supervisor), *argv]


def end_orphans(*, switch: bool) -> None:
    """Kill what notebooks left running: this side's processes whose parents have ended.

    `switch`: the lab has an Open vSwitch, whose daemons are such processes too, and go on. For root
    on the machine's side. Raises DeadlinePassed when there are always new ones.
    """
    # Debian's are links (update-alternatives(1)).
    spared = {os.path.realpath(daemon) for daemon in SWITCH_DAEMONS if switch}
    eventually(
        lambda: not _kill_orphans(spared),
        within="fact",
        what="no program of a notebook is left over",
    )


def _kill_orphans(spared: set[str]) -> bool:
    """Kill the present orphans unless they run a `spared` program; return whether there were any.

    Their children then become orphans, so the caller must repeat this.
    """
    has_killed = False
    for pid in Process.from_pid(1).children:
        with suppress(OSError):
            process, folder = Process.from_pid(pid), Path("/proc", str(pid))
            # A process's folder belongs to its user. The student's side has a range of user ids.
            is_students = folder.stat().st_uid - STUDENTS.outside in range(STUDENTS.count)
            if is_students and process.alive and os.readlink(folder / "exe") not in spared:
                process.kill()
                has_killed = True
    return has_killed


def _move_descriptor(descriptor: int, number: int) -> None:
    """Give a descriptor this number; programs that we start do not inherit it."""
    os.dup2(descriptor, number, inheritable=False)
    os.close(descriptor)
