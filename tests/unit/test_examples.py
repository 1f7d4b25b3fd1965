"""The `>>>` examples in the docstrings print what they say."""

import doctest
from importlib import import_module

import pytest

from halab.core.paths import ROOT

#: The modules whose own docstring has an example that needs a lab. Their functions' examples run.
NEED_A_LAB = {
    "halab.access.ssh",
    "halab.cluster.pacemaker",
    "halab.course.whose_cluster",
    "halab.desk._cell_scripts",
    "halab.drills.drill",
    "halab.drills.faults.node",
    "halab.drills.probe",
    "halab.experiments.run_experiment",
    "halab.lab.node",
}
MODULES = [
    ".".join(path.relative_to(ROOT).with_suffix("").parts)
    for package in ("halab", "halabctl", "checks")
    for path in sorted((ROOT / package).rglob("*.py"))
    if b"    >>> " in (text := path.read_bytes()) or b"\n>>> " in text
]


@pytest.mark.parametrize("name", MODULES)
def test_the_examples_of_a_module_hold(name):
    runner = doctest.DocTestRunner()
    for docstring in doctest.DocTestFinder().find(import_module(name)):
        if docstring.name not in NEED_A_LAB:
            assert not runner.run(docstring).failed
    assert runner.tries or name in NEED_A_LAB


def test_only_examples_that_exist_are_left_out():
    assert set(MODULES) > NEED_A_LAB
