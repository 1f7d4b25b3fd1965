"""The command for a student's hand-in: `halab submit`."""

import json
import subprocess
import tempfile
from pathlib import Path, PurePosixPath

import click

from halab.core import student_files
from halab.core.command import build_python_command
from halab.core.errors import DISK_FULL_ERRNOS, LabError, StudentError, UsageError
from halab.core.files import write_bytes
from halab.lab.lab import get_current_lab
from halabctl import chapter_choice
lazy from halab.course import chapters
lazy from halabctl.classroom.hand_ins import archives, choosing, missing_files
lazy from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
lazy from halabctl.classroom.records import results
lazy from halabctl.classroom.records.results import Results
lazy from halabctl.cli.replay import describe_failed_cells, replay
lazy from halabctl.editions import maximum_points, submission
lazy from halabctl.editions.submission import Manifest
lazy from halabctl.jupyter import last_replay

#: How the lines of `halab grade` begin that mean nothing to a student, so `--check` hides them.
FOR_TEACHERS = ("students: ", "the points are in ", "chapters that count: ")


@click.command()
@click.argument("folder", required=False, type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--student", required=True, metavar="ID", help="your id in the course, such as your login"
)
@click.option(
    "--to", "last", help="last chapter: its name or number; by default all that you began"
)
@click.option("--chapters", "listed", metavar="LIST", help="only these chapters, such as 01-07,12")
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="the zip file; by default ID.zip beside your notebooks",
)
@click.option("--no-replay", is_flag=True, help="only write the file")
@click.option(
    "--check", is_flag=True, help="replay all chapters, show each verdict, and fail on lost points"
)
def submit(
    folder: Path | None,
    student: str,
    last: str | None,
    out: Path | None,
    check: bool,
    no_replay: bool,
    listed: str | None = None,
) -> int:
    """Pack your notebooks into one zip file that you hand in, and test it.

    FOLDER has your notebooks; by default this folder, or `work`. Save them first. A second lab
    then replays the changed chapters as your teacher will. Your own lab stays as it is.

    Example: halab submit --student ada
    """
    if not student.strip() or student == "YOUR-ID":
        raise UsageError("--student has no id", fix="write your id in the course after --student")
    if check and no_replay:
        raise UsageError("--check excludes --no-replay", fix="leave out one of them")
    if check and get_current_lab().host.inside:
        raise UsageError(
            "--check cannot start a lab from here", fix="run it in a terminal of your machine"
        )
    folder = folder or Path()
    if (folder / "work").is_dir() and not any(folder.glob("[0-9][0-9]-*.ipynb")):
        folder /= "work"
    takes_all = last is None and listed is None
    chosen = (
        chapters.names() if takes_all else chapter_choice.select_from_options(None, last, listed)
    )
    manifest, notebooks = _choose_notebooks(folder, student.strip(), chosen, takes_all=takes_all)
    write = write_bytes if out else _write_beside_notebooks
    out = out or folder / f"{results.folder_name(manifest.student)}.zip"
    if out.suffix != ".zip":
        raise UsageError(f"--out {out} is no zip file", fix="end its name with .zip")
    try:
        packed = submission.pack(manifest, notebooks)
        write(out, packed)
    except OSError as error:
        fix = "free some disk space, or name" if error.errno in DISK_FULL_ERRNOS else "name"
        message = f"cannot write {out}: {error.strerror}"
        raise UsageError(message, fix=f"{fix} another --out") from None
    click.echo(f"hand in this file: {out.absolute()}")
    if check:
        return _grade_and_show(out, list(notebooks), results.folder_name(manifest.student), folder)
    if not no_replay:
        replay(packed, folder, list(notebooks))
    return 0


def _write_beside_notebooks(path: Path, content: bytes) -> None:
    if kept := student_files.write(path, content):
        click.echo(f"note: your earlier {path.name} is now {kept.name}")


def _list_notebooks(folder: Path) -> list[HandInFile]:
    """Return the notebooks in a student's folder, each with the backups that Jupyter has made."""
    backup_paths = filter(Path.is_file, folder.glob(f"{archives.CHECKPOINTS}/*.ipynb"))
    backups = tuple(HandInFile(PurePosixPath(path), path.read_bytes) for path in backup_paths)
    return [
        HandInFile(
            PurePosixPath(path), path.read_bytes, None, path.stat().st_mtime, checkpoints=backups
        )
        for path in sorted(folder.glob("[!.]*.ipynb"))  # Jupyter has a hidden copy while it saves
        if path.is_file()
    ]


def _describe_notebook(summary: choosing.NotebookSummary) -> str:
    """Say which file counts for a chapter, and which of its exercises have no answer."""
    if not summary.begun:
        return "not begun"
    state = "all answered"
    if summary.unanswered:
        state = f"no answer to {', '.join(summary.unanswered)}"
    if summary.ours:
        state += "; these are the course's own solutions"
    return f"{summary.file.place.name}, {state}"


