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
from halab.course.begin import wait_for_own_cluster
from halab.course.bookmarks import UNKNOWN, Bookmark
from halab.course.outlines import Outline, Step
from halab.course.own_answers import is_answer
from halab.course.variant import rename_nodes
from halab.course.whose_cluster import ClusterAssessment
from halab.desk import _directions, _repeats, _variables
from halab.host import saved_clusters
from halab.lab.lab import Lab, get_current_lab
lazy from halab.course import checking


class NotRun(asking.Declined, InputRejected):
    """The student has decided against a cell. As an error, it also ends "Run All"."""


class Guide:
    """Watches the cells of one kernel.

    It is registered as an AST transformer, because no other hook of IPython can refuse a cell.
    """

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
        #: The last cell that changed the cluster was one that the student had passed already. If a
        #: later cell fails, that repeat may be the cause.
        self.correcting = False
        #: The running cell only shows something, and later cells have changed the cluster since.
        self.outdated = False

    @property
    def is_connected(self) -> bool:
        """Whether the chapter's first cells have run, and have made the variable `lab`."""
        return isinstance(self.shell.user_ns.get("lab"), Lab)

    @property
    def lab(self) -> Lab:
        """The notebook's variable `lab`, or else the current lab."""
        return self.shell.user_ns["lab"] if self.is_connected else self._own_lab

    @cached_property
    def _own_lab(self) -> Lab:
        return get_current_lab()

    # -- before a cell ----------------------------------------------------------------------------

    def before_cell(self, info: ExecutionInfo) -> None:
        """Note the text of the cell that starts (IPython's event `pre_run_cell`)."""
        self.source = (info.raw_cell or "") if questions.is_interactive() else ""
        self.step, self.before, self.was_due, self.outdated = None, None, None, False

    def visit(self, code: ast.AST) -> ast.AST:
        """Let the cell run with its code unchanged, or raise NotRun (IPython's AST hook)."""
        source, self.source = self.source, ""  # a magic such as %time comes here once more
        may_run = True
        with suppress(HalabError, OSError):  # without a lab, the cell's own error says more
            if source and saved_clusters.is_own_cluster_due(self.lab.settings.paths):
                may_run = self._wait_for_own_cluster(source)
            if may_run and source and (step := _find_running_step(source)):
                may_run = self._admit(step, source)
        if not may_run:
            raise NotRun("this cell has not run, and your cluster is as it was")
        return code

    def _wait_for_own_cluster(self, source: str) -> bool:
        """Bring the student's cluster back after an incident, and return whether the cell may run.

        A cell about incidents does not wait, because it may start the next one.
        """
        step = _find_running_step(source)
        if "halab.incident." in source or (step and outlines.read(step.chapter).starts_incidents):
            return True
        try:
            wait_for_own_cluster(self.lab)
        except HalabError, KeyboardInterrupt:
            return False
        return True

    def _admit(self, step: Step, source: str) -> bool:
        """Decide whether a chapter's cell may run, and prepare the kernel and the bookmark."""
        paths, chapter = self.lab.settings.paths, outlines.read(step.chapter)
        if step in chapter.first_cells:
            return True
        assessment = ClusterAssessment(self.lab, chapter)
        # Even a cell that only looks would show something else than its text says.
        if not step.is_check and assessment.blocks_cells:
            _directions.show(
                self.lab, _directions.describe_unfit_cluster(chapter, assessment.whose)
            )
            return False
        if assessment.in_practice:  # the cluster of an incident or the tour has no bookmark to move
            return True
        bookmark = assessment.bookmark
        if chapter.manifest.anytime:  # the bookmark stays in the main chapter
            if step.changes and not step.is_check and step.chapter not in bookmark.visits:
                bookmark.visits.append(step.chapter)
                bookmarks.write(paths, bookmark)
            self.step = step
            return True
        if not self.is_connected and (
            bookmark.chapter == step.chapter or bookmark.has_left(step.chapter)
        ):
            self._reconnect(chapter, step, bookmark)
        node_name = self.lab.settings.node_name
        is_unanswered = chapters.MISSING in source or (
            step.exercise and not is_answer(source, step.exercise, node_name)
        )
        if is_unanswered:  # such a cell only prints a reminder, and changes nothing
            return True
        later_chapter = assessment.find_later_chapter()
        if later_chapter not in ("", UNKNOWN) and not bookmark.last_chapter:
            bookmark = Bookmark(chapter=later_chapter, visits=bookmark.visits)
        if step.changes:
            if not self._admit_change(step, bookmark, later_chapter):
                return False
        # This cell only shows something. Its text is outdated if the cluster has changed since.
        elif not (step.starts_over or step.is_check or self.correcting or later_chapter == UNKNOWN):
            later_changes = [later for later in chapter.steps[step.number :] if later.changes]
            self.outdated = bool(later_chapter) or any(map(bookmark.has_passed, later_changes))
        self.step = step
        return True

    def _admit_change(self, step: Step, bookmark: Bookmark, later_chapter: str) -> bool:
        """Decide whether a cell that changes the cluster may run. If so, update the bookmark.

        `later_chapter` is the chapter to which the cluster has moved on, if any.
        """
        paths = self.lab.settings.paths
        follow_ups = list(filter(bookmark.has_passed, outlines.list_follow_ups(step)))
        if later_chapter and not self._may_go_back(step, bookmark, later_chapter, follow_ups):
            return False
        self.correcting = bool(later_chapter) or bookmark.has_passed(step)
        newly_due = [(follow_up.chapter, follow_up.cell) for follow_up in follow_ups]
        if step != bookmark.find_next_step(paths):
            self.was_due = bookmark.due
            bookmark.due = newly_due + [place for place in bookmark.due if place not in newly_due]
        # We write it now, because the kernel may not see this cell's end.
        bookmarks.write(
            paths, bookmark if later_chapter else self._move_bookmark_to(step, bookmark)
        )
        return True

    def _may_go_back(
        self, step: Step, bookmark: Bookmark, later_chapter: str, follow_ups: list[Step]
    ) -> bool:
        """Ask whether a cell of an earlier chapter may change the cluster, if not asked yet."""
        if self.agreed or (step.chapter, step.cell) in bookmark.due:  # we have asked for that cell
            return True
        _directions.show(
            self.lab, _directions.describe_risk(step, bookmark, later_chapter, follow_ups)
        )
        with suppress(EOFError):
            self.agreed = asking.confirm("", "Run it anyway?")
        return self.agreed

    def _move_bookmark_to(self, step: Step, bookmark: Bookmark) -> Bookmark:
        """Return the bookmark, moved to this step unless the student repeats it or skips ahead."""
        paths = self.lab.settings.paths
        if bookmark.chapter != step.chapter:
            if step.is_check or not self._may_enter(step.chapter):
                return bookmark
            self.before = bookmark
            earlier = [name for name in (*bookmark.earlier, bookmark.chapter) if name]
            kept_fields = bookmark.model_dump(include={"built", "due", "visits"})
            bookmark = Bookmark(chapter=step.chapter, earlier=earlier, **kept_fields)
        elif not bookmark.is_moved_by(step, paths):
            return bookmark
        if self.before or not step.needs_previous:
            bookmark.boot = saved_clusters.read_last_boot(paths)
        bookmark.cell = step.cell
        return bookmark

    def _may_enter(self, chapter_name: str) -> bool:
        """Tell whether the cluster can begin this chapter. A reset may have changed it."""
        chapter = outlines.read(chapter_name)
        if self.refused or chapter.manifest.anytime:
            return False
        return self.is_connected and ClusterAssessment(self.lab, chapter).can_begin()

    def _reconnect(self, chapter: Outline, step: Step, bookmark: Bookmark) -> None:
        """Run the chapter's first cells for a student who goes on in its middle."""
        try:
            for first_step in chapter.first_cells:
                source = rename_nodes(first_step.source, self.lab.settings.node_name)
                self.shell.ex(self.shell.transform_cell(source))
        except Exception as error:  # IPython would drop this guide, and run the cell unasked
            print(f"The chapter's first cells have failed: {error}")
        if self.is_connected and bookmark.chapter == step.chapter:
            self._resume(bookmark)
            is_next_step = step == bookmark.find_next_step(self.lab.settings.paths)
            where_to_go_on = (
                "" if is_next_step else _directions.describe_where_to_go_on(self.lab, bookmark)
            )
            what_is_down = _directions.describe_what_is_down(self.lab, bookmark)
            _directions.show(
                self.lab, what_is_down, _directions.describe_due_cells(bookmark), where_to_go_on
            )

    def _resume(self, bookmark: Bookmark) -> None:
        """Restore the chapter's variables, and after a boot call the chapter's hook `resumed`."""
        _variables.restore(self.shell.user_ns, bookmark)
        resumed_hook = prerequisites.find_hook(
            chapters.all_manifests()[bookmark.chapter], "resumed"
        )
        if (
            resumed_hook
            and bookmark.cell
            and bookmark.boot != saved_clusters.read_last_boot(self.lab.settings.paths)
        ):
            with suppress(HalabError):  # a cell that needs the silent node will say so
                resumed_hook(self.lab)

    # -- after a cell -----------------------------------------------------------------------------

    def after_cell(self, result: ExecutionResult | None) -> None:
        """Move the bookmark, or explain a failure (IPython's event `post_run_cell`)."""
        step, self.step, self.source = self.step, None, ""
        if not result or not result.info or not questions.is_interactive():
            return
        with suppress(HalabError, OSError):
            is_repeat = getattr(result.error_in_exec, "fix", "") == _repeats.REPEAT_ADVICE
            if step and (result.success or is_repeat):
                self._finish_step(step)
            elif step:
                if self.before and not isinstance(result.error_in_exec, KeyboardInterrupt):
                    bookmarks.write(self.lab.settings.paths, self.before)
                elif _was_refused(step, result.error_in_exec):
                    self._withdraw_follow_ups()
                _directions.show(
                    self.lab, _variables.explain_missing_variable(step, result.error_in_exec)
                )
            elif outlines.CONNECTING_LINE.search(result.info.raw_cell or ""):
                self.refused = not result.success
                if result.success:
                    self._greet(exercises.this_kernel.chapter)

    def _withdraw_follow_ups(self) -> None:
        """Forget the follow-ups of a cell that halab has refused, because it changed nothing."""
        if self.was_due is not None:
            paths = self.lab.settings.paths
            bookmarks.write(paths, bookmarks.read(paths).model_copy(update={"due": self.was_due}))

    def _greet(self, chapter: str) -> None:
        """Tell the student where to go on, once the notebook is connected to the lab."""
        lab = self.lab
        bookmark = bookmarks.read(lab.settings.paths)
        if chapter and bookmark.chapter == chapter:
            self._resume(bookmark)
            what_is_down, where_to_go_on = (
                _directions.describe_what_is_down(lab, bookmark),
                _directions.describe_where_to_go_on(lab, bookmark),
            )
            _directions.show(
                lab, what_is_down, _directions.describe_due_cells(bookmark), where_to_go_on
            )
        elif bookmark.has_left(chapter):
            _directions.show(
                lab,
                _directions.describe_due_cells(bookmark),
                _directions.describe_moved_on(lab, bookmark),
            )
        else:
            greeting = "This notebook is connected to your lab."
            _directions.show(lab, _directions.describe_due_cells(bookmark), greeting)

    def _finish_step(self, step: Step) -> None:
        """Move the bookmark past a cell that has succeeded, and say what must follow it."""
        paths, steps = self.lab.settings.paths, outlines.read_steps(step.chapter)
        bookmark = bookmarks.read(paths)
        is_known = bookmark.chapter == step.chapter or bookmark.has_left(step.chapter)
        if step.starts_over and (is_known or self._may_enter(step.chapter)):
            due = [(chapter, cell) for chapter, cell in bookmark.due if chapter < step.chapter]
            visits = [visit for visit in bookmark.visits if _visit_survives(visit, step.chapter)]
            built = _find_surviving_solved_chapter(bookmark.last_solved_chapter, step.chapter)
            bookmark = Bookmark(
                chapter=step.chapter, cell=step.cell, due=due, visits=visits, built=built
            )
            self.agreed = self.correcting = False
        if step.changes or (step.chapter, step.cell) in bookmark.due:
            bookmark.due = [place for place in bookmark.due if place != (step.chapter, step.cell)]
            _directions.show(
                self.lab, _directions.describe_due_cells(bookmark) if self.correcting else ""
            )
        if bookmark.chapter == step.chapter:
            if bookmark.is_moved_by(step, paths):
                bookmark.cell = "" if step == steps[-1] else steps[step.number + 1].cell
                if not step.needs_previous:
                    bookmark.boot = saved_clusters.read_last_boot(paths)
            if self.is_connected:
                _variables.save(self.shell.user_ns, bookmark)
        if bookmark.last_chapter:
            bookmarks.write(paths, bookmark)
        if step == steps[-1] and step.is_check and _is_finished(step.chapter):
            _directions.show(
                self.lab, _directions.describe_next_chapter(step.chapter, bookmark, paths)
            )


