"""The overview on the first page: points, solved incidents, and where to go on.

This module is also an extension of Jupyter's server, which keeps that part of the page up to date.
`cells.js` then shows the new page in the browser.
"""

import re
import threading
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from halab.core import student_files
from halab.core.errors import HalabError, LabError
from halab.core.files import write_text
from halab.core.paths import IN_CHECKOUT, NOTEBOOKS, RUNS
from halab.core.settings import Settings
from halab.core.template import render
from halab.course import chapters, exercises, hand_in_note, whose_cluster
from halab.course.variant import rename_nodes
from halab.grading.report import Chapter, Report
from halab.lab import incident_record
from halab.lab.lab import get_current_lab
from halabctl.editions import maximum_points, missing_answers, student_edition
from halabctl.jupyter import last_replay

#: The first page that a student sees, and the part of it that `overview.md.j2` writes.
WELCOME = "welcome.md"
OVERVIEW_PART = re.compile(r"<!-- overview -->.*<!-- end of the overview -->\n", re.S)
#: Seconds between two updates of the page.
REFRESH_INTERVAL = 2


@dataclass
class Row:
    """A chapter, what it is worth, and the student's last grade."""

    facts: chapters.Overview
    #: The part of the course: "one", "two", or "own" for a teacher's chapter.
    part: str
    worth: float
    grade: Chapter | None = None
    #: For each required exercise, whether it has an answer whose last check has passed.
    passed: tuple[bool, ...] = ()
    #: The note on answers that the cluster has, but the notebook lacks.
    missing: str = ""
    #: An exercise has passed or failed since the chapter's grade, so that grade is outdated.
    has_news: bool = False
    #: The points of the last replay of a hand-in, if they differ from those of the grade.
    replayed: float | None = None

    @property
    def is_finished(self) -> bool:
        """Whether the student has passed the chapter, and its grade and notebook are current."""
        return bool(self.grade and not self.grade.exit_code and not (self.missing or self.has_news))


