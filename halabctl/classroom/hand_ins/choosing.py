"""Choose which of a student's notebooks counts for each chapter, without running any of them.

An *upload* is what a student sent at one time, such as a zip file. It may have several *copies* of
a chapter, such as a draft and the final notebook. The best copy is that upload's *candidate*. Each
candidate has an *attempt*: the facts, such as its times, by which
`halabctl.classroom.records.counting` decides between the uploads.
"""

import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache
from itertools import chain
from pathlib import PurePosixPath
from typing import NamedTuple

from nbformat import NotebookNode

from halab.core.errors import StudentError
from halab.course import chapters, exercises
from halab.course.variant import Variant
from halabctl.classroom.hand_ins import copies, copying
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from halabctl.classroom.notes import Note
from halabctl.classroom.records.counting import Attempt, find_counting, is_earlier
from halabctl.editions import answered_cells, cell_matching
from halabctl.editions.submission import HELPER, MANIFEST, UNGRADED

#: halab reads no more notebooks of one student. A checkout with a few runs has about 50.
MOST_NOTEBOOKS = 200
#: Calls that the course itself suggests: to show a solution, and to reset the lab. They do not work
#: in the lab of a grading, so they count neither as a sign of cheating nor as a failed cell.
ALLOWED = ("halab.solution", "halab.reset", "halab reset")
#: Calls with which a student could let halab do an exercise, in any chapter. A notebook's summary
#: lists those that its own code uses. A chapter's manifest may name more, as `shortcuts`.
SHORTCUTS = (
    *("lab.up(", "halab up", "halab.reset(", "halab reset", "reset_to(", "snapshots."),
    *("halab.solution(", "exercises.find(", "exercises.known(", "exercises.read_all("),
)
#: What Blackboard, nbgrader and `halab submit` add to a hand-in.
ADDED_FILE = re.compile(r"(_attempt_[\d-]+|^timestamp)\.txt$|\.(json|md|toml)$")
#: What a damaged or edited manifest raises.
UNREADABLE = (StudentError, ValueError, LookupError, TypeError, RecursionError, OverflowError)
#: What is only text, in Python or in a shell: a here-document, a string, a comment.
TEXT = re.compile(
    r"""<<-? ?['"]?(?P<end>[A-Za-z_]\w*)[^\n]*(?P<body>.*?)(?:\n[ \t]*(?P=end)$|\Z)"""
    r"""|(?P<quote>"{3}|'{3}|["'])(?P<string>(?:\\.|.)*?)(?:(?P=quote)|\Z)|#[^\n]*""",
    re.S | re.M,
)
#: A command that runs the string or here-document behind it, such as `python3 -c` or `bash`.
RUNNER = re.compile(r"(?<![\w.-])(?:(?P<python>python[\d.]*)|bash|sh)(?: -c| -)? *\Z")
#: halab as a command of a shell, and not as the argument of another one.
COMMAND = re.compile(r"(?:^|[;&|(])\s*(?:(?:sudo|time|if|then|do) +)*(?:[\w./~-]*/)?(halab +\w+)")


@dataclass(frozen=True)
class NotebookSummary:
    """What halab can tell about a notebook without running it.

    Attributes:
        file: where it is.
        chapter, variant: which chapter it is, and for which cluster.
        answered: how many exercises have an answer.
        unanswered: the names of the others, except optional ones.
        ours: it is a complete chapter of the course, with our solutions.
        shortcuts: the helpers in the student's own code that do an exercise's work.
        digest: of its bytes.
        begun: it has any code of the student's own, even outside the exercises.
        left_out: the locked cells with code of the student's own, which does not run.
        withheld: why this halab cannot grade it, if so.
        traces: what could show that its answers are a classmate's.
    """

    file: HandInFile
    chapter: str
    variant: Variant
    answered: int
    unanswered: tuple[str, ...]
    ours: bool
    shortcuts: tuple[str, ...]
    digest: str
    begun: bool = False
    left_out: tuple[str, ...] = ()
    withheld: str = ""
    traces: copying.Traces = field(default_factory=copying.Traces)


class Candidate(NamedTuple):
    """The notebook that stands for a chapter in one upload, and the attempt that it is."""

    summary: NotebookSummary
    attempt: Attempt


