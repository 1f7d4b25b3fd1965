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
        """An optional exercise may lack checks, and an incident's `after` names its check."""
        if self.kind == "incident":
            return self.after == self.cell
        return self.kind != "practice" and bool(self.checks or not self.optional)

    @property
    def edits_file(self) -> bool:
        """The student edits a fetched file. The next exercise then copies and reloads it."""
        return " --file " in self.text.partition("\n")[0]

    @property
    def solution(self) -> str:
        """The complete cell without the markers."""
        text = solution_markers.part("HIDDEN TESTS", "MARK SCHEME").sub("", self.text)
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


def in_notebook(notebook: nbformat.NotebookNode, chapter: str) -> list[Exercise]:
    """Return the exercises of a chapter's notebook, in order. Raises UsageError."""
    found = []
    for cell in notebook.cells:
        about = cell.metadata.get("halab")
        if isinstance(about, dict) and "exercise" in about:
            marker = read_marker(about, f"cell {cell.id} of {chapter}")
            exercise = Exercise(
                name=marker.exercise,
                chapter=chapter,
                cell=cell.id,
                after=marker.after or cell.id,
                checks=tuple(check_id(check, chapter) for check in marker.checks),
                text=cell.source,
                kind=marker.kind,
                undo=marker.undo,
                optional=marker.optional or marker.kind == "practice",
                changes=marker.changes,
                creates=marker.creates,
            )
            found.append(exercise)
    return found


def check_id(check: str, chapter: str) -> str:
    """The id of a check, which an exercise may also name as `unit` or `test_unit`."""
    return check if re.match(r"\d\d-", check) else f"{chapter}/{check.removeprefix('test_')}"


def read_marker(about: dict, where: str) -> Marker:
    """Read the description of an exercise. Raises UsageError with the place of a wrong one."""
    lists = ("checks", "changes", "creates", "then")
    single = {key: [about[key]] for key in lists if isinstance(about.get(key), str)}
    try:
        return Marker.model_validate({**about, **single})
    except ValidationError as error:
        raise UsageError(
            f"{where} has a wrong description of its exercise: {describe_first_problem(error)}",
            fix='correct the part "halab" of its metadata',
        ) from None


@cache
def known() -> dict[str, Exercise]:
    """Return name -> exercise, of all chapters, in order.

    If an earlier chapter has the name too, the key is `CHAPTER.NAME`. A chapter that cannot be read
    is left out, so that the others still work; `find` says what is wrong with it.
    """
    found: dict[str, Exercise] = {}
    for chapter in chapters.names():
        with suppress(UsageError):
            for one in _read(chapter):
                found[f"{chapter}.{one.name}" if one.name in found else one.name] = one
    return found


def _read(chapter: str) -> list[Exercise]:
    return in_notebook(notebook_file.shared(chapters.path(chapter)), chapter)


def of_chapter(chapter: str) -> list[Exercise]:
    """The exercises of one chapter, in order."""
    return [one for one in known().values() if one.chapter == chapter]


def reloads(chapter: str, sources: Iterable[str] | None = None) -> dict[str, Exercise]:
    """The name of an exercise that edits a file -> the exercise that then copies and reloads it.

    With `sources`, only where one of these cells writes the file: an older answer does all steps.
    """
    first_lines = [source.lstrip().partition("\n")[0].split() for source in sources or ()]
    file_cell_lines = [words for words in first_lines if "--file" in words]
    found = {}
    for exercise, following in pairwise(of_chapter(chapter)):
        is_edited = sources is None or any(exercise.name in words for words in file_cell_lines)
        is_reload = following.optional and not following.checks
        if exercise.edits_file and is_edited and is_reload:
            found[exercise.name] = following
    return found


def find(name: str, chapter: str | None = None) -> Exercise:
    """Return the exercise of this name. Raises UsageError if there is none.

    Chapters may use the same name. The search begins in `chapter`, by default in the one that this
    kernel has begun, and goes on from the first chapter.
    """
    chapter_manifests = chapters.all_manifests()
    chapter = chapter or this_kernel.chapter
    if chapter in chapter_manifests:
        by_name = {exercise.name: exercise for exercise in of_chapter(chapter) or _read(chapter)}
        new_name = chapter_manifests[chapter].renamed.get(name, "")
        if found := by_name.get(name) or by_name.get(new_name):
            return found
    if name not in known():  # an older copy of a chapter may use a retired or renamed name
        for manifest in chapter_manifests.values():
            if name in manifest.retired:
                checks = tuple(check_id(check, manifest.name) for check in manifest.retired[name])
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
                for one in of_chapter(manifest.name):
                    if one.name == manifest.renamed[name]:
                        return one
                name = manifest.renamed[name]
    if name not in known():
        raise make_unknown_name_error("exercise", name, known())
    return known()[name]


def unique_key(exercise: Exercise) -> str:
    """A name that no other exercise has: its key in `known`."""
    return key_of(exercise.name, exercise.chapter)


def key_of(name: str, chapter: str | None) -> str:
    """The key of a chapter's exercise; by default, of the chapter that this kernel has begun."""
    long = f"{chapter or this_kernel.chapter}.{name}"
    return long if long in known() else name


def answered_checks(chapter: str, cells: Collection[str]) -> list[str]:
    """The ids of the checks that can pass once these cells of a chapter have run."""
    found: list[str] = []
    for exercise in of_chapter(chapter):
        if exercise.after in cells:
            found += [check for check in exercise.checks if check not in found]
    return found


def tried(name: str, settings: Settings, chapter: str | None = None) -> bool:
    """Has this exercise been checked in the running lab? A wrong try counts too.

    `chapter` tells exercises of the same name apart, as in `find`.
    """
    return _mark(name, settings, chapter).exists()


def keep_attempt(name: str, settings: Settings, chapter: str | None = None) -> None:
    """Record that this exercise was checked in the lab; the record is removed with the lab.

    `chapter` tells exercises of the same name apart, as in `find`.
    """
    mark = _mark(name, settings, chapter)
    if settings.paths.progress.exists():
        mark.parent.mkdir(exist_ok=True)
        mark.touch()


def _mark(name: str, settings: Settings, chapter: str | None) -> Path:
    """An empty file in the folder of the lab that its owner may write to."""
    return settings.paths.exercises / key_of(name, chapter)
