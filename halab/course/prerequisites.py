"""What each chapter needs: the result of the chapters that it builds on (`halab.course.begin`).

A chapter's record names its result, and the function `missing` in its code looks for it. Looking at
all of them takes a fraction of a second when nothing is missing.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from halab.core import _course
from halab.core._course import Record
from halab.core.paths import NOTEBOOKS

if TYPE_CHECKING:
    from halab.lab.lab import Lab


@dataclass(frozen=True)
class Prerequisite:
    """The result of one chapter, which the chapters after it need.

    `what` names it; `missing` looks at a lab and returns what is not as it should be: what was
    asked (a node's name, for instance) -> what was seen. An empty result means that nothing is
    missing.
    """

    what: str
    missing: Callable[[Lab], dict]


def reached(lab: Lab) -> int:
    """Return how many chapters, from the first on, have left their result in this lab."""
    for number, result in enumerate(PREREQUISITES):
        if result.missing(lab):
            return number
    return len(PREREQUISITES)


def _result_of(record: Record) -> Prerequisite:
    return Prerequisite(record.result, partial(_missing, record))


def _is_observed(record: Record) -> bool:
    """False if the chapter has no way to look for its result."""
    return record.code.exists() and hasattr(_course.code(record.code), "missing")


def _missing(record: Record, lab: Lab) -> dict:
    return _course.code(record.code).missing(lab) if _is_observed(record) else {}


#: The results of the chapters that are not optional, from the first on.
PREREQUISITES = tuple(
    _result_of(record) for record in _course.read(NOTEBOOKS).values() if not record.optional
)
