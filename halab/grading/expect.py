"""What a check says: what it expected, what it observed, and the command that shows it.

A check asks, compares and reports with one of these:

- `require`: a condition holds now.
- `require_soon`: a condition holds before a deadline.
- `require_steady`: a condition holds each time it is asked for.
- `require_on_every_node`: all nodes give the same wanted answer before a deadline.

Each raises `Mismatch`, the student's result, when the condition does not hold. `hinted` adds the
cause where a check can find it. A node that does not answer is the lab's failure (`LabError`); one
is never reported as the other. Deadlines are names from `halab.core.timeouts.WAITS`, or seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, TypeVar

from halab.access.addresses import Sight
from halab.cluster.errors import Unobserved
from halab.core.errors import CommandFailed, DeadlinePassed, HalabError, StudentError
from halab.core.timeouts import eventually, stays
from halab.grading import settled

if TYPE_CHECKING:
    from halab.lab.lab import Lab
    from halab.lab.node import Node

T = TypeVar("T")


class Mismatch(StudentError):
    """A check's finding.

    `fix` is the command that shows what was observed; `share`, from 0 to 1, how much is right.
    `hint` names the cause and the remedy where the check has found them. It replaces the hint that
    the check has for all its findings. `unobserved`: there was no wrong answer, only a missing one.
    """

    share = 0.0
    hint = ""
    unobserved = False

    def __str__(self) -> str:
        lines = [f"expected: {self.expected}", f"observed: {self.seen}"]
        if self.fix:
            lines.append(f"shown by: {self.fix}")
        return "\n".join(lines)


@contextmanager
def hinted(find: Callable[[], str]) -> Iterator[None]:
    """Give a finding from this block the hint that `find` returns.

    If the hint has a second line, it says what to do, and the student sees it from the second
    failure on. `find` is called only after a finding. If it fails or finds nothing, the check's own
    hint remains.
    """
    try:
        yield
    except Mismatch as mismatch:
        if not mismatch.unobserved:
            with suppress(HalabError):
                mismatch.hint = find()
        raise


def require(holds: object, *, expected: str, observed: object, command: str) -> None:
    """Raise Mismatch unless `holds` is true."""
    if not holds:
        raise Mismatch(expected, describe(observed), command)


def require_soon(
    ask: Callable[[], T],
    holds: Callable[[T], object] = bool,
    *,
    within: str | float = "fact",
    expected: str = "the expected state",
    command: str = "",
    retry: tuple[type[Exception], ...] = (StudentError,),
) -> T:
    """Ask until `holds(answer)` is true, and return that answer.

    Exceptions in `retry` count as "not yet". Raises Mismatch with the last answer at the deadline,
    and in a check as soon as the cluster has settled on a wrong answer (`halab.grading.settled`).
    Notebooks call this function `halab.eventually`.
    """
    unobserved = False

    def poll() -> T:
        nonlocal unobserved
        unobserved = False
        try:
            return ask()
        except Unobserved:
            unobserved = True
            raise

    try:
        return eventually(
            poll, holds, within=within, what=expected, retry=retry, give_up=settled.judge()
        )
    except DeadlinePassed as passed:
        # A DeadlinePassed from inside `ask` is about something else, and is the lab's.
        if passed.expected.startswith(expected):
            mismatch = Mismatch(expected, describe(passed.seen), command)
            mismatch.unobserved = unobserved
            raise mismatch from None
        raise


def require_steady(
    ask: Callable[[], T],
    holds: Callable[[T], object],
    *,
    expected: str,
    command: str,
    samples: int = 3,
) -> None:
    """Ask `samples` times; raise Mismatch with the first answer for which `holds` is false."""
    answer = stays(ask, holds, samples=samples)
    require(holds(answer), expected=expected, observed=answer, command=command)


def require_on_every_node(
    lab: Lab,
    ask: Callable[[Node], T],
    want: object,
    *,
    expected: str,
    command: str,
    within: str | float = "fact",
    must_answer: bool = False,
) -> None:
    """Ask all nodes until each answers `want` in the same round.

    A StudentError from `ask`, such as a daemon that does not answer, is that node's answer. So is a
    node without power, because it is the student's task to switch it on. Raises Mismatch with the
    answers that differ; its `share` is the share of the nodes that answered `want` in that round.

    If these answers only say that a node or a daemon could not be asked, the check is skipped. With
    `must_answer`, that is what the check is about, and it fails.
    """
    wrong: dict[str, T | StudentError] = {}

    def ask_all() -> dict[str, T | StudentError]:
        nonlocal wrong
        answers = lab.each(lambda node: attempt(node, ask))
        wrong = {name: answer for name, answer in answers.items() if answer != want}
        return _collapsed(wrong) if len(wrong) == len(lab.nodes) else wrong

    try:
        require_soon(
            ask_all,
            lambda differing: not differing,
            expected=expected,
            command=command,
            within=within,
        )
    except Mismatch as mismatch:
        mismatch.share = 1 - len(wrong) / len(lab.nodes)
        silent = all(isinstance(answer, Unobserved) for answer in wrong.values())
        mismatch.unobserved = silent and not must_answer
        raise


def _collapsed(answers: dict[str, T | StudentError]) -> dict[str, T | StudentError]:
    """One entry for "every node" when several nodes gave the same answer."""
    texts = {describe(answer) for answer in answers.values()}
    if len(answers) > 1 and len(texts) == 1:
        return {"every node": next(iter(answers.values()))}
    return answers


def attempt(node: Node, ask: Callable[[Node], T]) -> T | StudentError:
    """`ask(node)`, or the StudentError that it raised; a node without power gives one too."""
    try:
        if node.state != "running":
            return Unobserved(f"{node.name} is powered on", node.state)
        return ask(node)
    except StudentError as error:
        return error


def all_equal(answers: dict[str, T]) -> bool:
    """Whether all nodes gave the same answer, whatever it is."""
    return len(set(answers.values())) == 1


def holders(lab: Lab) -> dict[str, Sight]:
    """For each node, whether it holds the virtual IP, as seen from outside: never `UNKNOWN`.

    Raises LabError when a node cannot be observed.
    """
    return eventually(
        lab.holders,
        lambda sights: Sight.UNKNOWN not in sights.values(),
        within="fact",
        what="every node's addresses can be seen",
    )


def holder_names(lab: Lab) -> list[str]:
    """The names of the nodes that hold the virtual IP, as seen from outside. Raises LabError."""
    sights = holders(lab)
    return [name for name, sight in sights.items() if sight is Sight.HELD]


def describe(value: object) -> str:
    """A value in words: yes or no, a list with commas, `node: answer` for several nodes."""
    if value is None:
        return "nothing"
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, CommandFailed):
        return value.one_line.splitlines()[0]
    if isinstance(value, StudentError):
        lines = str(value.seen or "").splitlines()
        return f"{lines[0] if lines else 'no answer'} (expected: {value.expected})"
    if isinstance(value, dict):
        return "; ".join(f"{key}: {describe(inner)}" for key, inner in value.items()) or "nothing"
    if isinstance(value, (list, tuple, set, frozenset)):
        return ", ".join(map(str, value)) or "none"
    return str(value)
