"""The machine image: the golden root file system on a disk that a virtual machine boots from.

It is made from the golden image by adding what only a machine with a kernel of its own needs, and
kept beside it under a digest of both. It takes no loop device and no mount: mmdebstrap adds the
packages to a copy, `mkfs.ext4 -d` writes the file system (mke2fs(8)), and qemu-img turns it into
qcow2. The kernel and its initramfs lie beside the disk, for direct kernel boot.
"""

import hashlib
import json
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from halab.core.errors import ImageError
from halab.core.files import read_text
from halabctl.file_trees import remove_tree
from halabctl.root_side.images.builder import build_once, run_mmdebstrap, write_policy
from halabctl.root_side.images.root_file_system import Image

#: udev names the disks and starts the getty of the serial console. The guest agent answers over a
#: virtual serial line, and not over the network. The cloud kernel has netem and the watchdog's
#: driver.
ADDED_PACKAGES = "linux-image-cloud-{arch},initramfs-tools,zstd,udev,kmod,qemu-guest-agent"
#: mmdebstrap replaces these files by this machine's, or empties them: the golden image's are put
#: back.
RESTORED_FILES = ("etc/hostname", "etc/hosts", "etc/machine-id")
#: Files that mmdebstrap or the recipe leaves behind: a node's own disk has them, or nobody needs
#: them.
LEFTOVER_FILES = ("etc/apt/sources.list", "etc/resolv.conf", "tmp/customize")
#: Size of the disk, as the machine sees it.
SIZE = "4G"
#: The files of a whole image.
PARTS = ("disk.qcow2", "vmlinuz", "initrd.img", "image.json")
#: Raise this for a change of the image that does not show in the recipe below.
VERSION = 2

#: The initramfs finds a virtio disk and a network card, and nothing else. A small one is quick to
#: unpack where every instruction is emulated (initramfs.conf(5)), and nobody waits for the card
#: later.
INITRAMFS = "MODULES=list\nCOMPRESS=zstd\n"
MODULES = "virtio_blk\nvirtio_net\nvirtio_pci\next4\n"
#: A machine's files come on a disk of their own, named by its serial number: a tar archive without
#: a file system. The initramfs unpacks it before the machine's init starts, and leaves a mark when
#: all of it is on the disk. A machine with the mark keeps its files as they are now. A machine that
#: lost its power before gets them again: a file that was only just written may come back empty
#: (ext4(5), delalloc).
IDENTITY = """\
#!/bin/sh
test "$1" != prereqs && test ! -e "$rootmnt/etc/.identity" || exit 0
chroot "$rootmnt" sh -c 'tar --extract --file=- --directory=/ && sync && touch /etc/.identity' \\
< /dev/disk/by-id/virtio-identity
"""
#: Modules that udev would load for a processor and a board, and that a node does not need.
BLACKLIST = """\
blacklist kvm_amd
blacklist kvm_intel
blacklist powernow_k8
blacklist pcspkr
blacklist psmouse
blacklist ahci
"""
#: Runs in the new root. It switches off systemd's work for a first boot, and mounts that no node
#: uses. Together they would take half a minute on an emulated machine.
CUSTOMIZE = """\
set -e
systemctl unmask systemd-modules-load.service
systemctl mask dev-hugepages.mount sys-fs-fuse-connections.mount sys-kernel-config.mount \\
run-lock.mount ifupdown-pre.service systemd-pstore.service systemd-random-seed.service \\
systemd-journal-flush.service 2>/dev/null
rm -rf /var/log/apt /var/log/*.log /var/lib/apt/lists/*
touch /etc/.updated /var/.updated
"""
#: systemd gives a device or a service 90 s to appear. On a busy machine that is too short for an
#: emulated node: its serial console was left without a login (systemd-system.conf(5)).
TIMEOUTS = "[Manager]\nDefaultDeviceTimeoutSec=15min\nDefaultTimeoutStartSec=15min\n"
#: Written into the tree before the packages come: path -> text.
FILES = {
    "etc/initramfs-tools/conf.d/halab": INITRAMFS,
    "etc/initramfs-tools/scripts/local-bottom/identity": IDENTITY,
    "usr/share/initramfs-tools/modules.d/halab": MODULES,
    "etc/modprobe.d/halab.conf": BLACKLIST,
    "etc/systemd/system.conf.d/timeouts.conf": TIMEOUTS,
}
#: How the disk's file system is made from a tree, on an empty file (mke2fs(8)).
MKFS = "mkfs.ext4 -q -F -L root -m 0 -E lazy_itable_init=0,lazy_journal_init=0"


