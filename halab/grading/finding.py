"""What a check tells a student about one mistake. `halab.grading.expect` exports `Finding`."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from threading import Event

from halab.core import answers
from halab.core.errors import HalabError
from halab.grading.verdict_parts import CauseKind

#: The sentence of a verdict whose explanation has crashed. Our tests on live labs look for it.
DEFECT = "The evidence below holds, but the check could not explain it"
_skipping_explanations = Event()


@dataclass(frozen=True)
class Finding:
    """One sentence that names the node, the thing and the difference, and the advice for it.

    `hint` is the next step, and `more` shows from the second failure on. With a `hint`, both
    replace those of the check's marker. `command` shows this fault, if the check's own does not.
    `cause` is "unknown" if the advice only says where to look, so that a daemon's error may take
    its place. Its other values keep the checker from naming the same mistake again.
    """

    sentence: str
    hint: str = ""
    more: str = ""
    command: str = ""
    cause: CauseKind = field(default="", kw_only=True)


class PlacedCommand(str):
    """The text of a command with its place. A verdict shows only `line` as code."""

    line: str
    place: str


def add_place(line: str, place: str) -> PlacedCommand:
    """Return a command for a verdict, with the place where the student should run it.

    >>> add_place("ss -ltn", "on node01")
    'ss -ltn, on node01'
    """
    command = PlacedCommand(f"{line}, {place}")
    command.line, command.place = line, place
    return command


def add_cause(symptom: str, cause: str) -> str:
    """Join a symptom and its cause into one sentence.

    >>> add_cause("The page is gone.", "Apache has stopped")
    'The page is gone, because Apache has stopped.'
    """
    return f"{symptom.rstrip('.')}, because {cause}."


@contextmanager
def skip_explanations() -> Iterator[None]:
    """Skip all explanations in this block, because they can take far longer than the verdict."""
    _skipping_explanations.set()
    try:
        yield
    finally:
        _skipping_explanations.clear()


def explain_safely(explain: Callable[[], Finding | str | None]) -> Finding | str:
    """Call `explain`, and never let an error in it change the verdict.

    Return its finding or sentence; an empty text if it has none, or if the lab does not answer.
    """
    if _skipping_explanations.is_set():
        return ""
    # In a regrade, the recorded answers may lack one that `explain` asks for. That must not turn
    # the verdict into an error, so we forget such a question afterwards.
    unanswered = answers.recording.unanswered
    try:
        return explain() or ""
    except HalabError:
        return ""
    except Exception as error:
        return f"{DEFECT} ({type(error).__name__}: {error})."
    finally:
        answers.recording.unanswered = unanswered
