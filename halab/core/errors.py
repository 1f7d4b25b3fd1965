"""The one tree of errors. Each says what is wrong, and what to do about it.

HalabError                    exit code
├── UsageError                2   wrong use or configuration
│   └── WrongSetting          2   a setting has an unknown name, or an invalid value
├── LabError                  3   the lab or the machine failed, never blamed on the student
│   ├── MachineLacks          3   a program, a privilege or a kernel feature is missing
│   ├── ImageError            3   halab could not build or find the nodes' image
│   ├── DiskFull              3   a disk of the machine has too little free space
│   ├── HostDown              3   the lab host is not running, or died
│   ├── Unreachable           3   a node did not answer in time
│   ├── HostKeyRefused        3   a node answered with a host key that is not its own
│   └── DeadlinePassed        3   a command or a wait took longer than allowed
└── StudentError              1   the cluster is not in the state asked for
    └── CommandFailed         1   check_output: the command's exit status is not 0
"""

import errno
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from difflib import get_close_matches
from typing import NamedTuple

from halab.core.notebook_wording import reword, reword_as_sentence, reword_fix
from halab.core.plain_values import in_words

#: What a wait reports as seen if its last poll returned nothing.
_DID_NOT_HAPPEN = "it did not happen"
#: The error numbers of write(2) for a full disk, and for an exhausted quota.
DISK_FULL_ERRNOS = (errno.ENOSPC, errno.EDQUOT)


class HalabError(Exception):
    """Base of all errors. `str()` is a message on which a person can act without a traceback.

    For a state that was compared, `expected` and `seen` name what it should be and what it is.
    Without `seen`, the first argument says what is wrong. `fix` is a command or a sentence that
    says what to do.
    """

    exit_code = 3

    def __init__(self, expected: str, seen: object = "", fix: str = "") -> None:
        self.expected, self.seen, self.fix = expected, seen, fix
        super().__init__(expected, seen, fix)

    def __str__(self) -> str:
        parts = [self.expected]
        if self.seen != "":
            parts = [f"expected: {self.expected}", f"seen: {self.seen_in_words}"]
        if self.fix:
            parts.append(f"fix: {self.fix}")
        return _escape_surrogates("\n  ".join(parts))

    @property
    def seen_in_words(self) -> str:
        """The value of `seen` as text for a student."""
        return in_words(self.seen)

    @property
    def one_line(self) -> str:
        """The message without the fix, for use inside another message."""
        if self.seen == "":
            return self.expected
        return f"{self.seen_in_words} (expected: {self.expected})"

    def format_for_notebook(self) -> str:
        """Return the message as a notebook shows it: in sentences, and with its functions."""
        lines = self._describe_problem_for_notebook()
        if self.fix:
            lines.append(f"What to do: {reword_fix(self.fix)}")
        return _escape_surrogates("\n".join(lines))

    def _describe_problem_for_notebook(self) -> list[str]:
        if self.seen == "":
            return [reword_as_sentence(self.expected)]
        return [f"Expected: {reword(self.expected)}", f"Seen: {reword(self.seen_in_words)}"]

    def _render_traceback_(self) -> list[str]:
        """Return what IPython prints for this error: the message, without a traceback."""
        return [self.format_for_notebook()]


def _escape_surrogates(text: str) -> str:
    """Make a text printable although a name or a path in it has bytes that are no UTF-8."""
    return text.encode(errors="backslashreplace").decode()


class UsageError(HalabError):
    """Wrong use or configuration."""

    exit_code = 2


class WrongSetting(UsageError):
    """A setting has an unknown name, or an invalid value."""


class LabError(HalabError):
    """The lab or the machine failed."""


class MachineLacks(LabError):
    """A program, a privilege or a kernel feature is missing on this machine."""


class ImageError(LabError):
    """halab could not build or find the nodes' image."""


class DiskFull(LabError):
    """A disk of the machine has too little free space."""


class HostDown(LabError):
    """The lab host is not running, or died."""


class Unreachable(LabError):
    """A node did not answer in time."""


class HostKeyRefused(LabError):
    """A node answered with a host key that is not the one the lab gave it."""


class ExpiredWait(NamedTuple):
    """The state that a wait was for, and its limit in seconds."""

    state: str
    limit: float


class HungCommand(NamedTuple):
    """A command that did not end, the name of its machine, and its limit in seconds."""

    machine: str
    line: str
    limit: float


