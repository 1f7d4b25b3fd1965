"""The functions with which a check compares the cluster with what it expects.

    >>> require(2 == 3, expected="3 members", observed=2, command="corosync-quorumtool")
    Traceback (most recent call last):
    halab.grading.expect.Mismatch: expected: 3 members
    observed: 2
    shown by: corosync-quorumtool

A check asks, compares and reports with one of these:

- `require`: a condition holds now.
- `require_soon`: a condition holds before a deadline.
- `require_steady`: a condition holds each time it is asked for.
- `require_on_every_node`: all nodes give the same wanted answer before a deadline.

Each raises `Mismatch`, the student's result, when the condition does not hold. Only then does it
call `says`, which turns the wrong answer into the verdict's first sentence, or into a `Finding`
with its own advice. `hinted` adds the cause where a check can find it.

The result of a command holds if the command succeeded, and several answers hold if all of them do.

A question that gets no answer has one of three results:

- A node runs, but SSH does not reach it. That is the lab's failure: the `LabError` passes through
  these functions, and never becomes a `Mismatch`.
- A node is off, or one of its daemons does not answer (`Unobserved`). The functions that wait ask
  again. If nothing else is wrong in the end, their `Mismatch` is marked as `unobserved`, and the
  check is skipped, because it has found no mistake of its own.
- The same happens in `require_on_every_node` with `must_answer`. There the silence counts as a
  wrong answer, and the check fails.

Deadlines are names from `halab.core.timeouts.WAITS`, or seconds.
"""

from collections.abc import Callable, ItemsView, Iterator, KeysView, ValuesView
from contextlib import contextmanager

from halab.access.addresses import Sight
from halab.cluster.errors import Unobserved
from halab.core.command import Result
from halab.core.conditions import is_accepted, is_true
from halab.core.errors import CommandFailed, DeadlinePassed, StudentError
from halab.core.notebook_wording import reword
from halab.core.plain_values import EVERY_NODE, NODE_NAME, in_words
from halab.core.plain_values import listed as listed
from halab.core.timeouts import eventually, stays
from halab.grading import finding, settled
from halab.grading.finding import Finding
from halab.grading.verdict_parts import CauseKind, Evidence, Row
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


class Mismatch(StudentError):
    """The error that a check raises when the cluster is not as expected.

    It inherits three attributes from `HalabError`. `expected` is the wanted state in words. `seen`
    is the actual one, which `require` and the verdict call "observed". `fix` repairs nothing here:
    it holds the command that shows what was observed, which the verdict labels "shown by".
    """

    #: The share of the nodes that gave the right answer, from 0 to 1.
    share = 0.0
    #: The remedy, if the check has found the cause. It replaces the hint of the check's marker.
    hint = ""
    #: Further help for that remedy, from the second failure on.
    more = ""
    #: What the check knows about the cause; see `Finding`.
    cause: CauseKind = ""
    #: True if there was no wrong answer, only a missing one. The check is then skipped.
    unobserved = False
    #: The first line of the verdict; without it, `halab.grading.verdict_prose` makes one.
    sentence = ""
    #: The nodes that gave the right answer.
    right_nodes: tuple[str, ...] = ()
    #: The value that `seen` describes.
    raw_value: object = None
    #: The cluster may work all the same, so the verdict is a warning.
    harmless = False
    #: What the check itself shows below its advice.
    further_evidence: tuple[Evidence, ...] = ()

    @classmethod
    def about_value(cls, expected: str, value: object, command: str) -> Mismatch:
        """Return a mismatch that describes `value` in words, and keeps it for the table."""
        mismatch = cls(expected, describe(value), command)
        mismatch.raw_value = value
        return mismatch

    @property
    def as_rows(self) -> list[Row]:
        """A row for each node's answer, unless a check has rewritten `seen`."""
        value = self.raw_value
        if isinstance(value, dict) and value and describe(value) == self.seen:
            return [
                Row(of=in_words(key), text=_describe_answer(answer))
                for key, answer in value.items()
            ]
        return [Row(text=in_words(self.seen))]

    def explain(self, says: Callable[..., Finding | str | None] | None, *seen: object) -> Mismatch:
        """Take the sentence and the advice from `says(*seen)`, and return this mismatch."""
        explanation = finding.explain_safely(lambda: says(*seen)) if says else ""
        if isinstance(explanation, str):
            explanation = Finding(explanation)
        self.sentence = _join_lines(explanation.sentence) or self.sentence
        self.fix = explanation.command or self.fix
        if explanation.hint:
            self.hint, self.more = _join_lines(explanation.hint).strip(), explanation.more.strip()
        if explanation.hint or explanation.cause:
            self.cause = explanation.cause
        return self

    def __str__(self) -> str:
        lines = [self.sentence] if self.sentence else []
        lines += [f"expected: {in_words(self.expected)}", f"observed: {in_words(self.seen)}"]
        if self.fix:
            lines.append(f"shown by: {self.fix}")
        return "\n".join(lines)

    def format_for_notebook(self) -> str:
        """Return the message with its own labels, because here `fix` only shows the mismatch."""
        return reword(str(self))


