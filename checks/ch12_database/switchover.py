"""Ask the scheduler whether the database's address would follow a new primary."""

from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.lab.node import Node

from ..common.promotions import can_complete, copy_with_primary, index_steps, waits_for


def find_flaw(node: Node, cib: Element, heir: str) -> str:
    """Say what would go wrong if the standby `heir` became the primary; empty if nothing."""
    graph = scheduler.compute_graph(node, copy_with_primary(cib, heir))
    steps = index_steps(graph)
    needed = {("DbIP", "stop"), ("DbIP", "start"), ("Db", "demote"), ("Db", "promote")}
    if not needed.issubset(steps):
        return "the address would stay behind"
    if steps["DbIP", "start"].get("on_node") != steps["Db", "promote"].get("on_node"):
        return "the address would go to a standby"
    if not can_complete(graph, ("Db", "promote"), ("DbIP", "stop"), ("DbIP", "start")):
        return "the orders form a circle, so the switch would never end"
    if not waits_for(graph, steps["DbIP", "start"], steps["Db", "promote"]):
        return "the address could start before the promotion"
    if not waits_for(graph, steps["DbIP", "stop"], steps["Db", "demote"]):
        return "the address could stop before the demotion"
    return ""
