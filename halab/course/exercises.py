"""The exercises: cells of the chapters that a student writes, the checks of each, and a solution.

The chapters in `notebooks/` are complete. An exercise is a code cell there whose solution stands
between nbgrader's markers, and whose metadata describes it:

    "halab": {"exercise": "hosts", "checks": ["01-environment/names"], "kind": "adapt"}

Its `checks` run after the cell `after`, where they can pass for the first time; without `after`,
they run after the exercise itself. docs/chapters.md explains the other fields.
`halabctl.editions.student_edition` removes the solutions.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace
from typing import Literal

from pydantic import BaseModel, ValidationError
lazy import nbformat

from halab.core.errors import UsageError, make_unknown_name_error
from halab.core.settings import Settings
from halab.core.validation import describe_first_problem
from halab.course import chapters, notebook_file, solution_markers

BEGIN, END = solution_markers.BEGIN, solution_markers.END
#: The name of an exercise becomes part of a cell's id and of file names.
NAME = re.compile(r"[A-Za-z0-9_-]{1,54}")
#: `halab.begin` notes here which chapter this kernel runs.
this_kernel = SimpleNamespace(chapter="")


@dataclass(frozen=True)
class Exercise:
    """An exercise: `cell` and `after` are ids of cells, `text` is the complete cell."""

    name: str
    chapter: str
    cell: str
    after: str
    checks: tuple[str, ...]
    text: str
    kind: str = ""
    undo: str = ""
    optional: bool = False
    changes: tuple[str, ...] = ()
    creates: tuple[str, ...] = ()

    @property
    def gets_check_cell(self) -> bool:
        """Whether a student's edition adds a cell that checks this exercise.

        A practice, in which the student only tries a command, gets none. Nor does an optional
        exercise without checks. An incident with `after` gets none either, because that cell checks
        it already.
        """
        if self.kind == "incident":
            return self.after == self.cell
        return self.kind != "practice" and bool(self.checks or not self.optional)

    @property
    def edits_file(self) -> bool:
        """Whether the student edits a node's file in the cell, which has the option `--file`."""
        return " --file " in self.text.partition("\n")[0]

    @property
    def solution(self) -> str:
        """The complete cell without the markers."""
        text = solution_markers.match_parts("HIDDEN TESTS", "MARK SCHEME").sub("", self.text)
        lines = [line for line in text.splitlines() if line.strip() not in (BEGIN, END)]
        return "\n".join(lines)


class Marker(BaseModel):
    """The part `halab` of the metadata of an exercise's cell."""

    exercise: str
    checks: tuple[str, ...]
    after: str = ""
    kind: Literal["", "copy", "adapt", "outcome", "practice", "diagnose", "incident", "exam"] = ""
    undo: str = ""
    optional: bool = False
    changes: tuple[str, ...] = ()
    creates: tuple[str, ...] = ()
    then: tuple[str, ...] = ()


def parse_exercises(notebook: nbformat.NotebookNode, chapter: str) -> list[Exercise]:
    """Return the exercises of a chapter's notebook, in order. Raises UsageError."""
    parsed = []
    for cell in notebook.cells:
        description = cell.metadata.get("halab")
        if isinstance(description, dict) and "exercise" in description:
            marker = read_marker(description, f"cell {cell.id} of {chapter}")
            exercise = Exercise(
                name=marker.exercise,
                chapter=chapter,
                cell=cell.id,
                after=marker.after or cell.id,
                checks=tuple(resolve_check_id(check, chapter) for check in marker.checks),
                text=cell.source,
                kind=marker.kind,
                undo=marker.undo,
                optional=marker.optional or marker.kind == "practice",
                changes=marker.changes,
                creates=marker.creates,
            )
            parsed.append(exercise)
    return parsed


def resolve_check_id(check: str, chapter: str) -> str:
    """Return the full id of a check, which an exercise may also name as `unit` or `test_unit`."""
    return check if re.match(r"\d\d-", check) else f"{chapter}/{check.removeprefix('test_')}"


def read_marker(description: dict, place: str) -> Marker:
    """Validate the description of an exercise. Raises UsageError, which names its `place`."""
    list_fields = ("checks", "changes", "creates", "then")
    wrapped_strings = {
        key: [description[key]] for key in list_fields if isinstance(description.get(key), str)
    }
    try:
        return Marker.model_validate({**description, **wrapped_strings})
    except ValidationError as error:
        raise UsageError(
            f"{place} has a wrong description of its exercise: {describe_first_problem(error)}",
            fix='correct the part "halab" of its metadata',
        ) from None


