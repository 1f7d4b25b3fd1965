"""The look for mistakes that no reboot can mend (checks/incidents/lasting_mistakes.py)."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from lxml import etree

from halab.cluster.errors import Unobserved
from halab.core import manifests
from halab.core.errors import CommandFailed, Unreachable
from halab.core.paths import CHECKS
from halab.core.timeouts import WAITS
from halab.grading.expect import Mismatch, require
from halab.our_checks.common.agents import SlowStart
from tests import listing

lasting = manifests.import_course_module(CHECKS / "incidents/lasting_mistakes.py")
CIB = etree.parse(Path(__file__).parent / "captured/trixie/cib.xml").getroot()
WAY = list(manifests.read_all())[:7]


class Lab:
    """Three nodes whose checks give the answers in `wrong`: name -> one answer for each look."""

    def __init__(self):
        self.nodes = [SimpleNamespace(digest="same", unsaved={}) for _ in range(3)]
        self.wrong, self.looks = {}, []

    def __iter__(self):
        return iter(self.nodes)

    def each(self, do):
        for node in self:
            node.run = lambda command: None
        return dict(enumerate(map(do, self)))

    def check(self, name, lab, cib=None):
        self.looks.append((name, WAITS["fact"]))
        answers = self.wrong.get(name)
        seen = answers.pop(0) if answers else None
        if isinstance(seen, Exception):
            raise seen
        require(
            not seen, expected="it", observed=seen, command="", says=lambda: pytest.fail("slow")
        )


@pytest.fixture
def lab(monkeypatch):
    made = Lab()
    monkeypatch.setattr(lasting, "_call_check", made.check)
    monkeypatch.setattr(lasting, "_require_service", lambda lab, cib: None)
    monkeypatch.setattr(lasting.pacemaker, "read_digest", lambda node: node.digest)
    monkeypatch.setattr(lasting.pacemaker, "cib", lambda node: CIB)
    monkeypatch.setattr(lasting.corosync, "find_pending_changes", lambda node: node.unsaved)
    return made


@pytest.mark.parametrize("name", [*lasting.SETUP_CHECKS, *lasting.RECOVERY_CHECKS])
def test_each_check_must_pass_after_the_crashes_anyway(name):
    chapter, _, word = name.partition("/")
    module, quiet = vars(listing.modules()[chapter]), manifests.read_all()[chapter].incident.checks
    assert f"test_{word}" in module
    if quiet != "all":
        marks = [module[f"test_{one}"].pytestmark[0].kwargs for one in quiet]
        assert word in {*quiet, *(one for mark in marks for one in mark.get("needs", ()))}


@pytest.mark.parametrize(
    ("answer", "counts"),
    [
        ("a ban", True),
        ({"one": Unobserved("pacemaker runs"), "two": "a ban"}, True),
        ({"one": CommandFailed("it broke")}, False),
        ({"one": SlowStart("its start fails")}, False),
        ({"one": "TimeoutError: timed out"}, False),
        (Unreachable("one does not answer"), False),
        (IndexError("no holder"), False),
    ],
)
def test_only_a_wrong_answer_counts(lab, answer, counts):
    lab.wrong["05-apache/resource"] = [answer, answer]
    assert lasting.has_setup_mistake(lab, WAY) is counts


@pytest.mark.parametrize("why", ["unobserved", "harmless"])
def test_what_would_be_skipped_or_a_warning_does_not_count(lab, why):
    found = Mismatch.about_value("it", "wrong", "")
    setattr(found, why, True)
    lab.wrong["05-apache/resource"] = [found, found]
    assert not lasting.has_setup_mistake(lab, WAY)


@pytest.mark.parametrize(("answers", "counts"), [(["no"], False), (["no", "no"], True)])
def test_a_mistake_must_show_twice_and_a_fence_device_gets_time(lab, answers, counts):
    lab.wrong = {"05-apache/resource": list(answers), "07-fencing/device": list(answers)}
    assert lasting.has_setup_mistake(lab, WAY) is lasting.has_recovery_mistake(lab, WAY) is counts
    assert ("07-fencing/device", WAITS["fact"]) in lab.looks


@pytest.mark.parametrize(("unsaved", "counts"), [({}, True), ({"totem.consensus": "gone"}, False)])
def test_a_repair_of_corosync_that_waits_for_a_restart_is_left_to_the_crashes(lab, unsaved, counts):
    lab.wrong["02-corosync/consensus"], lab.nodes[2].unsaved = ["short", "short"], unsaved
    assert lasting.has_setup_mistake(lab, WAY) is counts


def test_a_node_with_an_older_configuration_proves_nothing(lab):
    lab.wrong["05-apache/resource"], lab.nodes[0].digest = ["no", "no"], "older"
    assert not lasting.has_setup_mistake(lab, WAY)


def test_only_the_chapters_on_the_way_count(lab):
    lab.wrong["06-drills/watched"] = ["no", "no"]
    assert not lasting.has_setup_mistake(lab, WAY[:5]) and lasting.has_setup_mistake(lab, WAY)


def test_a_boot_keeps_the_configuration_and_forgets_all_else():
    booted = lasting.make_booted_cib(CIB)
    before, after = (etree.tostring(one.find("configuration")) for one in (CIB, booted))
    assert before == after and CIB.findall("./status//lrm_resource")
    assert [len(state) for state in booted.find("status")] == [0, 0, 0]
