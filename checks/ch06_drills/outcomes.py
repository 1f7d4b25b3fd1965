"""What each drill of chapter 06 has shown: the true answers to its prediction, with reasons."""

from dataclasses import replace

from halab.cluster import corosync, pacemaker
from halab.drills.prediction_rules import is_bound_kept
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch, is_whole

from ..common.experiments import describe_outage, describe_outage_after_loss
from . import token_timeout

Facts = dict[str, Fact]


def _twice(watch: Watch, why: str) -> Fact:
    return Fact("Do two nodes hold the address at once?", bool(watch.history.doubles), why)


def page(watch: Watch, why: str) -> Fact:
    """Whether the client gets the page at the end."""
    return Fact("Is there a page?", bool(watch.server), why)


def planned(watch: Watch) -> Facts:
    """After a ban or a standby."""
    return {
        "seconds": describe_outage(watch, "A planned change costs only the stops and the starts."),
        "twice": _twice(watch, "The cluster waits for each stop before it starts anything."),
    }


def resource_failed(watch: Watch) -> Facts:
    """After the end of Apache or of the address."""
    why = "The node is healthy, so the first remedy is another start in the same place."
    return {
        "seconds": describe_outage(
            watch, "That is the wait for the next monitor, and then a restart."
        ),
        "moves": Fact("Does the service move?", watch.server not in (None, watch.home), why),
    }


def power_cut(watch: Watch) -> Facts:
    """Here the predicted time is a bound, because the exercise `gap` asks for one."""

    def is_kept(bound: float) -> bool:
        return bool(watch.server) and is_bound_kept(bound, watch.history.longest)

    gap = describe_outage_after_loss(watch)
    return {
        "seconds": replace(gap, why=f"{gap.why} Your time counts as a bound.", accepts=is_kept),
        "twice": _twice(watch, "A node without power holds nothing."),
    }


def power_on(watch: Watch[str | None]) -> Facts:
    """`prepared` is the node that served before."""
    why = "Stickiness keeps it there, which spares your users a second outage."
    return {"stays": Fact("Does the service stay?", watch.lab.holder() == watch.prepared, why)}


def corosync_killed(watch: Watch) -> Facts:
    """The second node is a survivor."""
    places = pacemaker.status(watch.lab.node(2)).resources.get("ClusterIP", ())
    why = "A survivor knows only about the nodes that it hears."
    return {
        "seconds": describe_outage(
            watch, "The old node serves until the new one announces the address."
        ),
        "twice": _twice(watch, "Nothing has told the old node to stop."),
        "crm_mon_says": Fact("On how many nodes does the status show it?", len(places), why),
    }


def paused(watch: Watch) -> Facts:
    """While corosync stands still."""
    return {"twice": _twice(watch, "To the others, a paused corosync looks like a dead one.")}


def resumed(watch: Watch) -> Facts:
    """After corosync has gone on."""
    healed = bool(watch.server and watch.lab.holder()) and is_whole(watch)
    why = "The node joins again, and the DC asks it what it runs."
    return {
        "seconds": describe_outage(watch, "The cluster stops both copies before it starts one."),
        "heals": Fact("Does the cluster recover by itself?", healed, why),
    }


def partitioned(watch: Watch) -> Facts:
    """The node that served is cut off."""
    quorum = bool(corosync.quorate(watch.lab.node(watch.home)))
    side = {None: "nobody", watch.home: "the minority"}.get(watch.server, "the majority")
    return {
        "seconds": describe_outage(
            watch, "The isolated node serves until it notices that it is alone."
        ),
        "lonely_quorum": Fact("Does the isolated node have quorum?", quorum, "It has one vote."),
        "server": Fact("Who serves?", side, "Only a partition with quorum may run resources."),
    }


def quorum_lost(watch: Watch) -> Facts:
    """Only the node that served has power."""
    holds = watch.lab.holder() == watch.home
    why = "The address is a resource like any other."
    return {
        "page": page(watch, "A node without quorum stops its resources."),
        "holds": Fact("Does the last node hold the address?", holds, why),
    }


def killed_again(watch: Watch) -> Facts:
    """The deaths began on the third node."""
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


def stayed(watch: Watch[dict[int, int]], why: str) -> Facts:
    """`prepared` has how often each node had joined before the cell."""
    same = token_timeout.joins(corosync.cmap(watch.lab.node(1))) == watch.prepared
    return {"member": Fact("Has every node stayed a member?", same and is_whole(watch), why)}


def short_pause(watch: Watch[dict[int, int]]) -> Facts:
    """After a pause that the long token should forgive."""
    return stayed(watch, f"The others give a node up after {watch.detection_time:.2f} s.")
