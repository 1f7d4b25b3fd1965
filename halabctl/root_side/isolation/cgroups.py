"""A cgroup subtree of the lab's own, on mixed (v1) and on pure v2 machines.

libvirt names a container's groups after the pid that it sees; two labs, each with a pid namespace,
would share them. So a lab host joins a subtree named after the lab, takes a cgroup namespace there
and mounts the hierarchies afresh: inside, the subtree is the root. Source: cgroups(7),
cgroup_namespaces(7).
"""

import fcntl
import os
import subprocess
from contextlib import suppress
from pathlib import Path

from halab.core.timeouts import eventually
from halab.host.cgroup_tree import ROOT, is_pure_v2, list_folders, list_hierarchies
from halabctl.root_side.isolation.limits import Limits

V2_CONTROLLERS = ("cpu", "memory", "pids")
LAUNCHER = Path("/usr/lib/libvirt/libvirt_lxc")
#: Processes and threads that a node may have at once; about 150 are usual.
MAX_NODE_PROCESSES = 2000
#: Takes the place of libvirt's launcher, and gives each node two groups of its own in v1
#: hierarchies that libvirt leaves alone. In systemd's ("never mkdir there": libvirt counts on
#: machined), all nodes' systemds would share one tree, prune each other's groups, and now and then
#: a service would fail with 219/CGROUP. In that of processes, the group has a limit.
LAUNCHER_WRAPPER = f"""\
#!/bin/sh
test "$1" = --name || exec {{real}} "$@"
for hierarchy in systemd pids; do
    group=/sys/fs/cgroup/$hierarchy/$2
    find "$group" -depth -type d -exec rmdir {{{{}}}} + 2>/dev/null
    mkdir -p "$group" && echo $$ > "$group/cgroup.procs" || exit
done
echo {MAX_NODE_PROCESSES} > "$group/pids.max" && exec {{real}} "$@"
"""


def join(lab: str) -> None:
    """Make the lab's subtree and move the calling process into it."""
    if is_pure_v2():
        # A process that starts meanwhile is in the group again, and the kernel then refuses.
        eventually(
            lambda: _delegate(ROOT),
            within="fact",
            retry=(OSError,),
            what=f"{ROOT} gives its controllers to the lab",
        )
    for folder in list_folders(lab):
        make_group(folder)
        (folder / "cgroup.procs").write_text(str(os.getpid()))


def enter(lab: str) -> None:
    """Move the calling process to the daemons of a lab that runs."""
    for folder in list_folders(lab):
        leaf = folder / "daemon"  # under v2 (`enter_namespace`)
        group = leaf if leaf.exists() else folder
        (group / "cgroup.procs").write_text(str(os.getpid()))


def apply_limits(lab: str, limits: Limits) -> None:
    """Set the limits for a whole running lab, with its nodes and its notebooks."""
    values = {
        "memory.max": limits.memory,  # v2
        "memory.limit_in_bytes": limits.memory,  # v1
        "pids.max": limits.processes,
    }
    for folder in list_folders(lab):
        for file, value in values.items():
            if (folder / file).exists():
                (folder / file).write_text(str(value))


def make_group(folder: Path) -> None:
    """Make a group that takes processes: a new v1 cpuset is empty, and takes none (cpuset(7))."""
    folder.mkdir(exist_ok=True)
    if folder.parent.name == "cpuset":
        for file in ("cpuset.cpus", "cpuset.mems"):
            (folder / file).write_text((folder.parent / file).read_text())


def enter_namespace(lab: str) -> None:
    """Enter a new cgroup namespace, in which the lab's subtree is the root. Call `join` first.

    A v2 group with processes cannot enable controllers for its children ("no internal processes").
    So this process goes on in a leaf, before it has a child: later nobody inside could move it.
    """
    os.unshare(0x2000000)  # CLONE_NEWCGROUP, which conda's Python lacks
    if is_pure_v2():
        (folder,) = list_folders(lab)
        leaf = folder / "daemon"
        leaf.mkdir(exist_ok=True)
        (leaf / "cgroup.procs").write_text(str(os.getpid()))
        _enable_controllers(folder)