def _choose_notebooks(
    folder: Path, student: str, chosen: list[str], *, takes_all: bool
) -> tuple[Manifest, dict[str, Path]]:
    """Choose the notebooks as a teacher's halab will, and print what they lack.

    Returns the hand-in's manifest, and chapter -> its notebook. `takes_all` means that the student
    has named no chapters.
    """
    choice = choosing.choose(HandIn(student, _list_notebooks(folder)), chosen)
    begun = {name: summary for name, (summary, _) in choice.chosen.items() if summary.begun}
    for name, (summary, _) in choice.chosen.items():
        click.echo(f"{name}: {_describe_notebook(summary)}")
    # A backup must not stand in for the chapter's own file.
    needed = tuple(f"{name}.ipynb" if name in begun else name for name in chosen)
    for note in choice.problems:
        if choice.unreadable.get(note, "").startswith(needed):
            raise UsageError(note, fix="repair the file, or leave its chapter out with --chapters")
        if not (takes_all and note.kind == "missing"):  # an edition may lack chapters
            click.echo(f"note: {note}")
    if not begun:
        fix = "save your notebooks, or name their folder"
        if takes_all:
            raise UsageError(f"{folder.resolve()} has no chapter with an answer", fix=fix)
        lack = f"{folder.resolve()} has no answer to {', '.join(chosen)}"
        raise UsageError(lack, fix=f"correct --chapters, {fix}")
    unanswered = {
        name: list(summary.unanswered) for name, summary in begun.items() if summary.unanswered
    }
    manifest = Manifest(student=student, edition=begun[min(begun)].variant, unanswered=unanswered)
    notebooks = {name: Path(summary.file.place) for name, summary in begun.items()}
    for warning in missing_files.describe_missing_files(folder, notebooks):
        click.echo(f"warning: {warning}")
    return manifest, notebooks


def _grade_and_show(path: Path, packed: list[str], student: str, folder: Path) -> int:
    """Grade a hand-in with `halab grade`, and show the verdicts. Returns the exit code."""
    with tempfile.TemporaryDirectory(prefix="halab-submit-", dir="/var/tmp") as name:
        # No notebook can read these. The file's name becomes the heading of the page.
        copy, out = Path(name, f"{student}.zip"), Path(name, "results")
        copy.write_bytes(path.read_bytes())
        click.echo("a new lab runs your notebooks now; each chapter takes a few minutes")
        _run_grading(copy, packed, out)
        outcomes = list(Results(out).outcomes.values()) if out.exists() else []
        page = path.with_name(f"{path.stem}-feedback.html")
        if page.is_file() and student_files.is_written_by_halab(page, page.read_bytes()):
            page.unlink()  # it is about an earlier file, also if this one gets no grade
        for written in out.glob("students/*/feedback.html"):
            _write_beside_notebooks(page, written.read_bytes())
    if not outcomes or not outcomes[0].report:
        reason = outcomes[0].error if outcomes else "see above"
        raise LabError(f"your file is written, but it got no grade: {reason}", fix="halab doctor")
    graded = outcomes[0].report.chapters
    last_replay.record(folder, graded, packed)
    for graded_chapter in graded:
        remarks = [check for check in graded_chapter.checks if check.verdict != "passed"]
        click.echo(
            str(graded_chapter) if remarks else f"{graded_chapter.name}: {graded_chapter.score}"
        )
    for chapter in outcomes[0].parts:
        for text in describe_failed_cells(outcomes[0], chapter):
            click.echo(text)
    click.echo(f"the same as a page: {page.absolute()}")
    worth = {graded_chapter.name: graded_chapter.max_points for graded_chapter in graded}
    maximum = sum(worth.get(name) or maximum_points.compute_for_chapter(name) for name in packed)
    total = sum(graded_chapter.points for graded_chapter in graded if graded_chapter.name in packed)
    click.echo(f"total: {total:g} of {maximum:g} points")
    return StudentError.exit_code if outcomes[0].report.exit_code else 0


def _run_grading(hand_in: Path, chapter_names: list[str], out: Path) -> None:
    """Run `halab grade` on one zip file, and show the lines that concern a student."""
    options = ("--chapters", ",".join(chapter_names), "--out", str(out), "--json")
    command = build_python_command("halab", "grade", str(hand_in), *options)
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        for line in process.stdout or ():
            if line.startswith('{"student": '):  # an event of `--json`
                if chapter := json.loads(line).get("running"):
                    click.echo(f"{chapter} …")
            elif not line.startswith(FOR_TEACHERS):
                click.echo(line, nl=False, err=True)
