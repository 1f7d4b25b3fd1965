"""The experiments of chapter 06. Each begins where the one before it usually leaves the service."""

from collections.abc import Callable

from halab.cluster import corosync
from halab.core.errors import StudentError
from halab.drills.node_repair import CONF
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch, has_moved, has_recovered, is_idle, is_whole
from halab.lab.lab import Lab

from ..common import partition
from ..common.experiments import Look, prepare_serving_on, remove_cores, serve_on
from ..common.starting_state import prepare_and_find_holder
from . import outcomes, practices, token_timeout
from .ledger import Ledger
from .outcomes import Facts

#: Turns a fixed consensus into a comment, and fails if the file has none.
NO_CONSENSUS = r"f=%s; grep -q '^\s*consensus\s*:' $f && sed -i 's/^\s*consensus\s*:/#&/' $f"


# -- before a cell ---------------------------------------------------------------------------------


def _before_the_pause(lab: Lab) -> None:
    """Ending the split brain is the exercise `reunite`, so halab must not do it."""
    old = lab.node(1)
    if old.state == "running" and old.run("systemctl is-failed corosync").ok:
        raise StudentError(
            f"this experiment needs all nodes, but corosync does not run on {old.name}",
            fix='finish the exercise "reunite", and run this cell again',
        )
    serve_on(lab, 2)


def _before_the_partition(lab: Lab) -> None:
    serve_on(lab, 2)
    partition.expect(lab.node(2))


def _triple_the_token(lab: Lab) -> None:
    """The cell does not show these commands, because the exercise `token` asks for them."""
    prepare_and_find_holder(lab)
    # With `token_coefficient: 0`, chapter 02 accepts a fixed consensus. It would not follow.
    if any(lab.each(lambda node: node.run(NO_CONSENSUS, CONF).ok).values()):
        announce("made your line `consensus:` a comment, so that consensus follows the token")
    token_timeout.set_token(lab, 3 * lab.settings.token)
    announce(f"set `token: {3 * lab.settings.token}` on every node, and reloaded corosync")


def joins(lab: Lab) -> dict[int, int]:
    """How often each node has joined, once the cluster is whole."""
    prepare_and_find_holder(lab)
    return token_timeout.joins(corosync.cmap(lab.node(1)))


# -- when it is over -------------------------------------------------------------------------------


def _serves_again(watch: Watch) -> bool:
    return is_whole(watch) and watch.server is not None and watch.server == watch.lab.holder()


def _handed_over(watch: Watch) -> bool:
    return has_moved(watch) and watch.lab.holder() == watch.server


def _stopped(watch: Watch) -> bool:
    return not watch.server and not watch.lab.holder() and is_idle(watch)


def _token_circulates(watch: Watch) -> bool:
    return token_timeout.since_token(watch.lab.node(1)) < token_timeout.RECENT and is_whole(watch)


# -- what it has shown -----------------------------------------------------------------------------


def _entered(
    watch: Watch, fault: str, find_facts: Callable[[Watch], Facts], *, goes_on: bool = False
) -> Facts:
    """Return `find_facts(watch)`, and enter the drill in the ledger if the student predicted it.

    With `goes_on`, the cell is the second part of the drill `fault`.
    """
    facts: Facts = {}
    try:
        facts = find_facts(watch)
        return facts
    finally:  # the drill counts, even if a node could not be asked afterwards
        if watch.guess:
            is_about_this_drill = bool(facts.keys() & watch.guess.said.keys())
            if goes_on or not facts or is_about_this_drill:
                Ledger(watch.lab).enter(fault, watch.guess, watch.history, goes_on=goes_on)


def _banned(watch: Watch) -> Facts:
    return _entered(watch, "ban", outcomes.planned)


def _in_standby(watch: Watch) -> Facts:
    return _entered(watch, "standby", outcomes.planned)


def _service_killed(watch: Watch) -> Facts:
    return _entered(watch, "service killed", outcomes.resource_failed)


def _killed_again(watch: Watch) -> Facts:
    return _entered(watch, "killed again", outcomes.killed_again)


def _power_cut(watch: Watch) -> Facts:
    return _entered(watch, "power cut", outcomes.power_cut)


def _corosync_killed(watch: Watch) -> Facts:
    return _entered(watch, "corosync killed", outcomes.corosync_killed)


def _paused(watch: Watch) -> Facts:
    return _entered(watch, "corosync paused", outcomes.paused)


def _resumed(watch: Watch) -> Facts:
    return _entered(watch, "corosync paused", outcomes.resumed, goes_on=True)


def _partitioned(watch: Watch) -> Facts:
    return _entered(watch, "partition 2:1", outcomes.partitioned)


def _quorum_lost(watch: Watch) -> Facts:
    return _entered(watch, "quorum lost", outcomes.quorum_lost)


def _quorum_back(watch: Watch) -> Facts:
    """There is nothing to compare, but the ledger learns when the outage has ended."""
    if watch.guess:
        Ledger(watch.lab).enter("quorum lost", watch.guess, watch.history, goes_on=True)
    return {}


EXPERIMENTS = {
    "ban": Experiment(prepare_serving_on(1), over=has_moved, facts=_banned),
    "your standby": Experiment(
        prepare_serving_on(2),
        over=has_moved,
        facts=_in_standby,
        goal=practices.in_standby,
        draws=False,
    ),
    "your return": Look(
        practices.has_standby,
        over=is_whole,
        goal=practices.online_again,
        continues=True,
        noted=True,
    ),
    "your stop": Experiment(
        practices.before_the_stop,
        over=_serves_again,
        goal=practices.restarted_cleanly,
        draws=False,
    ),
    "service killed": Experiment(prepare_serving_on(2), facts=_service_killed),
    "cleanup": Look(over=is_idle, continues=True),
    "power cut": Experiment(prepare_serving_on(2), over=has_moved, facts=_power_cut),
    "power on": Look(Lab.holder, over=is_whole, facts=outcomes.power_on, continues=True),
    "what if": Look(prepare_serving_on(1), over=is_idle),
    "corosync killed": Experiment(
        prepare_serving_on(1), over=has_moved, facts=_corosync_killed, noted=False
    ),
    "rejoin": Look(over=is_whole, continues=True),
    "corosync paused": Experiment(
        _before_the_pause, over=has_moved, facts=_paused, undo=remove_cores
    ),
    "corosync goes on": Experiment(over=_serves_again, facts=_resumed, continues=True, noted=False),
    "partition": Experiment(
        _before_the_partition, over=_handed_over, facts=_partitioned, undo=partition.undo
    ),
    "reconnect": Look(partition.before_repair, over=is_whole, continues=True),
    "quorum lost": Experiment(prepare_serving_on(1), over=_stopped, facts=_quorum_lost),
    "quorum back": Experiment(
        over=_serves_again, facts=_quorum_back, continues=True, noted=False, draws=False
    ),
    "killed once": Experiment(prepare_serving_on(3), over=has_recovered, draws=False),
    "killed again": Experiment(facts=_killed_again, continues=True, draws=False),
    "long token": Look(_triple_the_token, over=is_idle),
    "short pause": Look(joins, over=_token_circulates, facts=outcomes.short_pause, noted=True),
}
