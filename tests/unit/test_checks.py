"""The titles, points and hints of all checks, without a cluster."""

import re
from types import ModuleType

import pytest

from halab.course import exercises
from halab.course.exercises import Exercise
from tests import listing
from tests.listing import checks


@pytest.fixture(scope="module")
def modules() -> dict[str, ModuleType]:
    return listing.modules()


def test_every_check_has_a_title_points_two_hints_and_a_link_to_read(
    modules: dict[str, ModuleType],
) -> None:
    for chapter, module in modules.items():
        for name, (title, mark) in checks(module).items():
            assert title, f"{chapter}/{name}"
            assert mark["points"] > 0 or mark.get("level") == "warning"  # a warning costs nothing
            assert {"hint", "more", "read"} <= set(mark), f"{chapter}/{name}"
            assert mark["hint"] != mark["more"]


def test_a_check_needs_only_checks_that_come_before_it_in_its_chapter(
    modules: dict[str, ModuleType],
) -> None:
    for chapter, module in modules.items():
        order = list(vars(module))  # pytest collects in this order, imported checks as well
        for name, (_, mark) in checks(module).items():
            for needed in mark.get("needs", ()):
                assert order.index(f"test_{needed}") < order.index(f"test_{name}"), (
                    f"{chapter}/{name}"
                )


@pytest.mark.parametrize("exercise", exercises.read_all().values(), ids=lambda one: one.name)
def test_the_first_hint_has_no_command_of_the_solution(
    exercise: Exercise, modules: dict[str, ModuleType]
) -> None:
    answer = exercise.text.partition(exercises.BEGIN)[2].partition(exercises.END)[0]
    for name in exercise.checks:
        chapter, word = name.split("/")
        hint = checks(modules[chapter])[word][1]["hint"]
        commands = [
            part for part in re.findall("`([^`]+)`", hint) if not re.search(" show |crm_mon", part)
        ]
        assert [part for part in commands if " " in part and part in answer] == [], name


@pytest.mark.parametrize("exercise", exercises.read_all().values(), ids=lambda one: one.name)
def test_an_exercise_names_no_check_before_one_that_it_needs(
    exercise: Exercise, modules: dict[str, ModuleType]
) -> None:
    for position, name in enumerate(exercise.checks):
        chapter, word = name.split("/")
        needs = {
            f"{chapter}/{other}" for other in checks(modules[chapter])[word][1].get("needs", ())
        }
        assert not needs & set(exercise.checks[position:]), name
