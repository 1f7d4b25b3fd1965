"""A drill refuses a cluster that is not healthy, before it injects its fault."""

import pytest

from halab.cluster import pacemaker
from halab.core import timeouts
from halab.core.errors import UsageError
from halab.drills import drill
from halab.lab.lab import Lab


@pytest.fixture
def refusal(settings, monkeypatch):
    """The error of a drill on a cluster with this output of crm_mon, and these further problems."""

    def start(run, crm_mon, problems=()):
        monkeypatch.setitem(timeouts.WAITS, "fact", 0)
        monkeypatch.setattr(drill, "quorate_node", lambda lab: lab.nodes[0])
        monkeypatch.setattr(pacemaker, "status", lambda _: pacemaker.parse_status(crm_mon))
        monkeypatch.setattr(drill, "problems", lambda *_: iter(problems))
        monkeypatch.setattr(drill, "record_drill", lambda *_: pytest.fail("the drill has begun"))
        with pytest.raises(UsageError) as raised:
            run(Lab(settings), "power-cut")
        return str(raised.value)

    return start


@pytest.mark.parametrize("run", [drill.run, drill.on_each_node])
def test_a_failed_resource_is_named(refusal, captured, run):
    failed = captured("crm_mon-failure.xml")
    assert pacemaker.parse_status(failed).failures[0] in refusal(run, failed)


def test_any_other_problem_that_the_repair_would_meet_is_named(refusal, captured):
    problem = "pacemaker02: sees members [2]"
    assert problem in refusal(drill.run, captured("crm_mon.xml"), [problem])