class _NotRunning(Unobserved):
    """Stands in for the answer of a node that does not run. `seen` is the node's state."""


def _join_lines(text: str) -> str:
    return " ".join(text.splitlines())


@contextmanager
def hinted(find: Callable[[], Finding | str | None]) -> Iterator[None]:
    """If this block raises a `Mismatch`, look for its cause, and add that to the error.

    `find` is the function that looks for the cause. It is called only after a mismatch, and not for
    one that is `unobserved`. It may return:

    - a text, which becomes the hint. A second line says what to do, and the student sees that line
      from the second failure on.
    - a `Finding`, which replaces the verdict's first sentence, too.
    - None, if it knows no cause. The earlier hint then remains, as it does after a HalabError.
    """
    try:
        yield
    except Mismatch as mismatch:
        if not mismatch.unobserved:
            cause = finding.explain_safely(find)
            if isinstance(cause, Finding):
                mismatch.explain(lambda: cause)
            elif cause:
                hint, _, more = cause.partition("\n")
                mismatch.explain(lambda: Finding("", hint, more))
        raise


def require(
    holds: object,
    *,
    expected: str,
    observed: object,
    command: str,
    says: Callable[[], Finding | str | None] | None = None,
) -> None:
    """Raise Mismatch unless `holds` is true."""
    if not is_true(holds):
        raise Mismatch.about_value(expected, observed, command).explain(says)


def require_soon[T](
    ask: Callable[[], T],
    holds: Callable[[T], object] = bool,
    *,
    within: str | float = "fact",
    expected: str = "the expected state",
    command: str = "",
    retry: tuple[type[Exception], ...] = (StudentError,),
    says: Callable[[T], Finding | str | None] | None = None,
) -> T:
    """Ask until `holds(answer)` is true, and return that answer.

    Exceptions in `retry` count as "not yet". Raises Mismatch with the last answer at the deadline,
    and in a check as soon as the cluster has settled on a wrong answer (`halab.grading.settled`).
    `says` gets that answer, unless it was an exception. Notebooks call this `halab.eventually`.
    """
    unobserved = False
    last_answer: list[T] = []  # the last answer; empty if `ask` raised instead

    def poll() -> T:
        nonlocal unobserved
        unobserved = False
        last_answer.clear()
        try:
            last_answer.append(ask())
            return last_answer[0]
        except Unobserved:
            unobserved = True
            raise

    try:
        return eventually(
            poll, holds, within=within, what=expected, retry=retry, give_up=settled.make_judge()
        )
    except DeadlinePassed as timeout:
        # Only the deadline of this wait becomes a Mismatch. One that has passed inside `ask`, such
        # as the timeout of a command, stays an error of the lab.
        if timeout.wait and timeout.wait.state == expected:
            mismatch = Mismatch.about_value(expected, timeout.seen, command)
            mismatch.unobserved = unobserved
            if last_answer:
                mismatch.explain(says, *last_answer)
            raise mismatch from None
        raise


def require_steady[T](
    ask: Callable[[], T],
    holds: Callable[[T], object],
    *,
    expected: str,
    command: str,
    samples: int = 3,
    says: Callable[[T], Finding | str | None] | None = None,
) -> None:
    """Ask `samples` times; raise Mismatch with the first answer for which `holds` is false."""
    answer = stays(ask, holds, samples=samples)
    if not is_accepted(holds, answer):
        raise Mismatch.about_value(expected, answer, command).explain(says, answer)


