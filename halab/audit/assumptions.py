"""Stand in for what agents would report, if a CIB has no status.

Both assumptions are written as location rules, so the scheduler still weighs everything else.
"""

import re

from lxml import etree

from halab.audit import configuration
from halab.audit.wording import join_names
from halab.cluster.pacemaker import Element, parse_score

PROMOTION_SCORE = "1000"
#: An agent that exists to set one node attribute -> its name, unless the parameter `name` has one.
DEFAULT_ATTRIBUTES = {
    "ping": "pingd",
    "pingd": "pingd",
    "ethmonitor": "ethmonitor-{interface}",
    "attribute": "opa-{id}",
    "ifspeed": "ifspeed",
}
#: The attributes of the agents for SAP, node health, MySQL, RabbitMQ, PostgreSQL and Open vSwitch.
VENDORS_ATTRIBUTE = re.compile(r"hana_|lpa_|runs_ers_|#health|readable$|rmq-|pgsql-|ovsmonitor-")


def assume_promotion_scores(cib: Element) -> list[str]:
    """Let every node without a promotion score be promoted. Returns the notes that say so."""
    names = []
    for resource in cib.iterfind("configuration/resources/*"):
        primitives = list(resource.iter("primitive"))
        if not primitives or not configuration.is_promotable(resource):
            continue
        name = resource.get("id", "")
        names.append(name)
        constraints = next(cib.iter("constraints"))
        location = etree.SubElement(constraints, "rsc_location", id=f"assumed-{name}", rsc=name)
        rule = etree.SubElement(
            location, "rule", id=f"assumed-{name}-rule", role="Master", score=PROMOTION_SCORE
        )
        if cib.get("validate-with", "").startswith("pacemaker-4"):
            rule.set("role", "Promoted")
        for primitive in primitives:
            attribute = f"master-{primitive.get('id')}"
            condition = {"attribute": attribute, "operation": "not_defined"}
            etree.SubElement(rule, "expression", condition, id=f"assumed-{attribute}")
    if not names:
        return []
    return [f"We assumed promotion scores for {join_names(names)}: each instance can be promoted."]


def assume_rules_are_met(cib: Element) -> list[str]:
    """Let each location rule on an agent's attribute allow every node. Returns the notes."""
    assumed = set()
    for rule in cib.iterfind("configuration/constraints/rsc_location/rule"):
        if is_set_by_agent(cib, rule.get("score-attribute", "#")):
            assumed.add(rule.get("score-attribute", ""))
            del rule.attrib["score-attribute"]
            rule.set("score", "0")
        is_ban = parse_score(rule.get("score")) < 0
        for expression in rule.iter("expression"):
            if is_set_by_agent(cib, expression.get("attribute", "")):
                assumed.add(expression.get("attribute", ""))
                for key in ("value", "type", "value-source"):
                    expression.attrib.pop(key, "")
                # Every node has a name.
                expression.set("attribute", "#uname")
                expression.set("operation", "not_defined" if is_ban else "defined")
    if not assumed:
        return []
    names = join_names(sorted(assumed))
    return [f"We assumed that every node meets the rules on {names}, which only a status shows."]


def is_set_by_agent(cib: Element, attribute: str) -> bool:
    """Tell whether an agent of this cluster sets a node attribute while it runs.

    A rule on any other attribute counts as it is, also one on `pingd` without a ping resource.
    """
    permanent = "configuration/nodes/node/instance_attributes/nvpair[@name=$name]"
    if cib.xpath(permanent, name=attribute):
        return False
    if VENDORS_ATTRIBUTE.match(attribute):
        return True
    for primitive in configuration.list_primitives(cib):
        name = primitive.get("id", "")
        parameters = configuration.get_pairs(primitive, "instance_attributes")
        if default := DEFAULT_ATTRIBUTES.get(configuration.get_agent_type(primitive)):
            default = default.format(id=name, interface=parameters.get("interface"))
            if parameters.get("name", default) == attribute:
                return True
        # Agents with roles name their attributes after the resource, as in `master-db`.
        is_named_after_it = re.search(rf"(^|[-_]){re.escape(name)}($|[-_])", attribute)
        if is_named_after_it and configuration.is_promotable(primitive):
            return True
    return False
