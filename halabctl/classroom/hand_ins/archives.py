"""List the files in folders and archives. Nothing is unpacked, and no link is followed."""

import bz2
import calendar
import gzip
import io
import lzma
import os
import re
import stat
import tarfile
import tempfile
import unicodedata
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import lru_cache, partial
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import IO

from halab.core.errors import StudentError, UsageError
from halab.core.files import open_file
from halabctl.classroom.hand_ins.file_name_encodings import guess_encoding

#: No notebook and no archive of a student may be larger, in bytes. Old outputs count, too.
LARGEST = 100_000_000
#: Bytes of the archive of a whole class, and of what a compressed tar file has in it.
LARGEST_DOWNLOAD = 20_000_000_000
#: How deep archives may be nested: one around a download, the download, one of a student, one of
#: a folder. An archive can contain itself, so there must be a limit.
DEEPEST = 4
#: Files and archives in one path that the teacher names; and in an archive inside another one.
MOST_FILES, MOST_INNER_FILES = 500_000, 20_000
#: Names of files and folders that programs made, not the student.
HIDDEN = re.compile(r"\.(?!ipynb_checkpoints$)|__MACOSX|__pycache__")
#: Jupyter's copies. They never count, but may be all that is left of a student's answers.
CHECKPOINTS = ".ipynb_checkpoints"
ARCHIVE = re.compile(r"(?i)\.(zip|tar|tgz|tar\.(gz|bz2|xz))$")
COMPRESSED: dict[bytes, Callable] = {b"\x1f\x8b": gzip.open, b"BZ": bz2.open, b"\xfd7": lzma.open}
#: The bit of a zip entry which says that its name is UTF-8 (PKWARE's APPNOTE, 4.4.4).
UTF8 = 0x800


@dataclass(frozen=True, slots=True)
class Upload:
    """A file. `read` returns its bytes, or raises StudentError. `broken`: it is a bad archive."""

    place: PurePosixPath
    read: Callable[[], bytes]
    changed: float = 0
    broken: bool = False


@dataclass(frozen=True, eq=False)
class Archive:
    """An archive, and how many archives it is in, with itself."""

    name: str
    open: Callable[[], IO[bytes]]
    depth: int


def listed(path: Path) -> list[Upload]:
    """The files in a folder or an archive, or the file itself. Raises UsageError for too many."""
    found = []
    for upload in _in_path(path):
        found.append(upload)
        if len(found) > MOST_FILES:
            raise UsageError(f"{path} has more than {MOST_FILES} files", fix="grade it in parts")
    return found


def _in_path(path: Path) -> Iterator[Upload]:
    if not path.is_dir():
        top = PurePosixPath() if ARCHIVE.search(path.name) else path.absolute().parent.name
        yield from _on_disk(path.resolve(), PurePosixPath(top, _readable(path.name)))
        return
    for folder, below, files in os.walk(path):
        below[:] = sorted(name for name in below if not HIDDEN.match(name))
        parts = (path.resolve().name or "hand-ins", *Path(folder).relative_to(path).parts)
        for name in sorted(files):
            if not HIDDEN.match(name):
                place = PurePosixPath(*map(_readable, (*parts, name)))
                yield from _on_disk(Path(folder, name), place)


def _on_disk(path: Path, place: PurePosixPath) -> Iterator[Upload]:
    if ARCHIVE.search(path.name):
        yield from _in_archive(place, Archive(place.name, partial(_opened, path), 1))
    else:
        yield Upload(place, partial(_read, path), path.lstat().st_mtime)


def _readable(name: str) -> str:
    """The name of a file on disk as text, with composed accents."""
    raw = os.fsencode(name)
    return unicodedata.normalize("NFC", raw.decode(guess_encoding(raw), "replace"))


def _in_archive(place: PurePosixPath, archive: Archive) -> Iterator[Upload]:
    """The files in an archive, also in archives in it. A bad one is a file that is refused."""
    folder = place.with_name(ARCHIVE.sub("", place.name) or place.name)
    try:
        if archive.depth > DEEPEST:
            raise StudentError(f"{archive.name} is in too many other archives")
        found: list[Upload] = []
        for name, key, changed in _members(archive):
            # An absolute path or `..` would replace `place`, and with it the student's name.
            parts = [part for part in re.split(r"[/\\]", name) if part not in ("", ".")]
            if not parts or any(map(HIDDEN.match, parts)):
                continue
            inside, read = folder.joinpath(*parts), partial(_unpack, archive, key, name)
            if ARCHIVE.search(name):
                found += _in_archive(inside, Archive(parts[-1], _buffer(read), archive.depth + 1))
            else:
                found.append(Upload(inside, read, changed))
            most = MOST_FILES if archive.depth == 1 else MOST_INNER_FILES
            if len(found) > most:
                raise StudentError(f"{archive.name} has more than {most} files")
        if not found and archive.depth > 1:
            raise StudentError(f"{archive.name} is empty")
    except Exception as error:  # zipfile and tarfile raise many kinds for damaged archives
        why = str(error) if isinstance(error, StudentError) else ""
        found = [Upload(folder / place.name, partial(_refuse, archive.name, why), broken=True)]
    yield from found


