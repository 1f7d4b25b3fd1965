"""Write into a student's folder, and lose nothing that the student has changed there.

halab notes the digest of each file that it writes in this way. A file with another digest is the
student's, so it gets a copy such as `sheet-old-1.md` before halab replaces it.
"""

import hashlib
from contextlib import suppress
from itertools import count
from os.path import lexists
from pathlib import Path

from halab.core.files import write_bytes

#: The digests, in the folder that JupyterLab hides and that an edition's Git ignores.
DIGESTS = Path(".jupyter", "written")


def write(path: Path, content: bytes) -> Path | None:
    """Write a file. Return the backup of the student's version, or None. Raises OSError."""
    old_content = path.read_bytes() if path.is_file() else b""
    has_student_changes = old_content not in (b"", content) and not is_written_by_halab(
        path, old_content
    )
    backup = keep_copy(path) if has_student_changes else None
    if old_content != content or not lexists(path):
        write_bytes(path, content)
    record_digest(path, content)
    return backup


def is_written_by_halab(path: Path, content: bytes) -> bool:
    """Tell whether this content is what halab last wrote to that path."""
    with suppress(OSError):
        return (path.parent / DIGESTS / path.name).read_bytes() == _digest(content)
    return False


def record_digest(path: Path, content: bytes) -> None:
    """Record the content's digest as halab's. A failure only causes a needless backup later."""
    if not is_written_by_halab(path, content):
        with suppress(OSError):
            for folder in (DIGESTS.parent, DIGESTS):
                (path.parent / folder).mkdir(mode=0o700, exist_ok=True)
            write_bytes(path.parent / DIGESTS / path.name, _digest(content))


def keep_copy(path: Path) -> Path:
    """Copy a file to a free name beside it, unless an equal copy is there. Raises OSError."""
    content = path.read_bytes()
    for number in count(1):
        copy = path.with_stem(f"{path.stem}-old-{number}")
        if not lexists(copy):
            write_bytes(copy, content, mode=path.stat().st_mode & 0o666)
        if copy.is_file() and copy.read_bytes() == content:
            break
    return copy


def _digest(content: bytes) -> bytes:
    return hashlib.sha256(content).hexdigest().encode()
