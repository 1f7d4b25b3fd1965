"""The experiments of chapter 14."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from halab.cluster import fencing
from halab.drills.history import History
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment
from halab.experiments.watch import Watch, has_moved, is_over_at_once
from halab.lab.lab import Lab
lazy from halab.desk import figures

from ..common import pair, partition
from ..common.experiments import (
    Look,
    bring_service_to,
    describe_outage,
    find_reason_not_to_start,
    skip_if_done,
)
from . import fence_race, power

Facts = dict[str, Fact]

# -- a cold start with one node --------------------------------------------------------------------


def _both_on(lab: Lab) -> None:
    power.power_back(lab)
    power.require_empty_nodes(lab)


@contextmanager
def _alone(watch: Watch) -> Iterator[None]:
    yield
    watch.measured = power.boots_alone(watch.lab[1])


def _waits(watch: Watch) -> Facts:
    quorum = "`wait_for_all` withholds quorum until the node has seen the other node."
    serves = watch.lab.holder() is not None
    return {
        "quorum": Fact("Does it get quorum?", watch.measured, quorum),
        "page": Fact("Does it start the site?", serves, "Without quorum, a node starts nothing."),
    }


@contextmanager
def _both_back(watch: Watch) -> Iterator[None]:
    yield
    power.power_back(watch.lab)
    pair.wait_until_whole(watch.lab)


# -- the race --------------------------------------------------------------------------------------


def _before_a_race(lab: Lab) -> None:
    _both_on(lab)
    pair.wait_for_server(lab)
    partition.expect(lab[2], others=[lab[1].name])


@contextmanager
def _racing(watch: Watch) -> Iterator[None]:
    assert watch.probe
    machines = fence_race.machines_of(watch.lab)
    server = watch.lab[watch.home]
    yield
    fence_race.await_winner(server, machines, watch.probe)
    watch.measured = fence_race.restarted(machines)


def _survives(watch: Watch, why: str) -> Fact:
    fenced = [node.name for node in watch.measured]
    return Fact("Does the serving node survive?", watch.home not in fenced, why)


def _lost_race(watch: Watch) -> Facts:
    quorate = any(map(fence_race.has_quorum_after_its_boot, watch.measured))
    why = "After its boot, `wait_for_all` applies again."
    return {
        "server_survives": _survives(watch, "The request that reaches the device first wins."),
        "loser_quorate": Fact("Does the loser get quorum?", quorate, why),
    }


def _won_race(watch: Watch) -> Facts:
    for node in watch.measured:  # the next cell must not meet a fencing that is still under way
        fence_race.until_started(node)
    why = "The site stays on its node, so it does not restart."
    return {
        "server_survives": _survives(
            watch, "The node that has to wait is fenced before its delay ends."
        ),
        "gap": Fact("Do the clients notice a gap?", watch.history.longest > 1, why),
    }


@contextmanager
def _mended(watch: Watch) -> Iterator[None]:
    for node in pair.members(watch.lab):
        fence_race.until_started(node)
    partition.before_repair(watch.lab)
    yield
    fence_race.bring_back(watch.lab)


# -- the price of the head start -------------------------------------------------------------------


def _on_the_second(lab: Lab) -> None:
    pair.wait_until_whole(lab)
    bring_service_to(lab[2])


def _price(watch: Watch) -> Facts:
    why = "The survivor waits for token and consensus, then for your delay, and then it fences."
    return {"seconds": describe_outage(watch, why)}


def _timeline(lab: Lab, history: History) -> object:
    return figures.timeline(fence_race.of_members(lab, history))


def _drawn_race(watch: Watch) -> object:
    """Without the phases of a failover, which would mark the fencing a second time."""
    return _timeline(watch.lab, watch.history)


def _drawn_failover(watch: Watch) -> object:
    return _timeline(watch.lab, watch.explain_history())


def _race(facts: Callable[[Watch], Facts]) -> Experiment:
    return Experiment(
        _before_a_race,
        during=_racing,
        over=is_over_at_once,
        facts=facts,
        draws=False,
        picture=_drawn_race,
        undo=partition.undo,
    )


EXPERIMENTS = {
    "section system": skip_if_done(
        f"grep allow_knet {pair.FILE}", "the file has that section already", 1
    ),
    "key": skip_if_done(f"test -s {fencing.KEY}", "both nodes have their key already", 2),
    "power failure": Look(_both_on, during=_alone, facts=_waits, noted=True),
    "power back": Look(
        during=_both_back, skip=lambda lab: find_reason_not_to_start(lab[2]), continues=True
    ),
    "race": _race(facts=_lost_race),
    "race with a head start": _race(facts=_won_race),
    "reconnect": Look(during=_mended, continues=True),
    "power cut": Experiment(
        _on_the_second,
        over=has_moved,
        facts=_price,
        draws=False,
        picture=_drawn_failover,
    ),
}
