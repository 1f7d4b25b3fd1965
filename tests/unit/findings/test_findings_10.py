"""Chapter 10 names the cause of a failure, except for that of its diagnosis."""

import pytest
from lxml import etree

from halab.our_checks.ch10_operations import _findings, cib_backup
from halab.our_checks.ch10_operations.own_agent import Flaw

RULE = """<cib><rsc_location rsc="{}"><rule score="{}">
<expression attribute="pingd" operation="not_defined"/>
<expression attribute="pingd" operation="lt" value="1"/></rule></rsc_location></cib>"""


@pytest.mark.parametrize(
    ("resource", "score", "hint"),
    [
        ("Site", "-50", "change the score"),
        ("Site", "-INFINITY", "where `not_defined pingd and pingd lt 1`"),
    ],
)
def test_each_wrong_rule_has_its_advice(resource, score, hint):
    assert (
        hint
        in _findings.explain_staying(etree.fromstring(RULE.format(resource, score)), ["a"]).hint
    )


@pytest.mark.parametrize(
    ("states", "start"),
    [
        (("good", "no backup"), "Only a has"),
        (("no backup", "no backup"), "/f is missing"),
        (("good", "others may read it"), "On b, users other than root"),
        (("it lacks `x`", "it lacks `x`"), "On a and b, /f is no good backup"),
    ],
)
def test_each_wrong_backup_has_its_sentence(states, start):
    assert _findings.explain_backup("/f", dict(zip("ab", states, strict=True))).sentence.startswith(
        start
    )


def test_a_flaw_names_only_the_nodes_that_have_it():
    found = _findings.explain_agent({"a": Flaw("rc=1: Stop failed"), "b": Flaw("another")})
    assert found.sentence == "On a, your agent exits with 1 where ocf-tester says: “Stop failed”."


def test_a_backup_shows_only_the_values_of_harmless_parameters():
    cib = """<cib><configuration><resources><primitive id="F"><instance_attributes>
    <nvpair name="snmp_priv" value="{0} s3cr3t"/><nvpair name="port" value="{0}"/>
    </instance_attributes></primitive></resources></configuration></cib>"""
    text = cib_backup.describe_differences(cib.format(1), etree.fromstring(cib.format(2)))
    assert "port=1" in text and "snmp_priv=…" in text and "s3cr3t" not in text
