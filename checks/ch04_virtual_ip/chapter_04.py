"""What chapter 04 does behind its cells."""

from halab.access.addresses import Sight
from halab.cluster import cib_edits, pacemaker
from halab.core.timeouts import eventually
from halab.drills import until
from halab.experiments.undo import undo_experiments
from halab.lab.lab import Lab

from ..common.experiments import await_running
from ..common.starting_state import IN_CIB, confirm_start_over
from ..trouble import Trouble
from .experiments import EXPERIMENTS as EXPERIMENTS

RESOURCE = "crm_resource --resource ClusterIP"
#: No node has this interface.
WRONG = "eth1"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "ClusterIP"


def missing(lab: Lab) -> dict[str, Sight]:
    """Who holds the virtual IP, unless that is exactly one node."""
    seen = lab.holders()
    return {} if list(seen.values()).count(Sight.HELD) == 1 else seen


def start_over(lab: Lab) -> None:
    """Remove the address, its constraints, and the defaults of resources."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    first = lab.nodes[0]
    # Each tool has its own name for a set of defaults.
    defaults = pacemaker.cib(first).iterfind("configuration/rsc_defaults/*/nvpair")
    cib_edits.forget(first, "ClusterIP", *(one.get("id", "") for one in defaults))
    until.gone(first, "ClusterIP")


def before_try(lab: Lab, exercise: str) -> None:
    """An answer to `rejoin` in Python returns before pacemaker runs on that node."""
    if exercise == "stickiness":
        await_running(lab)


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