class DeadlinePassed(LabError):
    """A command or a wait took longer than allowed."""

    #: The wait that has expired, if the error is about one.
    wait: ExpiredWait | None = None
    #: The command that did not end, if the error is about one.
    command: HungCommand | None = None

    @classmethod
    def for_wait(cls, state: str, limit: float, seen: object) -> DeadlinePassed:
        """Return the error for a state that was not reached within `limit` seconds."""
        error = cls(f"{state} within {limit:g} s", seen)
        error.wait = ExpiredWait(state, limit)
        return error

    @classmethod
    def for_command(cls, machine: str, line: str, limit: float) -> DeadlinePassed:
        """Return the error for a command that did not end within `limit` seconds."""
        error = cls(f"{machine}: `{line}` did not end within {limit:g} s")
        error.command = HungCommand(machine, line, limit)
        return error

    def copy_with(self, seen: object, fix: str) -> DeadlinePassed:
        """Return the error of the same deadline, with a better observation and a fix."""
        error = DeadlinePassed(self.expected, seen, fix)
        error.wait, error.command = self.wait, self.command
        return error

    @property
    def seen_in_words(self) -> str:
        """The value of `seen` as text; "it did not happen" for an empty or false value."""
        words = in_words(self.seen)
        return _DID_NOT_HAPPEN if words in ("no", "none", "nothing") else words

    def _describe_problem_for_notebook(self) -> list[str]:
        if not self.wait:
            return super()._describe_problem_for_notebook()
        lines = [f"We waited {self.wait.limit:g} s in vain for this: {reword(self.wait.state)}."]
        if self.seen_in_words not in ("", _DID_NOT_HAPPEN):
            lines.append(f"Seen: {reword(self.seen_in_words)}")
        return lines


class StudentError(HalabError):
    """The cluster is not in the state that a chapter asks for."""

    exit_code = 1


class CommandFailed(StudentError):
    """A command that ran through `check_output` has exited with a status other than 0."""


@contextmanager
def as_lab_errors() -> Iterator[None]:
    """Turn a StudentError in this block into a LabError, because the lab does this work."""
    try:
        yield
    except StudentError as error:
        raise LabError(error.expected, error.seen, error.fix) from error


def convert_os_error(error: OSError) -> LabError:
    """Convert a failed system call into the error that a command reports."""
    if error.errno in DISK_FULL_ERRNOS:
        fix = "free some disk space, and run the command again"
        return DiskFull(f"cannot write {error.filename or 'a file'}: {error.strerror}", fix=fix)
    return LabError(f"operating-system error: {error}", fix="halab doctor")


@dataclass(frozen=True, order=True)
class UnknownName:
    """A name that a program does not know, and the most similar one that it knows, if any."""

    name: str
    closest: str = ""

    @classmethod
    def among(cls, name: str, known_names: Iterable[str]) -> UnknownName:
        """Return an unknown name together with the most similar of the known names."""
        matches = get_close_matches(name, list(known_names), n=1, cutoff=0.75)
        return cls(name, matches[0] if matches else "")

    @property
    def quoted(self) -> str:
        """The name in backticks, followed by the suggestion."""
        return str(UnknownName(f"`{self.name}`", self.closest))

    def __str__(self) -> str:
        return f"{self.name} (did you mean {self.closest}?)" if self.closest else self.name


def add_closest_match(name: str, known_names: Iterable[str]) -> str:
    """Return an unknown name, followed by the most similar known name if there is one.

    >>> add_closest_match("tokn", ["token", "hold"])
    'tokn (did you mean token?)'
    """
    return str(UnknownName.among(name, known_names))


def make_unknown_name_error(
    kind: str, name: object, known: Iterable[str], see: str = ""
) -> UsageError:
    """Return the error for an unknown name, with a close match and a way to list the names.

    >>> print(make_unknown_name_error("fault", "flod", ["flood", "move"], "halab drill"))
    unknown fault "flod"; did you mean "flood"?
      fix: run `halab drill` for the list

    `see` is the command that lists the known names. Without it the message lists all of them.
    """
    names = list(known)
    message = f'unknown {kind} "{name}"'
    if matches := get_close_matches(str(name), names, n=1):
        message += f'; did you mean "{matches[0]}"?'
    fix = f"run `{see}` for the list" if see else f"the {kind}s are {', '.join(names)}"
    return UsageError(message, fix=fix)
