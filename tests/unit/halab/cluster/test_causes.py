from collections.abc import Callable

import pytest
from lxml import etree

from halab.cluster import causes
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError


def values(tag: str, name: str, value: str, id: str = "s") -> str:
    """A set with one value."""
    return f'<{tag} id="{id}"><nvpair id="{id}-p" name="{name}" value="{value}"/></{tag}>'


def within(section: str, xml: str) -> Element:
    return etree.fromstring(
        f"<cib><configuration><{section}>{xml}</{section}></configuration></cib>"
    )


def without(text: str) -> Callable[[Element], bool]:
    """The effect is right when this text is not in the CIB."""
    return lambda cib: text.encode() not in etree.tostring(cib)


OPTIONS = "cluster_property_set"
STANDBY = values("instance_attributes", "standby", "on")
MAINTENANCE = values("meta_attributes", "maintenance", "true")
MONITOR = '<operations><op id="o" name="monitor" on-fail="block"/></operations>'


@pytest.mark.parametrize(
    ("cib", "text", "name", "undo"),
    [
        (
            within("crm_config", values(OPTIONS, "maintenance-mode", "true")),
            "maintenance-mode",
            "`maintenance-mode=true` in crm_config",
            "crm_attribute --type crm_config --name maintenance-mode --delete",
        ),
        (
            within("nodes", f'<node id="1" uname="n1">{STANDBY}</node>'),
            "standby",
            "`standby=on` of the node n1",
            "crm_attribute --node n1 --lifetime forever --name 'standby' --delete",
        ),
        (
            within("resources", f'<primitive id="R">{MAINTENANCE}</primitive>'),
            "maintenance",
            "`maintenance=true` of R",
            "crm_resource --resource R --meta --delete-parameter maintenance",
        ),
        (
            within("resources", f'<primitive id="R">{MONITOR}</primitive>'),
            "on-fail",
            "`on-fail=block` of R's monitor",
            "crm configure edit R",
        ),
        (
            within("constraints", '<rsc_ticket id="permit" rsc="R"/>'),
            "permit",
            "the constraint `permit`",
            "crm configure delete permit",
        ),
    ],
)
def test_a_cause_is_named_with_the_command_that_removes_it(
    cib: Element, text: str, name: str, undo: str
) -> None:
    before = etree.tostring(cib)
    (found,) = causes.find_causes(cib, without(text))
    assert (found.name, found.undo) == (name, undo)
    advice = causes.advice(cib, without(text))
    assert (advice.settings, advice.more) == ((name,), f"`{undo}`")
    assert etree.tostring(cib) == before


def test_one_of_several_sets_is_named() -> None:
    sets = "".join(values("meta_attributes", "n", id, id) for id in ("a", "b"))
    (found,) = causes.find_causes(within("rsc_defaults", sets), without('value="b"'))
    assert found.undo == "crm_attribute --type rsc_defaults --name n --delete --set-name b"


def test_a_parameter_of_an_agent_and_fencing_are_no_causes() -> None:
    params = values("instance_attributes", "ip", "1.1.1.1")
    cib = within("resources", f'<primitive id="R">{params}</primitive>')
    assert causes.find_causes(cib, without("1.1.1.1")) == []
    options = values(OPTIONS, "stonith-enabled", "false")
    assert causes.find_causes(within("crm_config", options), without("stonith-enabled")) == []


def test_a_cib_that_pacemaker_refuses_is_no_cure() -> None:
    def refuses(cib: Element) -> bool:
        raise StudentError("pacemaker can compute a transition", "no")

    assert (
        causes.advice(within("crm_config", values(OPTIONS, "a", "1")), refuses) == causes.Advice()
    )


def test_all_settings_that_are_a_cause_together_are_named() -> None:
    pairs = values(OPTIONS, "a", "1", "x") + values(OPTIONS, "b", "2", "y")
    cib = within("crm_config", pairs)

    def one_is_gone(cib: Element) -> bool:
        return len(cib.findall(".//nvpair")) < 2

    advice = causes.advice(cib, one_is_gone)
    assert advice.settings == ("`a=1` in crm_config", "`b=2` in crm_config")
    assert advice.more == (
        "remove only the wrong one: `crm_attribute --type crm_config --name a --delete` or "
        "`crm_attribute --type crm_config --name b --delete`"
    )


def with_node_attributes(configuration: str, *names: str) -> Element:
    """A CIB whose nodes each have one of these transient attributes."""
    states = "".join(
        f'<node_state uname="n{k}">{values("instance_attributes", name, "red")}</node_state>'
        for k, name in enumerate(names)
    )
    parts = f"<configuration>{configuration}</configuration><status>{states}</status>"
    return etree.fromstring(f"<cib>{parts}</cib>")


def without_one_of(*texts: str) -> Callable[[Element], bool]:
    return lambda cib: any(without(text)(cib) for text in texts)


def test_nobody_is_told_to_delete_a_threshold_or_the_fail_counts_that_reach_it() -> None:
    threshold = values("meta_attributes", "migration-threshold", "2")
    counts = ["fail-count-R#monitor_5000"] * 2
    cib = with_node_attributes(f"<rsc_defaults>{threshold}</rsc_defaults>", *counts)
    advice = causes.advice(cib, without_one_of("threshold", "fail-count"))
    assert "remove their cause first" in advice.more
    assert "threshold" not in str(advice) and "delete" not in str(advice)
    assert causes.advice(cib, without("threshold")).options == ("migration-threshold",)


def test_a_safeguard_is_not_offered_in_place_of_the_wrong_setting() -> None:
    resources = f'<resources><primitive id="R">{MAINTENANCE}</primitive></resources>'
    constraints = '<constraints><rsc_colocation id="together"/></constraints>'
    cib = with_node_attributes(resources + constraints)
    advice = causes.advice(cib, without_one_of("maintenance", "together"))
    assert advice.settings == ("`maintenance=true` of R",) and "together" not in str(advice)


def test_a_health_attribute_is_a_report_of_the_cause() -> None:
    strategy = values(OPTIONS, "node-health-strategy", "migrate-on-red")
    cib = with_node_attributes(f"<crm_config>{strategy}</crm_config>", "#health-disk")
    advice = causes.advice(cib, without_one_of("strategy", "#health"))
    assert "find it, and repair it" in advice.hint and "strategy" not in str(advice)
