import pytest

from halab.grading.report import Chapter, Check, LabFacts, Report
from tests import proof
from tests.vm import record
from tools import inputs

FACTS = LabFacts(
    name="x", engine="vm", release="trixie", image_digest="", instance="", start="", versions={}
)
ALL = {"05-apache/page": "passed", "07-fencing/key": "passed"}


def test_the_page_is_that_of_the_record():
    assert record.PAGE.read_text() == record.page(record.load())


@pytest.fixture
def keep(monkeypatch, tmp_path):
    monkeypatch.setattr(record, "RESULT", tmp_path / "RESULT.json")
    monkeypatch.setattr(record, "PAGE", tmp_path / "RESULT.md")
    monkeypatch.setattr(inputs, "first_change", lambda *_: "")

    def keep(lab, verdicts, status=0):
        checks = [Check(id=name, title="", verdict=one) for name, one in verdicts.items()]
        report = Report(lab=FACTS, chapters=[Chapter(name="any", checks=checks)])
        record.keep(lab, report, status=status, seconds=1, commit="abcdef0")

    return keep


@pytest.mark.parametrize(
    ("lab", "verdicts", "status", "why"),
    [
        ("vm", ALL, 0, ""),
        ("vm", ALL, 1, "its run failed"),
        ("vm", ALL | {"07-fencing/key": "skipped"}, 0, "differs in 07-fencing/key"),
        ("vm", {"05-apache/page": "passed"}, 0, "differs in 07-fencing/key"),
        ("vm, Debian 12", {"05-apache/page": "passed"}, 0, ""),
    ],
)
def test_a_lab_is_proved_only_by_all_verdicts_of_its_chapters(keep, lab, verdicts, status, why):
    keep(record.FIRST, ALL)
    keep(lab, verdicts, status)
    assert proof.verdicts_in(lab).why == why
    assert f"| abcdef0 | {why or 'the same'} |" in record.PAGE.read_text()
    assert proof.verdicts_in(record.FIRST).why == ""
    assert proof.verdicts_in("lxc, Debian 12").why == "not run"


def test_a_lab_is_no_proof_without_the_one_that_it_is_compared_with(keep):
    keep("vm", ALL)
    assert proof.verdicts_in("vm").why == "lxc has not run"


def test_the_machines_template_stales_only_the_labs_of_machines(keep, monkeypatch):
    template = "halab/templates/vm.xml.j2"
    monkeypatch.setattr(inputs, "first_change", lambda _, files, __: template * (template in files))
    keep(record.FIRST, ALL)
    keep("vm", ALL)
    assert proof.verdicts_in("vm").why == f"changed: {template}"
    assert proof.verdicts_in(record.FIRST).why == ""
