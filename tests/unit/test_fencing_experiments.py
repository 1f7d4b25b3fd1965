"""The goal of chapter 07's test fence, and what halab takes out after its experiments."""

import re
from unittest.mock import Mock, call

import pytest

from halab.cluster import fencing
from halab.core.paths import NOTEBOOKS
from halab.experiments.watch import Watch
from halab.our_checks.ch07_fencing import experiments, migration, outcomes
from halab.our_checks.common import partition

CHAPTER = (NOTEBOOKS / "07-fencing.ipynb").read_text()


def test_the_experiments_undo_the_tables_that_their_cells_load():
    loaded = set(re.findall(r'"table (\w+ \w+) \{', CHAPTER))
    assert loaded == {partition.TABLE, experiments.NO_DEVICE}


@pytest.mark.parametrize(
    ("run", "status", "reached", "words"),
    [
        (2, "success", True, "really restarted"),
        (1, "success", False, "has run all the time"),
        (None, "success", False, "stays off"),
        (2, "failed", False, "not through the cluster"),
    ],
)
def test_a_test_fence_needs_the_machine_and_the_history(monkeypatch, run, status, reached, words):
    lab = Mock()
    lab.node.return_value.configure_mock(name="third", state="running" if run else "shut off")
    lab.hypervisor.pid.return_value = run
    monkeypatch.setattr(fencing, "read_history", lambda *_: [Mock(target="third", status=status)])
    verdict, sentence = outcomes.judge_test_fence(
        Watch(lab, prepared=outcomes.MachinesBefore({"third": 1}, 0))
    )
    assert verdict is reached
    assert words in sentence


@pytest.mark.parametrize(
    ("name", "value", "newer"),
    [("pcmk_delay_max", "7s", True), ("pcmk_delay_base", "first:15s", False), ("port", "a", False)],
)
def test_a_newer_delay_wins_over_those_that_0_6_0_has_set_aside(name, value, newer):
    lab = Mock(settings=Mock(token=1000))
    first = lab.node(1)
    first.name = "first"
    first.check_output.return_value = f'<cib><nvpair name="{name}" value="{value}"/></cib>'
    migration._keep_newer_delays(lab)
    assert first.run.call_args_list == [call("rm %s", migration.DELAYS)] * newer
