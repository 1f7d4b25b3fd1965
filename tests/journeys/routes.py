"""The answers in `answers/`, and which of them a journey gives. Needs no lab.

A file has the name of its chapter, and a table for each exercise:

    [website]
    again = true                  # a journey may rerun it at the end of the chapter
    retry = "05-03b"              # the cells that the task asks for before another try
    valid.NAME = "…"              # the text that stands in place of our solution
    wrong.NAME.text = "…"
    wrong.NAME.fails = "tidy"     # a check of the chapter that must fail with it

An exercise without a table, or without a valid answer, gets our solution. A practice has no checks,
so its wrong answers have no `fails`: they must miss its goal.
"""

import random
import tomllib
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from pydantic import BaseModel

from halab.course import exercises

FOLDER = Path(__file__).with_name("answers")
#: A second try takes back a file, a rule on the host, and a resource with its fail counts.
QUICK_SLIPS = ("hosts", "nat", "website")


class Wrong(BaseModel, extra="forbid"):
    text: str
    fails: str = ""


class Answers(BaseModel, extra="forbid"):
    valid: dict[str, str] = {}
    wrong: dict[str, Wrong] = {}
    again: bool = False
    retry: str = ""

    def valid_names(self) -> list[str]:
        """What a journey can choose from. The empty name stands for our solution."""
        return list(self.valid) or [""]


@dataclass(frozen=True)
class Choice:
    """What a journey does in one exercise, by the names of the answers. No `valid` means ours."""

    valid: str = ""
    wrong: list[str] = field(default_factory=list)
    again: bool = False


Route = dict[str, Choice]


def chapters() -> list[str]:
    """The chapters that have answers."""
    return sorted(path.stem for path in FOLDER.glob("*.toml"))


@cache
def answers() -> dict[str, Answers]:
    """Exercise -> its answers."""
    found = {}
    for path in sorted(FOLDER.glob("*.toml")):
        for name, table in tomllib.loads(path.read_text()).items():
            found[exercises.find(name).name] = Answers.model_validate(table)
    return found


def planned() -> dict[str, Route]:
    """The fewest journeys that give every answer. Each has one valid answer for each exercise."""
    count = max(len(one.valid) for one in answers().values())
    routes: dict[str, Route] = {}
    for number in range(count):
        route = {}
        for name, one in answers().items():
            names = one.valid_names()
            valid = names[number % len(names)]
            route[name] = Choice(valid, list(one.wrong)[number::count], one.again)
        routes[f"plan-{number + 1}"] = route
    return routes


def quick() -> Route:
    """The journey of `make test`: the first planned one, with only three of its slips."""
    route = {}
    for name, choice in planned()["plan-1"].items():
        route[name] = Choice(choice.valid, choice.wrong if name in QUICK_SLIPS else [])
    return route


def drawn(seed: int) -> Route:
    """A journey by chance. A new answer changes the draw of its own exercise only."""
    route = {}
    for name, one in answers().items():
        chance = random.Random(f"{seed} {name}")
        valid = chance.choice(one.valid_names())
        slips = bool(one.wrong) and chance.random() < 0.5
        wrong = [chance.choice(list(one.wrong))] if slips else []
        route[name] = Choice(valid, wrong, one.again and chance.random() < 0.5)
    return route