@dataclass(frozen=True)
class MachineImage:
    """The disk, kernel and initramfs made from a golden image that is built."""

    golden: Image

    def __repr__(self) -> str:
        state = "built" if self.built else "not built"
        return f"<machine image {self.golden.settings.release} {self.digest}: {state}>"

    @cached_property
    def digest(self) -> str:
        """Twelve hexadecimal digits of the SHA-256 of recipe and golden image's contents."""
        recipe = json.dumps([VERSION, self.golden.contents, ADDED_PACKAGES, FILES, CUSTOMIZE, SIZE])
        return hashlib.sha256(recipe.encode()).hexdigest()[:12]

    @property
    def folder(self) -> Path:
        """Where the image is kept, whether it is built or not."""
        settings = self.golden.settings
        return settings.cache / f"{settings.release}-vm-{self.digest}"

    @property
    def built(self) -> bool:
        """True only for a whole image: the folder is renamed into place as the last step."""
        return self.golden.built and all((self.folder / part).is_file() for part in PARTS)

    @property
    def about(self) -> dict:
        """The content of `image.json`: release, digest, kernel version, and build seconds."""
        return json.loads(read_text(self.folder / "image.json"))

    def build(self, line: Callable[[str], None] = lambda text: None) -> None:
        """Build the image if it is not there. `line` gets each step.

        Needs root and the golden image. Raises ImageError."""
        if self.built:
            return

        def build(work: Path, lock_fd: int) -> None:
            self._build(work, lock_fd, line)

        build_once(self.golden.settings.cache, line, lambda: self.built, build)

    def _build(self, work: Path, lock_fd: int, line: Callable[[str], None]) -> None:
        start = time.monotonic()
        release = self.golden.settings.release
        tree, output = work / "tree", work / "made"
        line("I: copying the golden image")
        self._copy(tree)
        self._add_packages(work, tree, lock_fd, line)
        self._restore(tree)
        line("I: writing the disk")
        kernel = self._write(work, tree)
        about = {
            "release": release,
            "digest": self.digest,
            "kernel": kernel,
            "seconds": round(time.monotonic() - start),
        }
        (output / "image.json").write_text(json.dumps(about))
        for path in output.iterdir():  # QEMU runs as a user of its own
            path.chmod(0o644)
        remove_tree(self.folder)
        output.rename(self.folder)
        line("I: the machine image is complete")

    def _copy(self, tree: Path) -> None:
        """Copy the golden root without its devices, which mmdebstrap does not expect."""
        tree.mkdir()
        _run(f"tar -C {self.golden.rootfs} --exclude='./dev/*' -cf - . | tar -C {tree} -xpf -")
        for path, text in FILES.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_text(text)
            (tree / path).chmod(0o755 if text.startswith("#!") else 0o644)

    def _add_packages(
        self, work: Path, tree: Path, lock_fd: int, line: Callable[[str], None]
    ) -> None:
        settings = self.golden.settings
        script = work / "customize"
        script.write_text(CUSTOMIZE)
        argv = [
            "--variant=custom",
            "--skip=check/empty",
            f"--include={ADDED_PACKAGES.format(arch=_read_architecture())}",
            "--customize-hook=copy-in %s /tmp" % script,
            '--customize-hook=chroot "$1" sh /tmp/customize',
            settings.release,
            str(tree),
        ]
        run_mmdebstrap(*argv, lock_fd=lock_fd, line=line, mirror=settings.mirror)

    def _restore(self, tree: Path) -> None:
        """Put the golden image's own files back, and remove what is left behind."""
        for path in RESTORED_FILES:
            shutil.copy2(self.golden.rootfs / path, tree / path)
        for path in LEFTOVER_FILES:
            (tree / path).unlink(missing_ok=True)
        write_policy(tree)

    def _write(self, work: Path, tree: Path) -> str:
        """Write disk, kernel and initramfs to `work/made`; return the kernel's version."""
        kernel = next((tree / "boot").glob("vmlinuz-*")).name.removeprefix("vmlinuz-")
        output = work / "made"
        output.mkdir(mode=0o755)
        shutil.move(tree / "boot" / f"vmlinuz-{kernel}", output / "vmlinuz")
        shutil.move(tree / "boot" / f"initrd.img-{kernel}", output / "initrd.img")
        raw = work / "raw"
        _run(f"truncate -s {SIZE} {raw}")
        _run(f"{MKFS} -d {tree} {raw}")
        _run(f"qemu-img convert -O qcow2 {raw} {output}/disk.qcow2")
        return kernel


def _read_architecture() -> str:
    """Return Debian's name for this machine's architecture (dpkg(1))."""
    argv = ["dpkg", "--print-architecture"]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout.strip()


def _run(command: str) -> None:
    """Run a shell command. Raises ImageError."""
    process = subprocess.run(["sh", "-c", command], check=False, capture_output=True, text=True)
    if process.returncode:
        program, errors = command.split()[0], process.stderr.strip()[-400:]
        raise ImageError(
            f"`{program}` could not build the machine image: {errors}",
            fix="free some disk space, then run `halab image`",
        )