class Overview:
    """The chapters that a lab can run, and how far the student with this folder is."""

    def __init__(self, settings: Settings, folder: Path) -> None:
        self.paths, self.page = settings.paths, folder / WELCOME
        # Without a checkout, a kernel writes below its working directory: the student's folder.
        # The lab's own report is of no use here: a reset grades our solutions into it.
        self.grades = (RUNS if IN_CHECKOUT else folder / RUNS.name) / "checks" / settings.name
        self.rows = {}
        manifests = chapters.all_manifests()
        for name in chapters.select_runnable(list(manifests), settings):
            facts = chapters.read_overview(name, student_edition.read(name, settings.node_name))
            if manifests[name].folder != NOTEBOOKS:
                part = "own"
            else:
                part = "two" if manifests[name].optional else "one"
            self.rows[name] = Row(facts, part, maximum_points.compute_for_chapter(name))
        #: The overview as `refresh` has last put it on the page.
        self._shown = ""
        self._lab, self._node_name = settings.name, settings.node_name
        #: The chapters that need a second lab. Their copies say how to open it.
        self.elsewhere = [
            name
            for name in manifests
            if name not in self.rows and chapters.needs_virtual_machines(name)
        ]

    def update_rows(self) -> list[Row]:
        """Read the student's present grades into the rows, and return these."""
        replayed = last_replay.read(self.page.parent)
        for name, row in self.rows.items():
            row.grade = None
            with suppress(LabError):  # there is none, or an older halab wrote it
                row.grade = Report.load(self.grades / f"{name}.json").chapter(name)
                row.worth = row.grade.max_points or row.worth
            self._judge_exercises(name, row)
            is_same = row.grade and round(row.grade.points, 2) == replayed.get(name)
            row.replayed = None if is_same else replayed.get(name)
        return list(self.rows.values())

    def text(self) -> str:
        """Return the overview as it is now, in Markdown."""
        rows, attempts = self.update_rows(), []
        with suppress(LabError):
            attempts = incident_record.read_attempts(self.paths)
        cluster = whose_cluster.find_place(self.paths)
        # If the cluster is in the middle of an unfinished chapter, the student goes on at that
        # step.
        is_open = cluster.chapter in self.rows and not self.rows[cluster.chapter].is_finished
        step = cluster.step if is_open else None
        next_row = self.rows[cluster.chapter] if step else self._find_next_row(cluster.chapter)
        prepared_row = self.rows.get(cluster.made_for)
        if prepared_row and not step and not prepared_row.is_finished:
            next_row = prepared_row
        place = step and {"url": step.url, "title": rename_nodes(step.place, self._node_name)}
        return render(
            "overview.md.j2",
            rows=rows,
            attempts=attempts,
            elsewhere=self.elsewhere,
            next=next_row,
            place=place,
            way_back=cluster.way_back,
        )

    def _judge_exercises(self, chapter: str, row: Row) -> None:
        """Judge each exercise by the chapter's grade or by a later check, and by its answer."""
        folder, chapter_exercises = self.page.parent, exercises.list_in_chapter(chapter)
        graded_at = 0.0
        with suppress(OSError):
            graded_at = (self.grades / f"{chapter}.json").stat().st_mtime
        passed_names, row.has_news = [], False
        for exercise in chapter_exercises:
            passed_in_grade = bool(row.grade and _has_passed(exercise, row.grade))
            # A chapter's checks also pass for a student who has skipped an optional exercise.
            is_right = passed_in_grade and (not exercise.optional or exercise.kind == "incident")
            report = self.grades / f"{chapter}-{exercise.name}.json"
            with suppress(OSError, LabError):
                if report.stat().st_mtime > graded_at:  # the exercise's own check is newer
                    is_right = _has_passed(exercise, Report.load(report).chapter(chapter))
                    if is_right != passed_in_grade and (is_right or not exercise.optional):
                        row.has_news = True
            if is_right:
                passed_names.append(exercise.name)
        row.missing = missing_answers.make_note(folder, chapter, passed_names)
        saved = missing_answers.find_handed_in_copy(folder, chapter) if passed_names else None
        done = set(passed_names) - set(saved.answers.blank if saved else ())
        row.passed = tuple(
            exercise.name in done for exercise in chapter_exercises if not exercise.optional
        )
        row.grade = row.grade and missing_answers.drop_points_without_answers(row.grade, folder)

    def _find_next_row(self, reached: str = "") -> Row | None:
        """Return the chapter to go on with, or None if the student has a choice.

        That is the first unfinished one from the last checked chapter on, or the chapter of a later
        reset. `reached` is the chapter that the cluster is in.
        """
        names = list(self.rows)
        # The time of the newest report, and the index of its chapter.
        newest_time, start_index = 0.0, 0
        for index, name in enumerate(names):
            if self._lab == chapters.name_second_lab(name):
                return self.rows[name]
            for report in self.grades.glob(f"{name}*.json"):  # also those of its exercises
                with suppress(OSError):
                    newest_time, start_index = max(
                        (newest_time, start_index), (report.stat().st_mtime, index)
                    )
        with suppress(OSError, KeyError, ValueError):
            if self.paths.last_reset.stat().st_mtime > newest_time:
                return self.rows[self.paths.last_reset.read_text()]
        if reached in names:  # a check of an earlier chapter was only a look back
            start_index = max(start_index, names.index(reached))
        row = self.rows.get(names[start_index]) if names else None
        if row and row.is_finished and row.facts.name == reached:
            # As the chapter's last cell says, even if the student has done the next one before.
            return self.rows.get(chapters.find_next(reached))
        while row and row.is_finished:
            row = self.rows.get(chapters.find_next(row.facts.name))
        return row

    def refresh(self) -> None:
        """Replace the overview on the first page, if it has changed. Raises OSError, ValueError.

        The student may have edited the page. Text outside the overview stays. Text inside it stays
        until the overview has news; then we first keep a copy of the page.
        """
        text = self.text()
        old_page = self.page.read_text()
        overview_on_page = OVERVIEW_PART.search(old_page)
        is_unedited = student_files.is_written_by_halab(self.page, old_page.encode())
        if (
            overview_on_page
            and text != overview_on_page[0]
            and (is_unedited or text != self._shown)
        ):
            if (
                not is_unedited and overview_on_page[0] != self._shown
            ):  # the student has written into the overview
                student_files.keep_copy(self.page)
                is_unedited = True
            new_page = old_page.replace(overview_on_page[0], text)
            write_text(self.page, new_page)
            if is_unedited:
                student_files.record_digest(self.page, new_page.encode())
        self._shown = text


def _has_passed(exercise: exercises.Exercise, graded: Chapter) -> bool:
    """Tell whether all checks of an exercise have passed in these verdicts."""
    return bool(hand_in_note.list_passed_exercises(graded, exercise))


def _load_jupyter_server_extension(server: Any) -> None:
    """Start a thread that updates the page. Jupyter's server calls this once, at its start."""

    def keep_page_current() -> None:
        overview, never = (
            Overview(get_current_lab().settings, Path(server.root_dir)),
            threading.Event(),
        )
        while not never.wait(REFRESH_INTERVAL):
            with suppress(OSError, ValueError, HalabError):  # the student may delete the page
                overview.refresh()

    threading.Thread(target=keep_page_current, daemon=True).start()
