"""What this machine has and what it lacks for a lab."""

import os
import shutil
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import psutil

from halab.core.errors import MachineLacks
from halab.core.settings import Settings
from halab.host.lab_host import Host
from halab.lab.engines.domains import TRANSLATION_CACHE_MIB
from halabctl.machine import programs, sudo
from halabctl.root_side import inotify, permissions
from halabctl.root_side.images import accelerator
from halabctl.root_side.images.machine_disk import MachineImage
from halabctl.root_side.images.root_file_system import Image
from halabctl.root_side.isolation import cgroups
from halabctl.root_side.permissions import Permission
from halabctl.run.other_labs import read_free_memory

#: Group of programs (`halabctl.machine.programs`) -> the words with which a finding names it.
NEEDED_BY = {
    "always": "the programs that every lab calls",
    "nodes": "the programs that make nodes",
    "vm": "the programs for virtual machines",
    "openvswitch": "the programs of Open vSwitch",
    "uplink": "the program for the uplink",
}
#: Memory that QEMU takes for one machine, besides the machine's own memory and the code that it
#: translates, in MiB: devices and the screen (measured).
OVERHEAD = 128
#: Disk for the image and for what the nodes write, in MiB.
DISK = 2048
#: Memory for three containers and the notebooks, in MiB.
MEMORY = 2048
#: The least memory with which containers start, in MiB: for the lab host and a kernel, and for each
#: node. A lab of three nodes uses about 900 while it is graded (docs/speed.md).
LEAST = 512
PER_CONTAINER = 128
MIB = 2**20


@dataclass(frozen=True)
class Finding:
    """One thing that a lab needs: what it is, whether it is there, what was seen, and the fix."""

    what: str
    ok: bool
    seen: str
    fix: str = ""

    def json(self) -> dict:
        """The finding for `halab doctor --json`."""
        return asdict(self)


def examine(settings: Settings) -> list[Finding]:
    """All findings for a lab with these settings, in the order in which it needs the things."""
    findings = _basics(settings, ask_sudo=True)
    findings += _faults(settings)
    if not Host(settings).process:  # A lab that runs has its memory already.
        findings += _memory_of_machines(settings)
        findings += _memory(settings)
    findings += _disk(settings)
    findings += _image(settings)
    return findings


def require(settings: Settings) -> None:
    """Raise MachineLacks if something is missing that no lab can do without; name all of it."""
    _demand(_basics(settings))


def require_for_image(settings: Settings) -> None:
    """Raise MachineLacks if a program for building the image is missing, or the way to be root.

    An image can also be built where no lab can run, as in `docker build`.
    """
    _demand([*_privilege(), *_programs(settings)])


def require_memory(settings: Settings) -> None:
    """Raise MachineLacks if there is too little free memory for the nodes.

    Only for a lab that does not run: one that runs has its memory already.
    """
    _demand(_memory_of_machines(settings))
    if settings.capabilities.shares_kernel:
        _demand(list(_memory(settings, LEAST)))


def _basics(settings: Settings, *, ask_sudo: bool = False) -> list[Finding]:
    """What no lab can do without: privilege, programs, the kernel's features."""
    findings = [*_privilege(ask_sudo=ask_sudo), *_programs(settings)]
    findings += _kernel(settings)
    return findings


def _demand(findings: list[Finding]) -> None:
    missing = [finding for finding in findings if not finding.ok]
    if missing:
        lacks = "; ".join(f"{finding.what} (seen: {finding.seen})" for finding in missing)
        fixes = [finding.fix for finding in missing]
        raise MachineLacks(f"this machine lacks {lacks}", fix="\n  fix: ".join(fixes))


def _privilege(*, ask_sudo: bool = False) -> Iterator[Finding]:
    ok, seen, fix = False, "neither", "run halab as root, or install sudo"
    if os.geteuid() == 0:
        ok, seen = True, "root"
    elif shutil.which("sudo"):
        ok, seen = sudo.ask() if ask_sudo else (True, "sudo is installed")
        fix = "run halab as root, or with sudo; `make lab GUEST=1` needs neither"
    yield Finding("root or sudo", ok, seen, fix)


def _programs(settings: Settings) -> Iterator[Finding]:
    setup = "halab setup"
    if settings.engine != Settings.model_fields["engine"].default:
        setup = f"HALAB_ENGINE={settings.engine} {setup}"
    for group in programs.groups(settings):
        if group in NEEDED_BY:
            yield _found(NEEDED_BY[group], programs.needed_by(group), setup)
    name = settings.capabilities.libvirt_driver
    if not name:
        return
    library = f"*/libvirt/connection-driver/libvirt_driver_{name}.so"
    driver = next(Path("/usr/lib").glob(library), None)
    fix = f"{setup} (or: apt-get install libvirt-daemon-driver-{name})"
    yield Finding(f"libvirt's {name} driver", bool(driver), str(driver or "not found"), fix)


