"""What a lab must be allowed to do here: each permission is tried where that is possible.

On a machine, root may do all of this. In a container each missing permission is an option of
`docker run`, and `--privileged` grants them all. docs/container.md has the whole list of options.
"""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from halab.core.command import run_here
from halab.host.user_ids import STUDENTS
from halabctl.file_trees import list_mounts_below
from halabctl.root_side import container, overlay_trial
from halabctl.root_side.isolation import cgroups

#: The capabilities that Docker does not grant by default and that a lab needs, with their numbers
#: (linux/capability.h). Namespaces and mounts need SYS_ADMIN, and the lab's network NET_ADMIN. Only
#: with SYS_PTRACE may a process enter another one's namespaces. libvirt tries reboot(2), and a node
#: can restart only if that works.
CAPABILITIES = {"NET_ADMIN": 12, "SYS_ADMIN": 21, "SYS_BOOT": 22, "SYS_PTRACE": 19}
#: libvirt shows each node its own memory through this device.
FUSE = Path("/dev/fuse")


@dataclass(frozen=True)
class Permission:
    """Something that a lab must be allowed to do. `refused` says what was seen, or is empty."""

    what: str
    refused: str
    fix: str


def for_every_lab(status: Path = Path("/proc/self/status")) -> Iterator[Permission]:
    """What every lab host needs: capabilities, and control groups of its own."""
    fields = dict(line.split(":\t", 1) for line in status.read_text().splitlines())
    # The bounding set also says what sudo(8) can give.
    granted = int(fields["CapBnd"], 16)
    missing = [name for name, number in CAPABILITIES.items() if not granted >> number & 1]
    yield Permission(
        "root's capabilities",
        f"without {', '.join(missing)}" if missing else "",
        _option(*(f"--cap-add {name}" for name in missing)),
    )
    tops = [cgroups.ROOT] if cgroups.is_pure_v2() else cgroups.list_hierarchies()
    yield Permission(
        "control groups that root can change",
        "mounted read-only" if any(map(_read_only, tops)) else "",
        _option("--cgroupns host", "-v /sys/fs/cgroup:/sys/fs/cgroup:rw"),
    )


def for_containers(cache: Path, state: Path) -> Iterator[Permission]:
    """What nodes need that are containers. The layers of their disks lie in these two folders.

    Only root can try to mount.
    """
    _, outside, count = Path("/proc/self/uid_map").read_text().split()[:3]
    yield Permission(
        "a root user that is not mapped to an ordinary user",
        f"root is mapped to user {outside}" if outside != "0" else "",
        "start the container as root, not rootless: sudo podman run …",
    )
    last = STUDENTS.outside + STUDENTS.count - 1
    yield Permission(
        "user ids for nodes and notebooks",
        f"the highest id is {int(count) - 1}, but halab needs {last}" if int(count) <= last else "",
        _option("--userns host"),
    )
    yield Permission(f"access to {FUSE}", _fuse(), _fuse_fix())
    yield Permission(
        "access to all devices",
        "the control group allows only some" if _devices_are_limited() else "",
        _option("--device-cgroup-rule 'a *:* rwm'"),
    )
    # A node mounts a /proc of its own. The kernel forbids that where parts of ours are hidden.
    hidden = Path("/proc/sys") in list_mounts_below(Path("/proc/sys"))
    yield Permission(
        "a complete /proc",
        "parts of it are hidden or read-only" if hidden else "",
        _option("--security-opt systempaths=unconfined"),
    )
    if os.geteuid() == 0:
        yield from _mounts(cache, state)


def for_network_faults() -> Iterator[Permission]:
    """What chapters 06 and 07 need to drop packets (`halab.host.packet_filter`). Needs root."""
    commands = ["add table netdev x"]
    for hook in ("ingress", "egress"):
        chain = f"{{ type filter hook {hook} device lo priority 0; }}"
        commands.append(f"add chain netdev x on_{hook} {chain}")
    # The last line of nft's own error only underlines the command.
    refused = _error("unshare", "--net", "nft", "; ".join(commands))
    yield Permission(
        "nft's filters on a bridge",
        "nft cannot add a chain of the netdev family" if refused.endswith("^") else refused,
        "use a kernel with CONFIG_NF_TABLES_NETDEV, CONFIG_NETFILTER_INGRESS and "
        "CONFIG_NETFILTER_EGRESS (5.16 or later)",
    )


def _mounts(cache: Path, state: Path) -> Iterator[Permission]:
    """Whether root may mount, and whether the folders can hold the layers of a node's disk."""
    refused = _error("unshare", "--mount", "mount", "-t", "tmpfs", "halab", "/tmp")
    options = ("--security-opt apparmor=unconfined", "--security-opt seccomp=unconfined")
    yield Permission("permission to mount", refused, _option(*options))
    if refused:
        return
    yield Permission(
        "disks for containers",
        overlay_trial.refused(cache, state),
        "set HALAB_CACHE and HALAB_STATE to folders on a local disk; in a container, to folders on "
        "a volume, such as -v ha-workbook:/var/lib/halab",
    )


def _error(*command: str) -> str:
    """Run a command that should succeed. Returns the last line of its error, or nothing."""
    done = run_here(*command, timeout=10)
    return "" if done.ok else (done.stderr.strip().splitlines() or ["refused"])[-1]


def _fuse() -> str:
    """Why FUSE cannot be opened; nothing if it can, or if only root can."""
    try:
        os.close(os.open(FUSE, os.O_RDWR | os.O_CLOEXEC))
    except OSError as error:
        by_mode = isinstance(error, PermissionError) and os.geteuid() != 0
        return "" if by_mode else error.strerror or str(error)
    return ""


def _fuse_fix() -> str:
    return _option(f"--device {FUSE}") if container.inside() else "modprobe fuse"


def _devices_are_limited() -> bool:
    """On cgroup v1: is this process's group kept from some devices? A node's group would be too."""
    allowed = cgroups.ROOT / "devices" / "devices.list"
    return allowed.exists() and not allowed.read_text().startswith("a ")


def _read_only(path: Path) -> bool:
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def _option(*options: str) -> str:
    """The fix for a container that was started without these options."""
    return f"start the container with {' '.join(options)} (or with --privileged)"
