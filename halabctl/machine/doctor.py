"""Find out what this machine has and lacks for a lab, for `halab doctor` and a lab's start."""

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
QEMU_OVERHEAD_MIB = 128
#: Disk for the image and for what the nodes write, in MiB.
DISK_MIB = 2048
#: Memory for three containers and the notebooks, in MiB.
RECOMMENDED_MEMORY_MIB = 2048
#: The least memory with which containers start, in MiB: for the lab host and a kernel, and for each
#: node. A lab of three nodes uses about 900 while it is graded (docs/speed.md).
BASE_MEMORY_MIB = 512
CONTAINER_MEMORY_MIB = 128
MIB = 2**20
#: The names of the findings about the images, which `halab up` builds if they are missing.
IMAGE, MACHINE_IMAGE = "the golden image", "the golden image on a disk"


@dataclass(frozen=True)
class Finding:
    """One thing that a lab needs: what it is, whether it is there, what was seen, and the fix."""

    what: str
    ok: bool
    seen: str
    fix: str = ""

    def json(self) -> dict:
        """Return the finding for `halab doctor --json`."""
        return asdict(self)


def examine(settings: Settings) -> list[Finding]:
    """Return all findings for a lab with these settings, in the order in which it needs them."""
    findings = _check_basics(settings, ask_sudo=True)
    findings += _check_network_faults(settings)
    if not Host(settings).process:  # A lab that runs has its memory already.
        findings += _check_memory_for_machines(settings)
        findings += _check_memory(settings)
    findings += _check_disk_space(settings)
    findings += _check_image(settings)
    return findings


def require(settings: Settings) -> None:
    """Raise MachineLacks if something is missing that no lab can do without; name all of it."""
    _require_all(_check_basics(settings))


def require_for_image(settings: Settings) -> None:
    """Raise MachineLacks if a program for building the image is missing, or the way to be root.

    An image can also be built where no lab can run, as in `docker build`.
    """
    _require_all([*_check_root_access(), *_check_programs(settings)])


def require_memory(settings: Settings) -> None:
    """Raise MachineLacks if there is too little free memory for the nodes.

    Only for a lab that does not run: one that runs has its memory already.
    """
    _require_all(_check_memory_for_machines(settings))
    if settings.capabilities.shares_kernel:
        _require_all(list(_check_memory(settings, BASE_MEMORY_MIB)))


def _check_basics(settings: Settings, *, ask_sudo: bool = False) -> list[Finding]:
    """Check what no lab can do without: root access, programs, and the kernel's features."""
    findings = [*_check_root_access(ask_sudo=ask_sudo), *_check_programs(settings)]
    findings += _check_kernel(settings)
    return findings


def _require_all(findings: list[Finding]) -> None:
    """Raise MachineLacks with each of these findings that is not ok."""
    missing = [finding for finding in findings if not finding.ok]
    if missing:
        lacks = "; ".join(f"{finding.what} (seen: {finding.seen})" for finding in missing)
        fixes = [finding.fix for finding in missing]
        raise MachineLacks(f"this machine lacks {lacks}", fix="\n       ".join(fixes))


def _check_root_access(*, ask_sudo: bool = False) -> Iterator[Finding]:
    ok, seen, fix = False, "neither", "run halab as root, or install sudo"
    if os.geteuid() == 0:
        ok, seen = True, "root"
    elif shutil.which("sudo"):
        ok, seen = sudo.probe() if ask_sudo else (True, "sudo is installed")
        fix = "run halab as root, or with sudo; `make lab GUEST=1` needs neither"
    yield Finding("root or sudo", ok, seen, fix)


def _check_programs(settings: Settings) -> Iterator[Finding]:
    setup = "halab setup"
    if settings.engine != Settings.model_fields["engine"].default:
        setup = f"HALAB_ENGINE={settings.engine} {setup}"
    for group in programs.list_groups(settings):
        if group in NEEDED_BY:
            yield _check_installed(NEEDED_BY[group], programs.find_needed_programs(group), setup)
    name = settings.capabilities.libvirt_driver
    if not name:
        return
    library = f"*/libvirt/connection-driver/libvirt_driver_{name}.so"
    driver = next(Path("/usr/lib").glob(library), None)
    fix = f"{setup} (or: apt-get install libvirt-daemon-driver-{name})"
    yield Finding(f"libvirt's {name} driver", bool(driver), str(driver or "not found"), fix)


def _check_installed(what: str, needed: dict[str, str], setup: str) -> Finding:
    """Check that all of these programs (name -> Debian package) are on this machine."""
    path = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    missing = [name for name in needed if not shutil.which(name, path=path)]
    if not missing:
        return Finding(what, True, ", ".join(needed))
    packages = sorted({needed[name] for name in missing})
    fix = f"{setup} (or: apt-get install {' '.join(packages)})"
    return Finding(what, False, f"not found: {', '.join(missing)}", fix)