@dataclass
class Choice:
    """The notebooks that one student has handed in.

    `candidates` has one notebook for each chapter in each upload. `chosen` has each due chapter ->
    the candidate that counts. `notes` say what was missing or refused. `unreadable` has each of
    them that is about a damaged or oversized notebook -> the name of its file.
    """

    candidates: list[Candidate] = field(default_factory=list)
    chosen: dict[str, Candidate] = field(default_factory=dict)
    notes: list[Note] = field(default_factory=list)
    unreadable: dict[Note, str] = field(default_factory=dict)

    @property
    def problems(self) -> list[Note]:
        """The notes about the notebooks that count, and then the others."""
        attempts = [candidate.attempt for candidate in self.chosen.values()]
        return [note for attempt in attempts for note in attempt.problems] + self.notes


def choose(
    hand_in: HandIn, due: list[str], labels: Mapping[PurePosixPath, str] | None = None
) -> Choice:
    """Look at a student's files, and choose the notebook that counts for each `due` chapter.

    First, the best copy of a chapter in each upload becomes a candidate. Then one of the chapter's
    candidates counts, usually the latest that has answers. It gets a note about every other
    answered copy.

    `labels` has the path of each file -> the name of its upload.
    """
    choice, notebooks, packing_times = (
        Choice(),
        _list_student_notebooks(hand_in),
        _read_packing_times(hand_in),
    )
    # The copies of one chapter in one upload. The key is the chapter, and three things that
    # together identify the upload: the top folder of the file's path, its label, and its sender.
    copies_by_upload = defaultdict(list)
    for file in sorted(notebooks, key=lambda file: len(file.place.parts))[:MOST_NOTEBOOKS]:
        try:
            summary = summarize(file)
            label = labels[file.place] if labels else ""
            copies_by_upload[summary.chapter, file.place.parts[0], label, file.sender].append(
                summary
            )
        except StudentError as error:
            note = Note.for_refused_file(file.place.name, str(error))
            choice.notes.append(note)
            if isinstance(error, copies.UnreadableNotebook):
                choice.unreadable[note] = file.place.name
    best_copies = [
        _choose_best_copy(summaries, packing_times) for summaries in copies_by_upload.values()
    ]
    # The best comes last, because `find_counting` takes the last one if no time decides.
    for summary in sorted(best_copies, key=_rank_without_time):
        choice.candidates.append(Candidate(summary, _make_attempt(summary, packing_times)))
    for chapter in sorted({summary.chapter for summary in best_copies}):
        candidates = [
            candidate for candidate in choice.candidates if candidate.summary.chapter == chapter
        ]
        counting_attempt = find_counting([candidate.attempt for candidate in candidates])
        chosen = next(
            candidate for candidate in candidates if candidate.attempt is counting_attempt
        )
        for other_copy in chain.from_iterable(copies_by_upload.values()):
            is_rival = other_copy.chapter == chapter and other_copy is not chosen.summary
            if is_rival and other_copy.answered and not other_copy.ours:
                chosen.attempt.problems.append(_explain_ignored(other_copy, chosen, packing_times))
        chosen.attempt.problems += _describe_better_backup(chosen.summary)
        if chapter in due:
            choice.chosen[chapter] = chosen
    if len(notebooks) > MOST_NOTEBOOKS:
        choice.notes.append(Note(f"halab read only {MOST_NOTEBOOKS} of {len(notebooks)} notebooks"))
    if missing := [chapter for chapter in due if chapter not in choice.chosen]:
        # A few other files may be the missing work. Many are rather a whole checkout.
        other_files = [file.place.name for file in hand_in.others if not _is_added_file(file)]
        if other_files and (not notebooks or len(other_files) < 5):
            choice.notes.append(Note(f"no notebook, zip or tar file: {', '.join(other_files[:5])}"))
        choice.notes.append(Note.for_missing_chapters(missing))
    return choice


def _describe_better_backup(summary: NotebookSummary) -> list[Note]:
    """Return a note if Jupyter's backup of a notebook has more answers than the notebook."""
    name = f"{summary.file.place.stem}-checkpoint.ipynb"
    for file in summary.file.checkpoints:
        with suppress(StudentError):
            if file.place.name == name and summarize(file).answered > summary.answered:
                where = f"{file.place.parent.name}/{name}"
                words = f"{where} has more answers, but is only Jupyter's backup"
                return [Note.about(summary.chapter, words)]
    return []


def _make_attempt(summary: NotebookSummary, packing_times: dict[PurePosixPath, str]) -> Attempt:
    file, why = summary.file, "does not run; it needs a cell of its own"
    return Attempt(
        notebook=summary.digest[:24],
        when=file.sender.when if file.sender else "",
        packed=packing_times.get(file.place.parent, ""),
        answered=bool(summary.answered) and not summary.ours,
        begun=summary.begun,
        ours=summary.ours,
        place=str(file.place),
        changed=file.changed,
        variant=summary.variant,
        unanswered=list(summary.unanswered),
        problems=[
            Note.about(summary.chapter, f"the code in the locked cell {id} {why}")
            for id in summary.left_out
        ],
    )


