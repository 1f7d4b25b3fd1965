"""Follow a person through the chapters: move the bookmark, reconnect, and ask before going back.

The rule: a cell that changes the cluster asks first if the cluster has left the cell's chapter.
On another branch's cluster, only checks run; other cells lead to the chapter's first cell.
A batch run has no person, so nothing here acts in one.
"""

import ast
import os
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from IPython.core.error import InputRejected
from IPython.core.interactiveshell import ExecutionInfo, ExecutionResult

from halab.core.errors import HalabError, StudentError
from halab.course import (
    asking,
    bookmarks,
    chapters,
    exercises,
    notebook_file,
    outlines,
    prerequisites,
    questions,
)
from halab.course.bookmarks import UNKNOWN, Bookmark
from halab.course.outlines import Outline, Step
from halab.course.own_answers import is_answer
from halab.course.variant import rename_nodes
from halab.course.whose_cluster import ClusterAssessment
from halab.desk import _directions, _repeats, _variables
from halab.host import saved_clusters
from halab.lab.lab import Lab, current
lazy from halab.course import checking


class NotRun(asking.Declined, InputRejected):
    """The student has decided against a cell. As an error, it also ends "Run All"."""


class Guide:
    """One for each kernel. Among IPython's hooks, only an AST transformer can refuse a cell."""

    def __init__(self, shell: Any) -> None:
        self.shell = shell
        #: The text of the cell that is about to run, and then its step.
        self.source = ""
        self.step: Step | None = None
        #: The student has agreed to run cells of a chapter that the cluster has left.
        self.agreed = False
        #: The chapter's first cell has failed, perhaps after it has made `lab`.
        self.refused = False
        #: The bookmark to put back if the running cell, the first change in a new chapter, fails.
        self.before: Bookmark | None = None
        #: The bookmark's `due` before the running cell added its follow-ups.
        self.was_due: list[tuple[str, str]] | None = None
        #: The last cell that changed the cluster was a step back, so a failure may be its fault.
        self.correcting = False
        #: The running cell only shows something, and later cells have changed the cluster since.
        self.outdated = False

    @property
    def connected(self) -> bool:
        """True once the chapter's first cells have run."""
        return isinstance(self.shell.user_ns.get("lab"), Lab)

    @property
    def lab(self) -> Lab:
        """The notebook's own lab, if it has one."""
        return self.shell.user_ns["lab"] if self.connected else self._own_lab

    @cached_property
    def _own_lab(self) -> Lab:
        return current()

    # -- before a cell ----------------------------------------------------------------------------

    def announce(self, info: ExecutionInfo) -> None:
        """IPython's event `pre_run_cell`."""
        self.source = (info.raw_cell or "") if questions.is_interactive() else ""
        self.step, self.before, self.was_due, self.outdated = None, None, None, False

    def visit(self, code: ast.AST) -> ast.AST:
        """Prepare the cell, and leave its code as it is. Raises NotRun."""
        source, self.source = self.source, ""  # a magic such as %time comes here once more
        is_welcome = True
        with suppress(HalabError, OSError):  # without a lab, the cell's own error says more
            if source and (step := _running(source)):
                is_welcome = self._admit(step, source)
        if not is_welcome:
            raise NotRun("this cell has not run, and your cluster is as it was")
        return code

    def _admit(self, step: Step, source: str) -> bool:
        paths, chapter = self.lab.settings.paths, outlines.read(step.chapter)
        if step in chapter.first_cells:
            return True
        standing = ClusterAssessment(self.lab, chapter)
        # Even a cell that only looks would show something else than its text says.
        if not step.is_check and standing.blocks_cells:
            _directions.show(self.lab, _directions.other_cluster(chapter, standing.whose))
            return False
        if standing.in_practice:
            return True
        mark = standing.bookmark
        if chapter.manifest.anytime:  # the bookmark stays in the main chapter
            if step.changes and not step.is_check and step.chapter not in mark.visits:
                mark.visits.append(step.chapter)
                bookmarks.write(paths, mark)
            self.step = step
            return True
        if not self.connected and (mark.chapter == step.chapter or mark.has_left(step.chapter)):
            self._reconnect(chapter, step, mark)
        node_name = self.lab.settings.node_name
        is_unanswered = chapters.MISSING in source or (
            step.exercise and not is_answer(source, step.exercise, node_name)
        )
        if is_unanswered:  # such a cell only prints a reminder, and changes nothing
            return True
        ahead = standing.find_later_chapter()
        if ahead not in ("", UNKNOWN) and not mark.last_chapter:
            mark = Bookmark(chapter=ahead, visits=mark.visits)
        if step.changes:
            if not self._admit_change(step, mark, ahead):
                return False
        elif not (step.starts_over or step.is_check or self.correcting or ahead == UNKNOWN):
            later_changes = [later for later in chapter.steps[step.number :] if later.changes]
            self.outdated = bool(ahead) or any(map(mark.has_passed, later_changes))
        self.step = step
        return True

    def _admit_change(self, step: Step, mark: Bookmark, ahead: str) -> bool:
        """Decide whether a cell that changes the cluster may run. If so, update the bookmark.

        `ahead` is the chapter to which the cluster has moved on, if any.
        """
        paths = self.lab.settings.paths
        follow_ups = list(filter(mark.has_passed, outlines.list_follow_ups(step)))
        if ahead and not self._may_go_back(step, mark, ahead, follow_ups):
            return False
        self.correcting = bool(ahead) or mark.has_passed(step)
        due = [(follow_up.chapter, follow_up.cell) for follow_up in follow_ups]
        if step != mark.find_next_step(paths):
            self.was_due = mark.due
            mark.due = due + [place for place in mark.due if place not in due]
        # We write it now, because the kernel may not see this cell's end.
        bookmarks.write(paths, mark if ahead else self._arrive(step, mark))
        return True

    def _may_go_back(self, step: Step, mark: Bookmark, ahead: str, follow_ups: list[Step]) -> bool:
        if self.agreed or (step.chapter, step.cell) in mark.due:  # we have asked for that cell
            return True
        _directions.show(self.lab, _directions.stake(step, mark, ahead, follow_ups))
        with suppress(EOFError):
            self.agreed = asking.confirm("", "Run it anyway?")
        return self.agreed

    def _arrive(self, step: Step, mark: Bookmark) -> Bookmark:
        """The bookmark before this cell, unless the student only repeats it or looks ahead."""
        paths = self.lab.settings.paths
        if mark.chapter != step.chapter:
            if step.is_check or not self._may_enter(step.chapter):
                return mark
            self.before = mark
            earlier = [name for name in (*mark.earlier, mark.chapter) if name]
            kept = mark.model_dump(include={"built", "due", "visits"})
            mark = Bookmark(chapter=step.chapter, earlier=earlier, **kept)
        elif not mark.is_moved_by(step, paths):
            return mark
        if self.before or not step.needs_previous:
            mark.boot = saved_clusters.last_boot(paths)
        mark.cell = step.cell
        return mark

    def _may_enter(self, name: str) -> bool:
        """We look at the nodes again, because this kernel may be older than a reset."""
        chapter = outlines.read(name)
        if self.refused or chapter.manifest.anytime:
            return False
        return self.connected and ClusterAssessment(self.lab, chapter).can_begin()

    def _reconnect(self, chapter: Outline, step: Step, mark: Bookmark) -> None:
        """Run the chapter's first cells for a student who goes on in its middle."""
        try:
            for first in chapter.first_cells:
                source = rename_nodes(first.source, self.lab.settings.node_name)
                self.shell.ex(self.shell.transform_cell(source))
        except Exception as error:  # IPython would drop this guide, and run the cell unasked
            print(f"The chapter's first cells have failed: {error}")
        if self.connected and mark.chapter == step.chapter:
            self._resume(mark)
            is_there = step == mark.find_next_step(self.lab.settings.paths)
            way = "" if is_there else _directions.where_to_go_on(self.lab, mark)
            down = _directions.what_is_down(self.lab, mark)
            _directions.show(self.lab, down, _directions.still_due(mark), way)

    def _resume(self, mark: Bookmark) -> None:
        _variables.restore(self.shell.user_ns, mark)
        resumed = prerequisites.find_hook(chapters.all_manifests()[mark.chapter], "resumed")
        if resumed and mark.cell and mark.boot != saved_clusters.last_boot(self.lab.settings.paths):
            with suppress(HalabError):  # a cell that needs the silent node will say so
                resumed(self.lab)

    # -- after a cell -----------------------------------------------------------------------------

    def conclude(self, result: ExecutionResult | None) -> None:
        """IPython's event `post_run_cell`."""
        step, self.step, self.source = self.step, None, ""
        if not result or not result.info or not questions.is_interactive():
            return
        with suppress(HalabError, OSError):
            is_repeat = getattr(result.error_in_exec, "fix", "") == _repeats.SENTENCE
            if step and (result.success or is_repeat):
                self._leave(step)
            elif step:
                if self.before and not isinstance(result.error_in_exec, KeyboardInterrupt):
                    bookmarks.write(self.lab.settings.paths, self.before)
                elif _was_refused(step, result.error_in_exec):
                    self._withdraw_follow_ups()
                _directions.show(self.lab, _variables.origin(step, result.error_in_exec))
            elif outlines.CONNECTING_LINE.search(result.info.raw_cell or ""):
                self.refused = not result.success
                if result.success:
                    self._greet(exercises.this_kernel.chapter)

    def _withdraw_follow_ups(self) -> None:
        """halab has refused a given cell on this cluster, so there is nothing to complete."""
        if self.was_due is not None:
            paths = self.lab.settings.paths
            bookmarks.write(paths, bookmarks.read(paths).model_copy(update={"due": self.was_due}))

    def _greet(self, chapter: str) -> None:
        lab = self.lab
        mark = bookmarks.read(lab.settings.paths)
        if chapter and mark.chapter == chapter:
            self._resume(mark)
            down, way = _directions.what_is_down(lab, mark), _directions.where_to_go_on(lab, mark)
            _directions.show(lab, down, _directions.still_due(mark), way)
        elif mark.has_left(chapter):
            _directions.show(lab, _directions.still_due(mark), _directions.moved_on(lab, mark))
        else:
            ready = "This notebook is connected to your lab."
            _directions.show(lab, _directions.still_due(mark), ready)

    def _leave(self, step: Step) -> None:
        """Move the bookmark behind a cell that has worked, and say what must follow it."""
        paths, steps = self.lab.settings.paths, outlines.read_steps(step.chapter)
        mark = bookmarks.read(paths)
        is_known = mark.chapter == step.chapter or mark.has_left(step.chapter)
        if step.starts_over and (is_known or self._may_enter(step.chapter)):
            due = [(chapter, cell) for chapter, cell in mark.due if chapter < step.chapter]
            visits = [visit for visit in mark.visits if _outlives(visit, step.chapter)]
            built = _still_ours(mark.last_solved_chapter, step.chapter)
            mark = Bookmark(
                chapter=step.chapter, cell=step.cell, due=due, visits=visits, built=built
            )
            self.agreed = self.correcting = False
        if step.changes or (step.chapter, step.cell) in mark.due:
            mark.due = [place for place in mark.due if place != (step.chapter, step.cell)]
            _directions.show(self.lab, _directions.still_due(mark) if self.correcting else "")
        if mark.chapter == step.chapter:
            if mark.is_moved_by(step, paths):
                mark.cell = "" if step == steps[-1] else steps[step.number + 1].cell
                if not step.needs_previous:
                    mark.boot = saved_clusters.last_boot(paths)
            if self.connected:
                _variables.keep(self.shell.user_ns, mark)
        if mark.last_chapter:
            bookmarks.write(paths, mark)
        if step == steps[-1] and step.is_check and _is_finished(step.chapter):
            _directions.show(self.lab, _directions.next_chapter(step.chapter, mark, paths))


