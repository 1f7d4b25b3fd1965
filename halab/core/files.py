"""Files and folders that root uses: never reached through a link, never writable by other users.

Anyone who may change a file that root reads, or the folder that it is in, decides what root does.
So configuration, state and cache must belong to root or to the user who called halab (`trusted`).
"""

import grp
import os
import pwd
import re
import stat
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import IO

from halab.core.errors import UsageError

#: The owner of files whose real owner has no id in this process's user namespace
#: (user_namespaces(7), "Unmapped user and group IDs").
NOBODY = 65534
#: The kernel follows at most this many links on the way to a file (path_resolution(7)).
LINKS = 40


def trusted() -> set[int]:
    """The ids of the users whose files halab obeys: root, this user, and the caller of sudo(8)."""
    users = {0, os.getuid()}
    if not _maps(0):  # on the student's side of a lab host, root's files are nobody's
        users.add(NOBODY)
    caller = os.environ.get("SUDO_UID", "")
    if os.geteuid() == 0 and re.fullmatch("[0-9]{1,10}", caller):
        users.add(int(caller))
    return users


def caller() -> pwd.struct_passwd:
    """The user who called halab: the one behind sudo, or this process's own."""
    return pwd.getpwuid(int(os.environ.get("SUDO_UID", os.getuid())))


def _maps(uid: int) -> bool:
    """Tell whether the machine's user with this id has an id in our user namespace."""
    for line in Path("/proc/self/uid_map").read_text().splitlines():
        _first_inside, first_outside, count = map(int, line.split())
        if first_outside <= uid < first_outside + count:
            return True
    return False


def refuse_untrusted(folder: Path, setting: str) -> None:
    """Check a folder, all folders above it, and what lies on the way of each link among them.

    Folders that do not exist are left out. `setting` names the folder in messages.

    Raises UsageError when one of them belongs to a user who is not trusted, or when others may
    write to it. A folder above it may be open to others if it has the sticky bit, as /tmp has
    (inode(7)).
    """
    try:
        str(folder).encode()  # records are UTF-8
        ways = [Path(os.path.realpath(folder)), Path(os.path.abspath(folder))]
    except ValueError as error:  # also for a NUL byte
        raise UsageError(f"{setting}: unusable folder {str(folder)!r}: {error}") from None
    for path in ways:
        if len(ways) > LINKS:
            raise UsageError(
                f"{setting}: {folder} leads through too many links", fix="choose another"
            )
        for part in (path, *path.parents):
            try:
                seen = part.lstat()
            except FileNotFoundError:
                continue
            except OSError as error:
                message = f"{setting}: {part} cannot be used: {error.strerror}"
                raise UsageError(message, fix="choose another folder") from None
            _refuse(seen, part, setting, sticky=part != path)
            if stat.S_ISLNK(seen.st_mode):
                behind = os.path.join(part.parent, os.readlink(part), path.relative_to(part))
                way = Path(os.path.normpath(behind))
                if way not in ways:
                    ways.append(way)


def read_config(path: Path) -> bytes:
    """The content of a configuration file; empty when there is no such file.

    Raises UsageError when it is a link, belongs to a user who is not trusted, or when others may
    write to it.
    """
    try:
        with open_file(path, os.O_RDONLY) as file:
            _refuse(os.fstat(file.fileno()), path, "configuration", sticky=False)
            return file.read()
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return b""
    except OSError as error:
        cause = "it is a symbolic link" if path.is_symlink() else error.strerror
        message = f"configuration: {path} cannot be used: {cause}"
        raise UsageError(message, fix=f"replace {path} by a regular file of your own") from None


def _refuse(seen: os.stat_result, path: Path, setting: str, *, sticky: bool) -> None:
    """Raise UsageError when `path` belongs to a user who is not trusted, or others may write to it.

    `sticky`: others may write to a folder with the sticky bit.
    """
    if seen.st_uid not in trusted():
        owner = _name(seen.st_uid)
        message = f"{setting}: {path} belongs to {owner}; only root and you are trusted"
        fix = "use a folder of your own, or ask root to give you this one (chown)"
        raise UsageError(message, fix=fix)
    # The mode of a link says nothing, and its target is checked too.
    if stat.S_ISLNK(seen.st_mode) or (sticky and seen.st_mode & stat.S_ISVTX):
        return
    by_group = seen.st_mode & stat.S_IWGRP and not private_group(seen.st_uid, seen.st_gid)
    if by_group or seen.st_mode & stat.S_IWOTH:
        # One with the sticky bit, as /tmp, is meant for everybody.
        shared = seen.st_mode & stat.S_ISVTX
        fix = "use a folder of your own" if shared else f"chmod go-w {path}"
        raise UsageError(f"{setting}: other users may write to {path}", fix=fix)


def private_group(uid: int, gid: int) -> bool:
    """Is the group root's, or the user's own group (Debian gives each user one)?"""
    if gid == 0:
        return True
    try:
        return grp.getgrgid(gid).gr_name == pwd.getpwuid(uid).pw_name
    except KeyError:
        return False


def _name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"


def open_file(path: Path, flags: int, mode: int = 0o644) -> IO[bytes]:
    """Open a regular file in binary mode, and no link (O_NOFOLLOW of open(2)).

    `flags` are those of open(2). Raises OSError for a link (ELOOP), and for anything that is no
    regular file.
    """
    flags |= os.O_NOFOLLOW | os.O_CLOEXEC
    flags |= os.O_NONBLOCK  # opening a pipe would wait for its other end
    descriptor = os.open(path, flags, mode)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        raise IsADirectoryError(f"{path} is not a regular file")
    read_only = flags & os.O_ACCMODE == os.O_RDONLY
    return os.fdopen(descriptor, "rb" if read_only else "r+b")


def read_text(path: Path) -> str:
    """The text of a file that is no link. Raises OSError, also for a link.

    Invalid bytes are replaced by U+FFFD.
    """
    with open_file(path, os.O_RDONLY) as file:
        return file.read().decode(errors="replace")


def write_text(
    path: Path, text: str, *, mode: int = 0o644, owner: tuple[int, int] | None = None
) -> None:
    """Write a text in UTF-8, as `write_bytes` writes bytes."""
    write_bytes(path, text.encode(), mode=mode, owner=owner)


def write_bytes(
    path: Path, content: bytes, *, mode: int = 0o644, owner: tuple[int, int] | None = None
) -> None:
    """Write a file atomically and durably: a new file replaces the old one, or a link.

    `mode` and `owner` (user id, group id) are the new file's. Raises OSError; the old file stays
    then.
    """
    descriptor, part = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            if owner:
                os.fchown(file.fileno(), *owner)
            os.fchmod(file.fileno(), mode)
            file.flush()
            os.fsync(file.fileno())  # or a power cut could leave the name with an empty file
        os.replace(part, path)
    except BaseException as error:
        os.unlink(part)
        if isinstance(error, OSError) and error.errno:
            error.filename = error.filename or str(path)  # write(2) names no file
        raise
    with suppress(OSError):  # not every folder can be opened, or synchronized
        folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
