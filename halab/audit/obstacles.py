"""List what in a CIB could keep a resource from running. `causes` asks the scheduler which does."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

from halab.audit import configuration, repairs
from halab.audit.assumptions import PROMOTION_SCORE
from halab.audit.repairs import Repair
from halab.audit.simulation import name_of, set_transient_attributes
from halab.audit.starting_point import StartingPoint
from halab.audit.wording import join_names
from halab.cluster import effective, scheduler
from halab.cluster.pacemaker import Element, parse_boolean, parse_score

#: The kinds of obstacles. If several would each help, we repair the one whose kind comes first,
#: since a forgotten ban is less likely to be meant than a constraint with a name of its own.
KINDS = (
    *("no device", "failure", "forgotten move", "node state", "setting", "health"),
    *("promotion score", "quorum", "ticket", "location", "capacity", "opt-in", "dependency"),
)
#: Results of an operation (Pacemaker Explained, OCF return codes).
SUCCESS, NOT_RUNNING, PROMOTED, PENDING = "0", "7", "8", "193"
RESULTS = {
    "2": "invalid parameter",
    "4": "no permission",
    "5": "not installed",
    "6": "not configured",
}
FAIL_COUNT = re.compile(r"(?:fail-count|last-failure)-([^#:]+).*")
#: A meta attribute -> its values, in lower case, that hold a resource back.
RESTRICTIVE_VALUES = {
    "target-role": ("stopped", "unpromoted", "slave"),
    "is-managed": ("false", "off", "no", "n", "0"),
    "maintenance": ("true", "on", "yes", "y", "1"),
    "multiple-active": ("block", "stop_only"),
    **dict.fromkeys(("clone-max", "clone-node-max"), ("0",)),
    **dict.fromkeys(("promoted-max", "promoted-node-max", "master-max", "master-node-max"), ("0",)),
}
#: The id that pacemaker gives each part of a constraint that it splits for its newest schema.
SPLIT_ID = re.compile(r"pcmk__\w+?_upgrade-(.*)-[0-9]+")
#: A node attribute's value that we print: a score, a state or a colour, and so no secret.
PLAIN_VALUE = re.compile(r"[-+]?([0-9]{1,7}|INFINITY)|(?i:true|false|on|off|red|yellow|green)")


@dataclass(frozen=True, eq=False)
class Obstacle:
    """One thing that may hold a resource back.

    `text` states it as a clause, and `advice` says what to do. `resources` are the ids that it
    concerns, if it does not concern all. To lift it, remove `elements` from the CIB, and then
    call `change` on it.
    """

    kind: str
    text: str
    advice: str = ""
    repair: Repair = field(default_factory=Repair)
    resources: frozenset[str] = frozenset()
    elements: tuple[Element, ...] = ()
    change: Callable[[Element], None] | None = None


def list_obstacles(cluster: StartingPoint, cib: Element, lost: str = "") -> list[Obstacle]:
    """Return the obstacles in a simulated CIB of this cluster, in the order of `KINDS`."""
    obstacles = [
        *_list_options(cluster, cib),
        *_list_meta_attributes(cib),
        *_list_unique_clones(cib),
        *_list_node_states(cluster, cib, lost),
        *_list_failures(cluster, cib),
        *_list_promotion_scores(cluster, cib, lost),
        *_list_constraints(cluster, cib, lost),
    ]
    return sorted(obstacles, key=lambda obstacle: KINDS.index(obstacle.kind))


def _list_options(cluster: StartingPoint, cib: Element) -> Iterator[Obstacle]:
    """Yield the obstacles that concern the whole cluster."""
    pairs = cib.iterfind("configuration/crm_config//nvpair")
    options = {pair.get("name", ""): pair.get("value", "") for pair in reversed(list(pairs))}

    def make_change(name: str, value: str) -> Callable[[Element], None]:
        return partial(scheduler.set_option, name=name, value=value)

    if not cluster.at_rest.devices:
        text = "fencing is on without a fence device, so pacemaker starts nothing"
        yield Obstacle(
            "no device",
            text,
            "Add a fence device first.",
            change=make_change("have-watchdog", "true"),
        )
    for name in ("maintenance-mode", "stop-all-resources"):
        if parse_boolean(options.get(name, "")):
            repair, change = repairs.set_option(name, "false"), make_change(name, "false")
            yield Obstacle("setting", f"the cluster has {name}=true", repair=repair, change=change)
    if not parse_boolean(cib.get("have-quorum", "")):
        yield Obstacle(
            "quorum",
            "the remaining nodes have no quorum",
            "A pair needs `two_node: 1` in corosync.conf, or a quorum device."
            if len(cluster.members) == 2
            else "Bring the missing nodes back, or add a vote: a node or a quorum device.",
            change=lambda changed: changed.set("have-quorum", "1"),
        )
    if options.get("placement-strategy", "default") != "default":
        names = {pair.get("name", "") for pair in cib.iterfind(".//resources//utilization/nvpair")}
        yield Obstacle(
            "capacity",
            f"no node that may run it has enough capacity left ({join_names(sorted(names), 'or')})",
            "Raise the nodes' utilization, or lower that of the resources.",
            change=make_change("placement-strategy", "default"),
        )
    if not parse_boolean(options.get("symmetric-cluster", "true")):
        yield Obstacle(
            "opt-in",
            "symmetric-cluster is false, and no location constraint allows it on a remaining node",
            "Add a location constraint for each node that may run it.",
            change=make_change("symmetric-cluster", "true"),
        )


def _list_meta_attributes(cib: Element) -> Iterator[Obstacle]:
    """Yield the meta attributes, also among the defaults, that stop or freeze a resource."""
    owners = "configuration/resources//*[meta_attributes] | configuration/rsc_defaults"
    for owner in configuration.select(cib, owners):
        for pair in owner.iterfind("meta_attributes/nvpair"):
            name, value = pair.get("name", ""), pair.get("value", "")
            if value.lower() in RESTRICTIVE_VALUES.get(name, ()):
                yield Obstacle(
                    "setting",
                    f"{owner.get('id', owner.tag)} has {name}={value}",
                    repair=repairs.delete_meta_attribute(owner, name),
                    resources=frozenset(configuration.list_ids(owner)),
                    elements=(pair,),
                )


def _list_unique_clones(cib: Element) -> Iterator[Obstacle]:
    """Yield the clones whose instances differ, so that a node must take over a further one."""
    for clone in cib.iterfind("configuration/resources/clone"):
        name = clone.get("id", "")
        if _is_unique(clone):
            yield Obstacle(
                "capacity",
                f"clone-node-max lets no node take a further instance of the unique clone {name}",
                "Raise clone-node-max, or set globally-unique=false if its instances are alike.",
                resources=frozenset(configuration.list_ids(clone)),
                change=partial(_allow_more_instances, clone_id=name),
            )


def _is_unique(clone: Element) -> bool:
    """Tell whether the instances of a clone differ from each other."""
    meta = configuration.get_pairs(clone, "meta_attributes")
    is_declared = parse_boolean(meta.get("globally-unique", ""))
    return is_declared or parse_score(meta.get("clone-node-max")) > 1


def _allow_more_instances(cib: Element, clone_id: str) -> None:
    for clone in configuration.select(cib, "configuration//clone[@id=$id]", id=clone_id):
        for pair in clone.findall("meta_attributes/nvpair"):
            if pair.get("name", "").endswith("-node-max"):
                scheduler.remove(pair)
        scheduler.set_meta(clone, {"clone-node-max": "1000", "promoted-node-max": "1000"})


def _list_node_states(cluster: StartingPoint, cib: Element, lost: str) -> Iterator[Obstacle]:
    """Yield the nodes that are offline, in standby, in maintenance or unhealthy."""
    online = cluster.online_machines
    for node in cluster.members:
        if node not in online:
            change = partial(_bring_online, node=node)
            repair = repairs.start_node(node)
            yield Obstacle("node state", f"{node} is offline", repair=repair, change=change)
    for machine in cluster.machines:
        node = machine.get("name", "")
        for name, pairs in _group_attributes(cib, node).items():
            value, elements = pairs[-1].get("value", ""), tuple(pairs)
            if name == "maintenance" and parse_boolean(value):
                text, repair = f"{node} is in maintenance", repairs.end_node_maintenance(node)
                yield Obstacle("node state", text, repair=repair, elements=elements)
            elif node == lost:
                continue
            elif name == "standby" and parse_boolean(value):
                text, repair = f"{node} is in standby", repairs.end_standby(node)
                yield Obstacle("node state", text, repair=repair, elements=elements)
            elif name == "shutdown" and value != "0":
                text, change = f"{node} is shutting down", partial(_expect_as_member, node=node)
                yield Obstacle("node state", text, elements=elements, change=change)
            elif name.startswith("#health") and value not in ("green", "0"):
                advice = f"Mend what {name} reports on {node}, and then reset that attribute."
                text = f"{name} of {node} is {_show(value)}"
                yield Obstacle("health", text, advice, elements=elements)


def _expect_as_member(cib: Element, node: str) -> None:
    for state in configuration.select(cib, "status/node_state[@uname=$node]", node=node):
        state.set("expected", "member")


def _bring_online(cib: Element, node: str) -> None:
    for state in configuration.select(cib, "status/node_state[@uname=$node]", node=node):
        state.attrib.update(list(effective.ONLINE.items()))
        del state[:]  # a node comes back without its history


def _list_failures(cluster: StartingPoint, cib: Element) -> Iterator[Obstacle]:
    """Yield one obstacle for all failures of a resource on a node."""
    for state in cib.iterfind("status/node_state"):
        node = state.get("uname", "")
        traces: dict[str, list[Element]] = defaultdict(list)
        texts = {}
        for pair in state.iterfind("transient_attributes//nvpair"):
            if counted := FAIL_COUNT.fullmatch(pair.get("name", "")):
                traces[counted[1]].append(pair)
        for history in state.iterfind(".//lrm_resource"):
            for operation in history.iterfind("lrm_rsc_op"):
                if _has_failed(operation):
                    traces[name_of(history)].append(history)
                    texts[name_of(history)] = _describe_failure(operation, name_of(history), node)
            if _is_left_in_migration(history):
                traces[name_of(history)].append(history)
                text = f"a migration of {name_of(history)} from {node} has not been completed"
                texts.setdefault(name_of(history), text)
        for resource, elements in traces.items():
            yield Obstacle(
                "failure",
                texts.get(resource, f"{resource} has failed on {node}"),
                "Mend the cause of the failure before you clear it.",
                repairs.clean_up(resource, is_device=resource in cluster.at_rest.devices),
                frozenset([resource]),
                tuple(elements),
            )


def _is_left_in_migration(history: Element) -> bool:
    """Tell whether the last thing that a resource did on a node was to migrate away."""
    operations = sorted(history.iterfind("lrm_rsc_op"), key=_get_call_id)
    return bool(operations) and operations[-1].get("operation") == "migrate_to"


def _get_call_id(operation: Element) -> float:
    """Return the number by which a node orders its operations."""
    return parse_score(operation.get("call-id"))


def _describe_failure(operation: Element, resource: str, node: str) -> str:
    task = operation.get("operation", "")
    text = f"the {task} of {resource} has failed on {node}"
    if meaning := RESULTS.get(operation.get("rc-code", "")):
        text += f" ({meaning})"
    return f"{text}, so it may still be active there" if task == "stop" else text


def _has_failed(operation: Element) -> bool:
    """Tell whether an entry of the history is a failure. A probe may find any state."""
    code = operation.get("rc-code")
    is_probe = operation.get("operation") == "monitor" and operation.get("interval") == "0"
    return code not in (SUCCESS, PROMOTED, PENDING) and not (is_probe and code == NOT_RUNNING)


def _list_promotion_scores(cluster: StartingPoint, cib: Element, lost: str) -> Iterator[Obstacle]:
    """Yield each node on which a resource with roles has a negative promotion score, or none."""
    for primitive in filter(configuration.is_promotable, configuration.list_primitives(cib)):
        name = primitive.get("id", "")
        attribute = f"master-{name}"
        is_assumed = bool(cib.xpath("//expression[@id=$id]", id=f"assumed-{attribute}"))
        for node in cluster.online_machines:
            pairs = _group_attributes(cib, node).get(attribute, [])
            has_score = parse_score(pairs[-1].get("value")) >= 0 if pairs else is_assumed
            if node == lost or has_score:
                continue
            text = f"{name} has no promotion score on {node}"
            if pairs:
                score = _show(pairs[-1].get("value", ""))
                text = f"the promotion score of {name} on {node} ({attribute}) is {score}"
            yield Obstacle(
                "promotion score",
                text,
                "The agent sets that score once the copy there is up to date, so repair the "
                "replication. A score set by hand can promote old data.",
                resources=frozenset([name]),
                change=partial(raise_promotion_score, node=node, attribute=attribute),
            )


def raise_promotion_score(cib: Element, node: str, attribute: str) -> None:
    """Give a node a good promotion score in this CIB."""
    # Each instance of a unique clone has a score of its own, as in `master-db:1`.
    instances = {f"master-{history.get('id')}" for history in cib.iter("lrm_resource")}
    names = {attribute} | {name for name in instances if name.startswith(f"{attribute}:")}
    attributes = _group_attributes(cib, node)
    for name in names:
        for pair in attributes.get(name, []):
            scheduler.remove(pair)
    for state in configuration.select(cib, "status/node_state[@uname=$node]", node=node):
        set_transient_attributes(state, dict.fromkeys(sorted(names), PROMOTION_SCORE))


def _list_constraints(cluster: StartingPoint, cib: Element, lost: str) -> Iterator[Obstacle]:
    """Yield the constraints that can forbid something. A mere preference cannot."""
    for constraint in cib.iterfind("configuration/constraints/*"):
        name = constraint.get("id", "")
        if split := SPLIT_ID.fullmatch(name):
            name = split[1]
        resources = frozenset(configuration.list_named_ids(constraint))
        make = partial(Obstacle, resources=resources, elements=(constraint,))
        if constraint.tag == "rsc_ticket":
            yield make("ticket", f"this site does not hold the ticket {constraint.get('ticket')}")
        elif constraint.tag != "rsc_location":
            kind = "colocation" if constraint.tag == "rsc_colocation" else "order"
            text = f"the {kind} constraint {name} ties {join_names(sorted(resources), 'to')}"
            if len(resources) != 2 or parse_score(constraint.get("score")) < 0:
                text = f"the {kind} constraint {name} on {join_names(sorted(resources))} forbids it"
            yield make("dependency", text, "Loosen that constraint, or add a node that meets it.")
        elif not _can_ban(constraint):
            continue
        elif name.startswith("drbd-fence-by-handler"):
            yield make(
                "location",
                f"DRBD's fence handler has left the constraint {name}",
                "Reconnect DRBD and let it resync; its unfence handler then removes the "
                "constraint. Never just delete it, or the cluster can promote outdated data.",
            )
        elif name.startswith("cli-"):
            text = f"a move or a ban has left the constraint {name}"
            yield make("forgotten move", text, repair=repairs.delete_constraint(name))
        elif attributes := _describe_attributes(cluster, cib, constraint, lost):
            text = f"the rule of the constraint {name} forbids it, since {attributes}"
            yield make("location", text, "Mend what that attribute reports, or correct the rule.")
        else:
            banned = join_names(sorted(resources)) or "it"
            where = constraint.get("node")
            text = f"the constraint {name} bans {banned} from {where}"
            if not where or parse_score(constraint.get("score")) >= 0:
                text = f"the constraint {name} keeps {banned} off the nodes that are left"
            advice = "Delete the constraint only if its node can really do that work."
            yield make("location", text, advice, repairs.delete_constraint(name))


def _can_ban(location: Element) -> bool:
    """Tell whether a location constraint can keep a resource or a role off a node."""
    if location.get("resource-discovery") == "exclusive":
        return True
    return any(
        parse_score(part.get("score")) < 0
        or "score-attribute" in part.attrib
        or "id-ref" in part.attrib
        for part in [location, *location.iterfind("rule")]
    )


def _describe_attributes(cluster: StartingPoint, cib: Element, location: Element, lost: str) -> str:
    """Say what the node attributes that a constraint's rule reads are on each node; or ""."""
    names = {expression.get("attribute", "") for expression in location.iter("expression")}
    names |= {rule.get("score-attribute", "") for rule in location.iter("rule")}
    clauses = []
    for name in sorted(names - {"", "#uname", "#id", "#kind"}):
        nodes_by_value = defaultdict(list)
        for node in cluster.online_machines:
            pairs = _group_attributes(cib, node).get(name)
            if node != lost:
                nodes_by_value[_show(pairs[-1].get("value", "")) if pairs else "not set"].append(
                    node
                )
        values = [f"{value} on {join_names(nodes)}" for value, nodes in nodes_by_value.items()]
        clauses.append(f"{name} is {join_names(values)}")
    return ", and ".join(clauses)


def _group_attributes(cib: Element, node: str) -> dict[str, list[Element]]:
    """Return name -> the nvpairs of a node's attribute. A transient one comes last, and counts."""
    permanent = "configuration/nodes/node[@uname=$node]/instance_attributes/nvpair"
    transient = "status/node_state[@uname=$node]/transient_attributes//nvpair"
    attributes = defaultdict(list)
    for pair in configuration.select(cib, f"{permanent} | {transient}", node=node):
        attributes[pair.get("name", "")].append(pair)
    return attributes


def _show(value: str) -> str:
    """Return a node attribute's value if it cannot be a secret, or else words in its place."""
    return value if PLAIN_VALUE.fullmatch(value) else "set to a value that we do not print"
