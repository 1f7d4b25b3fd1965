"""Which of a student's notebooks counts for each chapter, and what a teacher should know of it."""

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
from halabctl.classroom.hand_ins.hand_in import HandIn, Notebook
from halabctl.classroom.records.counting import Attempt, counting, is_earlier
from halabctl.editions import answered_cells, cell_matching
from halabctl.editions.submission import HELPER, MANIFEST, TOUR

#: halab reads no more notebooks of one student. A checkout with a few runs has about 50.
MOST = 200
#: What the course tells students to call. Neither does anything in the lab of a grading.
ALLOWED = ("halab.solution", "halab.reset", "halab reset")
#: What does the work of any chapter. A chapter's record may name more, as `shortcuts`.
SHORTCUTS = (
    *("lab.up(", "halab up", "halab.reset(", "halab reset", "reset_to(", "checkpoints."),
    *("halab.solution(", "exercises.find(", "exercises.known("),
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
#: What runs the text that follows it.
RUNNER = re.compile(r"(?<![\w.-])(?:(?P<python>python[\d.]*)|bash|sh)(?: -c| -)? *\Z")
#: halab as a command of a shell, and not as the argument of another one.
COMMAND = re.compile(r"(?:^|[;&|(])\s*(?:(?:sudo|time|if|then|do) +)*(?:[\w./~-]*/)?(halab +\w+)")


@dataclass(frozen=True)
class Seen:
    """What a notebook is, without running it.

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

    file: Notebook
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


class Found(NamedTuple):
    """The notebook that stands for a chapter in one upload, and the attempt that it is."""

    seen: Seen
    attempt: Attempt


@dataclass
class Choice:
    """What a student's files hold.

    `found` has all chapters of all uploads. `counts`: graded chapter -> the one that counts among
    them. `notes` say what was missing or refused.
    """

    found: list[Found] = field(default_factory=list)
    counts: dict[str, Found] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    @property
    def problems(self) -> list[str]:
        """The notes about the notebooks that count, and then the others."""
        return [note for one in self.counts.values() for note in one.attempt.problems] + self.notes


def choose(
    hand_in: HandIn, due: list[str], labels: Mapping[PurePosixPath, str] | None = None
) -> Choice:
    """Look at a student's files, and choose the notebook that counts for each `due` chapter.

    `labels` has the place of each file -> the name of its upload.
    """
    choice, notebooks, packing_times = Choice(), _students_own(hand_in), _packed(hand_in)
    uploads = defaultdict(list)  # one chapter in one upload -> its copies there
    for file in sorted(notebooks, key=lambda file: len(file.place.parts))[:MOST]:
        try:
            summary = see(file)
            label = labels[file.place] if labels else ""
            uploads[summary.chapter, file.place.parts[0], label, file.sender].append(summary)
        except StudentError as error:
            choice.notes.append(f"{file.place.name} was refused: {error}")
    best_copies = [_best(summaries, packing_times) for summaries in uploads.values()]
    for summary in sorted(best_copies, key=_untimed_order):
        choice.found.append(Found(summary, _attempt(summary, packing_times)))
    for chapter in sorted({summary.chapter for summary in best_copies}):
        candidates = [candidate for candidate in choice.found if candidate.seen.chapter == chapter]
        attempt = counting([candidate.attempt for candidate in candidates])
        chosen = next(candidate for candidate in candidates if candidate.attempt is attempt)
        for other in chain.from_iterable(uploads.values()):
            is_rival = other.chapter == chapter and other is not chosen.seen
            if is_rival and other.answered and not other.ours:
                chosen.attempt.problems.append(_ignored(other, chosen, packing_times))
        chosen.attempt.problems += _in_checkpoint(chosen.seen)
        if chapter in due:
            choice.counts[chapter] = chosen
    if len(notebooks) > MOST:
        choice.notes.append(f"halab read only {MOST} of {len(notebooks)} notebooks")
    if missing := [chapter[:2] for chapter in due if chapter not in choice.counts]:
        # A few other files may be the missing work. Many are rather a whole checkout.
        others = [file.place.name for file in hand_in.others if not _is_note(file)]
        if others and (not notebooks or len(others) < 5):
            choice.notes.append(f"no notebook, zip or tar file: {', '.join(others[:5])}")
        choice.notes.append(f"not handed in: {', '.join(missing)}")
    return choice


def _in_checkpoint(seen: Seen) -> list[str]:
    """A note if Jupyter's copy of a notebook has more answers than the notebook itself."""
    name = f"{seen.file.place.stem}-checkpoint.ipynb"
    for file in seen.file.checkpoints:
        with suppress(StudentError):
            if file.place.name == name and see(file).answered > seen.answered:
                where = f"{file.place.parent.name}/{name}"
                return [f"{seen.chapter}: {where} has more answers, but is only Jupyter's backup"]
    return []


def _attempt(seen: Seen, packed: dict[PurePosixPath, str]) -> Attempt:
    file, why = seen.file, "does not run; it needs a cell of its own"
    return Attempt(
        notebook=seen.digest[:24],
        when=file.sender.when if file.sender else "",
        packed=packed.get(file.place.parent, ""),
        answered=bool(seen.answered) and not seen.ours,
        begun=seen.begun,
        ours=seen.ours,
        place=str(file.place),
        changed=file.changed,
        variant=seen.variant,
        unanswered=list(seen.unanswered),
        problems=[f"{seen.chapter}: the code in the locked cell {n} {why}" for n in seen.left_out],
    )


def _ignored(other: Seen, counts: Found, packed: dict[PurePosixPath, str]) -> str:
    earlier = is_earlier(_attempt(other, packed), counts.attempt)
    what = "an earlier attempt" if earlier else "a second copy"
    what += " with more answers" if other.answered > counts.seen.answered else ""
    return f"{other.chapter}: {other.file.place} is {what}, and was ignored"


def _best(summaries: list[Seen], packing_times: dict[PurePosixPath, str]) -> Seen:
    """Return the copy of a chapter that stands for an upload with several copies of it.

    An answered copy beats an untouched one, and that beats ours. A draft in a subfolder does not
    beat the answered copy above it. The times of `halab submit` count only if it packed all copies.
    """
    answered = [summary for summary in summaries if summary.answered and not summary.ours]
    answered_folders = {_folder(summary, packing_times) for summary in answered}
    are_all_packed = all(summary.file.place.parent in packing_times for summary in summaries)

    def rank(summary: Seen) -> tuple:
        is_draft = not answered_folders.isdisjoint(_folder(summary, packing_times).parents)
        time = packing_times[summary.file.place.parent] if are_all_packed else ""
        quality = (not summary.ours, summary.answered > 0, summary.begun, not is_draft)
        return quality, time, _untimed_order(summary)

    # Among equal ranks, the shortest path wins.
    by_path = sorted(summaries, key=lambda copy: (len(copy.file.place.parts), copy.file.place))
    return max(by_path, key=rank)


def _untimed_order(seen: Seen) -> tuple:
    """The highest is the latest, if no time tells. Canvas numbers its uploads as they come."""
    file = seen.file
    upload = file.sender.upload if file.sender and file.sender.platform == "Canvas" else ""
    numbers = [int(number) for number in re.findall(r"\d+", upload)]
    return seen.answered, numbers, file.changed, file.place.stem == seen.chapter


def _students_own(hand_in: HandIn) -> list[Notebook]:
    """The notebooks, without those that came with a checkout as data of its tests."""
    code = [file.place for file in hand_in.others if file.place.match("halab/__init__.py")]
    foreign = {place.parent.parent / name for place in code for name in ("tests", "build")}
    notebooks = [one for one in hand_in.notebooks if foreign.isdisjoint(one.place.parents)]
    return [one for one in notebooks if one.place.name not in (HELPER, TOUR)]


def _packed(hand_in: HandIn) -> dict[PurePosixPath, str]:
    """Folder -> when `halab submit` packed it."""
    times = {}
    for file in hand_in.others:
        if file.place.name == MANIFEST:
            times[file.place.parent] = ""
            with suppress(*UNREADABLE):
                written = datetime.fromisoformat(json.loads(file.read())["written"])
                written = written.replace(tzinfo=written.tzinfo or UTC).astimezone(UTC)
                times[file.place.parent] = written.isoformat(" ")
    return times


def _is_note(file: Notebook) -> bool:
    """True for what a platform or halab adds to a hand-in."""
    return ADDED_FILE.search(file.place.name) is not None


def _folder(seen: Seen, packed: dict[PurePosixPath, str]) -> PurePosixPath:
    """Where a notebook lies. The zip file of `halab submit` is no subfolder."""
    folder = seen.file.place.parent
    return folder.parent if folder in packed else folder


def see(file: Notebook) -> Seen:
    """Look at a notebook. Raises StudentError if it is none, or no chapter of this course."""
    data = file.read()
    notebook = copies.read_copy(data)
    variant = Variant.in_notebook(notebook)
    chapter = copies._chapter(notebook, variant.node_name)
    given = answered_cells.untouched(notebook, chapter, variant.node_name)
    withheld = copies.in_todays_chapter(notebook, chapter, variant).withheld
    answers = answered_cells.of(notebook, chapter, variant)
    code = [cell for cell in notebook.cells if cell.cell_type == "code"]
    optional = _optional(chapter, code)
    return Seen(
        file=file,
        chapter=chapter,
        variant=variant,
        answered=len(answers.answered),
        unanswered=tuple(name for name in answers.blank if name not in optional),
        ours=answers.ours,
        shortcuts=_shortcuts(code, chapter, given),
        digest=hashlib.sha256(data).hexdigest(),
        begun=bool(answers.answered or answers.own),
        left_out=_left_out(data) if any(map(is_typed_into, code)) else (),
        withheld=withheld,
        traces=copying.find_traces(answers.own, chapter),
    )


def _optional(chapter: str, code: list[NotebookNode]) -> set[str]:
    """The exercises that may stay blank. A file's text needs the commands of the next one."""
    optional = {one.name for one in exercises.of_chapter(chapter) if one.optional}
    reloads = exercises.reloads(chapter, [cell.source for cell in code])
    return optional - {one.name for one in reloads.values()}


def is_typed_into(cell: NotebookNode) -> bool:
    """True for a check with other code than comments. Not every editor keeps a cell locked."""
    if cell.cell_type != "code" or not cell_matching.is_locked(cell):
        return False
    lines = copies.CHECK.sub("", cell.source).splitlines()
    return any(line.partition("#")[0].strip() for line in lines)


def _left_out(data: bytes) -> tuple[str, ...]:
    """The checks whose code does not run. That in the duplicate of a check does."""
    run = set(copies.copy_of(data).code_texts)
    typed = filter(is_typed_into, copies.read_copy(data).cells)
    return tuple(cell_matching.grade_id(cell) for cell in typed if cell.source.strip() not in run)


def _shortcuts(code: list[NotebookNode], chapter: str, untouched: set[str]) -> tuple[str, ...]:
    """The helpers in lines that we did not write. The first editions asked for some of them."""
    older = not any(re.search(r"halab\.tools\(|--exercise ", cell.source) for cell in code)
    names = SHORTCUTS if older else (*SHORTCUTS, *chapters.all_manifests()[chapter].shortcuts)
    lines = set()
    for cell in code:
        if cell.source not in untouched and any(name in cell.source for name in names):
            lines |= _run_by(cell.source)
    text = "\n".join(lines - _run_by_us(chapter))
    used = [name for name in names if re.search(rf"\b{re.escape(name)}(\b|(?<=\W))", text)]
    return tuple(name.rstrip("(.") for name in used)


@cache
def _run_by_us(chapter: str) -> set[str]:
    """The lines that the student edition of a chapter runs itself."""
    found = set()
    for cell in cell_matching.released_copy(chapter, Variant().node_name).cells:
        if cell.cell_type == "code":
            found |= _run_by(cell.source)
    return found


def _run_by(source: str) -> set[str]:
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
