"""Stand in for what agents would report, if a CIB has no status.

Both assumptions are written as location rules, so the scheduler still weighs everything else.
"""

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
}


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
        if _is_set_by_agent(cib, rule.get("score-attribute", "#")):
            assumed.add(rule.get("score-attribute", ""))
            del rule.attrib["score-attribute"]
            rule.set("score", "0")
        is_ban = parse_score(rule.get("score")) < 0
        for expression in rule.iter("expression"):
            if _is_set_by_agent(cib, expression.get("attribute", "")):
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


def _is_set_by_agent(cib: Element, attribute: str) -> bool:
    """Tell whether an agent of this cluster may set a node attribute.

    So a rule on `pingd` stays as it is if no ping resource sets that very name.
    """
    is_built_in = attribute.startswith("#") and not attribute.startswith("#health")
    permanent = "configuration/nodes/node/instance_attributes/nvpair[@name=$name]"
    if is_built_in or cib.xpath(permanent, name=attribute):
        return False
    is_of_known_kind = attribute.startswith(("ping", "ethmonitor"))
    for primitive in configuration.list_primitives(cib):
        parameters = configuration.get_pairs(primitive, "instance_attributes")
        is_cloned = configuration.get_outermost(primitive).tag not in ("primitive", "group")
        if default := DEFAULT_ATTRIBUTES.get(configuration.get_agent_type(primitive)):
            name = default.format(id=primitive.get("id"), interface=parameters.get("interface"))
            if parameters.get("name", name) == attribute:
                return True
        elif is_cloned and not is_of_known_kind:  # any other clone may report on its node
            return True
    return False
