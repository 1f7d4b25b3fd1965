"""The experiments of chapter 06: what halab does around each cell with `--watch`.

Each one begins on the node where the one before it usually leaves the service.
"""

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


def _prepare_pause(lab: Lab) -> None:
    """Let the second node serve. Raise StudentError if the split brain is still there.

    halab must not end the split brain itself, because that is the exercise `reunite`.
    """
    first = lab.node(1)
    if first.state == "running" and first.run("systemctl is-failed corosync").ok:
        raise StudentError(
            f"this experiment needs all nodes, but corosync does not run on {first.name}",
            fix='finish the exercise "reunite", and run this cell again',
        )
    serve_on(lab, 2)


def _prepare_partition(lab: Lab) -> None:
    serve_on(lab, 2)
    partition.expect(lab.node(2))


def _triple_the_token(lab: Lab) -> None:
    """Set a token of three times the usual length on every node.

    The cell does not show these commands, because the exercise `token` asks for them.
    """
    prepare_and_find_holder(lab)
    # With `token_coefficient: 0`, chapter 02 accepts a fixed consensus, which would not grow.
    if any(lab.each(lambda node: node.run(NO_CONSENSUS, CONF).ok).values()):
        announce("made your line `consensus:` a comment, so that consensus follows the token")
    token_timeout.set_token(lab, 3 * lab.settings.token)
    announce(f"set `token: {3 * lab.settings.token}` on every node, and reloaded corosync")


def _count_joins(lab: Lab) -> dict[int, int]:
    """Wait for a whole cluster, and return node id -> how often that node has joined."""
    prepare_and_find_holder(lab)
    return token_timeout.count_joins(corosync.cmap(lab.node(1)))


# -- when it is over -------------------------------------------------------------------------------


def _is_serving_again(watch: Watch) -> bool:
    return is_whole(watch) and watch.server is not None and watch.server == watch.lab.holder()


def _has_handed_over(watch: Watch) -> bool:
    """Tell whether another node serves, and is the only one that holds the address."""
    return has_moved(watch) and watch.lab.holder() == watch.server


def _has_stopped(watch: Watch) -> bool:
    return not watch.server and not watch.lab.holder() and is_idle(watch)


def _is_token_circulating(watch: Watch) -> bool:
    return token_timeout.read_token_age(watch.lab.node(1)) < token_timeout.RECENT and is_whole(
        watch
    )


# -- what it has shown -----------------------------------------------------------------------------


def _record_drill(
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
            # `watch.guess` is the student's prediction, and `said` has question -> their answer.
            # If it answers none of this drill's questions, it was meant for another drill.
            is_about_this_drill = bool(facts.keys() & watch.guess.said.keys())
            if goes_on or not facts or is_about_this_drill:
                Ledger(watch.lab).enter(fault, watch.guess, watch.history, goes_on=goes_on)


def _record_ban(watch: Watch) -> Facts:
    return _record_drill(watch, "ban", outcomes.report_planned_move)


def _record_standby(watch: Watch) -> Facts:
    return _record_drill(watch, "standby", outcomes.report_planned_move)


def _record_service_killed(watch: Watch) -> Facts:
    return _record_drill(watch, "service killed", outcomes.report_resource_failure)


def _record_repeated_crashes(watch: Watch) -> Facts:
    return _record_drill(watch, "killed again", outcomes.report_repeated_crashes)


def _record_power_cut(watch: Watch) -> Facts:
    return _record_drill(watch, "power cut", outcomes.report_power_cut)


def _record_corosync_killed(watch: Watch) -> Facts:
    return _record_drill(watch, "corosync killed", outcomes.report_corosync_killed)


def _record_pause(watch: Watch) -> Facts:
    return _record_drill(watch, "corosync paused", outcomes.report_pause)


def _record_end_of_pause(watch: Watch) -> Facts:
    return _record_drill(watch, "corosync paused", outcomes.report_end_of_pause, goes_on=True)


def _record_partition(watch: Watch) -> Facts:
    return _record_drill(watch, "partition 2:1", outcomes.report_partition)


def _record_quorum_lost(watch: Watch) -> Facts:
    return _record_drill(watch, "quorum lost", outcomes.report_quorum_lost)


def _record_quorum_back(watch: Watch) -> Facts:
    """Enter the end of the outage in the ledger. This cell has no facts to compare."""
    if watch.guess:
        Ledger(watch.lab).enter("quorum lost", watch.guess, watch.history, goes_on=True)
    return {}


EXPERIMENTS = {
    "ban": Experiment(prepare_serving_on(1), over=has_moved, facts=_record_ban),
    "your standby": Experiment(
        prepare_serving_on(2),
        over=has_moved,
        facts=_record_standby,
        goal=practices.judge_standby,
        draws=False,
    ),
    "your return": Look(
        practices.has_standby,
        over=is_whole,
        goal=practices.judge_online,
        continues=True,
        noted=True,
    ),
    "your stop": Experiment(
        practices.prepare_restart,
        over=_is_serving_again,
        goal=practices.judge_restart,
        draws=False,
    ),
    "service killed": Experiment(prepare_serving_on(2), facts=_record_service_killed),
    "cleanup": Look(over=is_idle, continues=True),
    "power cut": Experiment(prepare_serving_on(2), over=has_moved, facts=_record_power_cut),
    "power on": Look(Lab.holder, over=is_whole, facts=outcomes.report_power_on, continues=True),
    "what if": Look(prepare_serving_on(1), over=is_idle),
    "corosync killed": Experiment(
        prepare_serving_on(1), over=has_moved, facts=_record_corosync_killed, noted=False
    ),
    "rejoin": Look(over=is_whole, continues=True),
    "corosync paused": Experiment(
        _prepare_pause, over=has_moved, facts=_record_pause, undo=remove_cores
    ),
    "corosync goes on": Experiment(
        over=_is_serving_again, facts=_record_end_of_pause, continues=True, noted=False
    ),
    "partition": Experiment(
        _prepare_partition, over=_has_handed_over, facts=_record_partition, undo=partition.undo
    ),
    "reconnect": Look(partition.before_repair, over=is_whole, continues=True),
    "quorum lost": Experiment(prepare_serving_on(1), over=_has_stopped, facts=_record_quorum_lost),
    "quorum back": Experiment(
        over=_is_serving_again, facts=_record_quorum_back, continues=True, noted=False, draws=False
    ),
    "killed once": Experiment(prepare_serving_on(3), over=has_recovered, draws=False),
    "killed again": Experiment(facts=_record_repeated_crashes, continues=True, draws=False),
    "long token": Look(_triple_the_token, over=is_idle),
    "short pause": Look(
        _count_joins, over=_is_token_circulating, facts=outcomes.report_short_pause, noted=True
    ),
}
