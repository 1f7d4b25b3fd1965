"""What chapter 04 does behind its cells."""

from halab.access.addresses import Sight
from halab.cluster import pacemaker
from halab.core.timeouts import eventually
from halab.drills import until
from halab.lab.lab import Lab

from ..common.second_run import IN_CIB, ask_first
from ..common.trouble import Trouble

RESOURCE = "crm_resource --resource ClusterIP"
#: No node has this interface.
WRONG = "eth1"


def missing(lab: Lab) -> dict[str, Sight]:
    """Who holds the virtual IP, unless that is exactly one node."""
    seen = lab.holders()
    return {} if list(seen.values()).count(Sight.HELD) == 1 else seen


def start_over(lab: Lab) -> None:
    """Remove the address, its constraints, and the defaults of resources."""
    ask_first(lab, IN_CIB + "ClusterIP")
    pacemaker.forget(lab.nodes[0], "ClusterIP", "rsc-options")
    until.gone(lab.nodes[0], "ClusterIP")


def _wrong_interface(lab: Lab) -> None:
    first = lab.nodes[0]
    first.check_output(f"{RESOURCE} --set-parameter nic --parameter-value {WRONG}")
    eventually(lambda: pacemaker.status(first).failures, within="resource", what="the fault shows")
    until.idle(first)


def _any_interface(lab: Lab) -> bool:
    first = lab.nodes[0]
    wrong = first.run(f"{RESOURCE} --get-parameter nic").stdout.strip() == WRONG
    if wrong:
        first.check_output(f"{RESOURCE} --delete-parameter nic")
    if wrong or pacemaker.status(first).failures:
        first.check_output(f"{RESOURCE} --cleanup")
    until.held(lab)
    until.idle(first)
    return wrong


trouble = Trouble("nowhere", missing, _wrong_interface, _any_interface)
