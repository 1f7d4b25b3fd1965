"""What keeps a cluster that no check has seen from counting as the end of a chapter."""

from types import SimpleNamespace

import pytest

from halab.core.errors import DeadlinePassed
from halab.grading.settled import View
from halabctl.run import health

SEEN = {"one": View((1,), 1, "cib")}


@pytest.fixture
def wait(monkeypatch):
    """Wait for a cluster of one node that is healthy, except for what the arguments say."""
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.001")

    def wait(views=(SEEN, SEEN), lacks="", rests=True, cores="", saved="", **facts):
        healthy = {"failures": (), "orphans": (), "unmanaged": (), "resources": {"IP": ("one",)}}
        node = SimpleNamespace(run=lambda command: SimpleNamespace(stdout=cores))
        lab = SimpleNamespace(node=lambda name: node)
        lab.each = lambda do, nodes: {"one": do(*nodes)}
        answers = iter(views)

        def missing(record, lab):
            return {"one": "silent"} if record.name == lacks else {}

        monkeypatch.setattr(health.settled, "read_views", lambda lab: next(answers, None))
        monkeypatch.setattr(health.settled, "will_stay_unchanged", lambda lab, views: rests)
        monkeypatch.setattr(health.prerequisites, "find_missing", missing)
        monkeypatch.setattr(health, "find_cib_file_problem", lambda node: saved)
        status = SimpleNamespace(**healthy | facts)
        monkeypatch.setattr(health.pacemaker, "status", lambda node: status)
        health.wait_until_healthy(lab, "04-virtual-ip")

    return wait


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"views": ()}, "still busy"),
        ({"views": (SEEN, {"one": View((1,), 1, "newer")})}, "still changing"),
        ({"rests": False}, "still changing"),
        ({"lacks": "04-virtual-ip"}, "04-virtual-ip ends with the virtual IP"),
        ({"lacks": "02-corosync"}, "02-corosync ends with a membership"),
        ({"failures": ("IP_start_0 on one: error",)}, "IP_start_0"),
        ({"orphans": ("Old",)}, "Old is an orphan"),
        ({"unmanaged": ("IP",)}, "IP is unmanaged"),
        ({"resources": {"IP": ()}}, "IP runs nowhere"),
        ({"cores": "core.7"}, "core.7"),
        ({"saved": "the CIB on its disk is an old one"}, "an old one"),
    ],
)
def test_one_problem_is_enough_and_is_named(wait, wrong, said):
    with pytest.raises(DeadlinePassed, match=said):
        wait(**wrong)


def test_a_healthy_cluster_needs_no_result_of_a_later_chapter(wait):
    assert wait(lacks="05-apache") is None
