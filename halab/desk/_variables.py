"""Restore a chapter's variables in a new kernel, or name the cell that makes a missing one."""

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
experiment_of_prediction: WeakKeyDictionary[Prediction, str] = WeakKeyDictionary()


class NotMeasured(UsageError, KeyError):
    """A cell asks for the outage of an experiment that has not run."""

    label = ""


class NotSet(UsageError):
    """A cell's first line uses a variable that has no value, as in `%%node {old.name}`."""

    name = ""

    @classmethod
    def for_argument(cls, argument: str) -> NotSet:
        """Return the error for an argument in braces, which IPython has left as it is."""
        error = cls(f"{argument} has no value yet", fix="run the cell that sets it")
        error.name = re.split(r"\W", argument.removeprefix("{"))[0]
        return error


class Outages(dict[str, float]):
    """The notebook's `outages`: the label of an experiment -> its longest outage in seconds."""

    def __missing__(self, label: str) -> float:
        error = NotMeasured(f'this cell lacks the measurement "{label}"')
        error.label = label
        raise error


def save(variables: dict[str, Any], bookmark: Bookmark) -> None:
    """Copy the notebook's prediction and its outages into the bookmark."""
    guess, outages = variables.get("guess"), variables.get("outages")
    if isinstance(guess, Prediction):
        bookmark.guess = {
            question: answer if isinstance(answer, int | float) else str(answer)
            for question, answer in guess.said.items()
        }
        bookmark.guess_for = experiment_of_prediction.get(guess, "")
    if isinstance(outages, Outages):
        for label, outage in outages.items():
            if isinstance(outage, int | float):  # a student's cell may have put anything there
                bookmark.outages[str(label)] = outage


def restore(variables: dict[str, Any], bookmark: Bookmark) -> None:
    """Put the bookmark's prediction and outages back into the notebook's variables.

    The broker has the prediction already, so it is not registered again.
    """
    if not variables.get("outages"):
        variables["outages"] = Outages(bookmark.outages)
    if bookmark.guess and "guess" not in variables:
        variables["guess"] = guess = Prediction(**bookmark.guess)
        if bookmark.guess_for:
            experiment_of_prediction[guess] = bookmark.guess_for


def explain_missing_variable(step: Step, error: BaseException | None) -> str:
    """If this step has failed for lack of a variable or a measurement, say which cell makes it."""
    name = error.name if isinstance(error, NameError | NotSet) else None
    for earlier in reversed(outlines.read_steps(step.chapter)[: step.number]):
        if isinstance(error, NotMeasured):
            if re.match(rf"""%%.*--watch[ =]["']?{re.escape(error.label)}["'\s]""", earlier.source):
                return _directions.describe_origin("That measurement", earlier)
        elif name in find_defined_names(earlier.source):
            return _directions.describe_origin(f"`{name}`", earlier)
    return ""


def find_defined_names(source: str) -> set[str]:
    """Return the names that a cell defines: variables, functions and imports."""
    names = {"probe"} if re.match(r"%%.*--watch", source) else set()
    with suppress(SyntaxError, ValueError):
        for node in ast.walk(ast.parse(TransformerManager().transform_cell(source))):
            match node:
                case ast.Name(id=name, ctx=ast.Store()) | ast.FunctionDef(name=name):
                    names.add(name)
                case ast.alias(name=name, asname=alias):
                    names.add(alias or name.partition(".")[0])
    return names
