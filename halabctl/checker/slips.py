"""What the searches for slips share. A slip is a mistake in a teacher's check or chapter.

We report each slip as one sentence that begins with its file and line.
"""

from collections.abc import Collection, Iterator
from difflib import get_close_matches
from pathlib import Path
from typing import Any, NamedTuple

FIX = "correct this, and run the command again; see docs/check-reference.md"


class Harmless(str):
    """A slip in a notebook that changes no grade and shows no solution. It gives only a warning."""


class Listing(NamedTuple):
    """What pytest has found in some modules of checks."""

    #: The id of a check -> the arguments of its marker.
    checks: dict[str, dict[str, Any]]
    slips: list[str]
    #: The name of a module that does not load -> why.
    errors: dict[str, str]


def add_location(file: Path | str, line: int, slip: str) -> str:
    """Return a slip with its file and line in front."""
    return f"{file}, line {line}: {slip}"


def find_misspelt_keys(given: Collection[str], known: Collection[str]) -> Iterator[str]:
    """Yield a slip for each key that resembles a known one. Any other key is its author's note."""
    for key in given:
        if key not in known and (closest := get_close_matches(key.lower(), known, cutoff=0.75)):
            yield f'unknown key "{key}"; did you mean "{closest[0]}"?'
