"""Chapter 16: a confusion in each puzzle.

The confusions are the journeys' wrong answers, and `tests/live/test_placement.py` tries them all.
"""

import tomllib
from contextlib import contextmanager
from pathlib import Path

import halab
from halab.desk._node_cells import wrap_for_shadow_cib
from tests.mutants import alternative, mutant

STAGE = "16"
ANSWERS = tomllib.loads(
    (Path(__file__).parents[1] / "journeys/answers/16-placement.toml").read_text()
)


@contextmanager
def answered(lab, name, commands):
    tools = halab.tools("16-placement")
    right = lab[1].get(tools.SHADOW.format(name))
    tools.before_try(lab, name)
    lab[1].check_output("bash -c %s", wrap_for_shadow_cib(name, commands))
    yield
    lab[1].put(right, tools.SHADOW.format(name))


def confusion(name):
    label, wrong = next(iter(ANSWERS[name]["wrong"].items()))

    def apply(lab):
        with answered(lab, name, wrong["text"]):
            yield

    apply.__name__ = f"{name}-{label}"
    apply.__doc__ = f"A wrong answer to the puzzle {name}: {label.replace('-', ' ')}."
    mutant(f"16/{wrong['fails']}")(apply)


for puzzle in ANSWERS:
    confusion(puzzle)


@mutant("16/ranking", shows="Mail | 0 | INFINITY | INFINITY")
def two_infinite_preferences(lab):
    """Mail prefers both oak and elm with the score INFINITY, which is a tie."""
    commands = "crm configure location a Mail inf: oak\ncrm configure location b Mail inf: elm"
    with answered(lab, "ranking", commands):
        yield


@alternative
def an_opt_in_cluster(lab):
    """A resource runs only where a constraint allows it."""
    with answered(lab, "licence", ANSWERS["licence"]["valid"]["opt-in"]):
        yield
