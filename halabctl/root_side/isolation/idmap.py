"""Mount a folder in another place, optionally with other owners (idmapped mounts).

Root in a node is user 1000000 on the machine, and the image belongs to root. An idmapped mount
shifts the owners by 1000000, so that one image serves every node without a copy. Source:
open_tree(2), mount_setattr(2), move_mount(2), user_namespaces(7).
"""

import ctypes
import os
import stat
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from halab.host.user_ids import NODES, Ids
from halabctl.root_side.isolation import libc

# x86-64 and the generic table (arm64, riscv) agree on these three numbers.
_OPEN_TREE, _MOVE_MOUNT, _MOUNT_SETATTR = 428, 429, 442
_AT_FDCWD, _AT_EMPTY_PATH, _AT_RECURSIVE = -100, 0x1000, 0x8000
_OPEN_TREE_CLONE, _MOVE_MOUNT_F_EMPTY_PATH = 1, 4
_MOUNT_ATTR_RDONLY, _MOUNT_ATTR_IDMAP, _MOUNT_ATTR_NOSYMFOLLOW = 1, 0x100000, 0x200000
_MS_PRIVATE = 1 << 18


class _MountAttr(ctypes.Structure):
    """`struct mount_attr` (mount_setattr(2))."""

    _fields_ = [
        ("attr_set", ctypes.c_uint64),
        ("attr_clr", ctypes.c_uint64),
        ("propagation", ctypes.c_uint64),
        ("userns_fd", ctypes.c_uint64),
    ]


def mount(source: Path, target: Path, ids: Ids = NODES) -> None:
    """Mount `source` on `target`: files of an id inside belong to the id outside. Raises OSError.

    A file that is made there belongs to the id inside. Other users' files belong to nobody.
    """
    tree = clone(source)
    change_owners(tree, ids)
    attach(tree, target)


def clone(source: Path, *, recursive: bool = False) -> int:
    """Return a descriptor of a mount that shows `source`, a folder or a file.

    The mount is nowhere yet, and goes with its descriptor. It is private: otherwise what we mount
    onto it would also appear on `source` (mount_namespaces(7), "Shared subtrees"). With
    `recursive`, it has the mounts below `source`, too. Raises OSError.
    """
    flags = _OPEN_TREE_CLONE | os.O_CLOEXEC | (_AT_RECURSIVE if recursive else 0)
    tree = libc.syscall(_OPEN_TREE, _AT_FDCWD, os.fsencode(source), flags)
    _set_attributes(tree, _MountAttr(0, 0, _MS_PRIVATE, 0))
    return tree


def change_owners(tree: int, ids: Ids) -> None:
    """Let a cloned mount show the files of an id inside as those of the id outside.

    Raises OSError: EINVAL where the file system cannot do that, as overlayfs.
    """
    with user_namespace(ids) as child:
        userns = os.open(f"/proc/{child}/ns/user", os.O_RDONLY | os.O_CLOEXEC)
    try:
        _set_attributes(tree, _MountAttr(_MOUNT_ATTR_IDMAP, 0, 0, userns))
    finally:
        os.close(userns)


def forbid_writing(tree: int) -> None:
    """Make a cloned mount read-only. Raises OSError."""
    _set_attributes(tree, _MountAttr(_MOUNT_ATTR_RDONLY, 0, 0, 0))


def forbid_links(tree: int) -> None:
    """Let nobody follow the symbolic links in a cloned mount. Raises OSError."""
    _set_attributes(tree, _MountAttr(_MOUNT_ATTR_NOSYMFOLLOW, 0, 0, 0))


def attach(tree: int, target: Path) -> None:
    """Put a cloned mount on `target`, which is made when it is missing. Raises OSError."""
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        is_folder = stat.S_ISDIR(os.fstat(tree).st_mode)
        target.mkdir() if is_folder else target.touch()
    try:
        libc.syscall(
            _MOVE_MOUNT, tree, b"", _AT_FDCWD, os.fsencode(target), _MOVE_MOUNT_F_EMPTY_PATH
        )
    finally:
        os.close(tree)


@contextmanager
def user_namespace(ids: Ids, *more: str, owner: int = 0) -> Iterator[int]:
    """Yield the pid of a process that holds a new user namespace with this mapping.

    `more` are options of unshare(1) for further namespaces, which belong to the new one. `owner` is
    the user of the machine who owns it. If that is root, processes in there can trace a process of
    root while it enters (ptrace(2), "Ptrace access mode checking": it stays dumpable).
    """
    setpriv = ["setpriv", f"--reuid={owner}", f"--regid={owner}", "--clear-groups"]
    # Some kernels let only a privileged user make a namespace with capabilities in it.
    setpriv += ["--inh-caps=+sys_admin", "--ambient-caps=+sys_admin"]
    child = subprocess.Popen(
        [*(setpriv if owner else ()), "unshare", "--user", *more, "cat"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert child.stdin and child.stdout
    try:
        child.stdin.write(b"\n")
        child.stdin.flush()
        child.stdout.readline()  # cat answers: the namespace exists
        group = ids.inside if ids.group is None else ids.group
        for file, first in (("uid_map", ids.inside), ("gid_map", group)):
            Path(f"/proc/{child.pid}/{file}").write_text(f"{first} {ids.outside} {ids.count}")
        yield child.pid
    finally:
        child.stdin.close()
        child.wait()
        child.stdout.close()


def _set_attributes(tree: int, attributes: _MountAttr) -> None:
    size = ctypes.sizeof(attributes)
    libc.syscall(_MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH, ctypes.byref(attributes), size)
