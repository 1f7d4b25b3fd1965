"""The fields of a verdict's message, from which pages and terminals make their text."""

from operator import not_
from typing import Literal

from pydantic import BaseModel, Field

#: What a check knows about the cause of its failure. Empty stands for any other cause.
type CauseKind = Literal["", "unknown", "invisible character", "ignored option"]


class Row(BaseModel):
    """One observation. `of` names the node or the thing that it is about, if there are several."""

    of: str = ""
    text: str

    def __str__(self) -> str:
        return f"{self.of}: {self.text}" if self.of else self.text


class Evidence(BaseModel):
    """Lines from a machine, such as a daemon's last errors. `title` says where they are from.

    `table` has rows of cells, the first one with the headings.
    """

    title: str
    lines: list[str] = []
    table: list[list[str]] = []

    @property
    def as_lines(self) -> list[str]:
        return [*self.lines, *map(" | ".join, self.table)]

    def __str__(self) -> str:
        return "\n  | ".join([f"evidence: {self.title}", *self.as_lines])


class Parts(BaseModel):
    """The fields of a verdict's message.

    `sentence` says what is wrong. `right` names the nodes that answered as expected. `command`
    shows what was observed, and `place` says where to run it, such as "on node01". `fix` is the
    next step after an error of the lab. `hint` is the next step after a failure, `more` is further
    help from the second failure on, and `read` names a manual. `crash` says where and how the
    check's own code crashed, if it did. `obstacle` says what has kept a skipped check from
    observing the cluster.
    """

    sentence: str = ""
    expected: str = ""
    observed: list[Row] = []
    right: list[str] = []
    command: str = ""
    place: str = Field("", exclude_if=not_)
    fix: str = ""
    hint: str = ""
    more: str = ""
    read: str = ""
    evidence: list[Evidence] = []
    crash: str = Field("", exclude_if=not_)
    obstacle: str = Field("", exclude_if=not_)
    #: What the check's finding knows about the cause. No report stores it.
    cause: CauseKind = Field("", exclude=True)
