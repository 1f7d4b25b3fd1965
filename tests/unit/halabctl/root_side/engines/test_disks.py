"""Root and real files of disks: it follows no link, and calls no intact disk damaged."""

import os
import shutil
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.core.command import quote, run_here
from halab.core.errors import LabError
from halabctl.root_side.engines.lxc import Lxc
from halabctl.root_side.engines.vm import Vm, build_archive
from tests.needs import needs_mounts

pytestmark = needs_mounts
NAME = "01-environment-0123456789ab"
#: The /dev of a container that got no loop device.
BARE_DEV = "mount -t tmpfs bare /dev && mknod -m 666 /dev/null c 1 3"


class Host:
    """Runs each command in a mount namespace of its own, between `before` and `after`."""

    def __init__(self, settings, programs):
        self.settings, self.programs = settings, programs
        self.record = SimpleNamespace(machine_image="/image", qemu=None)
        self.before = self.after = "true"

    def run(self, command, *args, timeout=60, input=None):
        path = quote('PATH=%s:"$PATH"', self.programs)
        script = f"{path}; {self.before} && (\n{quote(command, *args)}\n) && {self.after}"
        return run_here("unshare", "--mount", "sh", "-c", script, timeout=timeout, input=input)

    def check_output(self, *args, **more):
        return self.run(*args, **more).check(LabError)

    def replace(self, program, script):
        (self.programs / program).write_text(f"#!/bin/sh\n{script}\n")
        (self.programs / program).chmod(0o755)


@pytest.fixture
def host(settings, tmp_path):
    (tmp_path / "bin").mkdir()
    settings.paths.lower.mkdir(parents=True)
    return Host(settings, tmp_path / "bin")


@pytest.fixture
def node(settings):
    return settings.identities[0]


@pytest.fixture
def precious(tmp_path):
    """A file of the machine."""
    (tmp_path / "machine").mkdir()
    (tmp_path / "machine" / "key").write_text("precious")
    return tmp_path / "machine" / "key"


# -- containers: links --------------------------------------------------------------------------


@pytest.fixture
def upper(host, node):
    """Every node has a disk that is a plain folder; this is the first one's upper layer."""
    for one in host.settings.identities:
        for part in ("upper/etc", "root/etc", "work"):
            (host.settings.paths.nodes / one.name / part).mkdir(parents=True)
    return Path(Lxc(host).disk(node)["upper"])


@pytest.mark.parametrize("link", ["etc/key", "etc"])
def test_keys_are_written_through_no_link(host, node, upper, precious, link):
    path = upper.with_name("root") / link
    if link == "etc":
        path.rmdir()
    path.symlink_to(precious.parent if link == "etc" else precious)
    with pytest.raises(LabError, match="could not write the keys of pacemaker01"):
        Lxc(host).replace_files(node, {"/etc/key": ("new", 0o600)})
    assert precious.read_text() == "precious"


def test_a_replaced_key_keeps_its_owner(host, node, upper):
    key = upper.with_name("root") / "etc" / "key"
    key.write_text("old")
    os.chown(key, 4711, 4711)
    Lxc(host).replace_files(node, {"/etc/key": ("new", 0o600)})
    assert (key.read_text(), key.stat().st_uid) == ("new\n", 4711)


@pytest.mark.parametrize(
    "step",
    ['cat "$3/srv/key" > "$4/key"', 'cp -a "$3/srv" "$4/" && echo new > "$4/srv/key"'],
    ids=["reads", "writes"],
)
def test_a_copy_follows_no_link_that_was_a_folder_a_moment_ago(host, upper, precious, step):
    """Our cp(1) goes on below `srv`, as the real one does if a node is faster."""
    for disk in host.settings.paths.nodes.iterdir():
        (disk / "upper" / "srv").symlink_to(precious.parent)
    host.replace("cp", step.replace("cp", shutil.which("cp")))
    with pytest.raises(LabError, match="could not keep the disks"):
        Lxc(host).keep_disks(NAME)
    assert precious.read_text() == "precious"
    assert not list(host.settings.paths.snapshots.iterdir())


