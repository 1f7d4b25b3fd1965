"""A stock Debian 13 in an emulated machine without a network, and its user, who has sudo.

The user types the commands in /srv/session, and then the machine powers off.
"""

import os
import platform
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from halabctl.file_trees import remove_tree
from install.guest import qemu
from install.guest.qemu import QEMU
from tests.install.debian import bootstrap

PACKAGES = (
    "linux-image-cloud-amd64 systemd-sysv udev dbus libpam-systemd kmod apparmor sudo git make"
).split()
PREPARE = """\
useradd --create-home --shell /bin/bash student
echo 'student ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/student
echo laptop > /etc/hostname
echo '127.0.0.1 localhost laptop' >> /etc/hosts
chown -R student: /srv/project.git
runuser -l student -c 'git clone /srv/project.git ha-workbook'
"""
UNIT = """\
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff
[Service]
Type=oneshot
ExecStart=runuser -l student -c 'sh -ex /srv/session'
StandardOutput=journal+console
"""
#: A login prompt would take the console from the session.
KERNEL_OPTIONS = (
    f"root=/dev/vda rw {qemu.KERNEL_OPTIONS} {qemu.EMULATED} "
    "systemd.unit=session.service systemd.mask=serial-getty@ttyS0.service"
)


@contextmanager
def room() -> Iterator[Path]:
    """Room for some GB. pytest would keep its own folder, which may also lie in memory."""
    if os.geteuid() != 0 or platform.machine() != "x86_64" or not shutil.which(QEMU):
        pytest.skip(f"needs root on amd64, and {QEMU}")
    made = Path(tempfile.mkdtemp(prefix="halab-laptop-", dir="/var/tmp"))
    made.chmod(0o755)  # apt downloads as a user of its own
    try:
        yield made
    finally:
        remove_tree(made)


def install(project: Path, root: Path, script: str) -> None:
    """Make the machine's file system with the user's checkout, and run a script there as root."""
    hooks = (
        "upload /etc/hosts /etc/hosts",  # it may name this machine's mirror
        f"copy-in {shlex.quote(str(project))} /srv",
        f'chroot "$1" sh -ec {shlex.quote(PREPARE + script)}',
    )
    bootstrap("trixie", root, PACKAGES, *hooks)
    (root / "etc/systemd/system/session.service").write_text(UNIT)


def boot(root: Path, disk: Path, console: Path, cpu: str = "Nehalem", cores: int = 2) -> None:
    """Copy a file system to a disk, and run a machine on it until it powers off."""
    subprocess.run(["mkfs.ext4", "-q", "-d", root, disk, "30G"], check=True)
    argv = qemu.machine(cpu=cpu, cores=cores)
    argv += ["-serial", f"file:{console}", "-drive", f"file={disk},if=virtio,format=raw"]
    argv += ["-kernel", f"{root}/vmlinuz", "-initrd", f"{root}/initrd.img"]
    subprocess.run([*argv, "-append", KERNEL_OPTIONS], stdin=subprocess.DEVNULL, check=True)


def read(disk: Path, name: str) -> str:
    """A file in the user's home folder; empty if it is missing."""
    return subprocess.check_output(["debugfs", "-R", f"cat /home/student/{name}", disk], text=True)
