"""Options that pacemaker ignores."""

import pytest
from lxml import etree

from halab.cluster.ignored_options import find_ignored

AGENT = '<primitive id="F" class="ocf"><instance_attributes>%s</instance_attributes></primitive>'
DEVICE = AGENT.replace("ocf", "stonith")
META = AGENT.replace("instance", "meta")


def sentences(around, *names):
    pairs = "".join(f'<nvpair name="{name}"/>' for name in names)
    return [option.sentence for option in find_ignored(etree.fromstring(around % pairs))]


@pytest.mark.parametrize(
    ("around", "name", "words"),
    [
        ("<rsc_defaults>%s</rsc_defaults>", "migration_threshold", "spelt `migration-threshold`"),
        ("<crm_config>%s</crm_config>", "stonith-enable", "spelt `stonith-enabled`"),
        ("<op_defaults>%s</op_defaults>", "timout", "spelt `timeout`"),
        ("<crm_config>%s</crm_config>", "failure-timeout", "it belongs in `rsc_defaults`"),
        (META, "Target-Role", "spelt `target-role`"),
        (DEVICE, "pcmk_hostmap", "spelt `pcmk_host_map`"),
        (AGENT, "resource-stickiness", "it belongs in `rsc_defaults` or a resource's `meta`"),
    ],
)
def test_the_option_that_was_meant_is_named(around, name, words):
    (sentence,) = sentences(around, name)
    assert sentence.startswith(f"Pacemaker ignores `{name}`") and words in sentence


@pytest.mark.parametrize(
    ("around", "names"),
    [
        (DEVICE, "timeout delay pcmk_delay_max key_file"),
        (AGENT, "timeout notify interval"),
        (META, "resource-stickyness resource-stickiness owner"),
    ],
)
def test_a_name_that_explains_nothing_is_left_out(around, names):
    assert sentences(around, *names.split()) == []


@pytest.mark.parametrize(
    ("typo_in", "right_in", "value", "is_named"),
    [("A", "A", "2", False), ("A", "A", "3", True), ("A", "B", "2", True)],
)
def test_only_the_same_place_and_value_hide_a_typo(typo_in, right_in, value, is_named):
    resource = '<primitive id="%s"><meta_attributes><nvpair name="%s" value="%s"/>'
    resource += "</meta_attributes></primitive>"
    typo = resource % (typo_in, "migration-treshold", "2")
    right = resource % (right_in, "migration-threshold", value)
    assert bool(find_ignored(etree.fromstring(f"<cib>{typo}{right}</cib>"))) == is_named


def test_the_cluster_of_the_course_has_none(captured):
    assert find_ignored(etree.fromstring(captured("cib.xml").encode())) == []
