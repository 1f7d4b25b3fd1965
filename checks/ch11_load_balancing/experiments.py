"""The experiments of chapter 11: what halab does around each cell with `--watch`."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from halab.core.timeouts import WAITS
from halab.desk.picture import Picture
from halab.drills.probe import Probe
from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment
from halab.experiments.undo import undo_experiments
from halab.experiments.watch import Series, Watch
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import partition
from ..common.crash_test import wait_for
from ..common.experiments import Look, delete_rules, power_on, skip_if_done
from . import two_addresses
from .back_ends import PATIENCE, Requests, draw_requests, missing, until_balanced
from .two_addresses import move_both_to_one_node, until_whole, vrrp_holder

Facts = dict[str, Fact]
DRILLS = Series[Requests]("drills")
SOCKET = "socat stdio /run/haproxy/admin.sock"


def before_try(lab: Lab, exercise: str) -> None:
    """Undo what an interrupted experiment has left, so that it cannot fail a right answer."""
    undo_experiments(lab)


# -- back ends that restart ------------------------------------------------------------------------


@contextmanager
def _send_requests(title: str, watch: Watch) -> Iterator[None]:
    """Send requests during the cell, and keep them under `title` for the picture."""
    with Probe(watch.lab, timeout=PATIENCE) as probe:
        probe.mark("first stop")
        yield
        until_balanced(watch.lab)
    watch.measured = requests = Requests.from_history(probe.history)
    DRILLS.add(watch, title, requests)


def _report_failed_requests(watch: Watch) -> Facts:
    why = "HAProxy uses a stopped back end until its health checks have failed."
    return {"fails": Fact("Does any request fail?", watch.measured.failed > 0, why)}


def _draw_restarts(watch: Watch) -> Picture:
    return draw_requests(DRILLS.results(watch))


def _lift_bans(lab: Lab) -> str:
    """Delete the bans of WebClone, and return what was done.

    If the kernel dies in the cell's loop, it leaves a ban that halab has not recorded for undoing.
    """
    bans = "//rsc_location[starts-with(@id, 'cli-ban-WebClone-on-')]"
    if not lab[1].run("cibadmin --query --xpath %s", bans).ok:
        return ""
    lab[1].check_output("cibadmin --delete-all --force --xpath %s", bans)
    return "lifted the ban of WebClone"


def _is_balanced(watch: Watch) -> bool:
    return not missing(watch.lab)


def _end_drain(lab: Lab) -> str:
    """End the drain of the third node in each HAProxy, and return what was done.

    A drain exists only in the running HAProxy, so restoring the cluster's configuration misses it.
    """
    server = lab[3].name
    end_drain = f"""echo show stat | {SOCKET} | grep -q ^web,%s,.*,DRAIN &&
        echo set server web/%s state ready | {SOCKET}"""
    ended = lab.each(lambda node: node.answers and node.run(end_drain, server, server).ok)
    return f"ended the drain of {server}" if any(ended.values()) else ""


# -- two addresses ---------------------------------------------------------------------------------


@contextmanager
def _probe_both_addresses(watch: Watch[Node]) -> Iterator[dict[str, Probe]]:
    """Watch both addresses during the cell, whose `$HOLDER` is the node that has both."""
    watch.variables["HOLDER"] = watch.prepared.name
    with two_addresses.probe_both(watch.lab) as probes:
        yield probes
    watch.measured = {name: probe.history for name, probe in probes.items()}


def _await_move(watch: Watch) -> None:
    not_moved = (None, watch.variables["HOLDER"])
    wait_for(lambda: watch.lab.holder() not in not_moved, WAITS["failover"])


@contextmanager
def _measure_power_cut(watch: Watch[Node]) -> Iterator[None]:
    with _probe_both_addresses(watch) as probes:
        yield
        watch.lab.close()
        _await_move(watch)
        wait_for(lambda: all(probe.now for probe in probes.values()), "resource", every=0.1)
    gap = watch.measured["pacemaker"].longest
    watch.failover = (watch.variables["HOLDER"], watch.lab.holder(), gap)


@contextmanager
def _measure_partition(watch: Watch[Node]) -> Iterator[None]:
    with _probe_both_addresses(watch):
        yield
        _await_move(watch)
    watch.lab.close()


@contextmanager
def _measure_vrrp_cut(watch: Watch[Node]) -> Iterator[None]:
    with _probe_both_addresses(watch) as probes:
        yield
        observations = probes["keepalived"].history.observations
        wait_for(lambda: len(observations[-1].holders) == 1, "fact")


def _prepare_partition(lab: Lab) -> Node:
    holder = move_both_to_one_node(lab)
    partition.expect(holder)
    return holder


def _report_first_back(watch: Watch) -> Facts:
    gaps = two_addresses.measure_gaps(watch.measured)
    why = "Keepalived waits only for three packets, but pacemaker also fences."
    return {"first": Fact("Which address is back first?", min(gaps, key=gaps.__getitem__), why)}


def _report_holders(watch: Watch) -> Facts:
    most = two_addresses.count_most_holders(watch.measured)
    reasons = {
        "pacemaker": "It starts the address elsewhere only when the old holder is off.",
        "keepalived": "Each side elects a holder when it hears none.",
    }
    return {
        name: Fact(f"How many nodes hold {name}'s address at most?", most[name], why)
        for name, why in reasons.items()
    }


def _draw_race(watch: Watch) -> Picture:
    return two_addresses.draw_race(watch.measured)


def _draw_holders(fault: str, watch: Watch) -> Picture:
    return two_addresses.draw_holders(watch.measured, fault)


@contextmanager
def _await_whole_cluster(watch: Watch) -> Iterator[None]:
    yield
    until_whole(watch.lab)


EXPERIMENTS: dict[str, Experiment] = {
    "not at boot": skip_if_done(
        "crm_resource --resource Proxy --locate", "the cluster runs HAProxy now", 1
    ),
    "restarts": Look(
        until_balanced,
        during=partial(_send_requests, "with health checks"),
        facts=_report_failed_requests,
        picture=_draw_restarts,
        noted=True,
        undo=_lift_bans,
    ),
    "restarts with retries": Look(
        until_balanced,
        during=partial(_send_requests, "with retries elsewhere"),
        picture=_draw_restarts,
        noted=True,
        undo=_lift_bans,
    ),
    "one restart": Look(until_balanced, over=_is_balanced, noted=True, undo=_lift_bans),
    "drain": Look(until_balanced, noted=True, undo=_end_drain),
    "ready": Look(over=_is_balanced, continues=True),
    "power cut": Look(
        move_both_to_one_node,
        during=_measure_power_cut,
        facts=_report_first_back,
        picture=_draw_race,
        noted=True,
    ),
    "power back": power_on("HOLDER", lambda node: until_whole(node.lab)),
    "partition": Look(
        _prepare_partition,
        during=_measure_partition,
        facts=_report_holders,
        picture=partial(_draw_holders, "the partition"),
        noted=True,
        undo=partition.undo,
    ),
    "reconnect": Look(partition.before_repair, during=_await_whole_cluster, continues=True),
    "no VRRP": Look(
        vrrp_holder,
        during=_measure_vrrp_cut,
        picture=partial(_draw_holders, "VRRP was cut"),
        noted=True,
        undo=delete_rules,
    ),
}
