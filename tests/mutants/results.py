"""The results of `make mutants` so far, kept in `tests/mutants/noticed/RELEASE.json`.

A result says that the checks noticed a mutant exactly as declared, on which day and commit, and
with which code (`tests.mutants.affected.digest`). It counts until that code changes.
"""

import json
from collections.abc import Iterable
from datetime import date
from pathlib import Path
from threading import Lock

from halab.core.files import write_text
from tools import inputs

FOLDER = Path(__file__).parent / "noticed"
_writing = Lock()


def load(release: str) -> dict[str, dict[str, str]]:
    """Return name of a mutant -> the day, commit and code of its last good result."""
    path = FOLDER / f"{release}.json"
    return json.loads(path.read_text()) if path.exists() else {}


def save(release: str, name: str, code: str) -> None:
    """Add a good result of today. The labs of one `make mutants` may do so at the same time."""
    result = {"day": str(date.today()), "commit": inputs.commit(), "code": code}
    with _writing:
        _write(release, load(release) | {name: result})


def forget(release: str, names: Iterable[str]) -> None:
    """Remove the results of these mutants."""
    _write(release, {name: one for name, one in load(release).items() if name not in names})


def _write(release: str, found: dict[str, dict[str, str]]) -> None:
    """Write one line for each result, so that git can merge the results of two branches."""
    lines = [f"{json.dumps(name)}: {json.dumps(found[name])}" for name in sorted(found)]
    FOLDER.mkdir(exist_ok=True)
    write_text(FOLDER / f"{release}.json", "{\n" + ",\n".join(lines) + "\n}\n")
