import json
import os
import stat
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from halab.core.errors import ImageError
from halab.core.settings import Settings
from halabctl.root_side.images import machine_disk
from halabctl.root_side.images.builder import POLICY
from halabctl.root_side.images.machine_disk import FILES, IDENTITY, MachineImage
from halabctl.root_side.images.root_file_system import Image

Fake = Callable[..., None]


def about(corosync: str) -> str:
    """What a golden image with this version of corosync says about itself."""
    return json.dumps({"release": "trixie", "digest": "0", "packages": {"corosync": corosync}})


@pytest.fixture
def machine(settings: Settings) -> MachineImage:
    """Over a golden image that looks whole."""
    golden = Image(settings)
    for path in (*machine_disk.RESTORED_FILES, "sbin/init", "usr/sbin/policy-rc.d", "dev/null"):
        (golden.rootfs / path).parent.mkdir(parents=True, exist_ok=True)
        (golden.rootfs / path).write_text(f"golden {path}\n")
    (golden.folder / "image.json").write_text(about("3.1.9-2"))
    return MachineImage(golden)


@pytest.fixture
def fake(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Fake:
    """Puts shell scripts in the place of programs."""

    def put(**scripts: str) -> None:
        folder = tmp_path / "bin"
        folder.mkdir(exist_ok=True)
        for name, script in scripts.items():
            program = folder / name.replace("_", ".", 1).replace("qemu.", "qemu-")
            program.write_text(f"#!/bin/sh\n{script}\n")
            program.chmod(program.stat().st_mode | stat.S_IXUSR)
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")

    return put


MMDEBSTRAP = """\
for tree; do case "$tree" in */tree) break;; esac; done
mkdir -p "$tree/boot" "$tree/etc/apt"
: > "$tree/etc/resolv.conf"
echo deb > "$tree/etc/apt/sources.list"
echo changed > "$tree/etc/hostname"
: > "$tree/boot/vmlinuz-6.12"
: > "$tree/boot/initrd.img-6.12"
"""
MKFS = """\
while [ "$1" != -d ]; do shift; done
cp "$2/etc/hostname" "$2/usr/sbin/policy-rc.d" "$SEEN"
ls "$2/etc" "$2/etc/apt" > "$SEEN/etc"
"""
#: Programs that leave what the real ones would: a kernel, files of the machine, and empty disks.
GOOD = {
    "mmdebstrap": MMDEBSTRAP,
    "mkfs_ext4": MKFS,
    "qemu_img": 'for disk; do :; done; : > "$disk"',
}


@pytest.fixture
def seen(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where the fake mkfs leaves what it was given."""
    folder = tmp_path / "seen"
    folder.mkdir()
    monkeypatch.setenv("SEEN", str(folder))
    return folder


def test_it_is_kept_under_a_digest_of_the_golden_images_contents(machine: MachineImage) -> None:
    before = machine.digest
    (machine.golden.folder / "image.json").write_text(about("3.1.10-1"))
    assert MachineImage(machine.golden).digest != before
    assert machine.folder.name == f"trixie-vm-{before}"


def test_another_recipe_is_another_image(
    machine: MachineImage, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = machine.digest
    monkeypatch.setattr(machine_disk, "FILES", {**FILES, "etc/motd": "hello"})
    assert MachineImage(machine.golden).digest != before


def test_a_built_image_has_disk_kernel_and_initramfs_for_everybody_to_read(
    machine: MachineImage, fake: Fake, seen: Path
) -> None:
    fake(**GOOD)
    machine.build()
    assert machine.built
    assert sorted(path.name for path in machine.folder.iterdir()) == [
        "disk.qcow2",
        "image.json",
        "initrd.img",
        "vmlinuz",
    ]
    assert {stat.S_IMODE(path.stat().st_mode) for path in machine.folder.iterdir()} == {0o644}
    assert machine.about == {
        "release": "trixie",
        "digest": machine.digest,
        "kernel": "6.12",
        "seconds": 0,
    }


def test_what_is_the_golden_images_own_is_put_back(
    machine: MachineImage, fake: Fake, seen: Path
) -> None:
    fake(**GOOD)
    machine.build()
    assert (seen / "hostname").read_text() == "golden etc/hostname\n"
    assert (seen / "policy-rc.d").read_text() == POLICY
    # Neither mmdebstrap's package source nor this machine's resolver gets into the image.
    assert {"sources.list", "resolv.conf"}.isdisjoint((seen / "etc").read_text().split())


def test_the_golden_image_stays_as_it_is(machine: MachineImage, fake: Fake, seen: Path) -> None:
    fake(**GOOD)
    machine.build()
    assert (machine.golden.rootfs / "etc/hostname").read_text() == "golden etc/hostname\n"
    assert not (machine.golden.rootfs / "boot").exists()


@pytest.mark.parametrize("broken", GOOD)
def test_a_build_that_fails_says_who_failed_and_leaves_nothing(
    machine: MachineImage, fake: Fake, seen: Path, broken: str
) -> None:
    fake(**GOOD | {broken: "echo 'E: No space left on device' >&2; exit 1"})
    with pytest.raises(ImageError, match="No space left"):
        machine.build()
    assert not machine.built
    assert {path.name for path in machine.golden.settings.cache.iterdir()} == {
        machine.golden.folder.name
    }


def test_without_the_golden_image_it_is_not_there(
    machine: MachineImage, fake: Fake, seen: Path
) -> None:
    fake(**GOOD)
    machine.build()
    (machine.golden.folder / "image.json").unlink()
    assert not machine.built


@pytest.mark.parametrize("marked", [True, False])
def test_a_machine_takes_its_identity_until_it_has_all_of_it(tmp_path: Path, marked: bool) -> None:
    """The script of the initramfs, with what it would start shown in place of started."""
    (tmp_path / "etc/ssh").mkdir(parents=True)
    (
        tmp_path / "etc/ssh/ssh_host_ed25519_key"
    ).touch()  # as a power cut leaves it that came too early
    if marked:
        (tmp_path / "etc/.identity").touch()
    script = IDENTITY.replace("chroot ", "echo chroot ").replace(
        "/dev/disk/by-id/virtio-identity", "/dev/null"
    )
    told = subprocess.run(
        ["sh", "-c", script, "identity", ""],
        env={"rootmnt": str(tmp_path)},
        capture_output=True,
        text=True,
        check=True,
    )
    does = "tar --extract --file=- --directory=/ && sync && touch /etc/.identity"
    assert told.stdout == ("" if marked else f"chroot {tmp_path} sh -c {does}\n")
