"""Keep what the checks asked a lab, and answer the same questions again without the lab.

A question is a command on a node or in the lab host, or a request to the lab's broker. Each of them
passes through `ask`. Without `keep` and `play_back`, `ask` does nothing but ask.
"""

import hashlib
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

from pydantic import BaseModel, TypeAdapter

from halab.core.error_data import ErrorData
from halab.core.errors import HalabError, LabError


class Kept(BaseModel):
    """What came back when a check asked: a result, or an error."""

    check: str
    question: list[str]
    result: Any = None
    problem: ErrorData | None = None


class NotRecorded(LabError):
    """A check asks what no check has asked before, so only the lab itself can answer."""


class Recording:
    """The answers in a file, one line of JSON each.

    `check` is the id of the check that runs. `unanswered` is the last question without an answer.
    `repeats` is true when the last answer was a repetition: more questions will tell nothing new.
    """

    def __init__(self) -> None:
        self.check = ""
        self.unanswered: NotRecorded | None = None
        self.repeats = False
        self._file: IO[str] | None = None
        self._known: dict[tuple[str, ...], list[Kept]] | None = None
        self._writing = threading.Lock()

    @property
    def is_playing_back(self) -> bool:
        """Do kept answers stand for the lab?"""
        return self._known is not None

    def begin(self, check: str) -> None:
        """Note the check that asks from now on."""
        self.check, self.unanswered = check, None

    def keep(self, path: Path) -> None:
        """Add every answer from now on to the file at `path`."""
        self._file = path.open("a")

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Do not keep what is asked in this block: it is no question of the check."""
        file, self._file = self._file, None
        try:
            yield
        finally:
            self._file = file

    def play_back(self, path: Path) -> None:
        """Answer from the file at `path` from now on, without the lab."""
        self._known = defaultdict(list)
        # Not as text: its lines would also end at U+2028, which can be in an answer.
        for line in path.read_bytes().splitlines():
            answer = Kept.model_validate_json(line)
            self._known[answer.check, *answer.question].append(answer)
            self._known[_chapter(answer.check), *answer.question] = [answer]  # the last one

    def ask[T](self, get: Callable[[], T], kind: type[T], *question: str) -> T:
        """Return `get()`, which is a `kind`, or the answer that was kept for this question.

        Raises the error of `get`, or the one that was kept; NotRecorded if no answer was kept.
        """
        if self._known is not None:
            return self._again(kind, question)
        if self._file is None:
            return get()
        answer = Kept(check=self.check, question=list(question))
        try:
            result = get()
            answer.result = TypeAdapter(kind).dump_python(result, mode="json")
            return result
        except HalabError as error:
            answer.problem = ErrorData.of(error)
            raise
        finally:
            with self._writing:
                self._file.write(answer.model_dump_json() + "\n")
                self._file.flush()

    def _again[T](self, kind: type[T], question: tuple[str, ...]) -> T:
        """Return the kept answers in order, then repeat the last one.

        A check that did not ask this question gets the last answer of its chapter.
        """
        assert self._known is not None
        answers = self._known.get((self.check, *question))
        answers = answers or self._known.get((_chapter(self.check), *question))
        if not answers:
            missing = f"nobody asked this before: {' '.join(question)[:200]}"
            self.unanswered = NotRecorded(missing)
            raise self.unanswered
        self.repeats = len(answers) == 1
        answer = answers[0] if self.repeats else answers.pop(0)
        if answer.problem:
            raise answer.problem.error
        return TypeAdapter(kind).validate_python(answer.result)


def _chapter(check: str) -> str:
    """The chapter of a check. The same question can have another answer in the next chapter."""
    return check.partition("/")[0]


#: The answers of this process.
recording = Recording()
ask = recording.ask


def digest(data: bytes | None) -> str:
    """Return a short hash that represents a command's input in a question."""
    return hashlib.sha256(data).hexdigest()[:16] if data else ""
