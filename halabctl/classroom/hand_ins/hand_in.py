"""A student's hand-in and its files, as `halabctl.classroom.hand_ins.search` finds them."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from halabctl.classroom.hand_ins.archives import Upload
from halabctl.classroom.hand_ins.layouts import Sender

#: The ending of a notebook's name. Browsers add `.json` or `.txt`.
NOTEBOOK_ENDING = re.compile(r"(?i)\.ipynb(\.json|\.txt)?$")
#: The names of the files that a platform or a teacher puts beside the hand-ins.
SIDE_FILE = re.compile(r"(?i)^index\.html?$|\.(csv|tsv|txt|xlsx?|ya?ml|md|toml|json|db|ini|py)$")


@dataclass(frozen=True)
class HandInFile:
    """A notebook or another file, as it was handed in.

    Attributes:
        place: its path, from the folder or archive that the teacher named.
        read: returns its bytes, or raises StudentError.
        sender: who sent it, if a learning platform says so.
        changed: the time of the file, in seconds since 1970.
        claim: the sender that a platform-like name inside a student's own folder imitates.
        checkpoints: Jupyter's backups of the notebooks in the same folder.
    """

    place: PurePosixPath
    read: Callable[[], bytes]
    sender: Sender | None = None
    changed: float = 0
    claim: Sender | None = None
    checkpoints: tuple[HandInFile, ...] = ()


@dataclass
class HandIn:
    """What one student handed in. `others` are the files that are no notebooks."""

    student: str
    notebooks: list[HandInFile] = field(default_factory=list)
    others: list[HandInFile] = field(default_factory=list)

    @property
    def files(self) -> list[HandInFile]:
        """All of its files."""
        return self.notebooks + self.others


def is_notebook(upload: Upload) -> bool:
    """Tell whether a file counts as a notebook. A damaged archive does, so that it is reported."""
    return upload.broken or NOTEBOOK_ENDING.search(upload.place.name) is not None
