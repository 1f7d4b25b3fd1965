"""Whose fault a passed deadline is."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from halab.core.command import run_here
from halab.core.errors import DeadlinePassed
from halab.core.timeouts import eventually
from halab.grading.expect import Mismatch
from halabctl.checker import deadlines


def lab_with(**changes):
    well = {"state": "running", "seen_addresses": {}, "answers": True}
    node = SimpleNamespace(**{"run": lambda *_, **__: SimpleNamespace(ok=True)} | well | changes)
    lab = MagicMock(each=lambda ask: {"pacemaker01": ask(node)})
    lab.network.faults.return_value = changes.get("faults", {})
    return lab


def hang(*_, **__):
    raise DeadlinePassed.for_command("pacemaker01", "stonith_admin --list a", 12)


def wait():
    eventually(lambda: False, within=0, what="all nodes are ready")


def judged(lab, action):
    with pytest.raises(DeadlinePassed) as error:
        action()
    return deadlines.assign_blame(lab, error).value


@pytest.fixture(autouse=True)
def idle(monkeypatch):
    monkeypatch.setattr("os.getloadavg", lambda: (0, 0, 0))


@pytest.mark.parametrize(
    ("action", "words"),
    [(hang, "On pacemaker01, `stonith_admin --list a` hangs"), (wait, "all nodes are ready")],
)
def test_on_a_lab_that_is_well_it_is_a_finding(action, words):
    found = judged(lab_with(), action)
    assert isinstance(found, Mismatch)
    assert words in str(found).splitlines()[0]


@pytest.mark.parametrize(
    "flaw",
    [
        {"state": "paused"},
        {"seen_addresses": None},
        {"answers": False},
        {"run": hang},
        {"faults": {"pacemaker01": "cut off"}},
    ],
)
def test_with_a_node_that_is_not_well_it_is_the_labs(flaw):
    assert isinstance(judged(lab_with(**flaw), wait), DeadlinePassed)


@pytest.mark.parametrize("action", [hang, wait])
@pytest.mark.parametrize(("load", "kind"), [(6, Mismatch), (6.1, DeadlinePassed)])
def test_above_a_load_of_three_per_processor_it_is_the_labs(monkeypatch, action, load, kind):
    monkeypatch.setattr("os.getloadavg", lambda: (load, 0, 0))
    monkeypatch.setattr("os.sched_getaffinity", lambda pid: {0, 1})
    assert isinstance(judged(lab_with(), action), kind)


def test_with_shortened_waits_it_is_the_labs(monkeypatch):
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.01")
    assert isinstance(judged(lab_with(), hang), DeadlinePassed)


def test_a_program_of_the_machine_is_never_the_students():
    found = judged(lab_with(), lambda: run_here("sleep", "5", timeout=0.01))
    assert isinstance(found, DeadlinePassed)