def test_a_copy_has_the_links_themselves(host, upper, precious):
    (upper / "etc" / "link").symlink_to(precious)
    (upper / "etc" / "file").write_text("mine")
    os.chown(upper / "etc" / "file", 4711, 4711)
    Lxc(host).keep_disks(NAME)
    copy = host.settings.paths.snapshots / NAME / "pacemaker01" / "upper" / "etc"
    assert (copy / "link").readlink() == precious
    assert ((copy / "file").read_text(), (copy / "file").stat().st_uid) == ("mine", 4711)


# -- containers: intact or damaged ----------------------------------------------------------------


@pytest.fixture
def ext4(host, node, tmp_path):
    """The file system of a stopped node."""
    files = tmp_path / "files"
    for part in ("upper/etc", "root", "work"):
        (files / part).mkdir(parents=True)
    (files / "upper" / "etc" / "note").write_text("mine")
    path = host.settings.paths.nodes / f"{node.name}.ext4"
    path.parent.mkdir()
    options = ["-q", "-J", "size=16", "-E", "lazy_journal_init=1", "-d", files]
    subprocess.run(["mkfs.ext4", *options, path, "3G"], check=True, capture_output=True)
    return path


@pytest.fixture
def loop_devices(host, ext4, tmp_path):
    if not host.run("mount -o loop,ro %s %s", ext4, tmp_path / "files").ok:
        pytest.skip("this machine has no loop devices")


@pytest.mark.usefixtures("loop_devices")
@pytest.mark.parametrize("control", ["true", "mknod /dev/loop-control c 10 237"])
def test_a_disk_is_mounted_where_only_the_files_of_loop_devices_are_missing(
    host, node, tmp_path, control
):
    host.before = f"{BARE_DEV} && {control}"
    host.after = quote("cp %s/etc/note %s", Lxc(host).disk(node)["root"], tmp_path)
    Lxc(host).attach_disk(node)
    assert (tmp_path / "note").read_text() == "mine"


@pytest.mark.usefixtures("ext4")
def test_without_loop_devices_the_advice_is_to_get_one(host, node):
    host.before = f"{BARE_DEV} && mount -o remount,ro /dev"
    with pytest.raises(LabError, match=r"intact(?s:.*)loop device(?s:.*)--privileged") as raised:
        Lxc(host).attach_disk(node)
    assert "damaged" not in str(raised.value) and "reset" not in str(raised.value)


@pytest.mark.usefixtures("ext4")
@pytest.mark.parametrize(
    ("said", "status"),
    [
        ("Get a newer version of e2fsck!", 8),
        ("Error writing block 9 (No space left on device)", 4),
        ("e2fsck: not found", 127),
    ],
)
def test_a_check_that_cannot_run_proves_no_damage(host, node, said, status):
    host.replace("e2fsck", f"echo '{said}'; exit {status}")
    with pytest.raises(LabError, match="cannot open the disk of pacemaker01") as raised:
        Lxc(host).attach_disk(node)
    assert said in str(raised.value) and "damaged" not in str(raised.value)


@pytest.mark.usefixtures("upper")
def test_an_overlay_that_cannot_be_mounted_proves_no_damage(host, node):
    host.settings.paths.lower.rmdir()
    with pytest.raises(LabError, match="cannot open the disk of pacemaker01"):
        Lxc(host).attach_disk(node)


def test_a_link_in_place_of_etc_is_no_damage(host, node, upper):
    (upper / "etc").rmdir()
    (upper / "etc").symlink_to("/only/in/the/node")
    host.replace("mount", "true")
    Lxc(host).attach_disk(node)
    (upper / "etc").unlink()
    with pytest.raises(LabError, match="disk of pacemaker01 is damaged"):
        Lxc(host).attach_disk(node)


