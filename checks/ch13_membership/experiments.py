"""The experiments of chapter 13.

Only the last leaves a note for the undo. An earlier one would bring a retired
node back.
"""

from halab.cluster import corosync, pacemaker
from halab.core.timeouts import eventually
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import partition
from ..common.crash_test import wait_for
from ..common.experiments import Look, bring_service_to, delete_rules, skip_if_done
from .membership import members, missing, until_whole


def links(node: Node) -> int:
    """How many connected links this node has to the worst connected other member."""
    known = corosync.parse_links(corosync.cmap(node, "stats"))
    own = int(corosync.cmap(node).get("runtime.votequorum.this_node_id", 0))
    others = [number for number in corosync.joined(node) if number != own]
    connected_peers = [peer for (peer, _link), is_connected in known.items() if is_connected]
    return min((connected_peers.count(number) for number in others), default=0)


def status_complains(node: Node) -> bool:
    """Whether crm_mon shows a failure, or a node that is not ready."""
    status = pacemaker.status(node)
    return bool(status.failures) or status.ready != status.known


def _reconnect(lab: Lab) -> None:
    if what := delete_rules(lab):
        announce(what)
        wait_for(lambda: links(lab[1]) > 1, "membership")


def _before_the_cut(lab: Lab) -> int | None:
    _reconnect(lab)
    eventually(lambda: links(lab[2]) > 1, within="membership", what="both links are connected")
    return lab.hypervisor.pid(lab[2].name)


def _would_be_missed(watch: Watch) -> bool:
    return watch.elapsed > watch.detection_time + 3


def _has_both_links(watch: Watch) -> bool:
    return links(watch.lab[1]) > 1


def _after_the_cut(watch: Watch[int | None]) -> dict[str, Fact]:
    lab = watch.lab
    fenced = lab.hypervisor.pid(lab[2].name) != watch.prepared
    why = "Pacemaker hears of members, but not of links."
    return {
        "fenced": Fact("Is the node fenced?", fenced, "One link is enough to stay a member."),
        "shown": Fact("Does crm_mon show a problem?", status_complains(lab[1]), why),
    }


def _before_the_split(lab: Lab) -> list[int | None]:
    until_whole(lab)
    bring_service_to(lab[3])
    # Link 1 has the next port (corosync.conf(5), mcastport).
    partition.expect(lab[3], ("5405", "5406"), others=[lab[1].name])
    return _machines(lab)


def _machines(lab: Lab) -> list[int | None]:
    return [lab.hypervisor.pid(node.name) for node in members(lab)]


def _one_survives(watch: Watch[list[int | None]]) -> bool:
    """One member was fenced, and the other one serves."""
    machines = zip(members(watch.lab), watch.prepared, _machines(watch.lab), strict=True)
    left = [node.name for node, before, now in machines if before == now]
    if left != [watch.server]:
        return False
    watch.lab.close()
    return True


def _after_the_split(watch: Watch) -> dict[str, Fact]:
    most = max(len(seen.holders) for seen in watch.history.observations)
    winner = "Only the side with the device's vote has quorum, and the tie breaker chooses it."
    fences = "The winner starts the site only after it has fenced the other member."
    return {
        "survivor": Fact("Which node serves afterwards?", watch.server or "none", winner),
        "holders": Fact("How many nodes hold the address at most?", most, fences),
    }


def _rejoined(watch: Watch) -> bool:
    return not missing(watch.lab) and pacemaker.idle(watch.lab[1])


EXPERIMENTS = {
    "second address": skip_if_done(
        "grep eth0:1 /etc/network/interfaces && ifup eth0:1", "each node has that address already"
    ),
    "link 0 fails": Look(_before_the_cut, over=_would_be_missed, facts=_after_the_cut, patience=60),
    "link 0 is back": Look(over=_has_both_links, patience=30),
    "both links": Look(_reconnect),
    "split": Experiment(
        _before_the_split, over=_one_survives, facts=_after_the_split, undo=partition.undo
    ),
    "reconnect": Look(partition.before_repair, over=_rejoined, continues=True, patience=60),
}
