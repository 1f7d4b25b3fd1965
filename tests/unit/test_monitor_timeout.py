"""Chapter 06's answer and its check agree on a monitor's timeout, also with emulation."""

import subprocess
from types import SimpleNamespace

import nbformat
import pytest

from halab.core import manifests
from halab.core.paths import CHECKS, NOTEBOOKS
from halab.core.settings import Settings
from halabctl.editions import student_edition

checks = manifests.import_course_module(CHECKS / "ch06_drills/test_06_drills.py")
#: The timeout that a monitor without its own has after chapter 05, in ms.
INHERITED = 240_000


def answered(settings):
    """The timeouts in ms that our answer to the exercise `watch` sets."""
    notebook = nbformat.read(NOTEBOOKS / "06-drills.ipynb", 4)
    cells = student_edition.insert_solutions(
        notebook, student_edition.draw_solutions("06-drills", settings)
    ).cells
    (cell,) = (one for one in cells if "--exercise watch\n" in one.source)
    script = 'crm() { echo "$@"; }\n' + cell.source.partition("\n")[2]
    printed = subprocess.check_output(["bash", "-ec", script], env={}, text=True)
    last = dict(line.split()[-2:] for line in printed.splitlines())
    values = [last[f"{name}.monitor.timeout"] for name in ("WebSite", "ClusterIP")]
    return [int(value.removesuffix("s")) * 1000 for value in values]


@pytest.mark.parametrize(
    ("scale", "token", "seconds"),
    [(0.5, 1000, 20), (1, 1000, 20), (1, 1100, 20), (3, 1000, 60), (5, 1000, 100), (5, 1100, 100)],
)
def test_the_check_accepts_our_timeout_and_not_the_inherited_one(scale, token, seconds):
    settings = Settings(timeout_scale=scale, token_timeout=token)
    assert answered(settings) == [seconds * 1000] * 2
    assert (
        seconds * 1000
        <= checks._compute_timeout_limit(SimpleNamespace(settings=settings))
        < INHERITED
    )


def test_an_ordinary_machine_has_the_limit_in_the_title_of_the_check():
    assert (
        checks._compute_timeout_limit(SimpleNamespace(settings=Settings(timeout_scale=1))) == 60_000
    )


def test_an_ordinary_lab_runs_the_answers_as_the_chapter_prints_them():
    assert student_edition.draw_solutions("06-drills", Settings(timeout_scale=1)) == {}


@pytest.mark.parametrize(("scale", "nodes", "token"), [(5, 3, 9350), (1, 4, 700)])
def test_a_slow_or_a_large_lab_gets_its_own_token(scale, nodes, token):
    answers = student_edition.draw_solutions(
        "06-drills", Settings(timeout_scale=scale, nodes=nodes)
    )
    assert f"/token: {token}/" in answers["token"]