def _running(source: str) -> Step | None:
    """The step of the cell that runs. Chapters may share ids, so the kernel's own comes first."""
    cell = questions.get_running_cell_id()
    own = exercises.this_kernel.chapter or Path(os.environ.get("JPY_SESSION_NAME", "")).stem
    names = [own] if own in chapters.names() else chapters.names()
    found = [step for name in names if cell and (step := outlines.find(name, cell))]
    if len(found) == 1:
        return found[0]
    if option := notebook_file.EXERCISE_OPTION.match(source):  # a copy of an exercise's cell
        exercise = exercises.find(option[1], own)
        return outlines.find(exercise.chapter, exercise.cell)
    return None


def _outlives(visit: str, chapter: str) -> bool:
    """True if the work of a visiting chapter stays when this chapter starts over."""
    record = chapters.all_manifests().get(visit)
    return bool(record and (record.after or "") < chapter)


def _still_ours(built: str, chapter: str) -> str:
    """The last chapter up to `built` whose result stays when this chapter starts over."""
    ours = chapters.list_manifests_up_to(built) if built in chapters.names() else []
    staying = [one.name for one in outlines.read(chapter).before if one in ours]
    return staying[-1] if staying else ""


def _was_refused(step: Step, error: BaseException | None) -> bool:
    """True if a helper of ours has refused the cluster. Commands may fail after half their work."""
    return type(error) is StudentError and not step.exercise and not step.source.startswith("%%")


def _is_finished(chapter: str) -> bool:
    return chapter in checking.finished_chapters


def is_outdated(shell: Any) -> bool:
    """True if the running cell is a demonstration for an earlier state of the cluster."""
    hooks = getattr(shell, "ast_transformers", ())
    return any(isinstance(one, Guide) and one.outdated for one in hooks)


def watch(shell: Any) -> None:
    """Give an IPython shell its guide, unless it has one."""
    if not any(isinstance(one, Guide) for one in shell.ast_transformers):
        guide = Guide(shell)
        shell.ast_transformers.append(guide)
        shell.events.register("pre_run_cell", guide.announce)
        shell.events.register("post_run_cell", guide.conclude)
