"""Record a lab's answers to the checks, and play them back without the lab (`--regrade`).

A question is a command on a node or in the lab host, or a request to the lab's broker. Every
question passes through `ask`, which simply forwards it unless a recording or a playback has
started.
"""

import hashlib
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

from pydantic import BaseModel

from halab.core.error_data import ErrorData
from halab.core.errors import HalabError, LabError
from halab.core.validation import get_adapter


class RecordedAnswer(BaseModel):
    """One line of a recording: a check's question, and the result or the error that came back."""

    check: str
    question: list[str]
    result: Any = None
    problem: ErrorData | None = None


class NotRecorded(LabError):
    """The recording has no answer to a question, so only a running lab could answer it."""


class Recording:
    """Writes answers to a file, or plays them back from it. Each answer is one line of JSON.

    `check` is the id of the running check. `unanswered` is the error for its last question that the
    file could not answer. `repeats` is true once the playback has reached the final answer to a
    question, so that further polls would show nothing new.
    """

    def __init__(self) -> None:
        self.check = ""
        self.unanswered: NotRecorded | None = None
        self.repeats = False
        self._file: IO[str] | None = None
        self._recorded: dict[tuple[str, ...], list[RecordedAnswer]] | None = None
        self._write_lock = threading.Lock()

    @property
    def is_playing_back(self) -> bool:
        """True if answers come from the file instead of the lab."""
        return self._recorded is not None

    def begin(self, check: str) -> None:
        """Attribute the following questions to the check with this id."""
        self.check, self.unanswered = check, None

    def keep(self, path: Path) -> None:
        """Append every answer to the file at `path` from now on."""
        self._file = path.open("a")

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Record nothing in this block, whose questions do not belong to the check."""
        file, self._file = self._file, None
        try:
            yield
        finally:
            self._file = file

    def play_back(self, path: Path) -> None:
        """Answer from the file at `path` from now on, without the lab."""
        self._recorded = defaultdict(list)
        # Split as bytes, because str.splitlines would also split an answer at U+2028.
        for line in path.read_bytes().splitlines():
            answer = RecordedAnswer.model_validate_json(line)
            self._recorded[answer.check, *answer.question].append(answer)
            self._recorded[_get_chapter(answer.check), *answer.question] = [answer]  # last wins

    def ask[T](self, get: Callable[[], T], kind: type[T], *question: str) -> T:
        """Return the result of `get()`, or during a playback the recorded answer.

        `kind` is the type of the result, and the words of `question` identify it in the file.
        Raises the error of `get`, or the recorded error; NotRecorded if the file has no answer.
        """
        if self._recorded is not None:
            return self._play_next_answer(kind, question)
        if self._file is None:
            return get()
        answer = RecordedAnswer(check=self.check, question=list(question))
        try:
            result = get()
            answer.result = get_adapter(kind).dump_python(result, mode="json")
            return result
        except HalabError as error:
            answer.problem = ErrorData.from_error(error)
            raise
        finally:
            with self._write_lock:
                self._file.write(answer.model_dump_json() + "\n")
                self._file.flush()

    def _play_next_answer[T](self, kind: type[T], question: tuple[str, ...]) -> T:
        """Return the next recorded answer to a question, and repeat the last one at the end.

        If this check did not ask the question during the recording, it gets the last answer that
        any check of its chapter got.
        """
        assert self._recorded is not None
        answers = self._recorded.get((self.check, *question))
        answers = answers or self._recorded.get((_get_chapter(self.check), *question))
        if not answers:
            missing = f"nobody asked this before: {' '.join(question)[:200]}"
            self.unanswered = NotRecorded(missing)
            raise self.unanswered
        self.repeats = len(answers) == 1
        answer = answers[0] if self.repeats else answers.pop(0)
        if answer.problem:
            raise answer.problem.error
        return get_adapter(kind).validate_python(answer.result)


def _get_chapter(check: str) -> str:
    """Return the chapter in a check's id. The same question may get other answers in the next."""
    return check.partition("/")[0]


#: The one recording of this process.
recording = Recording()
ask = recording.ask


def digest(data: bytes | None) -> str:
    """Return a short hash that represents a command's input in a question."""
    return hashlib.sha256(data).hexdigest()[:16] if data else ""
