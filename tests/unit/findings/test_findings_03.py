"""What the checks of chapter 03 say after a failure."""

from unittest.mock import MagicMock

import pytest

from halab.our_checks import trouble
from halab.our_checks.ch03_pacemaker import _findings


@pytest.mark.parametrize("planted", [True, False])
def test_the_diagnosis_keeps_its_answer(planted, monkeypatch):
    monkeypatch.setattr(_findings.pacemaker, "status", lambda node: MagicMock(resources={}))
    lab = MagicMock()
    lab.nodes[0].run.return_value.ok = planted
    advice = _findings.causes.Advice(
        "remove it", "`undo`", ("`maintenance-mode=true` in crm_config",), ("maintenance-mode",)
    )
    finding = _findings.explain_hindrance(lab, "nothing starts", advice)
    assert ("maintenance" in str(finding)) is not planted


def test_the_node_that_names_another_dc_is_blamed():
    assert _findings.explain_dc({"a": "a", "b": "c", "c": "c"}).sentence.startswith("On a,")


@pytest.mark.parametrize("check", ["03-pacemaker/unhindered", "05-apache/tidy"])
def test_a_diagnosis_hides_no_cause_in_a_later_chapter(check, monkeypatch):
    lab = MagicMock(nodes=[MagicMock(state="running")])
    lab.nodes[0].run.return_value.stdout = "/var/lib/halab-trouble-forgotten\n"
    monkeypatch.setattr(trouble.answers.recording, "check", check)
    assert trouble.is_diagnosis_running(lab) is check.startswith("03")
