"""Predict, then do: a student says what will happen before it happens, and a cell compares.

    guess = halab.predict(seconds=10, holder="another node", quorum=True)
    …
    guess.against(seconds=gap, holder=seen, quorum=corosync.quorate(node))

A time is predicted as an upper bound. A comparison of a right bound shows no measured time, so it
reads the same on every machine.
"""

import re
from dataclasses import dataclass

from halab.core.errors import UsageError
from halab.drills import prediction_rules
from halab.host.broker import Client
from halab.lab.lab import get_current_lab

_HOW_TO_ANSWER = "write each answer as NAME=VALUE, with the names that the question gives"
#: How people write True and False.
YES_AND_NO = {"yes": True, "true": True, "no": False, "false": False}


def predict(*unnamed: object, **said: object) -> Prediction:
    """Say what will happen, and let the lab's broker register it: `predict(seconds=10)`.

    Raises UsageError as `Prediction` does; HostDown without a lab.
    """
    guess = Prediction(*unnamed, **said)
    broker, seconds = (
        Client(get_current_lab().settings.paths.broker),
        guess.said.get("seconds") or None,
    )
    broker.ask("predict", seconds=seconds, questions=list(said))
    return guess


class Prediction:
    """What will happen, an answer per named question.

    The answer to `seconds`, or to a name that begins with it, is an upper bound in seconds. Raises
    UsageError for an answer without a name, for no answers, and for a bound that is negative or no
    number."""

    def __init__(self, *unnamed: object, **said: object) -> None:
        if unnamed:
            values = ", ".join(map(repr, unnamed))
            raise UsageError(f"{values} lacks the name of its question", fix=_HOW_TO_ANSWER)
        if not said:
            raise UsageError("a prediction without answers predicts nothing", fix=_HOW_TO_ANSWER)
        self.said = {name: _parse_answer(value) for name, value in said.items()}
        for name, value in self.said.items():
            if _is_time(name) and not (isinstance(value, (int, float)) and value >= 0):
                raise UsageError(f"{name}={value!r} is not a number of seconds")

    def __repr__(self) -> str:
        answers = []
        for name, value in self.said.items():
            answers.append(f"{_spell_question(name)} {_format_value(name, value)}")
        return f"predicted: {'; '.join(answers)}"

    def against(self, **seen: object) -> Comparison:
        """Compare with what happened.

        Raises UsageError unless exactly the predicted questions are answered."""
        if set(seen) != set(self.said):
            raise UsageError(
                f"you predicted {', '.join(self.said)}, but "
                f"the cell compares {', '.join(seen) or 'nothing'}",
                fix="predict again with the names in the cell, then run the cells after it",
            )
        verdicts = {name: _compare(name, self.said[name], value) for name, value in seen.items()}
        return Comparison(verdicts)


@dataclass(frozen=True)
class Comparison:
    """A prediction beside what happened: question -> (was it right, the verdict in words)."""

    lines: dict[str, tuple[bool, str]]

    @property
    def right(self) -> bool:
        """Whether all answers were right."""
        verdicts = [right for right, _ in self.lines.values()]
        return all(verdicts)

    def __repr__(self) -> str:
        lines = []
        for name, (right, text) in self.lines.items():
            mark = "✔" if right else "✘"
            lines.append(f"{mark} {_spell_question(name)}: {text}")
        return "\n".join(lines)


def _compare(name: str, predicted: object, measured: object) -> tuple[bool, str]:
    """Return whether an answer was right, and a sentence that says so."""
    expected = _format_value(name, predicted)
    if not _is_time(name):
        actual = _format_value(name, measured)
        if prediction_rules.is_same_answer(predicted, measured):
            return True, f"{actual}, as you predicted"
        return False, f"you predicted {expected}, it was {actual}"
    assert isinstance(predicted, (int, float))
    if not isinstance(measured, (int, float)):
        return False, f"you predicted within {expected}, it did not happen"
    return prediction_rules.judge_bound(predicted, measured)


def _parse_answer(value: object) -> object:
    """Return the value that an answer means: `"yes"` is True, and `"2"` is 2."""
    if not isinstance(value, str):
        return value
    text = value.strip()
    if text.lower() in YES_AND_NO:
        return YES_AND_NO[text.lower()]
    return float(text) if re.fullmatch(r"\d{1,9}(\.\d{1,9})?", text) else text


def _is_time(name: str) -> bool:
    return name.startswith("seconds")


def _spell_question(name: str) -> str:
    return name.replace("_", " ")


def _format_value(name: str, value: object) -> str:
    if _is_time(name):
        return f"{value:g}"
    if isinstance(value, bool):
        return "yes" if value else "no"
    return str(value)