@cache
def read_all() -> dict[str, Exercise]:
    """Return name -> exercise, of all chapters, in order.

    If an earlier chapter has the name too, the key is `CHAPTER.NAME`. A chapter that cannot be read
    is left out, so that the others still work; `find` says what is wrong with it.
    """
    by_key: dict[str, Exercise] = {}
    for chapter in chapters.names():
        with suppress(UsageError):
            for exercise in _read_chapter(chapter):
                by_key[
                    f"{chapter}.{exercise.name}" if exercise.name in by_key else exercise.name
                ] = exercise
    return by_key


def _read_chapter(chapter: str) -> list[Exercise]:
    """Read the exercises of one chapter from its notebook. Raises UsageError."""
    return parse_exercises(notebook_file.load_cached(chapters.path(chapter)), chapter)


def list_in_chapter(chapter: str) -> list[Exercise]:
    """Return the exercises of one chapter, in order."""
    return [exercise for exercise in read_all().values() if exercise.chapter == chapter]


def find_reloads(chapter: str, sources: Iterable[str] | None = None) -> dict[str, Exercise]:
    """Map the name of each exercise that edits a file to the next one, which copies and reloads it.

    `sources` are the texts of a student's cells. With them, an exercise counts only if its cell has
    `--file`, because an answer from an older release does all steps in one cell.
    """
    first_lines = [source.lstrip().partition("\n")[0].split() for source in sources or ()]
    file_cell_lines = [words for words in first_lines if "--file" in words]
    reload_by_name = {}
    for exercise, following in pairwise(list_in_chapter(chapter)):
        is_edited = sources is None or any(exercise.name in words for words in file_cell_lines)
        is_reload = following.optional and not following.checks
        if exercise.edits_file and is_edited and is_reload:
            reload_by_name[exercise.name] = following
    return reload_by_name


def find(name: str, chapter: str | None = None) -> Exercise:
    """Return the exercise of this name. Raises UsageError if there is none.

    Chapters may use the same name. The search begins in `chapter`, by default in the one that this
    kernel has begun, and goes on from the first chapter.
    """
    chapter_manifests = chapters.all_manifests()
    chapter = chapter or this_kernel.chapter
    if chapter in chapter_manifests:
        by_name = {
            exercise.name: exercise
            for exercise in list_in_chapter(chapter) or _read_chapter(chapter)
        }
        new_name = chapter_manifests[chapter].renamed.get(name, "")
        if match := by_name.get(name) or by_name.get(new_name):
            return match
    if name not in read_all():  # an older copy of a chapter may use a retired or renamed name
        for manifest in chapter_manifests.values():
            if name in manifest.retired:
                checks = tuple(
                    resolve_check_id(check, manifest.name) for check in manifest.retired[name]
                )
                return Exercise(
                    name,
                    manifest.name,
                    cell="",
                    after="",
                    checks=checks,
                    text="",
                    kind="outcome",
                    optional=True,
                )
            if name in manifest.renamed:
                for exercise in list_in_chapter(manifest.name):
                    if exercise.name == manifest.renamed[name]:
                        return exercise
                name = manifest.renamed[name]
    if name not in read_all():
        raise make_unknown_name_error("exercise", name, read_all())
    return read_all()[name]


def unique_key(exercise: Exercise) -> str:
    """Return the exercise's key in `read_all`, which no other exercise has."""
    return make_key(exercise.name, exercise.chapter)


def make_key(name: str, chapter: str | None) -> str:
    """Return the key of an exercise in `read_all`. `chapter` defaults to this kernel's."""
    qualified = f"{chapter or this_kernel.chapter}.{name}"
    return qualified if qualified in read_all() else name


def list_answered_checks(chapter: str, cells: Collection[str]) -> list[str]:
    """Return the ids of the checks that can pass once the cells with these ids have run."""
    check_ids: list[str] = []
    for exercise in list_in_chapter(chapter):
        if exercise.after in cells:
            check_ids += [check for check in exercise.checks if check not in check_ids]
    return check_ids


def has_attempt(name: str, settings: Settings, chapter: str | None = None) -> bool:
    """Tell whether this exercise has been checked in the running lab, with any result.

    `chapter` tells exercises of the same name apart, as in `find`.
    """
    return _attempt_file(name, settings, chapter).exists()


def record_attempt(name: str, settings: Settings, chapter: str | None = None) -> None:
    """Record that this exercise was checked in the lab; the record is removed with the lab.

    `chapter` tells exercises of the same name apart, as in `find`.
    """
    attempt_file = _attempt_file(name, settings, chapter)
    if settings.paths.progress.exists():
        attempt_file.parent.mkdir(exist_ok=True)
        attempt_file.touch()


def _attempt_file(name: str, settings: Settings, chapter: str | None) -> Path:
    """Return the path of the empty file that records an attempt at this exercise."""
    return settings.paths.exercises / make_key(name, chapter)
