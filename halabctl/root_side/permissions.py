"""Test whether this machine grants the permissions that a lab needs, for `halab doctor`.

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


def check_for_every_lab(status: Path = Path("/proc/self/status")) -> Iterator[Permission]:
    """Test what every lab host needs: capabilities, and control groups of its own."""
    fields = dict(line.split(":\t", 1) for line in status.read_text().splitlines())
    # The bounding set also says what sudo(8) can give.
    granted = int(fields["CapBnd"], 16)
    missing = [name for name, number in CAPABILITIES.items() if not granted >> number & 1]
    yield Permission(
        "root's capabilities",
        f"without {', '.join(missing)}" if missing else "",
        _advise_options(*(f"--cap-add {name}" for name in missing)),
    )
    cgroup_roots = [cgroups.ROOT] if cgroups.is_pure_v2() else cgroups.list_hierarchies()
    yield Permission(
        "control groups that root can change",
        "mounted read-only" if any(map(_is_read_only, cgroup_roots)) else "",
        _advise_options("--cgroupns host", "-v /sys/fs/cgroup:/sys/fs/cgroup:rw"),
    )


def check_for_containers(cache: Path, state: Path) -> Iterator[Permission]:
    """Test what containers need as nodes. The layers of their disks lie in these folders.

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
        _advise_options("--userns host"),
    )
    yield Permission(f"access to {FUSE}", _find_fuse_error(), _advise_on_fuse())
    yield Permission(
        "access to all devices",
        "the control group allows only some" if _has_device_limits() else "",
        _advise_options("--device-cgroup-rule 'a *:* rwm'"),
    )
    # A node mounts a /proc of its own. The kernel forbids that where parts of ours are hidden.
    hidden = Path("/proc/sys") in list_mounts_below(Path("/proc/sys"))
    yield Permission(
        "a complete /proc",
        "parts of it are hidden or read-only" if hidden else "",
        _advise_options("--security-opt systempaths=unconfined"),
    )
    if os.geteuid() == 0:
        yield from _check_mounts(cache, state)


def check_for_network_faults() -> Iterator[Permission]:
    """Test what chapters 06 and 07 need to drop packets with nft. Needs root."""
    commands = ["add table netdev x"]
    for hook in ("ingress", "egress"):
        chain = f"{{ type filter hook {hook} device lo priority 0; }}"
        commands.append(f"add chain netdev x on_{hook} {chain}")
    # The last line of nft's own error only underlines the command.
    refused = _try_command("unshare", "--net", "nft", "; ".join(commands))
    yield Permission(
        "nft's filters on a bridge",
        "nft cannot add a chain of the netdev family" if refused.endswith("^") else refused,
        "use a kernel with CONFIG_NF_TABLES_NETDEV, CONFIG_NETFILTER_INGRESS and "
        "CONFIG_NETFILTER_EGRESS (5.16 or later)",
    )


def _check_mounts(cache: Path, state: Path) -> Iterator[Permission]:
    """Test whether root may mount, and whether the folders can hold a node's disk."""
    refused = _try_command("unshare", "--mount", "mount", "-t", "tmpfs", "halab", "/tmp")
    options = ("--security-opt apparmor=unconfined", "--security-opt seccomp=unconfined")
    yield Permission("permission to mount", refused, _advise_options(*options))
    if refused:
        return
    yield Permission(
        "disks for containers",
        overlay_trial.find_mount_error(cache, state),
        "set HALAB_CACHE and HALAB_STATE to folders on a local disk; in a container, to folders on "
        "a volume, such as -v ha-workbook:/var/lib/halab",
    )


def _try_command(*command: str) -> str:
    """Run a command that should succeed. Returns the last line of its error, or nothing."""
    result = run_here(*command, timeout=10)
    return "" if result.ok else (result.stderr.strip().splitlines() or ["refused"])[-1]


def _find_fuse_error() -> str:
    """Return why FUSE cannot be opened; "" if it can, or if only root can."""
    try:
        os.close(os.open(FUSE, os.O_RDWR | os.O_CLOEXEC))
    except OSError as error:
        needs_root = isinstance(error, PermissionError) and os.geteuid() != 0
        return "" if needs_root else error.strerror or str(error)
    return ""


def _advise_on_fuse() -> str:
    return _advise_options(f"--device {FUSE}") if container.is_inside() else "modprobe fuse"


def _has_device_limits() -> bool:
    """Tell whether cgroup v1 denies some devices to us, and so to the nodes too."""
    allowed = cgroups.ROOT / "devices" / "devices.list"
    return allowed.exists() and not allowed.read_text().startswith("a ")


def _is_read_only(path: Path) -> bool:
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def _advise_options(*options: str) -> str:
    """Return the advice for a container that was started without these options."""
    return f"start the container with {' '.join(options)} (or with --privileged)"
