"""Which cause the checks of chapter 12 read from constraints and settings."""

import pytest
from lxml import etree

from halab.core import manifests
from halab.core.paths import CHECKS

findings = manifests.import_course_module(CHECKS / "ch12_database/_findings.py")
GOOD = """<constraints>
<rsc_colocation id="with" score="INFINITY" rsc="DbIP" with-rsc="DbClone" with-rsc-role="Promoted"/>
<rsc_order id="up" first="DbClone" first-action="promote" then="DbIP" then-action="start"
  symmetrical="false"/>
<rsc_order id="down" first="DbClone" first-action="demote" then="DbIP" then-action="stop"
  symmetrical="false"/>
</constraints>"""


def explain(text):
    return findings.explain_bad_switch(etree.fromstring(text), "b", "the address would stay behind")


def test_good_constraints_are_not_blamed():
    assert not explain(GOOD).hint


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ("INFINITY", "1000", "the score 1000"),
        ('with-rsc-role="Promoted"', "", "does not name the role `Promoted`"),
        ('"DbIP" with-rsc="DbClone"', '"DbClone" with-rsc="DbIP"', "no colocation ties DbIP"),
        ('symmetrical="false"', "", "the reverse of up and down"),
        ('rsc_order id="down"', "other", "no order puts `DbClone:demote`"),
    ],
)
def test_the_wrong_constraint_is_named(old, new, said):
    assert said in explain(GOOD.replace(old, new)).sentence


@pytest.mark.parametrize(
    ("value", "said"), [("", "empty"), ("ANY 1 (b)", "leaves out c"), ("2 (*)", "stops all writes")]
)
def test_each_wrong_list_of_standbys_has_its_own_sentence(value, said):
    assert said in findings.find_names_cause(value, ["b", "c"]).clause


def test_the_messages_of_a_normal_start_or_promotion_hide_no_error():
    log = "FATAL:  bad\nLOG:  selected new timeline ID: 2\nFATAL:  the database system is starting"
    assert findings.find_last_error(log) == "bad"


def test_only_the_constraint_that_blocks_a_switchover_is_named(monkeypatch):
    rules = '<constraints><rsc_location id="liked"/><rsc_location id="ban"/></constraints>'
    cib = etree.fromstring(f"<cib><configuration>{rules}</configuration></cib>")
    monkeypatch.setattr(
        findings.switchover, "find_flaw", lambda _, trial, __: trial.findall(".//*[@id='ban']")
    )
    assert findings.explain_blocked_switch(None, cib, "b").hint.endswith("remove ban")