def _buffer(read: Callable[[], bytes]) -> Callable[[], IO[bytes]]:
    return lambda: io.BytesIO(read())


def _refuse(name: str, why: str) -> bytes:
    raise StudentError(why or f"{name} is damaged, or is not a zip or tar archive")


@lru_cache(maxsize=DEEPEST + 1)  # a class has too many archives to keep them all in memory
def _reader(archive: Archive) -> zipfile.ZipFile | tarfile.TarFile:
    file = archive.open()
    start = file.read(2)
    file.seek(0)
    if start == b"PK" or archive.name.lower().endswith(".zip"):
        zipped = zipfile.ZipFile(file)
        # In a zip that was cut off, zipfile finds the directory of the last zip inside it.
        if start == b"PK" and min((one.header_offset for one in zipped.filelist), default=0) > 4:
            raise zipfile.BadZipFile
        return zipped
    if start in COMPRESSED:  # in one piece, because we read its files in any order
        most = LARGEST_DOWNLOAD if archive.depth == 1 else LARGEST
        packed, file = COMPRESSED[start](file), tempfile.TemporaryFile()  # noqa: SIM115
        while block := packed.read(1 << 20):
            file.write(block)
            if file.tell() > most:
                raise StudentError(f"{archive.name} has more than {most // 1_000_000} MB in it")
        file.seek(0)
    return tarfile.open(fileobj=file, mode="r:")


def _members(archive: Archive) -> list[tuple[str, zipfile.ZipInfo | tarfile.TarInfo, float]]:
    """The name of each file of an archive, its entry, and when it was changed."""
    reader = _reader(archive)
    if isinstance(reader, tarfile.TarFile):
        members = list(islice(reader, MOST_FILES + 1))
        return [(_readable(one.name), one, one.mtime) for one in members if not one.isdir()]
    entries = [one for one in reader.infolist() if not one.filename.endswith(("/", "\\"))]
    # zipfile takes names without the flag as cp437. Their real encoding is that of the packer.
    raw = {one: one.filename.encode("cp437") for one in entries if not one.flag_bits & UTF8}
    encoding = guess_encoding(b"\n".join(raw.values()))
    found: list[tuple[str, zipfile.ZipInfo | tarfile.TarInfo, float]] = []
    for one in entries:
        name = raw[one].decode(encoding, "replace") if one in raw else one.filename
        found.append((unicodedata.normalize("NFC", name), one, _seconds(one.date_time)))
    return found


def _seconds(moment: tuple[int, ...]) -> float:
    try:
        return calendar.timegm(moment)
    except ValueError:  # some packers write zeros
        return 0


def _unpack(archive: Archive, entry: zipfile.ZipInfo | tarfile.TarInfo, name: str) -> bytes:
    try:
        reader = _reader(archive)
        if isinstance(reader, tarfile.TarFile) and isinstance(entry, tarfile.TarInfo):
            file = reader.extractfile(entry) if entry.isreg() else None
        else:
            assert isinstance(reader, zipfile.ZipFile) and isinstance(entry, zipfile.ZipInfo)
            file = None if stat.S_ISLNK(entry.external_attr >> 16) else reader.open(entry)
        if file is None:
            raise StudentError(f"{name} is a link, not a notebook")
        with file:
            return _limited(file)
    except StudentError:
        raise
    except Exception:  # zipfile and tarfile raise many kinds for damaged archives
        raise StudentError(f"{name} cannot be read from its archive") from None


def _opened(path: Path) -> IO[bytes]:
    try:
        return open_file(path, os.O_RDONLY)
    except OSError:
        raise StudentError(f"{path.name} is not a regular file") from None


def _read(path: Path) -> bytes:
    with _opened(path) as file:
        return _limited(file)


def _limited(file: IO[bytes]) -> bytes:
    data = file.read(LARGEST + 1)
    if len(data) > LARGEST:
        raise StudentError(f"the file is larger than {LARGEST // 1_000_000} MB")
    return data