def _find_running_step(source: str) -> Step | None:
    """Return the step of the running cell. Chapters may share ids, so this kernel's comes first."""
    cell_id = questions.get_running_cell_id()
    kernel_chapter = (
        exercises.this_kernel.chapter or Path(os.environ.get("JPY_SESSION_NAME", "")).stem
    )
    names = [kernel_chapter] if kernel_chapter in chapters.names() else chapters.names()
    steps = [step for name in names if cell_id and (step := outlines.find(name, cell_id))]
    if len(steps) == 1:
        return steps[0]
    if option := notebook_file.EXERCISE_OPTION.match(source):  # a copy of an exercise's cell
        exercise = exercises.find(option[1], kernel_chapter)
        return outlines.find(exercise.chapter, exercise.cell)
    return None


def _visit_survives(visit: str, chapter: str) -> bool:
    """Tell whether the work of an `anytime` chapter stays when this chapter starts over."""
    manifest = chapters.all_manifests().get(visit)
    return bool(manifest and (manifest.after or "") < chapter)


def _find_surviving_solved_chapter(last_solved: str, chapter: str) -> str:
    """Return the last chapter up to `last_solved` whose result stays when `chapter` starts over."""
    solved = chapters.list_manifests_up_to(last_solved) if last_solved in chapters.names() else []
    staying = [earlier.name for earlier in outlines.read(chapter).before if earlier in solved]
    return staying[-1] if staying else ""


def _was_refused(step: Step, error: BaseException | None) -> bool:
    """Tell whether a helper of ours has refused the cluster, and so has changed nothing.

    A shell command or an answer does not count, because it may fail after half of its work.
    """
    return type(error) is StudentError and not step.exercise and not step.source.startswith("%%")


def _is_finished(chapter: str) -> bool:
    return chapter in checking.finished_chapters


def is_outdated(shell: Any) -> bool:
    """Tell whether the running cell is a demonstration for an earlier state of the cluster."""
    hooks = getattr(shell, "ast_transformers", ())
    return any(isinstance(hook, Guide) and hook.outdated for hook in hooks)


def install(shell: Any) -> None:
    """Give an IPython shell its guide, unless it has one."""
    if not any(isinstance(hook, Guide) for hook in shell.ast_transformers):
        guide = Guide(shell)
        shell.ast_transformers.append(guide)
        shell.events.register("pre_run_cell", guide.before_cell)
        shell.events.register("post_run_cell", guide.after_cell)
