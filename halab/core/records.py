"""Records: small JSON files in which one halab process leaves facts for another.

A record is read without following a link, checked by pydantic, and written atomically: a reader
sees the old record or the new one, never a part of it.
"""

import os
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from halab.core.errors import LabError
from halab.core.files import open_file, write_text
from halab.core.validation import describe_first_problem, get_adapter


def read_record[T](path: Path, kind: type[T], *, fix: str) -> T | None:
    """Read the record at `path`; None when there is no such file.

    `kind` is what the record must be: a pydantic model, a dataclass, or a type such as `list[Row]`.
    Raises LabError that names the file, what is wrong with it, and `fix`, when the file is damaged
    or cannot be read.
    """
    try:
        with open_file(path, os.O_RDONLY) as file:
            content = file.read()
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise LabError(f"{path} cannot be read: {error.strerror or error}", fix=fix) from None
    try:
        return get_adapter(kind).validate_json(content)
    except ValidationError as error:
        raise LabError(f"{path} is damaged: {describe_first_problem(error)}", fix=fix) from None


def write_record(
    path: Path, record: object, *, mode: int = 0o644, owner: tuple[int, int] | None = None
) -> None:
    """Write a record in place of the one at `path`.

    `record` is a pydantic model, a dataclass, or a list or dict of them. `mode` and `owner` (user
    id, group id) are the new file's. Raises LabError when the file cannot be written, as on a full
    disk; the old record stays then.
    """
    text = get_adapter(Any).dump_json(record, indent=1).decode()
    try:
        write_text(path, text + "\n", mode=mode, owner=owner)
    except OSError as error:
        reason = error.strerror or error
        raise LabError(f"{path} cannot be written: {reason}", fix="halab doctor") from None
