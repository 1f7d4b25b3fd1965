"""The experiments of chapter 04: a power cut and a standby of the address's holder."""

from halab.cluster import corosync
from halab.core.errors import StudentError
from halab.experiments.address_probe import AddressProbe
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch, has_moved, is_whole
from halab.lab.lab import Lab

from ..common.experiments import (
    await_running,
    bring_service_to,
    describe_outage,
    describe_outage_after_loss,
)


def _move_to_favourite(lab: Lab) -> None:
    """Bring the address to the first node, which the chapter's constraint `likes` prefers.

    Switching a node on is the exercise `rejoin`, so halab must not do it.
    """
    for node in lab:
        if node.state == "shut off":
            fix = 'switch it on, as the exercise "rejoin" asks, and run this cell again'
            raise StudentError(f"this experiment needs all nodes, but {node.name} is off", fix=fix)
    await_running(lab)
    bring_service_to(lab.nodes[0])


def _prepare_power_cut(lab: Lab) -> None:
    """Move the address to the first node. Switch that on if this cell has switched it off."""
    if lab.nodes[0].state == "shut off":
        lab.nodes[0].start()
        announce(f"switched {lab.nodes[0].name} on again")
    _move_to_favourite(lab)


def _observe_power_cut(watch: Watch) -> dict[str, Fact]:
    holder = watch.server or "nobody"
    # The predictions that count as right. `watch.home` held the address before the cut.
    accepted = {holder, "another node"} if watch.server not in (None, watch.home) else {holder}
    return {
        "seconds": describe_outage_after_loss(watch),
        "holder": Fact(
            "Who holds the address?",
            holder,
            "Among nodes with the same score, pacemaker may take any.",
            accepts=lambda prediction: str(prediction).lower() in accepted,
        ),
        "quorum": Fact(
            "Do the others have quorum?",
            bool(corosync.quorate(watch.lab.nodes[1])),
            "Quorum takes more than half of all votes.",
        ),
    }


def _observe_return(watch: Watch) -> dict[str, Fact]:
    is_back = watch.lab.holder() == watch.lab.nodes[0].name
    why = f"The favourite's 50 points {'are' if is_back else 'are no longer'} the highest score."
    return {"comes_back": Fact("Does the address return?", is_back, why)} if is_whole(watch) else {}


def _observe_standby(watch: Watch) -> dict[str, Fact]:
    why = "Nobody has to notice a failure: one node removes the address, and another adds it."
    why += " That can even fit between two of the client's tries."
    return {"seconds": describe_outage(watch, why)}


EXPERIMENTS = {
    "power cut": Experiment(
        _prepare_power_cut,
        client=AddressProbe,
        over=has_moved,
        facts=_observe_power_cut,
        noted=False,
    ),
    "power on": Experiment(
        client=AddressProbe, over=is_whole, facts=_observe_return, continues=True, noted=False
    ),
    "standby": Experiment(
        _move_to_favourite, client=AddressProbe, over=has_moved, facts=_observe_standby
    ),
    "online": Experiment(
        client=AddressProbe,
        over=is_whole,
        facts=_observe_return,
        continues=True,
        noted=False,
        draws=False,
    ),
}
