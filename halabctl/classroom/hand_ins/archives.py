"""List the files in a download, its folders and its archives, for the search for hand-ins.

Nothing is unpacked to the disk, and no link is followed.
"""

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
#: The first two bytes of a compressed file -> the function that opens it.
COMPRESSED: dict[bytes, Callable] = {b"\x1f\x8b": gzip.open, b"BZ": bz2.open, b"\xfd7": lzma.open}
#: The bit of a zip entry which says that its name is UTF-8 (PKWARE's APPNOTE, 4.4.4).
UTF8 = 0x800


@dataclass(frozen=True, slots=True)
class Upload:
    """A file in a download.

    `place` is its path from what the teacher named, and `changed` its time in seconds since 1970.
    `read` returns its bytes, or raises StudentError. `broken` marks an archive that cannot be read.
    """

    place: PurePosixPath
    read: Callable[[], bytes]
    changed: float = 0
    broken: bool = False


@dataclass(frozen=True, eq=False)
class Archive:
    """An archive. `depth` is 1 for one on the disk, 2 for one inside that, and so on."""

    name: str
    open: Callable[[], IO[bytes]]
    depth: int


def list_files(path: Path) -> list[Upload]:
    """List the files in a folder or an archive, or the file itself.

    Raises UsageError for too many.
    """
    uploads = []
    for upload in _walk_path(path):
        uploads.append(upload)
        if len(uploads) > MOST_FILES:
            raise UsageError(f"{path} has more than {MOST_FILES} files", fix="grade it in parts")
    return uploads


def _walk_path(path: Path) -> Iterator[Upload]:
    """Yield the files in a path, without hidden ones."""
    if not path.is_dir():
        top = PurePosixPath() if ARCHIVE.search(path.name) else path.absolute().parent.name
        yield from _walk_file(path.resolve(), PurePosixPath(top, _decode_name(path.name)))
        return
    for folder, subfolders, files in os.walk(path):
        subfolders[:] = sorted(name for name in subfolders if not HIDDEN.match(name))
        parts = (path.resolve().name or "hand-ins", *Path(folder).relative_to(path).parts)
        for name in sorted(files):
            if not HIDDEN.match(name):
                place = PurePosixPath(*map(_decode_name, (*parts, name)))
                yield from _walk_file(Path(folder, name), place)


def _walk_file(path: Path, place: PurePosixPath) -> Iterator[Upload]:
    """Yield a file on the disk, or the files in it if it is an archive."""
    if ARCHIVE.search(path.name):
        yield from _walk_archive(place, Archive(place.name, partial(_open_regular_file, path), 1))
    else:
        yield Upload(place, partial(_read, path), path.lstat().st_mtime)


def _decode_name(name: str) -> str:
    """Return the name of a file as valid text, with composed accents."""
    raw = os.fsencode(name)
    return unicodedata.normalize("NFC", raw.decode(guess_encoding(raw), "replace"))


def _walk_archive(place: PurePosixPath, archive: Archive) -> Iterator[Upload]:
    """Yield the files in an archive and in the archives inside it.

    A damaged archive gives a single file, which refuses to be read.
    """
    folder = place.with_name(ARCHIVE.sub("", place.name) or place.name)
    try:
        if archive.depth > DEEPEST:
            raise StudentError(f"{archive.name} is in too many other archives")
        uploads: list[Upload] = []
        for name, entry, changed in _list_members(archive):
            # An absolute path or `..` would replace `place`, and with it the student's name.
            parts = [part for part in re.split(r"[/\\]", name) if part not in ("", ".")]
            if not parts or any(map(HIDDEN.match, parts)):
                continue
            inside, read = folder.joinpath(*parts), partial(_unpack, archive, entry, name)
            if ARCHIVE.search(name):
                uploads += _walk_archive(
                    inside, Archive(parts[-1], _make_opener(read), archive.depth + 1)
                )
            else:
                uploads.append(Upload(inside, read, changed))
            limit = MOST_FILES if archive.depth == 1 else MOST_INNER_FILES
            if len(uploads) > limit:
                raise StudentError(f"{archive.name} has more than {limit} files")
        if not uploads and archive.depth > 1:
            raise StudentError(f"{archive.name} is empty")
    except Exception as error:  # zipfile and tarfile raise many kinds for damaged archives
        why = str(error) if isinstance(error, StudentError) else ""
        uploads = [Upload(folder / place.name, partial(_refuse, archive.name, why), broken=True)]
    yield from uploads


