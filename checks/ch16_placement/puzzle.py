"""A puzzle is a configuration, some events, and what must hold after each."""

from dataclasses import dataclass, field

from lxml import etree

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element

from .simulation import Outcome

NODES = ("ash", "elm", "oak")
SHADOW = pacemaker.SHADOW
#: The cluster fences with a watchdog, so no device takes part in the placement.
CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"
have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options" have-watchdog="true"/></crm_config>
<nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>
{defaults}</configuration><status>{states}</status></cib>"""
ONLINE = 'in_ccm="true" crmd="online" join="member" expected="member"'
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
    """The parts of a CIB are short XML: a set has its pairs as attributes, and ids may be missing.

    `nodes` has what lies inside each node's element.
    """

    resources: str
    steps: list[Step]
    constraints: str = ""
    defaults: str = ""
    nodes: tuple[str, ...] = ("", "", "")

    def cib(self) -> Element:
        """The whole CIB. Its nodes are online, and have started nothing yet."""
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
            for one in parent:
                if one.tag in SETS:
                    _expand(one, one.get("id") or f"{parent.tag}-{parent.get('id')}-{one.tag}")
        return cib


def _expand(pairs: Element, name: str) -> None:
    values = {str(key): value for key, value in pairs.items() if key != "id"}
    pairs.clear()
    pairs.set("id", name)
    for key, value in values.items():
        etree.SubElement(pairs, "nvpair", id=f"{name}-{key}", name=key, value=value)


def compare(step: Step, outcome: Outcome, resources: list[str]) -> list[tuple[bool, str, str]]:
    """For each demand of a step: whether it holds, what should happen, and what happens."""
    places: dict[str, list[str]] = {name: [] for name in [*resources, *step.on]}
    for one in outcome.running:
        places.setdefault(one.resource, []).append(one.node)
        if one.promoted:
            places.setdefault(f"the promoted {one.resource}", []).append(one.node)

    def runs(name: str, where: str) -> str:
        return f"{name} runs on {where}" if where else f"{name} runs nowhere"

    def seen(*names: str) -> str:
        return ", ".join(runs(name, " and ".join(places[name])) for name in names)

    rows = []
    for name, where in step.on.items():
        holds = " and ".join(places[name]) in where.split(" or ")
        rows.append((holds, runs(name, where), seen(name)))
    for name in resources:
        if name not in step.on and not places[name]:
            rows.append((False, f"{name} runs", seen(name)))
    for names, count, how in (
        (step.apart, len(step.apart), "apart"),
        (step.together, 1, "together"),
    ):
        if names:
            used = [node for name in names for node in places[name]]
            holds = len(used) == len(names) and len(set(used)) == count
            rows.append((holds, f"{' and '.join(names)} run {how}", seen(*names)))
    for name in step.calm:
        stops = " and ".join(sorted(node for one, node in outcome.stopped if one == name))
        should = f"{name} is not disturbed"
        rows.append((not stops, should, f"{name} is interrupted on {stops}" if stops else should))
    return rows + _orders(step, outcome.transition)


def _orders(step: Step, transition: scheduler.Transition) -> list[tuple[bool, str, str]]:
    started = {one.resource for one in transition.operations if one.task == "start"}

    def seen(first: str, second: str) -> str:
        for one, other in ((first, second), (second, first)):
            if one not in started:
                return f"{one} gets no start"
            if transition.is_in_order((one, "start"), (other, "start")):
                return f"{other} starts after {one}"
        return f"{first} and {second} start side by side"

    wanted = {pair: f"{pair[1]} starts after {pair[0]}" for pair in step.ordered}
    wanted |= {pair: f"{pair[0]} and {pair[1]} start side by side" for pair in step.parallel}
    return [(seen(*pair) == should, should, seen(*pair)) for pair, should in wanted.items()]
