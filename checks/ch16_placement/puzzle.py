"""The parts of a placement puzzle, and the comparison of its demands with a simulation.

A puzzle is a configuration, some events, and what must hold after each. `puzzles.py` has the
chapter's puzzles, and `grading.py` plays them.
"""

from dataclasses import dataclass, field

from lxml import etree

from halab.audit.simulation import Outcome
from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element

NODES = ("ash", "elm", "oak")
SHADOW = pacemaker.SHADOW
#: The cluster fences with a watchdog, so no device takes part in the placement.
CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"
have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options" have-watchdog="true"/></crm_config>
<nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>
{defaults}</configuration><status>{states}</status></cib>"""
#: The attributes of an online node in the status section.
ONLINE = 'in_ccm="true" crmd="online" join="member" expected="member"'
#: The elements that hold nvpairs, which a puzzle writes as attributes.
SETS = ("cluster_property_set", "meta_attributes", "instance_attributes", "utilization")


@dataclass(frozen=True)
class Event:
    """What happens: in words, as options of crm_simulate, and as a command before it."""

    words: str
    options: str = ""
    change: str = ""


@dataclass(frozen=True)
class Step:
    """An event, and what must hold after it. A resource that `on` leaves out must run somewhere.

    Attributes:
        on: resource -> its nodes, as in "ash", "ash or elm" or "ash and elm"; empty for nowhere.
        apart, together: resources that share no node, or all have the same one.
        calm: resources that stop on no healthy node.
        ordered, parallel: pairs of starts in which the second waits for the first, or none waits.
    """

    event: Event
    on: dict[str, str] = field(default_factory=dict)
    apart: tuple[str, ...] = ()
    together: tuple[str, ...] = ()
    calm: tuple[str, ...] = ()
    ordered: tuple[tuple[str, str], ...] = ()
    parallel: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True)
class Puzzle:
    """A customer's configuration, and the steps by which we judge the student's change of it.

    The parts of the CIB are short XML: a set has its pairs as attributes, and ids may be missing.
    `nodes` has what lies inside each node's element.
    """

    resources: str
    steps: list[Step]
    constraints: str = ""
    defaults: str = ""
    nodes: tuple[str, ...] = ("", "", "")

    def cib(self) -> Element:
        """Return the whole CIB. Its nodes are online, and have started nothing yet."""
        nodes = states = ""
        for number, (name, inside) in enumerate(zip(NODES, self.nodes, strict=True), 1):
            nodes += f'<node id="{number}" uname="{name}">{inside}</node>'
            states += f'<node_state id="{number}" uname="{name}" {ONLINE}/>'
        cib = pacemaker.parse(
            CIB.format_map(vars(self) | {"nodes": nodes, "states": states}), "cib"
        )
        for primitive in cib.iter("primitive"):
            for key, value in scheduler.DUMMY.items():
                primitive.set(key, primitive.get(key, value))
        for parent in list(cib.iter()):
            for child in parent:
                if child.tag in SETS:
                    _expand(
                        child, child.get("id") or f"{parent.tag}-{parent.get('id')}-{child.tag}"
                    )
        return cib


def _expand(pairs: Element, name: str) -> None:
    """Turn the attributes of a set into nvpairs, and give the set the id `name`."""
    values = {str(key): value for key, value in pairs.items() if key != "id"}
    pairs.clear()
    pairs.set("id", name)
    for key, value in values.items():
        etree.SubElement(pairs, "nvpair", id=f"{name}-{key}", name=key, value=value)


@dataclass(frozen=True)
class Demand:
    """One wish of the customer: whether it `holds`, what `should` happen, and what `happens`.

    `is_about_place` is true if scores decide it. They do not decide an order or a restart.
    """

    holds: bool
    should: str
    happens: str
    is_about_place: bool = False


def compare(step: Step, outcome: Outcome, resources: list[str]) -> list[Demand]:
    """Judge each demand of a step by the outcome of its event. `resources` are all primitives."""
    demands = _judge_places(step, outcome, resources)
    for name in step.calm:
        nodes = sorted(node for resource, node in outcome.stopped if resource == name)
        should = f"{name} is not disturbed"
        happens = f"{name} is interrupted on {' and '.join(nodes)}" if nodes else should
        demands.append(Demand(not nodes, should, happens))
    return demands + _judge_orders(step, outcome.transition)


def _judge_places(step: Step, outcome: Outcome, resources: list[str]) -> list[Demand]:
    """Judge the demands about where resources run: `on`, `apart` and `together`."""
    places: dict[str, list[str]] = {name: [] for name in [*resources, *step.on]}
    for instance in outcome.running:
        places.setdefault(instance.resource, []).append(instance.node)
        if instance.promoted:
            places.setdefault(f"the promoted {instance.resource}", []).append(instance.node)
    demands = []

    def add(holds: bool, should: str, *names: str) -> None:
        happens = ", ".join(_describe_place(name, " and ".join(places[name])) for name in names)
        demands.append(Demand(holds, should, happens, is_about_place=True))

    def each_runs_once(names: tuple[str, ...], node_count: int) -> bool:
        """Tell whether there is one instance for each name, on this many different nodes."""
        nodes = [node for name in names for node in places[name]]
        return len(nodes) == len(names) and len(set(nodes)) == node_count

    for name, allowed in step.on.items():
        # Compare as text: a clone on two nodes gives "ash and elm", and a stopped resource "".
        holds = " and ".join(places[name]) in allowed.split(" or ")
        add(holds, _describe_place(name, allowed), name)
    for name in resources:
        if name not in step.on and not places[name]:
            add(False, f"{name} runs", name)
    if step.apart:
        holds = each_runs_once(step.apart, node_count=len(step.apart))
        add(holds, f"{' and '.join(step.apart)} run apart", *step.apart)
    if step.together:
        holds = each_runs_once(step.together, node_count=1)
        add(holds, f"{' and '.join(step.together)} run together", *step.together)
    return demands


def _describe_place(name: str, nodes: str) -> str:
    return f"{name} runs on {nodes}" if nodes else f"{name} runs nowhere"


def _judge_orders(step: Step, transition: scheduler.Transition) -> list[Demand]:
    """Judge the demands about the order of starts: `ordered` and `parallel`."""
    started = {op.resource for op in transition.operations if op.task == "start"}

    def describe_order(first: str, second: str) -> str:
        for earlier, later in ((first, second), (second, first)):
            if earlier not in started:
                return f"{earlier} gets no start"
            if transition.is_in_order((earlier, "start"), (later, "start")):
                return f"{later} starts after {earlier}"
        return f"{first} and {second} start side by side"

    wanted = {}
    for first, second in step.ordered:
        wanted[first, second] = f"{second} starts after {first}"
    for first, second in step.parallel:
        wanted[first, second] = f"{first} and {second} start side by side"
    demands = []
    for (first, second), should in wanted.items():
        happens = describe_order(first, second)
        demands.append(Demand(happens == should, should, happens))
    return demands
