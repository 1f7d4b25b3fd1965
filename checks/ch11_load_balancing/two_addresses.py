"""Pacemaker's address and keepalived's under the same fault."""

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event

from halab.core import progress_events
from halab.core.timeouts import eventually, stays
from halab.desk.colours import BAD, PALE
from halab.desk.picture import Picture
from halab.drills import until
from halab.drills.history import History
from halab.drills.probe import Probe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import lanes
from ..common.drill_steps import wait_for_all_nodes
from ..common.lab_views import with_virtual_ip
from ..common.starting_state import move_address
from .back_ends import (
    SOON,
    Requests,
    until_balanced,
    until_everywhere,
)

#: The last number of keepalived's address.
VRRP = 200
#: Who moves an address -> what a client saw there.
Both = dict[str, History]


def addresses(lab: Lab) -> dict[str, Lab]:
    """Who moves an address -> the lab with that address."""
    return {"pacemaker": lab, "keepalived": with_virtual_ip(lab, VRRP)}


def vrrp_holder(lab: Lab) -> Node:
    """Wait until one node keeps keepalived's address, and return it."""
    other = addresses(lab)["keepalived"]

    def steady() -> str | None:
        """A node that has just returned may take the address back after three packets."""
        first = other.holder()
        if not first:
            return None
        last = stays(other.holder, lambda name: name == first, samples=10, every=0.5)
        return first if first == last else None

    what = f"keepalived has put {other.virtual_ip} on one node"
    return lab.node(str(eventually(steady, within=SOON, what=what)))


def both_on_one_node(lab: Lab) -> Node:
    """Move pacemaker's address to the holder of keepalived's, and return that node."""
    until_whole(lab)  # an interrupted drill may have left a node on its way back
    node = vrrp_holder(lab)
    move_address(node)
    until.idle(node)
    return node


@contextmanager
def watched(lab: Lab) -> Iterator[dict[str, Probe]]:
    """Request the page at both addresses. The block begins with its fault."""
    one, other = (Probe(side, every=0.1, holders=True) for side in addresses(lab).values())
    with one, other:
        for probe in (one, other):
            until.served(probe)
        Event().wait(1)  # so that the picture shows the time before the fault
        one.mark("fault")
        other.mark("fault")
        yield {"pacemaker": one, "keepalived": other}


def until_whole(lab: Lab) -> None:
    """Wait until every node is ready, and gets requests."""
    lab.close()
    progress_events.report_step("waiting until all nodes are ready")
    if not wait_for_all_nodes(lab):
        until.all_ready(lab)  # says what is missing
    until_everywhere(lab, "Proxy")
    until_balanced(lab)


def gaps(drill: Both) -> dict[str, float]:
    """The longest time without a page at each address, in seconds."""
    return {name: history.longest for name, history in drill.items()}


def most_holders(drill: Both) -> dict[str, int]:
    """The largest number of nodes that held each address at one moment."""
    most = {}
    for name, history in drill.items():
        most[name] = max(len(observation.holders) for observation in history.observations)
    return most


def draw_race(drill: Both) -> Picture:
    """Draw the requests at both addresses."""
    titles = {name: f"{name}: no page for {gap:.1f} s" for name, gap in gaps(drill).items()}
    drawn = [Requests.of(drill[name]).lane(title) for name, title in titles.items()]
    sentence = f"A power cut of the holder of both addresses. {'; '.join(titles.values())}."
    return lanes.draw_lanes(
        sentence, drawn, {"a page": lanes.GOOD_COLOUR, "failed": BAD}, "the power cut"
    )


def draw_holders(drill: Both, fault: str) -> Picture:
    """Draw how many nodes held each address."""
    colours = {"no holder": PALE, "one holder": lanes.GOOD_COLOUR, "several holders": BAD}
    drawn = []
    for name, history in drill.items():
        events = []
        for observation in history.observations:
            state = {0: "no holder", 1: "one holder"}.get(len(observation.holders))
            events.append((observation.at, state or "several holders"))
        double = f"several holders for {history.double_seconds:.1f} s"
        title = f"{name}: {double if history.doubles else 'never several holders'}"
        drawn.append(lanes.Lane(title, lanes.shift_to_zero(history.fault_at, events)))
    sentence = f"The holders of 2 addresses. {'; '.join(lane.title for lane in drawn)}."
    return lanes.draw_lanes(sentence, drawn, colours, fault)
