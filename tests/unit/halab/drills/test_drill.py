"""A drill refuses what it cannot judge, before it injects its fault."""

import pytest
from lxml import etree

from halab.cluster import pacemaker
from halab.core.errors import UsageError
from halab.drills import drill, placement, preflight
from halab.lab.lab import Lab


def make_cib(constraints, status=""):
    configuration = f"<configuration><constraints>{constraints}</constraints></configuration>"
    return etree.fromstring(f"<cib>{configuration}<status>{status}</status></cib>")


@pytest.fixture
def refuse(settings, monkeypatch):
    """Return the error of a drill on a cluster with this status and these constraints."""

    def start(crm_mon="", constraints="", **options):
        monkeypatch.setattr(preflight, "find_quorate_node", lambda lab: lab.nodes[0])
        monkeypatch.setattr(pacemaker, "status", lambda _: pacemaker.parse_status(crm_mon))
        monkeypatch.setattr(pacemaker, "cib", lambda _: make_cib(constraints))
        monkeypatch.setattr(drill, "record_drill", lambda *_: pytest.fail("the drill has begun"))
        with pytest.raises(UsageError) as raised:
            drill.run(Lab(settings), "power-cut", **options)
        return str(raised.value)

    return start


def test_a_failed_resource_is_named(refuse, captured):
    failed = captured("crm_mon-failure.xml")
    assert pacemaker.parse_status(failed).failures[0] in refuse(failed)


@pytest.mark.parametrize("name", ["cli-prefer-Shop", "cli-ban-Shop-on-pacemaker02"])
def test_what_a_move_has_left_is_named(refuse, captured, name):
    message = refuse(captured("crm_mon.xml"), f'<rsc_location id="{name}" rsc="Shop"/>')
    assert name in message and "--clear --resource Shop" in message


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"limit": -1}, "is no time"),
        ({"limit": float("nan")}, "is no time"),
        ({"verify": "true"}, "add `--command`"),
        ({"command": "true", "expect": "a"}, "reads a page"),
    ],
)
def test_wrong_options_are_refused(refuse, options, words):
    assert words in refuse(**options)


def test_a_rule_on_an_agents_attribute_is_no_permanent_constraint():
    rule = '<rsc_location id="{0}"><rule><expression attribute="{0}"/></rule></rsc_location>'
    constraints = rule.format("pingd") + rule.format("rack") + '<rsc_location id="ban"/>'
    constraints += '<rsc_colocation id="apart" score="-INFINITY"/>'
    constraints += '<rsc_colocation id="together" score="INFINITY"/>'
    status = '<transient_attributes><nvpair name="pingd"/></transient_attributes>'
    permanent = placement.list_permanent_constraints(make_cib(constraints, status))
    assert permanent == ["rack", "ban", "apart"]
