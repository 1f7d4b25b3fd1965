"""The experiments of chapter 05: where the site runs after moves, power cuts and mistakes."""

import re

from halab.access.http import ask
from halab.cluster import cib_edits, pacemaker
from halab.core.errors import StudentError
from halab.drills import until
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.notes import record_cell
from halab.experiments.watch import Watch, has_moved, is_idle, is_whole
from halab.lab.lab import Lab

from ..common.experiments import (
    FINISH_EXERCISES,
    describe_outage,
    describe_outage_after_loss,
    prepare_serving_on,
    serve_on,
)

#: A stickiness that may tie with a move. Pacemaker's INFINITY is 1000000.
HUGE_SCORE = re.compile(r"(?i)\+?(infinity|\d{6,})")


def _observe_page(watch: Watch, why: str) -> Fact:
    return Fact("Is there a page?", bool(ask(f"http://{watch.lab.virtual_ip}/", 5)), why)


def _wait_for_website(lab: Lab) -> None:
    if pacemaker.cib(lab.nodes[0]).find(".//*[@id='WebSite']") is None:
        raise StudentError("this cell needs the resource WebSite", fix=FINISH_EXERCISES)
    until.runs(lab, "WebSite")
    until.idle(lab.nodes[0])


def _observe_placement(watch: Watch) -> dict[str, Fact]:
    together = watch.lab.where("WebSite") == watch.lab.holder()
    why = "Without a rule, pacemaker spreads resources over the nodes."
    return {
        "same_node": Fact("Do both run on one node?", together, why),
        "page": _observe_page(watch, "A client reaches only the node that holds the address."),
    }


def _list_move_constraints(lab: Lab) -> list[str]:
    """Return the ids of the constraints that `move` and `ban` have left."""
    ids = [
        constraint.get("id", "")
        for constraint in pacemaker.list_constraints(pacemaker.cib(lab.nodes[0]))
    ]
    return [name for name in ids if name.startswith("cli-")]


def _lower_stickiness(lab: Lab) -> None:
    """Lower a huge stickiness for this experiment, so that it cannot prevent a move.

    A move scores INFINITY. The stickiness of the address and that of Apache add up, and could reach
    that score, too.
    """
    first = lab.nodes[0]
    configuration = cib_edits.read(first)
    pairs = configuration.iterfind(".//nvpair[@name='resource-stickiness']")
    huge = [pair for pair in pairs if HUGE_SCORE.fullmatch(pair.get("value", ""))]
    if not huge:
        return
    with record_cell(lab, "05-apache", "stickiness"):  # halab restores the value afterwards
        for pair in huge:
            pair.set("value", "1000")
        cib_edits.write(first, configuration)
    announce("lowered your stickiness to 1000 for this experiment, or it could tie with a move")


def _prepare_students_move(lab: Lab) -> None:
    serve_on(lab, 2)
    _lower_stickiness(lab)


def _prepare_move(lab: Lab) -> None:
    """Clear the last move, and let the first node serve.

    The cell writes that constraint anew, so the exercise `clear` still has to remove it.
    """
    if lab.nodes[0].answers and "cli-prefer-WebSite" in _list_move_constraints(lab):
        lab.nodes[0].run("crm_resource --clear --resource WebSite")
        announce("cleared the constraint of the last move")
    serve_on(lab, 1)
    _lower_stickiness(lab)


def _observe_move(watch: Watch) -> dict[str, Fact]:
    address_moved = watch.lab.holder() != watch.home
    why = "Your colocation lets WebSite run only where the address is."
    if not address_moved:
        why = "It takes a colocation, and a stickiness below the move's score of INFINITY."
    return {
        "seconds": describe_outage(watch, "A move costs only the stops and the starts."),
        "address_moves": Fact("Does the address move too?", address_moved, why),
    }


def _judge_students_move(watch: Watch) -> tuple[bool, str]:
    """Return whether the third node serves without a constraint left, and a comment."""
    lab, target = watch.lab, watch.lab.nodes[2]
    if watch.server != target.name:
        return False, f"The page should come from {target.name}. Try again, or just go on."
    cib = pacemaker.cib(target)
    if left := [location.get("id", "") for location in cib.iter("rsc_location")]:
        return False, f"The service has moved, but a constraint is left: {', '.join(left)}."
    if len(pacemaker.status(target).ready) < len(lab.nodes):
        return False, "The service has moved, but not every node could take it over now."
    return True, f"{target.name} serves, and the cluster is free to move the service again."


def _observe_power_cut(watch: Watch) -> dict[str, Fact]:
    return {"seconds": describe_outage_after_loss(watch)}


def _observe_power_on(watch: Watch) -> dict[str, Fact]:
    why = "Stickiness keeps it where it runs, unless a constraint gives another node more points."
    return {"stays": Fact("Does the service stay?", watch.lab.holder() == watch.home, why)}


def _observe_mistake(watch: Watch) -> dict[str, Fact]:
    failures = [
        failure
        for failure in pacemaker.status(watch.lab.nodes[0]).failures
        if "Mistake" in failure.resource
    ]
    why = "After each failed start, the cluster tries the next node."
    return {
        "failures": Fact("On how many nodes does it fail?", len(failures), why),
        "page": _observe_page(watch, "No constraint ties your service to Mistake."),
    }


EXPERIMENTS = {
    "apart": Experiment(
        _wait_for_website, client=None, over=is_idle, facts=_observe_placement, noted=False
    ),
    "move by hand": Experiment(_prepare_move, over=has_moved, facts=_observe_move, noted=False),
    "your move": Experiment(
        _prepare_students_move, over=has_moved, goal=_judge_students_move, draws=False
    ),
    "power cut": Experiment(prepare_serving_on(3), over=has_moved, facts=_observe_power_cut),
    "power on": Experiment(
        over=is_whole, facts=_observe_power_on, continues=True, draws=False, noted=False
    ),
    "mistake": Experiment(client=None, over=is_idle, facts=_observe_mistake),
}