def remount(limits: Limits) -> None:
    """Inside the lab host's mount and cgroup namespaces: make the subtree the whole tree.

    libvirt puts nodes into the group `machine`, which is made here. Of two nodes that start at
    once, one would make it. Where that node cannot finish, because the other's group is in there
    already, libvirt removes both (vircgroup.c, virCgroupMakeGroup).
    """
    v2, names = is_pure_v2(), [hierarchy.name for hierarchy in list_hierarchies()]
    _run("umount", "--recursive", "--lazy", str(ROOT))
    if v2:
        _run("mount", "-t", "cgroup2", "cgroup2", str(ROOT))
        machine = ROOT / "machine"
        machine.mkdir()
        if (machine / "pids.max").exists():  # one limit for all nodes
            (machine / "pids.max").write_text(str(limits.node_processes))
        return
    _run("mount", "-t", "tmpfs", "-o", "mode=755", "cgroup", str(ROOT))
    for name in names:
        (ROOT / name).mkdir()
        options = "none,name=systemd" if name == "systemd" else name
        _run("mount", "-t", "cgroup", "-o", options, "cgroup", str(ROOT / name))
        if name != "systemd":
            make_group(ROOT / name / "machine")


def separate_nodes(folder: Path) -> None:
    """Inside the lab host, on v1: give each node its own tree in systemd's hierarchy, and a limit.

    This holds for nodes that start from now on. `folder` (private to the lab host) takes the
    launcher and what stands in for it.
    """
    if not (ROOT / "systemd" / "cgroup.procs").exists():
        return
    real, wrapper = folder / "libvirt_lxc.real", folder / "libvirt_lxc"
    real.touch()
    wrapper.write_text(LAUNCHER_WRAPPER.format(real=real))
    wrapper.chmod(0o755)
    _run("mount", "--bind", str(LAUNCHER), str(real))
    _run("mount", "--bind", str(wrapper), str(LAUNCHER))


def remove(lab: str) -> None:
    """Remove the folders that a dead lab host left, deepest first; by name, only this lab's.

    Raises OSError while processes are in them. A suspended node dies only when thawed.
    """
    paths = []
    for folder in list_folders(lab):
        paths += [Path(path) for path, _, _ in os.walk(folder, topdown=False)]
    for path in paths:
        _thaw(path)
    for path in paths:
        path.rmdir()


def _thaw(folder: Path) -> None:
    """Let suspended processes run, under v1 or v2."""
    for file, word in (("freezer.state", "THAWED"), ("cgroup.freeze", "0")):
        if (folder / file).exists():
            (folder / file).write_text(word)


def _delegate(folder: Path) -> bool:
    """Let a group give its controllers to the groups in it. Returns True; raises OSError.

    In a container without systemd all processes are in the group that is the root there. A group
    with processes cannot do this ("no internal processes", cgroups(7)), so they move into a leaf.
    The machine's own root group is exempt from the rule; it is the one without a `cgroup.type`.
    """
    if (folder / "cgroup.type").exists():
        leaf = folder / "init"
        leaf.mkdir(exist_ok=True)
        # One lab at a time: with an old list, we would pull another lab out of its own group.
        with (folder / "cgroup.procs").open() as members:
            fcntl.flock(members, fcntl.LOCK_EX)
            for pid in members.read().split():
                with suppress(ProcessLookupError):  # it has just ended
                    (leaf / "cgroup.procs").write_text(pid)
    _enable_controllers(folder)
    return True


def _enable_controllers(folder: Path) -> None:
    """Enable controllers, one write each: one write for all fails when one is unavailable."""
    available = (folder / "cgroup.controllers").read_text().split()
    for name in V2_CONTROLLERS:
        if name in available:
            (folder / "cgroup.subtree_control").write_text(f"+{name}")


def _run(*argv: str) -> None:
    subprocess.run(argv, check=True)
