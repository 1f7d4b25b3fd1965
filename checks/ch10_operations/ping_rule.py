"""Work out what the student's ping rule of chapter 10 would do on each node."""

from ipaddress import ip_address

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.lab.lab import Lab
from halab.lab.node import Node

ADDRESS = "ClusterIP"
#: The agent's default (ocf_pacemaker_ping(7)).
DAMPEN = "5s"


def would_stay_on(node: Node, cib: Element) -> bool:
    """Tell whether the site, once it runs on this node, would stay when its pingd falls to 0.

    In a copy of the CIB, a temporary constraint brings the site here. We then delete that
    constraint, whose id begins with `what-if-`, set `pingd` to 0, and ask the scheduler again.
    """
    placed = scheduler.only_on(scheduler.copy_without_history(cib, "Site"), "Site", node.name)
    if scheduler.simulate(node, placed).after({}).get(ADDRESS) != node.name:
        return False  # it never gets there, which is the finding of another check
    cut_off = scheduler.apply_transition(node, placed)
    for constraint in cut_off.findall("./configuration/constraints/*"):
        if constraint.get("id", "").startswith("what-if-"):
            scheduler.remove(constraint)
    for pair in cut_off.iterfind(f"./status/*[@uname='{node.name}']//nvpair[@name='pingd']"):
        pair.set("value", "0")
    return scheduler.simulate(node, cut_off).after({ADDRESS: node.name})[ADDRESS] == node.name


def find_cluster_only_hosts(lab: Lab, node: Node, cib: Element) -> str:
    """Return the hosts that this node pings, if all are in the cluster; otherwise nothing."""
    cluster_addresses = {str(lab.virtual_ip), *(str(member.address) for member in lab)}
    hosts = []
    for ping in _list_ping_resources(node, cib):
        hosts += ping.params.get("host_list", "").split()
    for host in hosts:
        addresses = node.run("getent ahosts %s", host).stdout.split()
        if not addresses or not (
            addresses[0] in cluster_addresses or ip_address(addresses[0]).is_loopback
        ):
            return ""
    return " ".join(hosts)


def compute_delay(node: Node, cib: Element) -> float:
    """Return how many seconds pingd may take to notice a loss; 0 if nothing repeats the pings."""
    delays = []
    for ping in _list_ping_resources(node, cib):
        if ping.monitors:
            dampen = pacemaker.parse_duration(ping.params.get("dampen", DAMPEN))
            delays.append((ping.monitors[0].interval + dampen) / 1000)
    return min(delays, default=0)


def _list_ping_resources(node: Node, cib: Element) -> list[effective.Resource]:
    resources = effective.resources(node, cib, node.name).values()
    return [resource for resource in resources if resource.agent == "ocf:pacemaker:ping"]
