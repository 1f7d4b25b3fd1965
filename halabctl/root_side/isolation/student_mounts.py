"""Arrange the mounts that the student's side of a lab host sees.

    python -m halabctl.root_side.isolation.student_mounts FOLDER
    python -m halabctl.root_side.isolation.student_mounts FOLDER NAMESPACE WORK…

The first form runs once, as root, in the mount namespace of that side; `FOLDER` is the lab's. It
prints a line when it is done, and ends when its stdin does (`halab.host.student_side`). The second
form runs as root outside. It gives that side write access to the folders `WORK` too. `NAMESPACE` is
the file of the side's mount namespace.

The side sees the system's programs and configuration, the course and its own lab. It sees no home
folders, no data of services, no images, no other labs, and no devices but harmless ones. What it
writes to the folders of the course belongs to the lab's owner.
"""

import errno
import os
import pwd
import stat
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from halab.core.errors import HalabError
from halab.core.paths import IN_CHECKOUT, LAB_HOST_MARKER, ROOT, WRITABLE, LabPaths
from halab.host.host_record import HostRecord
from halab.host.student_side import HOME
from halab.host.user_ids import STUDENTS
from halabctl.file_trees import make_folder
from halabctl.migrations import taken_folders
from halabctl.root_side import lent_folders
from halabctl.root_side.isolation import idmap, ownership
from halabctl.root_side.isolation.idmap import Ids
from halabctl.root_side.isolation.student_namespaces import FILTERED_LIBVIRT_FOLDER, SWITCH_FOLDERS

#: Devices that change nothing on the machine: null(4), full(4), random(4), tty(4).
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
#: Links that /dev has for programs (proc_pid_fd(5), pts(4)).
LINKS = {
    "fd": "/proc/self/fd",
    "stdin": "fd/0",
    "stdout": "fd/1",
    "stderr": "fd/2",
    "ptmx": "pts/ptmx",
}
#: The folders at the top that this side sees as they are (hier(7)). All others are empty.
SYSTEM = {"bin", "boot", "etc", "lib", "lib64", "proc", "sbin", "sys", "usr"}
#: What it sees in /var: the sources of nsswitch.conf(5) for users, and matplotlib's list of fonts.
IN_VAR = (
    "/var/cache/fontconfig",
    "/var/lib/extrausers",
    "/var/lib/misc/group.db",
    "/var/lib/misc/passwd.db",
    "/var/lib/sss/mc",
    "/var/lib/sss/pipes/nss",
    "/var/yp/binding",
)
#: An address with a password, such as that of a proxy in /etc/environment or /etc/pip.conf.
PASSWORD = r"://[^/:@[:space:]]*:[^/@[:space:]]+@"
#: The largest size of each tmpfs that this side gets, such as /tmp, /run and /dev/shm (tmpfs(5)).
TMPFS_SIZE = "512m"


def main() -> None:
    """Arrange the mounts, or add folders to them."""
    os.umask(0o022)  # the side goes through folders that we make, whatever the caller's umask(2) is
    paths = LabPaths(Path(sys.argv[1]))
    record = HostRecord.model_validate_json(paths.host_record.read_text())
    if sys.argv[2:]:
        namespace, *folders = sys.argv[2:]
        share(record, namespace, map(Path, folders))
        return
    arrange(paths, record)
    print(flush=True)
    sys.stdin.read()


