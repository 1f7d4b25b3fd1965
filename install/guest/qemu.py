"""QEMU's command line."""

import os
import shutil
import subprocess
from pathlib import Path

from install.guest import CACHE, DATA, ROOT

QEMU = "qemu-system-x86_64"
#: With random addresses, QEMU would translate the code of every process anew.
EMULATED = "mitigations=off norandmaps init_on_alloc=0"
KERNEL_OPTIONS = "console=ttyS0 quiet panic=-1"


def machine(*, kvm: bool = False, cpu: str = "Nehalem", cores: int = 2) -> list[str]:
    """A machine without disk or network. NumPy does not start on QEMU's default processor."""
    argv = [QEMU, "-machine", "q35", "-nodefaults", "-display", "none", "-no-reboot"]
    argv += ["-accel", "kvm" if kvm else "tcg,thread=multi", "-cpu", "host" if kvm else cpu]
    if CACHE in Path(shutil.which(QEMU) or "/").parents:  # `install/guest/halab` has unpacked it
        for name in ("qemu", "seabios"):
            argv += ["-L", str(CACHE / "tools/usr/share" / name)]
    return [*argv, "-m", "4096", "-smp", str(cores)]


def may_use_kvm() -> bool:
    """Whether this user may open the device, which a container can forbid despite its mode."""
    try:
        os.close(os.open("/dev/kvm", os.O_RDWR))
    except OSError:
        return False
    return True


def kvm_boots() -> bool:
    """Whether the kernel gets as far as its missing disk. Nested KVM often opens, but hangs."""
    argv = [*machine(kvm=True), "-serial", "stdio", "-kernel", "kernel", "-append", KERNEL_OPTIONS]
    try:
        done = subprocess.run(
            argv, cwd=DATA, input=b"", capture_output=True, timeout=20, check=False
        )
    except subprocess.TimeoutExpired:
        return False
    return b"Unable to mount root" in done.stdout


def guest(ssh_port: int, *, kvm: bool) -> list[str]:
    """The lab's guest, to be started in DATA. QEMU follows no link in a shared folder."""
    argv = machine(kvm=kvm, cores=min(len(os.sched_getaffinity(0)), 4))
    options = KERNEL_OPTIONS if kvm else f"{KERNEL_OPTIONS} {EMULATED}"
    argv += ["-kernel", "kernel", "-initrd", "initrd", "-append", options, "-serial", "stdio"]
    argv += ["-drive", "file=disk,if=virtio,format=raw,discard=unmap,werror=stop"]
    argv += ["-netdev", f"user,id=net,ipv6=off,hostfwd=tcp:127.0.0.1:{ssh_port}-:22"]
    argv += ["-device", "virtio-net-pci,netdev=net,romfile="]
    for tag, folder, readonly in (
        ("source", ROOT, "on"),
        ("given", DATA / "given", "on"),
        ("work", ROOT / "work", "off"),
        ("runs", ROOT / "runs", "off"),
    ):
        path = str(folder).replace(",", ",,")
        share = f"local,path={path},mount_tag={tag},readonly={readonly}"
        argv += ["-virtfs", f"{share},security_model=none,multidevs=remap"]
    return argv
