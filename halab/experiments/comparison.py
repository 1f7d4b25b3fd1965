"""The summary of an experiment: what the client saw, and each prediction beside its fact."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from halab.drills.history import History
from halab.drills.prediction_rules import format_answer, is_close_estimate, is_same_answer


@dataclass(frozen=True)
class Fact:
    """The true answer to one question of a prediction.

    Attributes:
        question: the question in a few words, such as "Who holds the address?"
        value: what happened. A float is a time in seconds, and None is a time that never ended.
        why: the reason for this value, in a sentence.
        accepts: whether an answer is right, where several are.
    """

    question: str
    value: object
    why: str = ""
    accepts: Callable[[Any], bool] | None = None


class Row(NamedTuple):
    """One line of a comparison. `mark` and `predicted` are empty without a prediction."""

    mark: str
    question: str
    predicted: str
    measured: str
    why: str


def compare(fact: Fact, answer: object = None) -> Row:
    """Put a predicted answer beside its fact.

    A wrong time gets ≠ rather than a cross, because a busy computer changes it, too.
    """
    measured = f"{fact.value:.1f} s" if isinstance(fact.value, float) else format_answer(fact.value)
    if answer is None:
        return Row("", fact.question, "", measured, fact.why)
    is_time = fact.value is None or isinstance(fact.value, float)
    is_number = isinstance(answer, int | float)
    predicted = f"{answer:g} s" if is_time and is_number else format_answer(answer)
    if fact.accepts:
        is_right = fact.accepts(answer)
    elif isinstance(fact.value, float):
        is_right = isinstance(answer, int | float) and is_close_estimate(answer, fact.value)
    else:
        is_right = is_same_answer(answer, fact.value)
    wrong_mark = "≠" if is_time else "✘"
    return Row("✔" if is_right else wrong_mark, fact.question, predicted, measured, fact.why)


def measure_outage(history: History) -> float:
    """Return the seconds without an answer that a cell and the run's page report.

    An outage that began before the cell counts from the cell's fault, and one that has not ended
    counts until the last request. Otherwise this is the longest outage.
    """
    answered = [sample for sample in history.samples if sample.node]
    if not answered:
        return history.longest
    if not history.samples[-1].node:
        return history.end - max(sample.done for sample in answered)
    if all(sample.sent > history.fault_at for sample in answered):
        return min(sample.done for sample in answered) - history.fault_at
    return history.longest


def describe_outage(history: History) -> str:
    """Say in a sentence or two how long the client got no answer, and who serves it now."""
    subject = "The address" if history.answer == "reply" else f"The {history.answer}"
    answered = [sample for sample in history.samples if sample.node]
    server = history.samples[-1].node if history.samples else None
    seconds = measure_outage(history)
    if not history.servers:
        text = f"{subject} was gone before this cell, and it has not come back."
    elif not server:
        text = f"{subject} has been gone for {seconds:.1f} s, and it has not come back."
    elif all(sample.sent > history.fault_at for sample in answered):
        text = f"{subject} was back after {seconds:.1f} s, and {server} serves it now."
    elif history.outages:
        text = f"{subject} was gone for {seconds:.1f} s, and {server} serves it now."
    else:
        text = f"{subject} was never gone, and {server} serves it now."
    if history.lost_writes is not None:
        text += f" It has lost {history.describe_lost_writes()}."
    if history.watched and history.doubles:
        holders = history.observations[-1].holders
        if len(holders) > 1:
            return f"{text} {' and '.join(holders)} hold the address at the same time."
        return f"{text} Two nodes held the address for {history.double_seconds:.1f} s."
    return text
