"""The experiments of chapter 07. Each begins where the one before it usually leaves the service."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, HalabError, StudentError
from halab.core.timeouts import eventually, stays
from halab.course._leftovers import changed
from halab.drills import until
from halab.drills._experiment import Experiment, Watch, idle, moved, whole
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab

from ..common import partition
from ..common.experiments import Look, remove_cores, serving_on
from ..common.second_run import serving
from . import outcomes, stand_ins, two_node
from .outcomes import Before, look, lost_power

#: The table of the cell that puts the device out of reach.
NO_DEVICE = "netdev halab_fault_device"
#: The seconds of pcmk_delay_base in its cell.
HEAD_START = 15

# -- before a cell ---------------------------------------------------------------------------------


def _on(number: int) -> Callable[[Lab], Before]:
    def prepare(lab: Lab) -> Before:
        serving_on(number)(lab)
        return look(lab)

    return prepare


def _define_stranger(lab: Lab) -> None:
    FenceDevice(lab).define_stranger()
    changed("defined the machine stranger for this cell")


def _before_the_partition(lab: Lab) -> Before:
    serving_on(1)(lab)
    partition.expect(lab.node(1))
    return look(lab)


def _one_device(lab: Lab) -> None:
    serving(lab)
    stand_ins.begin(lab, "two levels")


def _needed_head_start(lab: Lab) -> int:
    return max(HEAD_START, 6 * lab.settings.token // 1000)


def _keep_delays_set_since(lab: Lab) -> None:
    """After a failed undo, the student may have repaired the cluster and chosen another delay."""
    if not stand_ins.under_way(lab):
        first = lab.node(1)
        ours = {f"{first.name}:{seconds}s" for seconds in (HEAD_START, _needed_head_start(lab))}
        two_node._keep_newer_delays(first, ours)


def _make_a_pair(lab: Lab) -> None:
    serving(lab)
    _keep_delays_set_since(lab)
    two_node._put_delays_back(lab.node(1))  # an undo that failed has left them aside
    if stand_ins.begin(lab, "one of two"):
        # Its head start goes with it. A late `join` would remove the student's delays instead.
        lab.node(1).put("", two_node._DELAYS)
    two_node.part(lab)
    changed("stopped the cluster, and given the first two nodes a corosync.conf with `two_node: 1`")


def _require_the_pair(lab: Lab) -> None:
    if not two_node._is_parted(lab.node(1)):
        raise StudentError(
            "this cell needs the cluster of two nodes, but yours has all nodes",
            fix='run the cells of the section "Two nodes" from its beginning',
        )


def _before_the_duel(lab: Lab) -> Before:
    _require_the_pair(lab)
    if mended := partition.undo(lab):  # the cell has run before
        changed(mended)
        eventually(lambda: _pair_is_ready(Watch(lab)), within="election", retry=(StudentError,))
        lab.node(2).close()  # it may have lost its power since we last spoke to it
    first, needed = lab.node(1), _needed_head_start(lab)
    if needed > HEAD_START:
        delay = f"{first.name}:{needed}s"
        first.check_output("crm --wait resource param Fencing set pcmk_delay_base %s", delay)
        changed(f"made the head start {needed} s, because the machines of this lab are slow")
    until.members(first, 1, 2)
    until.idle(first)
    partition.expect(lab.node(2))
    return look(lab)


# -- when it is over -------------------------------------------------------------------------------


def _returned(watch: Watch) -> bool:
    """A machine has lost its power, and is a member again. While it boots, we leave it alone."""
    nodes = [watch.lab.node(name) for name in lost_power(watch)]
    booting = [node for node in nodes if not node.runs("pacemakerd")]
    for node in booting:
        node.close()  # its connection has died without a word
    return bool(nodes) and not booting and whole(watch)


def _timed_return(watch: Watch) -> bool:
    seen, node = outcomes.before(watch), watch.lab.node(3)
    if seen.back_after is None and node.runs("corosync"):
        seen.back_after = watch.elapsed
        node.close()
    return _returned(watch)


def _failed_over(watch: Watch) -> bool:
    return watch.server not in (None, watch.home) and _returned(watch)


def _stuck(watch: Watch) -> bool:
    """The holder stays unclean for longer than a fencing takes."""
    first = watch.lab.node(1)
    return stays(lambda: watch.home in pacemaker.status(first).unclean, samples=8, every=0.5)


def _pair_is_ready(watch: Watch) -> bool:
    online = pacemaker.status(watch.lab.node(1)).online
    return len(online) == 2 and bool(watch.lab.holder()) and idle(watch)


def _loser_is_up(watch: Watch) -> bool:
    losers = outcomes.losers(watch)
    for node in losers:
        node.close()
    return bool(losers) and all(node.runs("pacemakerd") and node.answers for node in losers)


# -- if the student skips the repair ---------------------------------------------------------------


def _reach_the_device(lab: Lab) -> str:
    if not lab.host.run(f"nft delete table {NO_DEVICE}").ok:
        return ""
    # A request that still waits would fence the node in the middle of its repair.
    with suppress(DeadlinePassed, StudentError):
        eventually(lambda: not pacemaker.status(lab.node(1)).unclean, within="daemon")
    lab.node(2).close()
    return "deleted the firewall rule in front of the fence device"


def _end_the_pair(lab: Lab) -> str:
    try:
        if two_node.must_join(lab):
            _keep_delays_set_since(lab)
            _join(lab)
    except HalabError:
        # halab now brings the student's devices back. What stood in for them must end too, or
        # a second try would overwrite a topology that the student has written since.
        with suppress(HalabError):
            if ended := stand_ins.end(lab):
                changed(ended)
        raise
    return stand_ins.end(lab)


def _join(lab: Lab) -> None:
    lab.each(lambda node: node.wait_for_ssh())
    two_node.join(lab)
    until.runs(lab, "WebSite")
    changed("restarted the cluster with all nodes, your corosync.conf, and no delay of ours")
    # The loser's controller can crash if it is stopped while it still starts.
    if removed := remove_cores(lab):
        changed(removed)


_unwatched = partial(Experiment, client=None)
_step = partial(Look, continues=True)
_crash = partial(Experiment, over=_failed_over, undo=remove_cores)


def _killed_already(lab: Lab) -> str:
    """pkill would fail without a word."""
    node = lab.node(2)
    is_dead = node.answers and not node.run("pgrep -x corosync").ok
    return f"corosync on {node.name} is dead already" if is_dead else ""


def _still_off(lab: Lab) -> str:
    return f"{lab[3].name} is still off" if lab[3].state == "shut off" else ""


EXPERIMENTS = {
    "what if": Look(serving_on(1), facts=outcomes.plan),
    "stranger": Look(_define_stranger, facts=outcomes.stranger_refused),
    "other key": _step(facts=outcomes.key_refused),
    "quick restart": _unwatched(_on(1), over=_timed_return, facts=outcomes.quick_restart),
    "new plan": Look(serving_on(1)),
    "your fence": _unwatched(
        _on(1), over=_returned, facts=outcomes.fenced_by_hand, goal=outcomes.really_fenced
    ),
    "since when": _step(done=_still_off),
    "corosync killed": _crash(_on(1), facts=outcomes.killed),
    "corosync paused": _crash(_on(2), facts=outcomes.hung, draws=False),
    # It shares the prediction of the pause.
    "partition": Experiment(
        _before_the_partition,
        over=moved,
        facts=outcomes.cut_off,
        continues=True,
        undo=partition.undo,
    ),
    "reconnect": _step(partition.before_repair, over=whole),
    "device lost": Look(serving_on(2), undone=True, undo=_reach_the_device),
    "no fencing": _crash(
        over=_stuck, facts=outcomes.no_device, continues=True, draws=False, done=_killed_already
    ),
    "device back": _crash(look, facts=outcomes.device_back, continues=True, undone=False),
    # `stand_ins.begin` leaves the note by which halab undoes this one and "one of two".
    "two levels": Look(_one_device, over=idle, undo=stand_ins.end),
    "second level": _step(_on(1), over=_returned, facts=outcomes.second_level, undone=True),
    "lying agent": Look(_one_device),
    "lying device": _step(_one_device, over=idle),
    "lie": _crash(_on(1), over=moved, facts=outcomes.lie, continues=True),
    "real fence": _step(look, over=_returned),
    "one of two": Look(_make_a_pair, facts=outcomes.alone, undo=_end_the_pair),
    "two of two": _step(
        _require_the_pair,
        over=lambda watch: watch.lab.node(1).run("corosync-quorumtool -s").ok,
        facts=outcomes.both,
    ),
    "pair": _step(_require_the_pair, over=_pair_is_ready),
    "head start": _step(_require_the_pair),
    "duel": _step(
        _before_the_duel, over=_loser_is_up, facts=outcomes.duel, undone=True, undo=partition.undo
    ),
    "link back": _step(partition.before_repair, over=_pair_is_ready),
}
