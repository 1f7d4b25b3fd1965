"""Web pages with the results: one for the teacher, and one for each student.

Each page is a single file that needs no network. DataTables sorts and filters the teacher's tables;
its code comes with the package `itables`.
"""

import base64
import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from pathlib import Path

import click
import itables.options

from halab.core.errors import StudentError
from halab.core.template import render
from halab.grading.report import SIGNS, Check
from halab.grading.verdict_prose import as_message, mark_up_code
from halabctl.classroom.gradebooks import tables
from halabctl.classroom.gradebooks.class_answers import ClassAnswers, collect_answers
from halabctl.classroom.gradebooks.inert_markdown import render_markdown
from halabctl.classroom.gradebooks.losses import Loss, find_consequences, find_losses
from halabctl.classroom.gradebooks.overriding import Grade
from halabctl.classroom.hand_ins import copies
from halabctl.classroom.job import Outcome
from halabctl.migrations import verdict_messages

#: The characters of Markdown that halab formats in one notebook, because formatting takes time.
#: Further cells appear as they were typed.
MAX_MARKDOWN = 500_000


@dataclass
class Mistake:
    """A check that students did not pass, and what it told them: message -> those students."""

    chapter: str
    title: str
    students: list[str] = field(default_factory=list)
    messages: dict[str, list[str]] = field(default_factory=dict)

    @property
    def by_frequency(self) -> list[tuple[str, list[str]]]:
        """Each message with the students who read it, the most frequent first."""
        return sorted(self.messages.items(), key=lambda item: -len(item[1]))


def collect_mistakes(outcomes: Iterable[Outcome]) -> list[Mistake]:
    """Return the checks that somebody did not pass, the most frequent first."""
    by_check: dict[tuple[str, str], Mistake] = {}
    for outcome in outcomes:
        for chapter in outcome.chapters:
            for check in chapter.checks:
                if check.verdict in ("failed", "warning"):
                    key = (chapter.name, check.id)
                    mistake = by_check.setdefault(key, Mistake(chapter.name, check.title))
                    mistake.students.append(outcome.student)
                    # The evidence differs between students who made the same mistake.
                    message = check.message
                    if check.parts and check.parts.evidence:
                        message = as_message(check.parts.model_copy(update={"evidence": []}))
                    mistake.messages.setdefault(message, []).append(outcome.student)
    return sorted(by_check.values(), key=lambda mistake: -len(mistake.students))


@dataclass
class Verdicts:
    """A chapter's verdicts. `titles`: check id -> title. `rows`: student -> check id -> check."""

    titles: dict[str, str] = field(default_factory=dict)
    rows: dict[str, dict[str, Check]] = field(default_factory=dict)


def collect_verdicts(outcomes: Iterable[Outcome]) -> dict[str, Verdicts]:
    """Return chapter -> the verdicts of the students who handed it in."""
    by_chapter: dict[str, Verdicts] = defaultdict(Verdicts)
    for outcome in outcomes:
        for chapter in outcome.chapters:
            table = by_chapter[chapter.name]
            checks = [check for check in chapter.checks if not check.is_credit]
            table.titles |= {check.id: check.title for check in checks}
            table.rows[outcome.student] = {check.id: check for check in checks}
    return dict(sorted(by_chapter.items()))


def render_class(grades: list[Grade], folders: dict[str, str], pages: Collection[str] = ()) -> str:
    """Render the page of a class.

    `folders` has student -> the folder with the student's files. `pages` are the paths of the pages
    that exist, so that no link leads nowhere.
    """
    outcomes = [grade.outcome for grade in grades]
    library = Path(itables.options.dt_bundle)
    return render(
        "class.html.j2",
        grades=grades,
        worth=tables.find_max_points(grades),
        folders=folders,
        pages=pages,
        exercises=collect_answers(grades),
        mistakes=collect_mistakes(outcomes),
        verdicts=collect_verdicts(outcomes),
        signs=SIGNS,
        script=base64.b64encode(library.read_bytes()).decode(),
        style=library.with_suffix(".css").read_text(),
    )


def render_exercise(exercise: ClassAnswers) -> str:
    """Render the page with a class's answers to one exercise. They appear only as text."""
    return render("exercise.html.j2", exercise=exercise)


def list_losses(grade: Grade, chapter_points: dict[str, float]) -> list[Loss]:
    """Return what a student has lost in the chapters that count, the costliest first."""
    losses, graded = [], {chapter.name: chapter for chapter in grade.outcome.chapters}
    for name, max_points in chapter_points.items():
        if name in grade.decided:
            lost = round(max_points - grade.decided[name], 2)
            losses.append(Loss(name, "Your teacher has set the points of this chapter.", lost))
        elif name in graded:
            losses += find_losses(graded[name])
        else:
            losses.append(Loss(name, "halab found no work to grade for this chapter.", max_points))
    return sorted((loss for loss in losses if loss.points), key=lambda loss: -loss.points)


def render_feedback(grade: Grade, chapter_points: dict[str, float] | None = None) -> str:
    """Render the page of a student, without the messages of held-back checks.

    `chapter_points` has each assigned chapter -> its points.
    """
    chapter_points = chapter_points or tables.find_max_points([grade])
    chapters = {
        chapter.name: chapter.model_copy(
            update={"checks": list(map(_prepare_for_student, chapter.checks))}
        )
        for chapter in grade.outcome.chapters
    }
    losses = list_losses(grade, chapter_points)
    checked_losses = [
        loss for loss in losses if loss.chapter in chapters.keys() - grade.decided.keys()
    ]
    candidates = [loss for loss in checked_losses if loss.exercise] or checked_losses
    return render(
        "feedback.html.j2",
        grade=grade,
        losses=losses,
        costliest=candidates[0] if candidates else None,
        chapters=chapters,
        find_consequences=find_consequences,
        worth=chapter_points,
        signs=SIGNS,
        code=mark_up_code,
    )


def render_notebook(title: str, data: bytes) -> str:
    """Render an executed notebook as a page. Nothing in it runs, because a student wrote it."""
    try:
        cells: list[tuple[str, str, list]] = []
        characters_left = MAX_MARKDOWN
        for cell in copies.read_copy(data).cells:
            if cell.cell_type == "markdown" and len(cell.source) <= characters_left:
                characters_left -= len(cell.source)
                cells.append(("html", render_markdown(cell.source), []))
            else:
                kind = "code" if cell.cell_type == "code" else "text"
                cells.append((kind, cell.source, _extract_outputs(cell)))
    except StudentError, TypeError, AttributeError:
        cells = [("text", "halab cannot read this notebook. The evidence has its file.", [])]
    return render("notebook.html.j2", title=title, cells=cells)


def _extract_outputs(cell: dict) -> list[tuple[str, str]]:
    """Return the text of each output of a cell, and its picture as Base64 if it has one."""
    outputs = []
    for output in cell.get("outputs", []):
        data = output.get("data", {})
        text = (
            output.get("text") or data.get("text/plain") or "\n".join(output.get("traceback", []))
        )
        text = click.unstyle(text).encode(errors="replace").decode()
        outputs.append((text, re.sub(r"[^A-Za-z0-9+/=]", "", data.get("image/png", ""))))
    return outputs


def _prepare_for_student(check: Check) -> Check:
    """Return a check as the student may see it: without its message, if it is held back."""
    return (
        check.model_copy(update={"message": "", "parts": None})
        if check.held_back
        else verdict_messages.add_parts(check)
    )