def _found(what: str, needed: dict[str, str], setup: str) -> Finding:
    """Whether all of these programs (name -> Debian package) are on this machine."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    missing = [name for name in needed if not shutil.which(name, path=path)]
    if not missing:
        return Finding(what, True, ", ".join(needed))
    packages = sorted({needed[name] for name in missing})
    fix = f"{setup} (or: apt-get install {' '.join(packages)})"
    return Finding(what, False, f"not found: {', '.join(missing)}", fix)


def _kernel(settings: Settings) -> Iterator[Finding]:
    if cgroups.is_pure_v2():
        layout = "v2"
    elif cgroups.list_hierarchies():
        layout = "v1"
    else:
        layout = "none"
    yield Finding("cgroups", layout != "none", layout, "mount the cgroup file systems")
    yield from map(_allowed, permissions.check_for_every_lab())
    if settings.capabilities.shares_kernel:
        yield from _containers()
        fit = inotify.count_fitting_labs(settings.nodes)
        yield Finding("inotify instances", fit > 0, f"enough for {fit} labs", inotify.RAISE_COMMAND)
        yield from map(_allowed, permissions.check_for_containers(settings.cache, settings.state))
    if settings.capabilities.boots_kernel:
        tun = Path("/dev/net/tun")
        seen = "there" if tun.exists() else "not there"
        yield Finding(str(tun), tun.exists(), seen, "modprobe tun")


def _allowed(permission: Permission) -> Finding:
    """The finding about a permission."""
    seen = permission.refused or "yes"
    return Finding(permission.what, not permission.refused, seen, permission.fix)


def _containers() -> Iterator[Finding]:
    """What containers need of the kernel."""
    limit = Path("/proc/sys/user/max_user_namespaces")
    allowed = limit.exists() and int(limit.read_text()) > 0
    yield Finding(
        "user namespaces",
        allowed,
        "allowed" if allowed else "not allowed",
        "sysctl -w user.max_user_namespaces=10000",
    )
    overlay = "overlay" in Path("/proc/filesystems").read_text() or _has_module("overlay")
    yield Finding(
        "the overlay file system",
        overlay,
        "yes" if overlay else "not in this kernel",
        "use a kernel with CONFIG_OVERLAY_FS",
    )
    major, minor = os.uname().release.split(".")[:2]
    yield Finding(
        "a kernel with idmapped mounts on overlay's lower layer (5.19)",
        (int(major), int(minor)) >= (5, 19),
        os.uname().release,
        _newer_kernel(),
    )


def _faults(settings: Settings) -> Iterator[Finding]:
    """What only the network faults of chapter 06 need. Only root can try it."""
    bridge = settings.capabilities.owns_network and settings.bridge_type == "linux"
    if bridge and os.geteuid() == 0:
        yield from map(_allowed, permissions.check_for_network_faults())


def _newer_kernel() -> str:
    """How to get another kernel on this machine. WSL and Docker Desktop bring their own."""
    release = os.uname().release
    if "microsoft" in release:
        return "run `wsl --update` in Windows, then `wsl --shutdown`"
    if "linuxkit" in release:
        return "update Docker Desktop"
    return "use a newer kernel"


def _has_module(name: str) -> bool:
    modules = Path("/lib/modules", os.uname().release)
    return any(modules.glob(f"**/{name}.ko*"))


def _memory_of_machines(settings: Settings) -> list[Finding]:
    """Whether all virtual machines fit into the memory that is free."""
    if not settings.capabilities.boots_kernel:
        return []
    each = settings.memory + OVERHEAD
    if _emulated(settings):
        each += TRANSLATION_CACHE_MIB
    need = settings.nodes * each
    free = psutil.virtual_memory().available // MIB
    what = f"{need} MiB of memory for {settings.nodes} machines"
    fix = "set fewer nodes, a smaller HALAB_MEMORY, or engine = lxc"
    return [Finding(what, free >= need, f"{free} MiB", fix)]


def _emulated(settings: Settings) -> bool:
    """Whether the machines will be emulated.

    Until `halab up` has tried KVM, this is a guess: they will, if there is no /dev/kvm.
    """
    if settings.accel != "auto":
        return settings.accel == "tcg"
    image = Image(settings)
    if image.built:
        known = accelerator.read_cached_answer(settings, MachineImage(image).folder / "vmlinuz")
        if known:
            return known.accel == "tcg"
    return not accelerator.KVM.exists()


def _disk(settings: Settings) -> Iterator[Finding]:
    if not settings.capabilities.makes_nodes:
        return
    for setting, folder in (("cache", settings.cache), ("state", settings.state)):
        existing = next(path for path in (folder, *folder.parents) if path.exists())
        free = shutil.disk_usage(existing).free // MIB
        yield Finding(
            f"{DISK} MiB free for {folder}",
            free >= DISK,
            f"{free} MiB",
            f"free some disk space, or set {setting} to another folder",
        )


def _memory(settings: Settings, wanted: int = MEMORY) -> Iterator[Finding]:
    """Whether `wanted` MiB are free, or more if so many nodes cannot start with that."""
    if not settings.capabilities.makes_nodes:
        return
    need = max(wanted, LEAST + settings.nodes * PER_CONTAINER)
    free = read_free_memory() // MIB
    fix = "close other programs, or stop another lab; in a container or in WSL, give it more memory"
    yield Finding(f"{need} MiB of memory", free >= need, f"{free} MiB", fix)


def _image(settings: Settings) -> Iterator[Finding]:
    if not settings.capabilities.makes_nodes:
        return
    image = Image(settings)
    there = image.built or image.packed.exists()
    yield Finding("the golden image", there, str(image), "halab image")
    if settings.capabilities.boots_kernel and image.built:
        disk = MachineImage(image)
        yield Finding("the golden image on a disk", disk.built, str(disk), "halab image")
        yield _accelerator(settings, disk)


def _accelerator(settings: Settings, disk: MachineImage) -> Finding:
    """What `halab up` found out about KVM. It is not tried here, because that needs root."""
    found = accelerator.read_cached_answer(settings, disk.folder / "vmlinuz")
    works = settings.accel != "kvm" or found is None or found.accel == "kvm"
    seen = str(found or "not tried yet; `halab up` tries it")
    if found and found.accel == "tcg":
        seen += f"; {accelerator.RETRY_ADVICE}"
    if settings.accel == "tcg":
        seen += ", set to tcg"
    fix = "set accel = auto; halab then emulates the machines"
    return Finding("an accelerator for machines", works, seen, fix)