def _check_kernel(settings: Settings) -> Iterator[Finding]:
    if cgroups.is_pure_v2():
        layout = "v2"
    elif cgroups.list_hierarchies():
        layout = "v1"
    else:
        layout = "none"
    yield Finding("cgroups", layout != "none", layout, "mount the cgroup file systems")
    yield from map(_convert_permission, permissions.check_for_every_lab())
    if settings.capabilities.shares_kernel:
        yield from _check_container_support()
        lab_count = inotify.count_fitting_labs(settings.nodes)
        yield Finding(
            "inotify instances",
            lab_count > 0,
            f"enough for {lab_count} labs",
            inotify.RAISE_COMMAND,
        )
        yield from map(
            _convert_permission, permissions.check_for_containers(settings.cache, settings.state)
        )
    if settings.capabilities.boots_kernel:
        tun = Path("/dev/net/tun")
        seen = "there" if tun.exists() else "not there"
        yield Finding(str(tun), tun.exists(), seen, "modprobe tun")


def _convert_permission(permission: Permission) -> Finding:
    """Return a finding that says whether the kernel grants this permission."""
    seen = permission.refused or "yes"
    return Finding(permission.what, not permission.refused, seen, permission.fix)


def _check_container_support() -> Iterator[Finding]:
    """Check what containers need of the kernel."""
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
        _explain_kernel_update(),
    )


def _check_network_faults(settings: Settings) -> Iterator[Finding]:
    """Check what only the network faults of chapter 06 need. Only root can try it."""
    bridge = settings.capabilities.owns_network and settings.bridge_type == "linux"
    if bridge and os.geteuid() == 0:
        yield from map(_convert_permission, permissions.check_for_network_faults())


def _explain_kernel_update() -> str:
    """Say how to get a newer kernel on this machine. WSL and Docker Desktop bring their own."""
    release = os.uname().release
    if "microsoft" in release:
        return "run `wsl --update` in Windows, then `wsl --shutdown`"
    if "linuxkit" in release:
        return "update Docker Desktop"
    return "use a newer kernel"


def _has_module(name: str) -> bool:
    modules = Path("/lib/modules", os.uname().release)
    return any(modules.glob(f"**/{name}.ko*"))


def _check_memory_for_machines(settings: Settings) -> list[Finding]:
    """Check that all virtual machines fit into the free memory."""
    if not settings.capabilities.boots_kernel:
        return []
    per_machine = settings.memory + QEMU_OVERHEAD_MIB
    if _will_be_emulated(settings):
        per_machine += TRANSLATION_CACHE_MIB
    need = settings.nodes * per_machine
    free = psutil.virtual_memory().available // MIB
    what = f"{need} MiB of memory for {settings.nodes} machines"
    fix = "set fewer nodes, a smaller HALAB_MEMORY, or engine = lxc"
    return [Finding(what, free >= need, f"{free} MiB", fix)]


def _will_be_emulated(settings: Settings) -> bool:
    """Tell whether the virtual machines will be emulated.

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


def _check_disk_space(settings: Settings) -> Iterator[Finding]:
    if not settings.capabilities.makes_nodes:
        return
    for setting, folder in (("cache", settings.cache), ("state", settings.state)):
        existing = next(path for path in (folder, *folder.parents) if path.exists())
        free = shutil.disk_usage(existing).free // MIB
        yield Finding(
            f"{DISK_MIB} MiB free for {folder}",
            free >= DISK_MIB,
            f"{free} MiB",
            f"free some disk space, or set {setting} to another folder",
        )


def _check_memory(settings: Settings, wanted: int = RECOMMENDED_MEMORY_MIB) -> Iterator[Finding]:
    """Check that `wanted` MiB are free, or more if the nodes cannot start with that."""
    if not settings.capabilities.makes_nodes:
        return
    need = max(wanted, BASE_MEMORY_MIB + settings.nodes * CONTAINER_MEMORY_MIB)
    free = read_free_memory() // MIB
    fix = "close other programs, or stop another lab; in a container or in WSL, give it more memory"
    yield Finding(f"{need} MiB of memory", free >= need, f"{free} MiB", fix)


def _check_image(settings: Settings) -> Iterator[Finding]:
    if not settings.capabilities.makes_nodes:
        return
    image = Image(settings)
    is_present = image.built or image.packed.exists()
    yield Finding(IMAGE, is_present, str(image), "halab image")
    if settings.capabilities.boots_kernel and image.built:
        disk = MachineImage(image)
        yield Finding(MACHINE_IMAGE, disk.built, str(disk), "halab image")
        yield _check_accelerator(settings, disk)


def _check_accelerator(settings: Settings, disk: MachineImage) -> Finding:
    """Report what `halab up` found out about KVM. Trying it here would need root."""
    probe = accelerator.read_cached_answer(settings, disk.folder / "vmlinuz")
    works = settings.accel != "kvm" or probe is None or probe.accel == "kvm"
    seen = str(probe or "not tried yet; `halab up` tries it")
    if probe and probe.accel == "tcg":
        seen += f"; {accelerator.RETRY_ADVICE}"
    if settings.accel == "tcg":
        seen += ", set to tcg"
    fix = "set accel = auto; halab then emulates the machines"
    return Finding("an accelerator for machines", works, seen, fix)
