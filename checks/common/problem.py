"""A wrong answer that brings its own advice, from the function that has found the cause."""

from dataclasses import dataclass

from halab.grading.expect import Finding
from halab.grading.finding import because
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
        return Finding(because(symptom, self.clause), self.step, more, command)


class Problem(str):
    """The text that a verdict shows as observed, with the fields of a `Finding` beside it.

    A drill's stored result keeps only the text.

    >>> explained("On a cut link", Problem("both nodes could fence", "let one of them wait")).hint
    'let one of them wait'
    """

    finding: Finding

    def __new__(
        cls, seen: str, hint: str = "", more: str = "", command: str = "", *, sentence: str = ""
    ) -> Problem:
        problem = super().__new__(cls, seen)
        problem.finding = Finding(sentence, hint, more, command)
        return problem


def advice(seen: str) -> Finding:
    """What a problem brings with it. A plain text brings nothing."""
    return seen.finding if isinstance(seen, Problem) else Finding("")


def explained(opening: str, seen: str) -> Finding:
    """A problem's advice, and its sentence. Without one, the sentence is `opening, seen.`"""
    own = advice(seen)
    sentence = own.sentence or f"{opening}, {seen.rstrip('.')}."
    return Finding(sentence, own.hint, own.more, own.command)


def on_node(node: Node, seen: object) -> Finding | None:
    """The `says` for a node that has answered with a problem."""
    return explained(f"On {node.name}", seen) if isinstance(seen, str) else None
