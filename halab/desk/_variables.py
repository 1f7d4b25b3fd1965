"""A chapter's variables in a new kernel: some come back, and for the others we name their cell."""

import ast
import re
from contextlib import suppress
from typing import Any
from weakref import WeakKeyDictionary

from IPython.core.inputtransformer2 import TransformerManager

from halab.core.errors import UsageError
from halab.course import outlines
from halab.course.bookmarks import Bookmark
from halab.course.outlines import Step
from halab.desk import _directions
from halab.drills.prediction import Prediction

#: The experiment that a prediction was made for: the first one after it.
made_for: WeakKeyDictionary[Prediction, str] = WeakKeyDictionary()


class NotMeasured(UsageError, KeyError):
    """A cell asks for the outage of an experiment that has not run."""

    label = ""


class Outages(dict[str, float]):
    """The notebook's `outages`: the label of an experiment -> its longest outage in seconds."""

    def __missing__(self, label: str) -> float:
        error = NotMeasured(f'this cell lacks the measurement "{label}"')
        error.label = label
        raise error


def keep(names: dict[str, Any], mark: Bookmark) -> None:
    """Note the prediction and the outages in the bookmark."""
    guess, outages = names.get("guess"), names.get("outages")
    if isinstance(guess, Prediction):
        mark.guess = {
            question: answer if isinstance(answer, int | float) else str(answer)
            for question, answer in guess.said.items()
        }
        mark.guess_for = made_for.get(guess, "")
    if isinstance(outages, Outages):
        for label, outage in outages.items():
            if isinstance(outage, int | float):  # a student's cell may have put anything there
                mark.outages[str(label)] = outage


def restore(names: dict[str, Any], mark: Bookmark) -> None:
    """Bring them back. The broker has the prediction already, and does not get it again."""
    if not names.get("outages"):
        names["outages"] = Outages(mark.outages)
    if mark.guess and "guess" not in names:
        names["guess"] = guess = Prediction(**mark.guess)
        if mark.guess_for:
            made_for[guess] = mark.guess_for


def origin(step: Step, error: BaseException | None) -> str:
    """If this step has failed for lack of a variable or a measurement, say which cell makes it."""
    name = error.name if isinstance(error, NameError) else None
    if isinstance(error, UsageError) and (unfilled := re.match(r"\{(\w+)", error.expected)):
        name = unfilled[1]  # as in `%%node {old.name}`
    for one in reversed(outlines.read_steps(step.chapter)[: step.number]):
        if isinstance(error, NotMeasured):
            if re.match(rf"""%%.*--watch[ =]["']?{re.escape(error.label)}["'\s]""", one.source):
                return _directions.origin("That measurement", one)
        elif name in made_by(one.source):
            return _directions.origin(f"`{name}`", one)
    return ""


def made_by(source: str) -> set[str]:
    """The names that a cell makes: variables, functions, imports."""
    found = {"probe"} if re.match(r"%%.*--watch", source) else set()
    with suppress(SyntaxError, ValueError):
        for node in ast.walk(ast.parse(TransformerManager().transform_cell(source))):
            match node:
                case ast.Name(id=name, ctx=ast.Store()) | ast.FunctionDef(name=name):
                    found.add(name)
                case ast.alias(name=name, asname=other):
                    found.add(other or name.partition(".")[0])
    return found
