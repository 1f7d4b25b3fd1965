"""The code behind the cells of chapter 04: its reset and its diagnosis."""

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
WRONG_INTERFACE = "eth1"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "ClusterIP"


def missing(lab: Lab) -> dict[str, Sight]:
    """Return node -> whether it holds the virtual IP; empty if exactly one node does."""
    sights = lab.holders()
    return {} if list(sights.values()).count(Sight.HELD) == 1 else sights


def start_over(lab: Lab) -> None:
    """Remove the address, its constraints, and the defaults of resources."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    first = lab.nodes[0]
    # Each tool has its own name for a set of defaults.
    defaults = pacemaker.cib(first).iterfind("configuration/rsc_defaults/*/nvpair")
    cib_edits.remove_from_cluster(first, "ClusterIP", *(pair.get("id", "") for pair in defaults))
    until.gone(first, "ClusterIP")


def before_try(lab: Lab, exercise: str) -> None:
    """Wait for all nodes before `stickiness`: an answer to `rejoin` may return too early."""
    if exercise == "stickiness":
        await_running(lab)


def _plant_wrong_interface(lab: Lab) -> None:
    """Tie ClusterIP to an interface that no node has, and wait until its start has failed."""
    first = lab.nodes[0]
    first.check_output(f"{RESOURCE} --set-parameter nic --parameter-value {WRONG_INTERFACE}")
    eventually(lambda: pacemaker.status(first).failures, within="resource", what="the fault shows")
    until.idle(first)


def _remove_wrong_interface(lab: Lab) -> bool:
    """Remove our parameter `nic`, and return whether it was still there."""
    first = lab.nodes[0]
    was_planted = first.run(f"{RESOURCE} --get-parameter nic").stdout.strip() == WRONG_INTERFACE
    if was_planted:
        first.check_output(f"{RESOURCE} --delete-parameter nic")
    if was_planted or pacemaker.status(first).failures:
        first.check_output(f"{RESOURCE} --cleanup")
    until.held(lab)
    until.idle(first)
    return was_planted


trouble = Trouble("nowhere", missing, _plant_wrong_interface, _remove_wrong_interface)
