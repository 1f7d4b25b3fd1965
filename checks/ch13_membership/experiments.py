"""The experiments of chapter 13: what halab does around each cell with `--watch`.

halab undoes only the split by itself. Undoing an earlier one would bring a retired node back.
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


def count_links(node: Node) -> int:
    """Return how many connected links this node has to the worst connected other member."""
    link_states = corosync.parse_links(corosync.cmap(node, "stats"))
    own_id = int(corosync.cmap(node).get("runtime.votequorum.this_node_id", 0))
    others = [number for number in corosync.joined(node) if number != own_id]
    connected_peers = [peer for (peer, _link), is_connected in link_states.items() if is_connected]
    return min((connected_peers.count(number) for number in others), default=0)


def _does_status_complain(node: Node) -> bool:
    """Tell whether crm_mon shows a failure, or a node that is not ready."""
    status = pacemaker.status(node)
    return bool(status.failures) or status.ready != status.known


def _reconnect(lab: Lab) -> None:
    if action := delete_rules(lab):
        announce(action)
        wait_for(lambda: count_links(lab[1]) > 1, "membership")


def _prepare_link_cut(lab: Lab) -> int | None:
    """Wait for both links, and return a number that changes when node 2's machine restarts."""
    _reconnect(lab)
    eventually(
        lambda: count_links(lab[2]) > 1, within="membership", what="both links are connected"
    )
    return lab.hypervisor.pid(lab[2].name)


def _has_detection_time_passed(watch: Watch) -> bool:
    return watch.elapsed > watch.detection_time + 3


def _has_both_links(watch: Watch) -> bool:
    return count_links(watch.lab[1]) > 1


def _report_link_cut(watch: Watch[int | None]) -> dict[str, Fact]:
    lab = watch.lab
    fenced = lab.hypervisor.pid(lab[2].name) != watch.prepared
    why = "Pacemaker hears of members, but not of links."
    return {
        "fenced": Fact("Is the node fenced?", fenced, "One link is enough to stay a member."),
        "shown": Fact("Does crm_mon show a problem?", _does_status_complain(lab[1]), why),
    }


def _prepare_split(lab: Lab) -> list[int | None]:
    until_whole(lab)
    bring_service_to(lab[3])
    # Link 1 has the next port (corosync.conf(5), mcastport).
    partition.expect(lab[3], ("5405", "5406"), others=[lab[1].name])
    return _read_machine_runs(lab)


def _read_machine_runs(lab: Lab) -> list[int | None]:
    """Return a value for each member's machine that changes when the machine restarts."""
    return [lab.hypervisor.pid(node.name) for node in members(lab)]


def _has_one_survived(watch: Watch[list[int | None]]) -> bool:
    """Tell whether one member was fenced, and the other one serves."""
    pids = zip(members(watch.lab), watch.prepared, _read_machine_runs(watch.lab), strict=True)
    survivors = [node.name for node, old_pid, pid in pids if old_pid == pid]
    if survivors != [watch.server]:
        return False
    watch.lab.close()
    return True


def _report_split(watch: Watch) -> dict[str, Fact]:
    most = max(len(observation.holders) for observation in watch.history.observations)
    why_survivor = (
        "Only the side with the device's vote has quorum, and the tie breaker chooses it."
    )
    why_holders = "The winner starts the site only after it has fenced the other member."
    return {
        "survivor": Fact("Which node serves afterwards?", watch.server or "none", why_survivor),
        "holders": Fact("How many nodes hold the address at most?", most, why_holders),
    }


def _has_rejoined(watch: Watch) -> bool:
    return not missing(watch.lab) and pacemaker.idle(watch.lab[1])


EXPERIMENTS = {
    "second address": skip_if_done(
        "grep eth0:1 /etc/network/interfaces && ifup eth0:1", "each node has that address already"
    ),
    "link 0 fails": Look(
        _prepare_link_cut, over=_has_detection_time_passed, facts=_report_link_cut, patience=60
    ),
    "link 0 is back": Look(over=_has_both_links, patience=30),
    "both links": Look(_reconnect),
    "split": Experiment(
        _prepare_split, over=_has_one_survived, facts=_report_split, undo=partition.undo
    ),
    "reconnect": Look(partition.before_repair, over=_has_rejoined, continues=True, patience=60),
}
