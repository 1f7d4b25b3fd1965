"""The audit's rules that need no scheduler: votes, versions, the search for a cure, the report."""

import random
from pathlib import Path

import pytest
from lxml import etree

from halab.audit import agents, repairs, votes
from halab.audit.causes import find_smallest_cure
from halab.audit.findings import Finding
from halab.audit.report import Report
from halab.audit.simulation import Outcome
from halab.audit.starting_point import StartingPoint
from halab.audit.table import Row, Table
from halab.core.errors import UsageError


def count_votes(quorum, names="a b", online=None, extra=""):
    """Return the votes of a cluster of these nodes. `extra` is a further line of the first node."""
    listed = nodes = ""
    for number, name in enumerate(names.split(), 1):
        listed += f"node {{\nname: {name}\nnodeid: {number}\n{extra if number == 1 else ''}\n}}\n"
        is_online = str(name in (online or names)).lower()
        nodes += f'<node name="{name}" id="{number}" type="member" online="{is_online}"/>'
    conf = f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\nnodelist {{\n{listed}}}"
    status = etree.fromstring(f"<result><nodes>{nodes}</nodes></result>")
    cluster = StartingPoint(None, Outcome(status, None, None), [], [])
    return votes.count_votes(votes.parse_conf(conf, "conf"), cluster)


@pytest.mark.parametrize(
    "counted, survivors, has_quorum, has_majority",
    [
        (count_votes(""), "a", False, False),
        (count_votes("two_node: 1"), "b", True, False),
        (count_votes("two_node: 1", "a b c"), "c", False, False),
        (count_votes("device {\nmodel: net\nvotes: 1\n}"), "b", True, True),
        (count_votes("device {\nmodel: net\n}", "a b c"), "c", True, True),
        (count_votes("auto_tie_breaker: 1"), "a", True, True),
        (count_votes("auto_tie_breaker: 1\ntwo_node: 1"), "b", False, False),
        (count_votes("auto_tie_breaker: 1\nauto_tie_breaker_node: highest"), "b", True, True),
        (count_votes("", "a b c", extra="quorum_votes: 3"), "b c", False, False),
        (count_votes("expected_votes: 5", "a b c"), "a b", False, False),
        (count_votes("", "a b c d e", online="a b c"), "a b", False, False),
        (count_votes("last_man_standing: 1", "a b c d e", online="a b c"), "a b", True, True),
    ],
)
def test_votes_are_counted_as_votequorum_does(counted, survivors, has_quorum, has_majority):
    assert counted.has_quorum(survivors.split()) == has_quorum
    assert counted.has_majority(survivors.split()) == has_majority


def test_a_corosync_conf_that_does_not_fit_is_refused():
    with pytest.raises(UsageError, match="provider"):
        votes.parse_conf("totem {\n}", "conf")
    with pytest.raises(UsageError, match="quorum_votes in conf is no number"):
        count_votes("", extra="quorum_votes: one")
    with pytest.raises(UsageError, match="has no node a"):
        count_votes("", extra="name: other")


@pytest.mark.parametrize(
    "attributes, inside, version, role",
    [
        ('crm_feature_set="3.0.14"', "", (1, 1), "Master"),
        ('crm_feature_set="3.10.2"', "", (2, 1, 0), "Promoted"),
        ('crm_feature_set="3.16.2" validate-with="pacemaker-3.5"', "", (2, 1, 2), "Master"),
        ('crm_feature_set="3.19.0"', '<op role="Master"/>', (2, 1, 2), "Master"),
        ('crm_feature_set="3.20.5"', '<op role="Master"/>', (3, 0, 0), "Promoted"),
        (
            "",
            '<nvpair name="dc-version" value="2.0.5+20201202.ba59be712-150300"/>',
            (2, 0, 5),
            "Master",
        ),
    ],
)
def test_a_repair_knows_the_version_and_its_words(attributes, inside, version, role):
    xml = (
        f"<cib {attributes}><configuration><crm_config>{inside}</crm_config></configuration></cib>"
    )
    cib = etree.fromstring(xml)
    assert (repairs.find_version(cib), repairs.name_promoted_role(cib)) == (version, role)


def test_the_smallest_cure_has_all_that_is_needed_and_nothing_else():
    chance = random.Random(152)
    for _ in range(200):
        suspects = list(range(chance.randint(1, 40)))
        guilty = set(chance.sample(suspects, chance.randint(1, min(4, len(suspects)))))
        assert find_smallest_cure(suspects, guilty.issubset) == sorted(guilty)


def test_it_reads_an_agents_metadata():
    root = etree.parse(Path(__file__).with_name("IPaddr2.xml")).getroot()
    metadata = agents.parse_metadata(root)
    assert {"ip", "nic", "cidr_netmask"} <= metadata.parameters
    assert (metadata.required, metadata.has_roles, metadata.monitor_timeout) == (
        {"ip"},
        False,
        "20s",
    )


def make_report(reasons=(), findings=(), down_now=(), not_judged=()):
    rows = [Row("a", "a", [], [], [], [], list(reasons))]
    return Report(Table(rows, []), list(findings), list(down_now), list(not_judged))


@pytest.mark.parametrize(
    "report, survives",
    [
        (make_report(), True),
        (make_report(findings=[Finding("standby", "a", "x", "", is_fault=False)]), True),
        (make_report(findings=[Finding("no-monitor", "a", "x", "")]), False),
        (make_report(reasons=["x"]), False),
        (make_report(down_now=["x"]), False),
        (make_report(not_judged=["x"]), False),
    ],
    ids=range(6),
)
def test_only_a_proved_cluster_survives(report, survives):
    assert report.json["survives"] == report.survives == survives
    assert report.verdict and ("and survives" in report.verdict) == survives


def test_names_stay_text():
    name = "<img>\nNo findings.\x9b"
    finding = Finding("standby", name, name, name, repairs.end_standby(name))
    report = Report(Table([Row(name, name, *[[name]] * 5)], [name]), [finding], [name], [name])
    assert "<img" not in report._repr_html_()
    assert "\nNo findings." not in repr(report) and "\x9b" not in repr(report)
