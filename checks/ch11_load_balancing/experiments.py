"""The experiments of chapter 11."""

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
from .two_addresses import both_on_one_node, until_whole, vrrp_holder

Facts = dict[str, Fact]
DRILLS = Series[Requests]("drills")
SOCKET = "socat stdio /run/haproxy/admin.sock"


def before_try(lab: Lab, exercise: str) -> None:
    """What an interrupted experiment has left must not turn a right answer red."""
    undo_experiments(lab)


# -- back ends that restart ------------------------------------------------------------------------


@contextmanager
def _under_load(title: str, watch: Watch) -> Iterator[None]:
    with Probe(watch.lab, timeout=PATIENCE) as probe:
        probe.mark("first stop")
        yield
        until_balanced(watch.lab)
    watch.measured = requests = Requests.of(probe.history)
    DRILLS.add(watch, title, requests)


def _failed(watch: Watch) -> Facts:
    why = "HAProxy uses a stopped back end until its health checks have failed."
    return {"fails": Fact("Does any request fail?", watch.measured.failed > 0, why)}


def _all_restarts(watch: Watch) -> Picture:
    return draw_requests(DRILLS.results(watch))


def _lift_bans(lab: Lab) -> str:
    """A kernel that dies in the cell's loop cannot note the ban that it leaves."""
    bans = "//rsc_location[starts-with(@id, 'cli-ban-WebClone-on-')]"
    if not lab[1].run("cibadmin --query --xpath %s", bans).ok:
        return ""
    lab[1].check_output("cibadmin --delete-all --force --xpath %s", bans)
    return "lifted the ban of WebClone"


def _is_balanced(watch: Watch) -> bool:
    return not missing(watch.lab)


def _end_drain(lab: Lab) -> str:
    """A drain lives only in the running HAProxy, so no note knows about it."""
    server = lab[3].name
    ready = f"""echo show stat | {SOCKET} | grep -q ^web,%s,.*,DRAIN &&
        echo set server web/%s state ready | {SOCKET}"""
    ended = lab.each(lambda node: node.answers and node.run(ready, server, server).ok)
    return f"ended the drain of {server}" if any(ended.values()) else ""


# -- two addresses ---------------------------------------------------------------------------------


@contextmanager
def _at_both(watch: Watch[Node]) -> Iterator[dict[str, Probe]]:
    watch.variables["HOLDER"] = watch.prepared.name
    with two_addresses.watched(watch.lab) as probes:
        yield probes
    watch.measured = {name: probe.history for name, probe in probes.items()}


def _until_moved(watch: Watch) -> None:
    gone = (None, watch.variables["HOLDER"])
    wait_for(lambda: watch.lab.holder() not in gone, WAITS["failover"])


@contextmanager
def _race(watch: Watch[Node]) -> Iterator[None]:
    with _at_both(watch) as probes:
        yield
        watch.lab.close()
        _until_moved(watch)
        wait_for(lambda: all(probe.now for probe in probes.values()), "resource", every=0.1)
    gap = watch.measured["pacemaker"].longest
    watch.failover = (watch.variables["HOLDER"], watch.lab.holder(), gap)


@contextmanager
def _unheard(watch: Watch[Node]) -> Iterator[None]:
    with _at_both(watch):
        yield
        _until_moved(watch)
    watch.lab.close()


@contextmanager
def _no_vrrp(watch: Watch[Node]) -> Iterator[None]:
    with _at_both(watch) as probes:
        yield
        seen = probes["keepalived"].history.observations
        wait_for(lambda: len(seen[-1].holders) == 1, "fact")


def _cut_off(lab: Lab) -> Node:
    holder = both_on_one_node(lab)
    partition.expect(holder)
    return holder


def _first(watch: Watch) -> Facts:
    gaps = two_addresses.gaps(watch.measured)
    why = "Keepalived waits only for three packets, but pacemaker also fences."
    return {"first": Fact("Which address is back first?", min(gaps, key=gaps.__getitem__), why)}


def _holders(watch: Watch) -> Facts:
    most = two_addresses.most_holders(watch.measured)
    whys = {
        "pacemaker": "It starts the address elsewhere only when the old holder is off.",
        "keepalived": "Each side elects a holder when it hears none.",
    }
    return {
        name: Fact(f"How many nodes hold {name}'s address at most?", most[name], why)
        for name, why in whys.items()
    }


def _drawn_race(watch: Watch) -> Picture:
    return two_addresses.draw_race(watch.measured)


def _drawn(fault: str, watch: Watch) -> Picture:
    return two_addresses.draw_holders(watch.measured, fault)


@contextmanager
def _reconnected(watch: Watch) -> Iterator[None]:
    yield
    until_whole(watch.lab)


EXPERIMENTS: dict[str, Experiment] = {
    "not at boot": skip_if_done(
        "crm_resource --resource Proxy --locate", "the cluster runs HAProxy now", 1
    ),
    "restarts": Look(
        until_balanced,
        during=partial(_under_load, "with health checks"),
        facts=_failed,
        picture=_all_restarts,
        noted=True,
        undo=_lift_bans,
    ),
    "restarts with retries": Look(
        until_balanced,
        during=partial(_under_load, "with retries elsewhere"),
        picture=_all_restarts,
        noted=True,
        undo=_lift_bans,
    ),
    "one restart": Look(until_balanced, over=_is_balanced, noted=True, undo=_lift_bans),
    "drain": Look(until_balanced, noted=True, undo=_end_drain),
    "ready": Look(over=_is_balanced, continues=True),
    "power cut": Look(
        both_on_one_node,
        during=_race,
        facts=_first,
        picture=_drawn_race,
        noted=True,
    ),
    "power back": power_on("HOLDER", lambda node: until_whole(node.lab)),
    "partition": Look(
        _cut_off,
        during=_unheard,
        facts=_holders,
        picture=partial(_drawn, "the partition"),
        noted=True,
        undo=partition.undo,
    ),
    "reconnect": Look(partition.before_repair, during=_reconnected, continues=True),
    "no VRRP": Look(
        vrrp_holder,
        during=_no_vrrp,
        picture=partial(_drawn, "VRRP was cut"),
        noted=True,
        undo=delete_rules,
    ),
}
