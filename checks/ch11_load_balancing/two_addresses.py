"""Watch pacemaker's address and keepalived's under the same fault, and draw the result."""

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
Histories = dict[str, History]


def get_labs_by_mover(lab: Lab) -> dict[str, Lab]:
    """Return "pacemaker" and "keepalived" -> a view of the lab with that one's virtual IP."""
    return {"pacemaker": lab, "keepalived": with_virtual_ip(lab, VRRP)}


def vrrp_holder(lab: Lab) -> Node:
    """Wait until one node keeps keepalived's address, and return it."""
    vrrp_lab = get_labs_by_mover(lab)["keepalived"]

    def find_steady_holder() -> str | None:
        """Return the holder if it stays: a returning node takes the address back after a moment."""
        first = vrrp_lab.holder()
        if not first:
            return None
        last = stays(vrrp_lab.holder, lambda name: name == first, samples=10, every=0.5)
        return first if first == last else None

    what = f"keepalived has put {vrrp_lab.virtual_ip} on one node"
    return lab.node(str(eventually(find_steady_holder, within=SOON, what=what)))


def move_both_to_one_node(lab: Lab) -> Node:
    """Move pacemaker's address to the holder of keepalived's, and return that node."""
    until_whole(lab)  # an interrupted drill may have left a node on its way back
    node = vrrp_holder(lab)
    move_address(node)
    until.idle(node)
    return node


@contextmanager
def probe_both(lab: Lab) -> Iterator[dict[str, Probe]]:
    """Request the page at both addresses during the block, which begins with its fault."""
    at_pacemaker, at_keepalived = (
        Probe(side, every=0.1, holders=True) for side in get_labs_by_mover(lab).values()
    )
    with at_pacemaker, at_keepalived:
        for probe in (at_pacemaker, at_keepalived):
            until.served(probe)
        Event().wait(1)  # so that the picture shows the time before the fault
        at_pacemaker.mark("fault")
        at_keepalived.mark("fault")
        yield {"pacemaker": at_pacemaker, "keepalived": at_keepalived}


def until_whole(lab: Lab) -> None:
    """Wait until every node is ready, and gets requests."""
    lab.close()
    progress_events.report_step("waiting until all nodes are ready")
    if not wait_for_all_nodes(lab):
        until.all_ready(lab)  # says what is missing
    until_everywhere(lab, "Proxy")
    until_balanced(lab)


def measure_gaps(drill: Histories) -> dict[str, float]:
    """Return the longest time without a page at each address, in seconds."""
    return {name: history.longest for name, history in drill.items()}


def count_most_holders(drill: Histories) -> dict[str, int]:
    """Return the largest number of nodes that held each address at one moment."""
    most = {}
    for name, history in drill.items():
        most[name] = max(len(observation.holders) for observation in history.observations)
    return most


def draw_race(drill: Histories) -> Picture:
    """Draw the requests at both addresses."""
    titles = {name: f"{name}: no page for {gap:.1f} s" for name, gap in measure_gaps(drill).items()}
    request_lanes = [
        Requests.from_history(drill[name]).make_lane(title) for name, title in titles.items()
    ]
    sentence = f"A power cut of the holder of both addresses. {'; '.join(titles.values())}."
    return lanes.draw_lanes(
        sentence, request_lanes, {"a page": lanes.GOOD_COLOUR, "failed": BAD}, "the power cut"
    )


def draw_holders(drill: Histories, fault: str) -> Picture:
    """Draw how many nodes held each address."""
    colours = {"no holder": PALE, "one holder": lanes.GOOD_COLOUR, "several holders": BAD}
    holder_lanes = []
    for name, history in drill.items():
        events = []
        for observation in history.observations:
            state = {0: "no holder", 1: "one holder"}.get(len(observation.holders))
            events.append((observation.at, state or "several holders"))
        double = f"several holders for {history.double_seconds:.1f} s"
        title = f"{name}: {double if history.doubles else 'never several holders'}"
        holder_lanes.append(lanes.Lane(title, lanes.shift_to_zero(history.fault_at, events)))
    sentence = f"The holders of 2 addresses. {'; '.join(lane.title for lane in holder_lanes)}."
    return lanes.draw_lanes(sentence, holder_lanes, colours, fault)
