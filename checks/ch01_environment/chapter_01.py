"""What chapter 01 does behind its cells."""

from halab.core.errors import StudentError
from halab.course.begin import remove_nodes
from halab.grading.expect import attempt
from halab.lab import _mutual_ssh
from halab.lab.lab import Lab

FORWARDED = "nstat -asz IpForwDatagrams | awk '/Forw/ { print $2 }'"


def missing(lab: Lab) -> dict[str, object]:
    """The nodes that do not answer."""
    found: dict[str, object] = {}
    for name, seen in lab.each(lambda node: attempt(node, lambda one: one.answers)).items():
        if seen is not True:
            found[name] = seen if isinstance(seen, StudentError) else "does not answer SSH"
    return found


def start_over(lab: Lab) -> None:
    """Remove the nodes and their network. The chapter's own command makes only a Linux bridge."""
    remove_nodes(lab)
    if lab.settings.bridge_type == "openvswitch":
        lab.network.create_bridge()
        print(f"This lab uses Open vSwitch, so we ran `ovs-vsctl add-br {lab.settings.bridge}`.")


def allow_ssh(lab: Lab) -> None:
    """Let root on every node log in to the others."""
    _mutual_ssh.allow(lab)


def ask_outside(lab: Lab) -> tuple[bool, bool]:
    """Send a request from the first node: did the host forward it, and did an answer come back?"""
    before = int(lab.host.check_output(FORWARDED))
    answer = lab.nodes[0].run("curl --max-time 0.5 http://%s/", lab.settings.outside_address)
    return int(lab.host.check_output(FORWARDED)) > before, answer.ok
