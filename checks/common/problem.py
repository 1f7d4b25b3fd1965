"""Carry advice from the function that finds a mistake to the verdict that reports it."""

from dataclasses import dataclass, replace

from halab.grading.expect import Finding
from halab.grading.finding import add_cause
from halab.grading.verdict_parts import CauseKind
from halab.lab.node import Node


@dataclass(frozen=True)
class Cause:
    """A cause that a check has tested: a `clause` that can follow "because", and the next `step`.

    >>> Cause("Apache has stopped", "start it").explain("The page is gone.").sentence
    'The page is gone, because Apache has stopped.'
    """

    clause: str
    step: str

    def explain(self, symptom: str, more: str = "", command: str = "") -> Finding:
        """Return a finding whose sentence has the symptom and this cause."""
        return Finding(add_cause(symptom, self.clause), self.step, more, command)


class Problem(str):
    """The text that a verdict shows as observed, with the fields of a `Finding` beside it.

    A drill's stored result keeps only the text.

    >>> problem = Problem("both nodes could fence", "let one of them wait")
    >>> explain_problem("On a cut link", problem).hint
    'let one of them wait'
    """

    finding: Finding

    def __new__(
        cls,
        observed: str,
        hint: str = "",
        more: str = "",
        command: str = "",
        *,
        sentence: str = "",
        cause: CauseKind = "",
    ) -> Problem:
        problem = super().__new__(cls, observed)
        problem.finding = Finding(sentence, hint, more, command, cause=cause)
        return problem


def get_advice(observed: str) -> Finding:
    """Return the finding that a `Problem` carries; an empty one for a plain text."""
    return observed.finding if isinstance(observed, Problem) else Finding("")


def explain_problem(opening: str, observed: str) -> Finding:
    """Return a problem's finding. If that has no sentence, it gets `OPENING, OBSERVED.`"""
    finding = get_advice(observed)
    sentence = finding.sentence or f"{opening}, {observed.rstrip('.')}."
    return replace(finding, sentence=sentence)


def explain_on_node(node: Node, observed: object) -> Finding | None:
    """Explain the problem that a node has answered with. Checks pass this as `says`."""
    return explain_problem(f"On {node.name}", observed) if isinstance(observed, str) else None