def require_on_every_node[T](
    lab: Lab,
    ask: Callable[[Node], T],
    want: object,
    *,
    expected: str,
    command: str,
    within: str | float = "fact",
    must_answer: bool = False,
    says: Callable[[Node, T], Finding | str | None] | None = None,
) -> None:
    """Ask all nodes until each answers `want` in the same round.

    A StudentError from `ask`, such as a daemon that does not answer, is that node's answer. So is a
    node without power, because it is the student's task to switch it on. Raises Mismatch with the
    answers that differ; its `share` is the share of the nodes that answered `want` in that round.

    If these answers only say that a node or a daemon could not be asked, the check is skipped. With
    `must_answer`, that is what the check is about, and it fails.

    `says` gets the first node with a wrong answer that is no exception, and that answer.
    """
    wrong_answers: dict[str, T | StudentError] = {}

    def ask_all() -> dict[str, T | StudentError]:
        nonlocal wrong_answers
        answers = lab.each(lambda node: attempt(node, ask))
        wrong_answers = {
            name: answer for name, answer in answers.items() if not _is_wanted(answer, want)
        }
        return (
            _merge_equal_answers(wrong_answers)
            if len(wrong_answers) == len(lab.nodes)
            else wrong_answers
        )

    try:
        require_soon(
            ask_all,
            lambda differing: not differing,
            expected=expected,
            command=command,
            within=within,
        )
    except Mismatch as mismatch:
        mismatch.share = 1 - len(wrong_answers) / len(lab.nodes)
        are_all_silent = all(isinstance(answer, Unobserved) for answer in wrong_answers.values())
        mismatch.unobserved = are_all_silent and not must_answer
        mismatch.right_nodes = tuple(
            node.name for node in lab.nodes if node.name not in wrong_answers
        )
        if not mismatch.unobserved:
            _explain_first(mismatch, lab, wrong_answers, says)
        raise


def _is_wanted(answer: object, want: object) -> bool:
    """Tell whether an answer is the wanted one. For yes or no, a command's success counts."""
    if isinstance(answer, Result) and isinstance(want, bool):
        return answer.ok == want
    return answer == want


def _explain_first(mismatch: Mismatch, lab: Lab, wrong: dict, says: Callable | None) -> None:
    """Explain the first wrong answer. A node without power comes first: it may cause the rest."""
    for name, answer in wrong.items():
        if isinstance(answer, _NotRunning):
            mismatch.sentence = f"{name} is {answer.seen}."
            if answer.seen == "shut off":
                mismatch.hint = (
                    f"power it on with `virsh start {name}` on the host, and check again"
                )
            return
    for node in lab.nodes:
        if node.name in wrong and not isinstance(wrong[node.name], StudentError):
            mismatch.explain(says, node, wrong[node.name])
            return


def _merge_equal_answers[T](answers: dict[str, T | StudentError]) -> dict[str, T | StudentError]:
    """Merge the answers into one entry "every node", if there are several and all are the same."""
    texts = {describe(answer) for answer in answers.values()}
    if len(answers) > 1 and len(texts) == 1:
        return {EVERY_NODE: next(iter(answers.values()))}
    return answers


def attempt[T](node: Node, ask: Callable[[Node], T]) -> T | StudentError:
    """Return `ask(node)`, or the StudentError that it raised or that a node without power gives."""
    try:
        if node.state != "running":
            raise _NotRunning(f"{node.name} is powered on", node.state)
        return ask(node)
    except StudentError as error:
        vars(error)["_in_place_of_answer"] = True  # so that `require` does not take it as a yes
        return error


def all_equal[T](answers: dict[str, T]) -> bool:
    """Tell whether all nodes gave the same answer, whatever it is."""
    return len(set(answers.values())) == 1


def observe_holders(lab: Lab) -> dict[str, Sight]:
    """Return node name -> whether it holds the virtual IP, as seen from outside; never `UNKNOWN`.

    Raises LabError when a node cannot be observed.
    """
    return eventually(
        lab.holders,
        lambda sights: Sight.UNKNOWN not in sights.values(),
        within="fact",
        what="every node's addresses can be seen",
    )


def holder_names(lab: Lab) -> list[str]:
    """Return the nodes that hold the virtual IP, as seen from outside. Raises LabError."""
    sights = observe_holders(lab)
    return [name for name, sight in sights.items() if sight is Sight.HELD]


def describe(value: object) -> str:
    """Put a value into words: yes or no, a list with commas, `node: answer` for several nodes."""
    if isinstance(value, CommandFailed):
        return value.one_line.splitlines()[0]
    if isinstance(value, StudentError):
        lines = in_words(value.seen or "").splitlines()
        return f"{lines[0] if lines else 'no answer'} (expected: {value.expected})"
    if isinstance(value, dict):
        rows = [f"{in_words(key)}: {_describe_answer(answer)}" for key, answer in value.items()]
        return "; ".join(rows) or "nothing"
    if isinstance(value, KeysView | ValuesView | ItemsView):  # such as `answers.values()`
        return in_words(list(value))
    return in_words(value)


def _describe_answer(answer: object) -> str:
    """Describe one node's answer.

    If that is itself about nodes, arrows keep it from looking like those nodes' own answers.
    """
    if not isinstance(answer, dict) or not answer:
        return describe(answer)
    rows = []
    for key, value in answer.items():
        separator = " → " if NODE_NAME.fullmatch(str(key)) else ": "
        rows.append(f"{in_words(key)}{separator}{_describe_answer(value)}")
    return "; ".join(rows)