def _explain_ignored(
    other: NotebookSummary, chosen: Candidate, packing_times: dict[PurePosixPath, str]
) -> Note:
    """Say why another answered copy of a chapter does not count."""
    is_older = is_earlier(_make_attempt(other, packing_times), chosen.attempt)
    what = "an earlier attempt" if is_older else "a second copy"
    what += " with more answers" if other.answered > chosen.summary.answered else ""
    return Note.about(other.chapter, f"{other.file.place} is {what}, and was ignored")


def _choose_best_copy(
    summaries: list[NotebookSummary], packing_times: dict[PurePosixPath, str]
) -> NotebookSummary:
    """Return the copy of a chapter that stands for an upload with several copies of it.

    An answered copy beats an untouched one, and that beats ours. A draft in a subfolder does not
    beat the answered copy above it. The times of `halab submit` count only if it packed all copies.
    """
    answered = [summary for summary in summaries if summary.answered and not summary.ours]
    answered_folders = {_find_folder(summary, packing_times) for summary in answered}
    are_all_packed = all(summary.file.place.parent in packing_times for summary in summaries)

    def rank(summary: NotebookSummary) -> tuple:
        """Return a key whose highest value wins. Each part only breaks a tie in those before it."""
        is_draft = not answered_folders.isdisjoint(_find_folder(summary, packing_times).parents)
        packing_time = packing_times[summary.file.place.parent] if are_all_packed else ""
        # In this order: not our solutions, has an answer, has any code of the student's, no draft.
        quality = (not summary.ours, summary.answered > 0, summary.begun, not is_draft)
        return quality, packing_time, _rank_without_time(summary)

    # Among equal ranks, the shortest path wins.
    by_path = sorted(summaries, key=lambda copy: (len(copy.file.place.parts), copy.file.place))
    return max(by_path, key=rank)


def _rank_without_time(summary: NotebookSummary) -> tuple:
    """Return a sort key for copies whose order no time of hand-in tells. The highest key wins.

    Its parts are the number of answers, the numbers in the name of a Canvas upload (which grow with
    each upload), the file's own time, and whether the file still has the chapter's name.
    """
    file = summary.file
    upload = file.sender.upload if file.sender and file.sender.platform == "Canvas" else ""
    numbers = [int(number) for number in re.findall(r"\d+", upload)]
    return summary.answered, numbers, file.changed, file.place.stem == summary.chapter


def _list_student_notebooks(hand_in: HandIn) -> list[HandInFile]:
    """Return a hand-in's notebooks, without halab's own and the test data of a checkout."""
    packages = [file.place for file in hand_in.others if file.place.match("halab/__init__.py")]
    test_folders = {place.parent.parent / name for place in packages for name in ("tests", "build")}
    notebooks = [file for file in hand_in.notebooks if test_folders.isdisjoint(file.place.parents)]
    return [file for file in notebooks if file.place.name not in (HELPER, *UNGRADED)]


def _read_packing_times(hand_in: HandIn) -> dict[PurePosixPath, str]:
    """Return each folder that `halab submit` has packed -> that time, or empty if unreadable."""
    times = {}
    for file in hand_in.others:
        if file.place.name == MANIFEST:
            times[file.place.parent] = ""
            with suppress(*UNREADABLE):
                written = datetime.fromisoformat(json.loads(file.read())["written"])
                written = written.replace(tzinfo=written.tzinfo or UTC).astimezone(UTC)
                times[file.place.parent] = written.isoformat(" ")
    return times


def _is_added_file(file: HandInFile) -> bool:
    """Tell whether a platform or halab has added this file to a hand-in."""
    return ADDED_FILE.search(file.place.name) is not None


def _find_folder(
    summary: NotebookSummary, packing_times: dict[PurePosixPath, str]
) -> PurePosixPath:
    """Return a notebook's folder. The zip file of `halab submit` does not count as a subfolder."""
    folder = summary.file.place.parent
    return folder.parent if folder in packing_times else folder


