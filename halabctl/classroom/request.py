"""What a teacher asks of `halab grade`, and what grading needs from the command line."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from importlib.util import find_spec
from pathlib import Path
from typing import Protocol

from halab.core.errors import UsageError
from halab.core.paths import IN_CHECKOUT
from halab.core.settings import load
from halabctl import chapter_choice
from halabctl.root_side import lent_folders
from halabctl.root_side.isolation import student_mounts
lazy from halab.core.settings import Settings
lazy from halabctl.classroom.graders import sandbox
lazy from halabctl.classroom.hand_ins.matching import StudentPlan
lazy from halabctl.classroom.job import Outcome


@dataclass(frozen=True)
class Request:
    """The arguments of `halab grade`, named as its options are.

    The exceptions are `first` for `--from`, `last` for `--to`, `listed` for `--chapters`, and
    `pattern` for `--student`.
    """

    hand_ins: tuple[Path, ...] = ()
    out: Path | None = None
    first: str | None = None
    last: str | None = None
    listed: str | None = None
    only: str | None = None
    roster: Path | None = None
    pattern: str | None = None
    checks: Path | None = None
    scheduler: str | None = None
    labs: int | None = None
    gradebook: Path | None = None
    regrade: bool = False
    again: bool = False
    dry_run: bool = False
    fill: Path | None = None
    assignment: str | None = None
    pass_points: float | None = None

    @property
    def has_results(self) -> bool:
        """Whether an earlier command has used the folder."""
        return any(
            self.out and (self.out / name).exists() for name in ("results.jsonl", "class.json")
        )

    @property
    def week(self) -> list[str]:
        """The chapters of `--only`. Raises UsageError."""
        return (
            [] if self.only is None else chapter_choice.select_from_options(None, None, self.only)
        )

    @property
    def has_chapter_option(self) -> bool:
        """Whether any option says which chapters count."""
        return bool(self.first or self.last or self.listed or self.only)

    def refuse_wrong_use(self) -> None:
        """Raise UsageError for options that contradict each other, or that cannot work."""
        if self.dry_run and not self.hand_ins:
            fix = "name the download, or leave out --dry-run to work on the results in --out"
            raise UsageError("--dry-run previews only a download, and you named none", fix=fix)
        if not (self.hand_ins or self.regrade or self.has_results):
            if self.fill:
                fix = "name the folder of the results with --out, or a download to grade"
                raise UsageError(f"there are no results to fill into {self.fill}", fix=fix)
            raise UsageError("there is nothing to grade", fix="name the folder of the hand-ins")
        if self.regrade and self.again:
            fix = "use --again, which repeats everything"
            raise UsageError("--regrade excludes --again", fix=fix)
        if self.pattern is not None and not self.hand_ins:
            raise UsageError("--student needs hand-ins", fix="name the download again")
        if self.labs and self.scheduler:
            fix = "leave out --labs, and give each worker --nthreads"
            raise UsageError("--scheduler excludes --labs", fix=fix)
        if self.listed is not None and (self.regrade or (self.again and not self.hand_ins)):
            fix = "leave out --chapters"
            raise UsageError("--regrade and --again repeat all chapters", fix=fix)
        if self.week and (self.first or self.last or self.listed is not None or self.regrade):
            message = "--only excludes --chapters, --from, --to and --regrade"
            raise UsageError(message, fix="leave out one of them")
        if self.regrade and self.hand_ins:
            fix = "grade the download first, and then use --regrade without it"
            raise UsageError("--regrade reads no download", fix=fix)
        if (self.first or self.last) and not self.hand_ins:
            raise UsageError("--from and --to need hand-ins", fix="say what counts with --chapters")
        chapter_choice.select_from_options(self.first, self.last, self.listed)
        if not self.dry_run:
            self._refuse_unsafe_or_missing()

    def _refuse_unsafe_or_missing(self) -> None:
        """Raise UsageError if notebooks could reach the teacher's files, or a tool is missing."""
        if self.out is None:
            raise UsageError("the results have no folder", fix="add --out FOLDER, or --dry-run")
        for path in filter(None, [*self.hand_ins, self.out, self.checks]):
            if student_mounts.is_visible(path):
                raise UsageError(
                    f"notebooks could read {path}, because they can read the course and the system",
                    fix="use a folder in your home, outside the checkout",
                )
        for path in filter(None, [self.roster, self.fill, self.gradebook]):
            if sandbox.is_visible(path):
                raise UsageError(
                    f"hand-ins could read {path}, because they need the folder that it is in",
                    fix="move it to your home",
                )
        if load().course and (self.hand_ins or self.again):  # old results must always open
            sandbox.build_edition()
        for path in filter(None, [self.out, self.checks]):
            place = lent_folders.resolve(path / "file")
            if any(place.is_relative_to(folder) for folder in lent_folders.list_lent()):
                raise UsageError(
                    f"the notebooks of a running lab can write to {path}",
                    fix="end that lab with `halab stop`, or use another folder",
                )
        if self.gradebook and not find_spec("nbgrader"):
            install = "make setup" if IN_CHECKOUT else "pip install nbgrader"
            raise UsageError("nbgrader is not installed", fix=install)
        if self.scheduler and not find_spec("distributed"):
            install = "make setup" if IN_CHECKOUT else "pip install 'halab[cluster]'"
            raise UsageError("Dask is not installed", fix=install)


class Progress(Protocol):
    """Shows the labs while they run."""

    def expect(self, students: int, chapters: int) -> None: ...
    def began(self, student: str, chapter: str) -> None: ...
    def graded(self, outcome: Outcome) -> None: ...


@dataclass(frozen=True)
class Terminal:
    """What grading needs from the command line.

    Attributes:
        say, warn: print a result, and a remark.
        preview: prints the plan of `--dry-run`.
        progress: shows the labs during a block.
        as_root: repeats the command with sudo, unless it runs as root.
        as_owner: acts as the user who called halab during a block.
        require: raises if this machine cannot run a lab with these settings.
    """

    say: Callable[[str], None]
    warn: Callable[[str], None]
    preview: Callable[[list[StudentPlan]], None]
    progress: Callable[[], AbstractContextManager[Progress]]
    as_root: Callable[[], None]
    as_owner: Callable[[], AbstractContextManager[None]]
    require: Callable[[Settings], object]