@pytest.mark.parametrize(
    "damage",
    [
        "truncate -s 4096 %s",
        "truncate -s 100M %s",
        "dd if=/dev/zero bs=4k count=1 conv=notrunc of=%s",
        "debugfs -w -R 'clri <2>' %s && debugfs -w -R 'ssv state 2' \"$_\"",
    ],
    ids=["a stump", "a part", "no superblock", "no root folder"],
)
def test_a_damaged_file_system_is_called_so(host, node, ext4, damage):
    subprocess.run(["bash", "-c", quote(damage, ext4)], check=True, capture_output=True)
    with pytest.raises(LabError, match=r"disk of pacemaker01 is damaged(?s:.*)halab reset"):
        Lxc(host).attach_disk(node)


# -- virtual machines -----------------------------------------------------------------------------


@pytest.fixture
def machine(host, node):
    """The files of a machine's disk."""
    host.replace("qemu-img", 'test $1 = check || printf "QFI\\373" > "$9"')
    Vm(host).write_disk(node, {"/etc/hostname": ("pacemaker01\n", 0o644)})
    return {part: Path(path) for part, path in Vm(host).disk(node).items()}


def test_qemu_owns_the_files_but_not_their_folder(host, machine):
    owners = [machine[part].stat().st_uid for part in ("identity", "overlay")]
    assert owners == [Vm(host).user[0]] * 2
    assert machine["overlay"].parent.stat().st_uid == 0


@pytest.mark.parametrize("part", ["identity", "overlay"])
@pytest.mark.parametrize("do", ["attach_disk", "own_files", "replace_files"])
def test_root_opens_no_link_in_the_folder_of_an_older_machine(
    host, node, machine, precious, part, do
):
    os.chown(machine[part].parent, *Vm(host).user)
    content = machine[part].read_bytes()
    precious.write_bytes(content)
    machine[part].unlink()
    machine[part].symlink_to(precious)
    with pytest.raises(LabError, match="not a plain file"):
        getattr(Vm(host), do)(node, *([{}] if do == "replace_files" else []))
    assert precious.read_bytes() == content
    assert machine[part].parent.stat().st_uid == 0


def test_a_machine_gets_new_files(host, node, machine):
    files = {"/etc/key": ("new", 0o600)}
    Vm(host).replace_files(node, files)
    assert machine["identity"].read_bytes() == build_archive(files)
    assert Vm(host).own_files(node) == ["/etc/key"]


@pytest.mark.parametrize(
    ("status", "verdict"),
    [(0, ""), (3, ""), (2, "is damaged"), (1, "cannot open"), (127, "cannot open")],
)
def test_only_a_completed_check_finds_damage(host, node, machine, status, verdict):
    host.replace("qemu-img", f"exit {status}")
    if verdict:
        with pytest.raises(LabError, match=verdict):
            Vm(host).attach_disk(node)
    else:
        Vm(host).attach_disk(node)


@pytest.mark.parametrize("part", ["identity", "overlay"])
def test_a_file_of_another_format_is_damaged(host, node, machine, part):
    host.replace("qemu-img", "exit 1")
    machine[part].write_bytes(b"x" * 2048)
    with pytest.raises(LabError, match="is damaged"):
        Vm(host).attach_disk(node)


def test_the_shared_disk_outlasts_a_new_node_and_goes_with_the_last_one(host):
    host.settings = host.settings.model_copy(update={"engine": "vm", "disks": True})
    host.replace("qemu-img", "true")
    engine, (first, second, _) = Vm(host), host.settings.identities
    for node in (first, second):
        engine.write_disk(node, {})
    shared, data = (Path(engine.disk(first)[name]) for name in ("shared", "data"))
    for disk in (shared, data):
        disk.write_text("written")
    engine.write_disk(first, {})
    assert shared.read_bytes().startswith(b"written") and not any(data.read_bytes()[:512])
    engine.remove_disk(first)
    assert shared.exists()
    engine.remove_disk(second)
    assert list(host.settings.paths.nodes.iterdir()) == []