def summarize(file: HandInFile) -> NotebookSummary:
    """Summarize a notebook. Raises StudentError if it is none, or no chapter of this course."""
    data = file.read()
    notebook = copies.read_copy(data)
    variant = Variant.from_notebook(notebook)
    chapter = copies.identify_chapter(notebook, variant.node_name)
    given = answered_cells.find_untouched_code(notebook, chapter, variant.node_name)
    withheld = copies.upgrade_old_edition(notebook, chapter, variant).withheld
    answers = answered_cells.find_answers(notebook, chapter, variant)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    optional = _find_optional_exercises(chapter, code)
    return NotebookSummary(
        file=file,
        chapter=chapter,
        variant=variant,
        answered=len(answers.answered),
        unanswered=tuple(name for name in answers.blank if name not in optional),
        ours=answers.ours,
        shortcuts=_find_shortcuts(code, chapter, given),
        digest=hashlib.sha256(data).hexdigest(),
        begun=bool(answers.answered or answers.own),
        left_out=_find_ignored_code(data) if any(map(is_typed_into, code)) else (),
        withheld=withheld,
        traces=copying.find_traces(answers.own, chapter),
    )


def _find_optional_exercises(chapter: str, code: list[NotebookNode]) -> set[str]:
    """Return the names of the exercises that may stay blank. `code` are the notebook's code cells.

    An exercise that edits a file may be followed by one that copies the file to the nodes and
    reloads the service. The chapter marks that second one as optional, but the edit has no effect
    without it. So it may not stay blank.
    """
    optional = {
        exercise.name for exercise in exercises.list_in_chapter(chapter) if exercise.optional
    }
    reloads = exercises.find_reloads(chapter, [cell.source for cell in code])
    return optional - {exercise.name for exercise in reloads.values()}


def is_typed_into(cell: NotebookNode) -> bool:
    """Tell whether a student has typed code into a check's cell, which some editors allow."""
    if cell.cell_type != "code" or not cell_matching.is_locked(cell):
        return False
    lines = copies.CHECK_CELL.sub("", cell.source).splitlines()
    return any(line.partition("#")[0].strip() for line in lines)


def _find_ignored_code(data: bytes) -> tuple[str, ...]:
    """Return the ids of the checks' cells with a student's code that the grader will not run.

    Code in the duplicate of such a cell does run.
    """
    run = set(copies.make_copy(data).code_texts)
    typed = filter(is_typed_into, copies.read_copy(data).cells)
    return tuple(
        cell_matching.get_grade_id(cell) for cell in typed if cell.source.strip() not in run
    )


def _find_shortcuts(code: list[NotebookNode], chapter: str, untouched: set[str]) -> tuple[str, ...]:
    """Return the helpers that do an exercise's work, and that the student's own lines call.

    The first editions asked for the chapter's own helpers, so those do not count there.
    """
    is_first_edition = not any(
        re.search(r"halab\.tools\(|--exercise ", cell.source) for cell in code
    )
    names = (
        SHORTCUTS
        if is_first_edition
        else (*SHORTCUTS, *chapters.all_manifests()[chapter].shortcuts)
    )
    lines = set()
    for cell in code:
        if cell.source not in untouched and any(name in cell.source for name in names):
            lines |= _find_executed_lines(cell.source)
    text = "\n".join(lines - _find_given_lines(chapter))
    used = [name for name in names if re.search(rf"\b{re.escape(name)}(\b|(?<=\W))", text)]
    return tuple(name.rstrip("(.") for name in used)


@cache
def _find_given_lines(chapter: str) -> set[str]:
    """Return the lines that the student edition of a chapter runs itself."""
    lines = set()
    for cell in cell_matching.make_released_copy(chapter, Variant().node_name).cells:
        if cell.cell_type == "code":
            lines |= _find_executed_lines(cell.source)
    return lines


def _find_executed_lines(source: str) -> set[str]:
    """Return the lines of Python and the commands of halab that a cell runs, without mere text."""
    is_shell_cell = re.match(r"\s*%%(?!time|capture)", source) is not None
    lines = _find_program_lines(source, is_shell=is_shell_cell)
    for text in TEXT.finditer(source):  # a text is a program if `python -c` or `sh` precedes it
        if runner := RUNNER.search(source, max(text.start() - 30, 0), text.start()):
            program = text["body"] or text["string"] or ""
            lines |= _find_program_lines(program, is_shell=not runner["python"])
    return lines


def _find_program_lines(program: str, *, is_shell: bool) -> set[str]:
    """Return a program's lines of Python, and from its shell lines only the commands of halab."""
    lines = set()
    for line in map(str.strip, TEXT.sub("", program).splitlines()):
        if is_shell or line.startswith(("!", "%")):
            lines.update(COMMAND.findall(line.removeprefix("!")))
        else:
            lines.add(line)
    return lines