def arrange(paths: LabPaths, record: HostRecord) -> None:
    """Hide what the student's side must not see, and lend it the folders that it writes to."""
    homes = {user.pw_dir for user in pwd.getpwall() if user.pw_uid in (0, record.uid)}
    hidden = {Path(home) for home in ("/home", *homes) if home != "/"}
    hidden |= {paths.folder.parent, Path(record.image).parent, Path("/etc/apt")}
    hidden |= {path for path in Path("/").iterdir() if _is_hidden_top_folder(path)}

    # Clone every mount that stays visible, before we hide the folders around it.
    foreign_folders = []
    clones = {
        paths.folder: idmap.clone(paths.folder),
        Path("/run/libvirt"): idmap.clone(FILTERED_LIBVIRT_FOLDER),
    }
    for folder in _list_python_folders(hidden):
        clones[folder] = _clone_read_only(folder, record)
    if IN_CHECKOUT:
        clones[ROOT] = _clone_read_only(ROOT, record)
        for folder in WRITABLE:
            if _is_foreign(folder, record):
                foreign_folders.append(folder)
            else:
                clones[folder] = _lend(folder.resolve(), record)
    if course := record.settings.get("course"):
        clones[Path(course)] = _clone_read_only(Path(course), record)
    clones[paths.desk] = _lend_sockets(paths.desk, record)
    for path in filter(Path.exists, map(Path, IN_VAR)):
        clones[path] = idmap.clone(path)
    for path in _find_files_with_passwords(Path("/etc")):
        clones[path] = idmap.clone(Path("/dev/null"))
    for name in DEVICES:
        clones[Path("/dev", name)] = idmap.clone(Path("/dev", name))
    if SWITCH_FOLDERS[0].exists():
        for path in SWITCH_FOLDERS:
            clones[path] = idmap.clone(path)
    mark = LAB_HOST_MARKER.read_text()

    # Cover the hidden folders with empty ones, and put the clones back on top.
    for folder in sorted(hidden):
        if folder.is_dir():
            _mount_empty(folder, shared=folder.name == "tmp")
    for shared in ("/dev/shm", "/var/tmp"):
        _mount_empty(Path(shared), shared=True)
    _attach_all(clones)
    for folder in foreign_folders:
        _mount_empty(folder)
        os.chown(folder, STUDENTS.outside, STUDENTS.outside)
    _mount_empty(paths.nodes)
    Path("/var/run").symlink_to("/run")
    _mount_terminals()
    if SWITCH_FOLDERS[0].exists():
        _make_tun_device()
    for name, target in LINKS.items():
        Path("/dev", name).symlink_to(target)
    LAB_HOST_MARKER.parent.mkdir()
    LAB_HOST_MARKER.write_text(mark)
    for folder in (LAB_HOST_MARKER.parent.parent, Path(HOME)):
        folder.mkdir(exist_ok=True)
        os.chown(folder, STUDENTS.outside, STUDENTS.outside)


def _list_python_folders(hidden: set[Path]) -> list[Path]:
    """Return the outermost folders of Python and its packages that would be hidden."""
    folders: list[Path] = []
    for folder in sorted({Path(sys.prefix), Path(sys.base_prefix), *map(Path, sys.path)}):
        is_new = not any(folder.is_relative_to(other) for other in folders)
        if is_new and folder.is_dir() and hidden.intersection(folder.parents):
            folders.append(folder)
    return folders


def _find_files_with_passwords(folder: Path) -> list[Path]:
    """Return the files that contain a URL with a password. apt's are hidden anyway."""
    options = ["--recursive", "--exclude-dir=apt", "--devices=skip", "--files-with-matches"]
    command = ["grep", *options, "--null", "--extended-regexp", PASSWORD, str(folder)]
    output = subprocess.run(command, check=False, capture_output=True).stdout
    return [Path(os.fsdecode(name)) for name in output.split(b"\0") if name]


def _is_foreign(folder: Path, record: HostRecord) -> bool:
    """Tell whether a folder belongs to somebody else, in a course that several users share."""
    if ROOT.stat().st_uid == record.uid or not folder.exists():
        return False
    if folder.stat().st_uid in (record.uid, STUDENTS.outside):
        return False
    return not ownership.is_owned_by_every_viewer(folder, record.uid, record.gid)


def _is_hidden_top_folder(path: Path) -> bool:
    """Tell whether this is a top-level folder that the student's side must not see."""
    return path.name not in SYSTEM and path.is_dir() and not path.is_symlink()