def _make_opener(read: Callable[[], bytes]) -> Callable[[], IO[bytes]]:
    """Return a function that opens an inner archive in memory."""
    return lambda: io.BytesIO(read())


def _refuse(name: str, why: str) -> bytes:
    raise StudentError(why or f"{name} is damaged, or is not a zip or tar archive")


@lru_cache(maxsize=DEEPEST + 1)  # a class has too many archives to keep them all in memory
def _open_archive(archive: Archive) -> zipfile.ZipFile | tarfile.TarFile:
    """Open an archive as zip or tar, whichever its first bytes say."""
    file = archive.open()
    start = file.read(2)
    file.seek(0)
    if start == b"PK" or archive.name.lower().endswith(".zip"):
        zipped = zipfile.ZipFile(file)
        # In a zip that was cut off, zipfile finds the directory of the last zip inside it.
        if (
            start == b"PK"
            and min((entry.header_offset for entry in zipped.filelist), default=0) > 4
        ):
            raise zipfile.BadZipFile
        return zipped
    if start in COMPRESSED:  # in one piece, because we read its files in any order
        limit = LARGEST_DOWNLOAD if archive.depth == 1 else LARGEST
        packed, file = COMPRESSED[start](file), tempfile.TemporaryFile()  # noqa: SIM115
        while block := packed.read(1 << 20):
            file.write(block)
            if file.tell() > limit:
                raise StudentError(f"{archive.name} has more than {limit // 1_000_000} MB in it")
        file.seek(0)
    return tarfile.open(fileobj=file, mode="r:")


def _list_members(archive: Archive) -> list[tuple[str, zipfile.ZipInfo | tarfile.TarInfo, float]]:
    """Return the name of each file in an archive, its entry, and when it was changed."""
    reader = _open_archive(archive)
    if isinstance(reader, tarfile.TarFile):
        members = list(islice(reader, MOST_FILES + 1))
        return [
            (_decode_name(entry.name), entry, entry.mtime) for entry in members if not entry.isdir()
        ]
    entries = [entry for entry in reader.infolist() if not entry.filename.endswith(("/", "\\"))]
    # zipfile takes names without the flag as cp437. Their real encoding is that of the packer.
    raw_names = {
        entry: entry.filename.encode("cp437") for entry in entries if not entry.flag_bits & UTF8
    }
    encoding = guess_encoding(b"\n".join(raw_names.values()))
    files: list[tuple[str, zipfile.ZipInfo | tarfile.TarInfo, float]] = []
    for entry in entries:
        name = (
            raw_names[entry].decode(encoding, "replace") if entry in raw_names else entry.filename
        )
        files.append((unicodedata.normalize("NFC", name), entry, _to_timestamp(entry.date_time)))
    return files


def _to_timestamp(moment: tuple[int, ...]) -> float:
    """Convert a zip entry's date and time into seconds since 1970."""
    try:
        return calendar.timegm(moment)
    except ValueError:  # some packers write zeros
        return 0


def _unpack(archive: Archive, entry: zipfile.ZipInfo | tarfile.TarInfo, name: str) -> bytes:
    """Return the bytes of one file in an archive. Raises StudentError."""
    try:
        reader = _open_archive(archive)
        if isinstance(reader, tarfile.TarFile) and isinstance(entry, tarfile.TarInfo):
            file = reader.extractfile(entry) if entry.isreg() else None
        else:
            assert isinstance(reader, zipfile.ZipFile) and isinstance(entry, zipfile.ZipInfo)
            file = None if stat.S_ISLNK(entry.external_attr >> 16) else reader.open(entry)
        if file is None:
            raise StudentError(f"{name} is a link, not a notebook")
        with file:
            return _read_limited(file)
    except StudentError:
        raise
    except Exception:  # zipfile and tarfile raise many kinds for damaged archives
        raise StudentError(f"{name} cannot be read from its archive") from None


def _open_regular_file(path: Path) -> IO[bytes]:
    try:
        return open_file(path, os.O_RDONLY)
    except OSError:
        raise StudentError(f"{path.name} is not a regular file") from None


def _read(path: Path) -> bytes:
    with _open_regular_file(path) as file:
        return _read_limited(file)


def _read_limited(file: IO[bytes]) -> bytes:
    """Read a whole file. Raises StudentError if it is larger than `LARGEST`."""
    data = file.read(LARGEST + 1)
    if len(data) > LARGEST:
        raise StudentError(f"the file is larger than {LARGEST // 1_000_000} MB")
    return data
