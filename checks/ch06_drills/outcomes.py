"""The true answers to the predictions of chapter 06, each with its reason.

`experiments.py` calls these functions when a cell's effect has come. Most return the name of a
question -> its `Fact`.
"""

from dataclasses import replace

from halab.cluster import corosync, pacemaker
from halab.drills.prediction_rules import is_bound_kept
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch, is_whole

from ..common.experiments import describe_outage, describe_outage_after_loss
from . import token_timeout

Facts = dict[str, Fact]


def _describe_two_holders(watch: Watch, why: str) -> Fact:
    return Fact("Do two nodes hold the address at once?", bool(watch.history.doubles), why)


def _describe_page(watch: Watch, why: str) -> Fact:
    """Report whether the client gets the page at the end."""
    return Fact("Is there a page?", bool(watch.server), why)


def report_planned_move(watch: Watch) -> Facts:
    """Report the outage of a ban or a standby, and whether two nodes held the address."""
    return {
        "seconds": describe_outage(watch, "A planned change costs only the stops and the starts."),
        "twice": _describe_two_holders(
            watch, "The cluster waits for each stop before it starts anything."
        ),
    }


def report_resource_failure(watch: Watch) -> Facts:
    """Report the outage after Apache or the address has died, and whether the service moved."""
    why = "The node is healthy, so the first remedy is another start in the same place."
    return {
        "seconds": describe_outage(
            watch, "That is the wait for the next monitor, and then a restart."
        ),
        "moves": Fact("Does the service move?", watch.server not in (None, watch.home), why),
    }


def report_power_cut(watch: Watch) -> Facts:
    """Report the outage after a power cut, and whether two nodes held the address.

    The predicted time counts as an upper bound, because the exercise `gap` asks for one.
    """

    def is_kept(bound: float) -> bool:
        return bool(watch.server) and is_bound_kept(bound, watch.history.longest)

    gap = describe_outage_after_loss(watch)
    return {
        "seconds": replace(gap, why=f"{gap.why} Your time counts as a bound.", accepts=is_kept),
        "twice": _describe_two_holders(watch, "A node without power holds nothing."),
    }


def report_power_on(watch: Watch[str | None]) -> Facts:
    """Report whether the service stayed on `watch.prepared`, the node that served before."""
    why = "Stickiness keeps it there, which spares your users a second outage."
    return {"stays": Fact("Does the service stay?", watch.lab.holder() == watch.prepared, why)}


def report_corosync_killed(watch: Watch) -> Facts:
    """Report the split brain after the first node's corosync has died, as node 2 sees it."""
    places = pacemaker.status(watch.lab.node(2)).resources.get("ClusterIP", ())
    why = "A survivor knows only about the nodes that it hears."
    return {
        "seconds": describe_outage(
            watch, "The old node serves until the new one announces the address."
        ),
        "twice": _describe_two_holders(watch, "Nothing has told the old node to stop."),
        "crm_mon_says": Fact("On how many nodes does the status show it?", len(places), why),
    }


def report_pause(watch: Watch) -> Facts:
    """Report whether two nodes held the address while corosync was paused."""
    return {
        "twice": _describe_two_holders(
            watch, "To the others, a paused corosync looks like a dead one."
        )
    }


def report_end_of_pause(watch: Watch) -> Facts:
    """Report the outage when the paused corosync continues, and whether the cluster healed."""
    healed = bool(watch.server and watch.lab.holder()) and is_whole(watch)
    why = "The node joins again, and the DC asks it what it runs."
    return {
        "seconds": describe_outage(watch, "The cluster stops both copies before it starts one."),
        "heals": Fact("Does the cluster recover by itself?", healed, why),
    }


def report_partition(watch: Watch) -> Facts:
    """Report the outage after the serving node was cut off, its quorum, and who serves now."""
    quorum = bool(corosync.quorate(watch.lab.node(watch.home)))
    side = {None: "nobody", watch.home: "the minority"}.get(watch.server, "the majority")
    return {
        "seconds": describe_outage(
            watch, "The isolated node serves until it notices that it is alone."
        ),
        "lonely_quorum": Fact("Does the isolated node have quorum?", quorum, "It has one vote."),
        "server": Fact("Who serves?", side, "Only a partition with quorum may run resources."),
    }


def report_quorum_lost(watch: Watch) -> Facts:
    """Report what still runs when only the node that served has power."""
    holds = watch.lab.holder() == watch.home
    why = "The address is a resource like any other."
    return {
        "page": _describe_page(watch, "A node without quorum stops its resources."),
        "holds": Fact("Does the last node hold the address?", holds, why),
    }


def report_repeated_crashes(watch: Watch) -> Facts:
    """Report after how many deaths Apache left node 3, and whether the address followed."""
    lab, home = watch.lab, watch.lab.node(3)
    deaths = home.check_output("crm_failcount --query --quiet --resource WebSite").strip()
    place = lab.where("WebSite")
    has_moved = place not in (None, home.name)
    return {
        "moves_at": Fact(
            "After how many deaths does it move?",
            deaths if has_moved else f"more than {deaths}",
            "It moves when its fail count on the node reaches the migration threshold.",
        ),
        "address_too": Fact(
            "Does the address move too?",
            has_moved and lab.holder() == place,
            "Because of the colocation, the address prefers a node where Apache may run.",
        ),
    }


def _report_membership(watch: Watch[dict[int, int]], why: str) -> Facts:
    """Report whether every node stayed a member. `watch.prepared` has the joins before the cell."""
    is_unchanged = token_timeout.count_joins(corosync.cmap(watch.lab.node(1))) == watch.prepared
    return {
        "member": Fact("Has every node stayed a member?", is_unchanged and is_whole(watch), why)
    }


def report_short_pause(watch: Watch[dict[int, int]]) -> Facts:
    """Report whether the long token has forgiven a short pause of corosync."""
    return _report_membership(
        watch, f"The others give a node up after {watch.detection_time:.2f} s."
    )
