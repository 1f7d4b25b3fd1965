"""The experiments of chapter 14: what halab does around each cell with `--watch`."""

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


def _power_on_both(lab: Lab) -> None:
    power.power_back(lab)
    power.require_empty_nodes(lab)


@contextmanager
def _await_lone_boot(watch: Watch) -> Iterator[None]:
    yield
    watch.measured = power.await_lone_boot(watch.lab[1])


def _report_lone_boot(watch: Watch) -> Facts:
    why = "`wait_for_all` withholds quorum until the node has seen the other node."
    serves = watch.lab.holder() is not None
    return {
        "quorum": Fact("Does it get quorum?", watch.measured, why),
        "page": Fact("Does it start the site?", serves, "Without quorum, a node starts nothing."),
    }


@contextmanager
def _await_both(watch: Watch) -> Iterator[None]:
    yield
    power.power_back(watch.lab)
    pair.wait_until_whole(watch.lab)


# -- the race --------------------------------------------------------------------------------------


def _prepare_race(lab: Lab) -> None:
    _power_on_both(lab)
    pair.wait_for_server(lab)
    partition.expect(lab[2], others=[lab[1].name])


@contextmanager
def _follow_race(watch: Watch) -> Iterator[None]:
    """Follow the race that the cell starts, and keep the fenced nodes in `watch.measured`."""
    assert watch.probe
    pids_before = fence_race.read_machine_runs(watch.lab)
    server = watch.lab[watch.home]
    yield
    fence_race.await_winner(server, pids_before, watch.probe)
    watch.measured = fence_race.list_restarted(pids_before)


def _describe_survival(watch: Watch, why: str) -> Fact:
    fenced = [node.name for node in watch.measured]
    return Fact("Does the serving node survive?", watch.home not in fenced, why)


def _report_lost_race(watch: Watch) -> Facts:
    quorate = any(map(fence_race.has_quorum_after_its_boot, watch.measured))
    why = "After its boot, `wait_for_all` applies again."
    return {
        "server_survives": _describe_survival(
            watch, "The request that reaches the device first wins."
        ),
        "loser_quorate": Fact("Does the loser get quorum?", quorate, why),
    }


def _report_won_race(watch: Watch) -> Facts:
    for node in watch.measured:  # the next cell must not meet a fencing that is still under way
        fence_race.until_started(node)
    why = "The site stays on its node, so it does not restart."
    return {
        "server_survives": _describe_survival(
            watch, "The node that has to wait is fenced before its delay ends."
        ),
        "gap": Fact("Do the clients notice a gap?", watch.history.longest > 1, why),
    }


@contextmanager
def _await_reunion(watch: Watch) -> Iterator[None]:
    for node in pair.members(watch.lab):
        fence_race.until_started(node)
    partition.before_repair(watch.lab)
    yield
    fence_race.bring_back(watch.lab)


# -- the price of the head start -------------------------------------------------------------------


def _serve_on_second_node(lab: Lab) -> None:
    pair.wait_until_whole(lab)
    bring_service_to(lab[2])


def _report_outage(watch: Watch) -> Facts:
    why = "The survivor waits for token and consensus, then for your delay, and then it fences."
    return {"seconds": describe_outage(watch, why)}


def _draw_timeline(lab: Lab, history: History) -> object:
    return figures.timeline(fence_race.keep_members_only(lab, history))


def _draw_race(watch: Watch) -> object:
    """Draw the race without the phases of a failover, which would mark the fencing twice."""
    return _draw_timeline(watch.lab, watch.history)


def _draw_failover(watch: Watch) -> object:
    return _draw_timeline(watch.lab, watch.explain_history())


def _make_race_experiment(facts: Callable[[Watch], Facts]) -> Experiment:
    return Experiment(
        _prepare_race,
        during=_follow_race,
        over=is_over_at_once,
        facts=facts,
        draws=False,
        picture=_draw_race,
        undo=partition.undo,
    )


EXPERIMENTS = {
    "section system": skip_if_done(
        f"grep allow_knet {pair.FILE}", "the file has that section already", 1
    ),
    "key": skip_if_done(f"test -s {fencing.KEY}", "both nodes have their key already", 2),
    "power failure": Look(
        _power_on_both, during=_await_lone_boot, facts=_report_lone_boot, noted=True
    ),
    "power back": Look(
        during=_await_both, skip=lambda lab: find_reason_not_to_start(lab[2]), continues=True
    ),
    "race": _make_race_experiment(facts=_report_lost_race),
    "race with a head start": _make_race_experiment(facts=_report_won_race),
    "reconnect": Look(during=_await_reunion, continues=True),
    "power cut": Experiment(
        _serve_on_second_node,
        over=has_moved,
        facts=_report_outage,
        draws=False,
        picture=_draw_failover,
    ),
}