def is_visible(path: Path) -> bool:
    """Tell whether the student's side sees this path of the machine."""
    path = path.absolute().resolve()
    top = Path(*path.parts[:2])
    if top.name in SYSTEM or top.is_file():  # a file at the top is not hidden
        return True
    visible_folders = [sys.prefix, sys.base_prefix, *IN_VAR, *([str(ROOT)] if IN_CHECKOUT else [])]
    return any(path.is_relative_to(folder) for folder in visible_folders)


def share(record: HostRecord, namespace: str, folders: Iterable[Path]) -> None:
    """Lend folders to the student's side of a running lab host."""
    clones = {folder: _lend(folder, record) for folder in folders}
    mounts = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)
    os.setns(mounts, os.CLONE_NEWNS)
    for folder, tree in sorted(clones.items()):
        if folder.is_mount() and _identify_folder(folder.stat()) == _identify_folder(
            os.fstat(tree)
        ):
            os.close(tree)  # it was lent before
            continue
        with lent_folders.open_folder(folder, make=True) as place:
            os.fchdir(place)  # the side's /proc does not show this process
            idmap.attach(tree, Path())


def _identify_folder(folder: os.stat_result) -> tuple[int, int, int]:
    """Return what two mounts of one folder have in common. With bindfs, the devices differ."""
    return folder.st_ino, folder.st_uid, folder.st_ctime_ns


def _lend(folder: Path, record: HostRecord) -> int:
    """Clone the mount of a folder that the side may write to. Its files stay the owner's.

    Raises MachineLacks; OSError if the path has a link.
    """
    owner = record.uid, record.gid
    with lent_folders.pin_folder(folder, make=True, owner=owner) as source:
        tree = idmap.clone(source)
    taken_folders.give_back(folder, *owner)
    if _map_owner(tree, record):
        return tree
    os.close(tree)
    return ownership.clone_with_bindfs(folder, *owner)


def _clone_read_only(folder: Path, record: HostRecord) -> int:
    """Clone the mount of a folder that the side may only read."""
    tree = idmap.clone(folder)
    _map_owner(tree, record)
    idmap.forbid_writing(tree)
    return tree


def _lend_sockets(folder: Path, record: HostRecord) -> int:
    """Clone the mount of the lab's own folder for sockets, which bindfs would not pass on."""
    make_folder(folder)
    tree = idmap.clone(folder)
    if not _map_owner(tree, record):
        os.chown(folder, STUDENTS.outside, STUDENTS.outside, follow_symlinks=False)
    return tree


def _map_owner(tree: int, record: HostRecord) -> bool:
    """Show the lab owner's files as those of the side's root; False if the file system cannot."""
    group = record.gid
    try:
        idmap.change_owners(tree, Ids(record.uid, STUDENTS.outside, 1, group=group))
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        return False
    return True


def _mount_empty(folder: Path, *, shared: bool = False) -> None:
    """Mount an empty tmpfs on a folder. If it is `shared`, everybody may write to it."""
    folder.mkdir(exist_ok=True)
    options = f"mode={'1777' if shared else '755'},size={TMPFS_SIZE}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "halab", str(folder)], check=True)


def _mount_terminals() -> None:
    """Give the side terminals of its own (mount(8), "Mount options for devpts")."""
    Path("/dev/pts").mkdir()
    options = "newinstance,ptmxmode=0666,mode=620"
    subprocess.run(["mount", "-t", "devpts", "-o", options, "halab", "/dev/pts"], check=True)


def _make_tun_device() -> None:
    """Give the side the device with which Open vSwitch makes a bridge (tun(4)).

    Everybody may use it, as on most machines: it changes only the network of who opens it.
    """
    Path("/dev/net").mkdir()
    tunnel = Path("/dev/net/tun")
    os.mknod(tunnel, stat.S_IFCHR, os.makedev(10, 200))
    tunnel.chmod(0o666)


def _attach_all(trees: dict[Path, int]) -> None:
    """Put each cloned mount in its place; a folder before those in it."""
    for path in sorted(trees):
        idmap.attach(trees[path], path)


if __name__ == "__main__":
    try:
        main()
    except (HalabError, OSError) as error:
        sys.exit(str(error))
