"""The experiments of chapter 06. Each begins where the one before it usually leaves the service."""

from collections.abc import Callable
from functools import partial

from halab.cluster import corosync
from halab.core.errors import StudentError
from halab.course._leftovers import changed
from halab.drills._experiment import Experiment, Watch, idle, moved, recovered, whole
from halab.drills.node_repair import APACHE, BACKUP, CONF
from halab.lab.lab import Lab

from ..common import partition
from ..common.experiments import remove_cores, serving_on
from ..common.second_run import serving
from . import outcomes, practices, token_timeout
from .ledger import Ledger
from .outcomes import Facts

#: The table of the cell that loses packets, and for how many seconds we watch its effect.
LOSSY, LOSSY_FOR = "netdev halab_fault_loss", 5


def _entered(
    fault: str, facts: Callable[[Watch], Facts], *, goes_on: bool = False
) -> Callable[[Watch], Facts]:
    """These facts, and a row in the ledger if the student has made a prediction."""

    def enter(watch: Watch) -> Facts:
        if watch.guess:
            Ledger(watch.lab).enter(fault, watch.guess, watch.history, goes_on=goes_on)
        return facts(watch)

    return enter


# -- before a cell ---------------------------------------------------------------------------------


def _before_the_pause(lab: Lab) -> None:
    """Ending the split brain is the exercise `reunite`, so halab must not do it."""
    old = lab.node(1)
    if old.state == "running" and old.run("systemctl is-failed corosync").ok:
        raise StudentError(
            f"this experiment needs all nodes, but corosync does not run on {old.name}",
            fix='finish the exercise "reunite", and run this cell again',
        )
    serving_on(2)(lab)


def _before_the_partition(lab: Lab) -> None:
    serving_on(2)(lab)
    partition.expect(lab.node(2))


def _triple_the_token(lab: Lab) -> None:
    """The cell does not show these commands, because the exercise `token` asks for them."""
    serving(lab)
    # With `token_coefficient: 0`, chapter 02 accepts a fixed consensus. It would not follow.
    lab.each(lambda node: node.check_output(r"sed -i '/^\s*consensus:/d' %s", CONF))
    token_timeout.set_token(lab, 3 * lab.settings.token)
    changed(f"set `token: {3 * lab.settings.token}` on every node, and reloaded corosync")


def _joins(lab: Lab) -> dict[int, int]:
    serving(lab)
    return token_timeout.joins(corosync.cmap(lab.node(1)))


# -- when it is over -------------------------------------------------------------------------------


def _serves_again(watch: Watch) -> bool:
    return whole(watch) and watch.server is not None and watch.server == watch.lab.holder()


def _handed_over(watch: Watch) -> bool:
    return moved(watch) and watch.lab.holder() == watch.server


def _stopped(watch: Watch) -> bool:
    return not watch.server and not watch.lab.holder() and idle(watch)


def _token_circulates(watch: Watch) -> bool:
    return token_timeout.since_token(watch.lab.node(1)) < token_timeout.RECENT and whole(watch)


# -- if the student skips the repair ---------------------------------------------------------------


def _put_the_file_back(lab: Lab) -> str:
    node = lab.node(2)
    was_away = node.run("mv %s %s", APACHE + BACKUP, APACHE).ok
    return f"put {APACHE} back on {node.name}" if was_away else ""


def _end_the_loss(lab: Lab) -> str:
    was_there = lab.host.run(f"nft delete table {LOSSY}").ok
    return "deleted the firewall rule that loses packets" if was_there else ""


_unwatched = partial(Experiment, client=None, over=idle)
_repair = partial(Experiment, client=None, over=whole, continues=True, undone=False)
_comeback = partial(Experiment, over=_serves_again, continues=True, undone=False)
EXPERIMENTS = {
    "ban": Experiment(serving_on(1), over=moved, facts=_entered("ban", outcomes.planned)),
    "your standby": Experiment(
        serving_on(2),
        over=moved,
        facts=_entered("standby", outcomes.planned),
        goal=practices.in_standby,
        draws=False,
    ),
    "your return": _repair(practices.has_standby, goal=practices.online_again, undone=True),
    "your stop": Experiment(
        practices.before_the_stop,
        over=_serves_again,
        goal=practices.restarted_cleanly,
        draws=False,
        units=("apache2",),
    ),
    "service killed": Experiment(
        serving_on(2), facts=_entered("service killed", outcomes.resource_failed)
    ),
    "address removed": Experiment(
        serving_on(2), facts=_entered("address removed", outcomes.resource_failed), draws=False
    ),
    "cleanup": _repair(over=idle),
    "power cut": Experiment(
        serving_on(2), over=moved, facts=_entered("power cut", outcomes.power_cut)
    ),
    "power on": _repair(Lab.holder, facts=outcomes.power_on),
    "what if": _unwatched(serving_on(1), undone=False),
    "corosync killed": Experiment(
        serving_on(1),
        over=moved,
        facts=_entered("corosync killed", outcomes.corosync_killed),
        undone=False,
    ),
    "rejoin": _repair(),
    "corosync paused": Experiment(
        _before_the_pause,
        over=moved,
        facts=_entered("corosync paused", outcomes.paused),
        undo=remove_cores,
    ),
    "corosync goes on": _comeback(
        facts=_entered("corosync paused", outcomes.resumed, goes_on=True)
    ),
    "partition": Experiment(
        _before_the_partition,
        over=_handed_over,
        facts=_entered("partition 2:1", outcomes.partitioned),
        undo=partition.undo,
    ),
    "reconnect": _repair(partition.before_repair),
    "quorum lost": Experiment(
        serving_on(1), over=_stopped, facts=_entered("quorum lost", outcomes.quorum_lost)
    ),
    "quorum back": _comeback(
        facts=_entered("quorum lost", lambda _: {}, goes_on=True), draws=False
    ),
    "file lost": _unwatched(serving_on(1), undo=_put_the_file_back),
    "double failure": Experiment(
        over=moved, facts=_entered("double failure", outcomes.double_failure), continues=True
    ),
    "killed once": Experiment(serving_on(3), over=recovered, draws=False),
    "killed again": Experiment(
        facts=_entered("killed again", outcomes.killed_again), continues=True, draws=False
    ),
    "long token": _unwatched(_triple_the_token, undone=False),
    "short pause": _unwatched(_joins, over=_token_circulates, facts=outcomes.short_pause),
    "second power cut": Experiment(serving_on(1), over=moved, facts=outcomes.slow_failover),
    "bad network": _unwatched(
        _joins,
        over=lambda watch: watch.elapsed > LOSSY_FOR and whole(watch),
        facts=outcomes.bad_network,
        undo=_end_the_loss,
    ),
}
