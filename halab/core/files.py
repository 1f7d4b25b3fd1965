"""Read and write files safely as root: follow no link, and trust no other user's file.

Anyone who may change a file that root reads, or the folder that it is in, decides what root does.
So configuration, state and cache must belong to root or to the user who called halab.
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
MAX_LINKS = 40


def get_trusted_uids() -> set[int]:
    """Return the ids of the users whose files halab trusts: root, us, and sudo's caller."""
    users = {0, os.getuid()}
    if not _is_uid_mapped(0):  # on the student's side of a lab host, root's files are nobody's
        users.add(NOBODY)
    sudo_uid = os.environ.get("SUDO_UID", "")
    if os.geteuid() == 0 and re.fullmatch("[0-9]{1,10}", sudo_uid):
        users.add(int(sudo_uid))
    return users


def get_calling_user() -> pwd.struct_passwd:
    """Return the user who called halab: the one who ran sudo, or else the current user."""
    return pwd.getpwuid(int(os.environ.get("SUDO_UID", os.getuid())))


def _is_uid_mapped(uid: int) -> bool:
    """Tell whether the machine's user with this id has an id in our user namespace."""
    for line in Path("/proc/self/uid_map").read_text().splitlines():
        _first_inside, first_outside, count = map(int, line.split())
        if first_outside <= uid < first_outside + count:
            return True
    return False


def refuse_untrusted(folder: Path, setting: str) -> None:
    """Make sure that only trusted users can change a folder, or the path that leads to it.

    This examines the folder, all its parents, and the path to the target of each link among them.
    Folders that do not exist are skipped. `setting` names the folder in messages.

    Raises UsageError when one of them belongs to a user who is not trusted, or when others may
    write to it. A folder above it may be open to others if it has the sticky bit, as /tmp has
    (inode(7)).
    """
    try:
        str(folder).encode()  # records are UTF-8
        paths_to_check = [Path(os.path.realpath(folder)), Path(os.path.abspath(folder))]
    except ValueError as error:  # also for a NUL byte
        raise UsageError(f"{setting}: unusable folder {str(folder)!r}: {error}") from None
    for path in paths_to_check:  # the list grows as we meet links
        if len(paths_to_check) > MAX_LINKS:
            raise UsageError(
                f"{setting}: {folder} leads through too many links", fix="choose another"
            )
        for part in (path, *path.parents):
            try:
                status = part.lstat()
            except FileNotFoundError:
                continue
            except OSError as error:
                message = f"{setting}: {part} cannot be used: {error.strerror}"
                raise UsageError(message, fix="choose another folder") from None
            _require_trusted(status, part, setting, sticky=part != path)
            if stat.S_ISLNK(status.st_mode):
                via_target = os.path.join(part.parent, os.readlink(part), path.relative_to(part))
                resolved = Path(os.path.normpath(via_target))
                if resolved not in paths_to_check:
                    paths_to_check.append(resolved)


def read_config(path: Path) -> bytes:
    """Return the content of a configuration file, or no bytes if there is no such file.

    Raises UsageError when it is a link, belongs to a user who is not trusted, or when others may
    write to it.
    """
    try:
        with open_file(path, os.O_RDONLY) as file:
            _require_trusted(os.fstat(file.fileno()), path, "configuration", sticky=False)
            return file.read()
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return b""
    except OSError as error:
        cause = "it is a symbolic link" if path.is_symlink() else error.strerror
        message = f"configuration: {path} cannot be used: {cause}"
        raise UsageError(message, fix=f"replace {path} by a regular file of your own") from None


def _require_trusted(status: os.stat_result, path: Path, setting: str, *, sticky: bool) -> None:
    """Raise UsageError when `path` belongs to a user who is not trusted, or others may write to it.

    `sticky`: others may write to a folder with the sticky bit.
    """
    if status.st_uid not in get_trusted_uids():
        owner = _get_user_name(status.st_uid)
        message = f"{setting}: {path} belongs to {owner}; only root and you are trusted"
        fix = "use a folder of your own, or ask root to give you this one (chown)"
        raise UsageError(message, fix=fix)
    # A link's own mode has no effect, and the caller checks its target too.
    if stat.S_ISLNK(status.st_mode) or (sticky and status.st_mode & stat.S_ISVTX):
        return
    group_may_write = status.st_mode & stat.S_IWGRP and not is_private_group(
        status.st_uid, status.st_gid
    )
    if group_may_write or status.st_mode & stat.S_IWOTH:
        # A folder with the sticky bit, such as /tmp, is meant for everybody: advise no chmod.
        is_public = status.st_mode & stat.S_ISVTX
        fix = "use a folder of your own" if is_public else f"chmod go-w {path}"
        raise UsageError(f"{setting}: other users may write to {path}", fix=fix)


def is_private_group(uid: int, gid: int) -> bool:
    """Tell whether the group is root's, or the user's own (Debian gives each user one)."""
    if gid == 0:
        return True
    try:
        return grp.getgrgid(gid).gr_name == pwd.getpwuid(uid).pw_name
    except KeyError:
        return False


def _get_user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"user {uid}"


def open_file(path: Path, flags: int, mode: int = 0o644) -> IO[bytes]:
    """Open a regular file in binary mode, without following a link (O_NOFOLLOW).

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
    """Return a file's text. Raises OSError, also if the file is a link.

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
    descriptor, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            if owner:
                os.fchown(file.fileno(), *owner)
            os.fchmod(file.fileno(), mode)
            file.flush()
            os.fsync(file.fileno())  # or a power cut could leave the name with an empty file
        os.replace(temporary, path)
    except BaseException as error:
        os.unlink(temporary)
        if isinstance(error, OSError) and error.errno:
            error.filename = error.filename or str(path)  # write(2) names no file
        raise
    with suppress(OSError):  # not every folder can be opened, or synchronized
        folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
