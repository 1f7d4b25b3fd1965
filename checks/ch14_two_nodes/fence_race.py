"""The drills of chapter 14: two nodes lose each other, and the serving node dies.

A grading stores the result of the last two drills under the names of their functions.
"""

import re
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from statistics import fmean

from halab.cluster import corosync, fencing, pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError
from halab.core.timeouts import WAITS, seconds, stays
from halab.drills.history import History
from halab.drills.probe import Probe
from halab.grading.settled import CONTROLLER
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import boot_delay, drill_progress, outages, pair, stonith
from ..common.crash_test import FAST_POLL, standby_all_but, wait_for
from ..common.drill_steps import Verdicts, drop_packets
from ..common.fence_delays import compute_device_delay
from ..common.lab_views import restrict_to

#: A node's requests to the fence device (fence_xvm(8)).
REQUESTS = "udp dport 1229"
#: Seconds after which fence_xvm repeats a request that got no answer (fence_xvm(8), -r).
REPEATS = 2
#: Seconds within which the page must be back after the death of the serving node.
LONGEST_OUTAGE = 40
#: The states of a controller that has started: it waits for a DC, or has one.
STARTED = re.compile("S_PENDING|S_NOT_DC|S_IDLE")


@dataclass(frozen=True)
class Race:
    """What happened when the members lost each other.

    `loser_quorate`: a fenced node had quorum after its boot, although the link was still cut.
    """

    server: str
    fenced: list[str]
    loser_quorate: bool
    history: History


def run_race(lab: Lab, handicap: bool = True) -> Race:
    """Cut the link between the members, while the serving node has the slower way to the device.

    Without `handicap`, both ways are equal. Both members are back at the end, if they return by
    themselves.
    """
    server = pair.wait_for_server(lab)
    spare = pair.get_peer(server)
    ways = ([server.name], [spare.name]), ([spare.name], [server.name])
    progress_events.report_step(f"cutting the link while {server.name} serves")
    machines = read_machine_runs(lab)
    with lab.network.dropping(*ways):
        with Probe(lab, every=0.1, holders=True) as probe:
            probe.mark("link cut")
            await_winner(server, machines, probe, handicap)
        quorate = any(map(has_quorum_after_its_boot, list_restarted(machines)))
    losers = [node.name for node in list_restarted(machines)]
    progress_events.report_step("the link is back; waiting for both members")
    bring_back(lab)
    return Race(server.name, losers, quorate, keep_members_only(lab, probe.history))


def read_machine_runs(lab: Lab) -> dict[Node, int | None]:
    """Return member -> a value that changes when its machine restarts."""
    return {node: lab.hypervisor.pid(node.name) for node in pair.members(lab)}


def list_restarted(machines: dict[Node, int | None]) -> list[Node]:
    """Return the members that have lost their power since `read_machine_runs` gave `machines`."""
    return [node for node, pid in machines.items() if node.lab.hypervisor.pid(node.name) != pid]


def await_winner(
    server: Node, machines: dict[Node, int | None], probe: Probe, handicap: bool = True
) -> None:
    """Follow the race from the cut until the page is back."""
    lab, cut, fenced = server.lab, time.monotonic(), partial(list_restarted, machines)
    if handicap:
        _hold_requests(server, fenced)
    wait_for(fenced, "failover", every=FAST_POLL)
    for node in fenced():
        probe.mark(f"{node.name} fenced")
        drill_progress.report_elapsed(cut, f"{node.name} is fenced")
    lab.close()
    wait_for(lambda: pair.fetch_page(lab), "resource", every=FAST_POLL)


def keep_members_only(lab: Lab, history: History) -> History:
    """Return the history without further nodes, which would be empty rows of a timeline."""
    observations = []
    for observation in history.observations:
        sights = {node.name: observation.seen[node.name] for node in pair.members(lab)}
        observations.append(replace(observation, seen=sights))
    return replace(history, observations=observations)


def _hold_requests(server: Node, fenced: Callable[[], object]) -> None:
    """Let the requests of a node arrive late, once it has noticed the loss of the other one."""
    with drop_packets(server, REQUESTS):
        wait_for(lambda: fenced() or len(corosync.joined(server)) == 1, every=FAST_POLL)
        end = time.monotonic() + pair.HANDICAP - REPEATS
        stays(lambda: time.monotonic() < end and not fenced(), samples=100, every=0.1)


def has_quorum_after_its_boot(node: Node) -> bool:
    """Wait for the boot of a fenced node, and tell whether it then has quorum alone.

    With quorum, it would fence the other node as soon as it has elected itself.
    """
    progress_events.report_step(f"{node.name} boots, and the link is still cut")
    return until_started(node) and not stays(lambda: not corosync.quorate(node))


def until_started(node: Node) -> bool:
    """Wait until a fenced node runs the cluster again. Returns whether its corosync answers."""
    # fence_virtd must see the machine off before it starts it. If we were faster, it would report
    # a failure 15 s later, and the winner would fence again (fence-virt, server/virt.c).
    wait_for(lambda: node.lab.hypervisor.pid(node.name), "daemon", every=FAST_POLL)
    _power_on(node)
    if not wait_for(lambda: corosync.quorate(node) is not None, "boot", every=FAST_POLL):
        return False
    # A controller that still starts would miss the DC's offer, and wait for dc-deadtime.
    wait_for(lambda: STARTED.search(node.run(CONTROLLER).stdout), "daemon", every=FAST_POLL)
    return True


def _power_on(node: Node) -> None:
    with suppress(HalabError):  # the device may start it at this moment
        node.start()
    with suppress(HalabError):
        node.wait_for_ssh()


def bring_back(lab: Lab) -> None:
    """Give both members their power, and the time to join."""
    for node in pair.members(lab):
        _power_on(node)
    wait_for(lambda: pair.is_whole(lab), "election", every=FAST_POLL)
    for node in pair.members(lab):
        with suppress(HalabError):  # pcsd is ready later than pacemaker
            node.run(boot_delay.BOOTED, timeout=WAITS["boot"])


def _cut_server_power(server: Node) -> tuple[History, float]:
    """Cut the server's power. Return the client's history, and the machine's load meanwhile."""
    lab, heir = server.lab, pair.get_peer(server).name
    loads = []

    def is_back() -> bool:
        loads.append(outages.read_load())
        return probe.now == heir

    progress_events.report_step(f"cutting the power of {server.name}")
    with Probe(lab, every=0.1, holders=True) as probe:
        wait_for(lambda: probe.now, "http", every=FAST_POLL)
        probe.mark("power cut")
        server.power_off()
        server.close()
        wait_for(is_back, 3 * LONGEST_OUTAGE, patience=LONGEST_OUTAGE, every=FAST_POLL)
    progress_events.report_step(f"waiting for {server.name}")
    bring_back(lab)
    return keep_members_only(lab, probe.history), fmean(loads)


# -- for the checks --------------------------------------------------------------------------------


def race_with_each_server(lab: Lab) -> Verdicts:
    """Let each member serve, and cut the link. A lost race ends the drill."""
    first = pair.wait_for_server(lab)
    # A priority delay needs no handicap, because we know its length. On a busy machine, the
    # handicap would last longer, and could fail a right answer.
    handicap = not pair.read_priority_delay(first, pacemaker.cib(first))
    after = ""
    for server in (first, pair.get_peer(first)):
        if not _move_to(server):
            return Verdicts(f"{server.name} does not serve the page when it is the only ready node")
        result, spare = run_race(lab, handicap), pair.get_peer(server).name
        if result.fenced != [spare]:
            losers = " and ".join(result.fenced) or "no node"
            return Verdicts(f"{server.name} served, and the cluster fenced {losers}")
        if result.history.doubles:
            return Verdicts("both nodes held the address")
        if result.loser_quorate:
            after = f"{spare} had quorum after its boot, with the link still cut"
        if pair.missing(lab):
            after = after or f"{spare} did not join again when the link was back"
            untried = f"{after}, so the drill could not let it serve"
            return Verdicts(untried if server is first else "", after)
    return Verdicts(after=after)


def _move_to(server: Node) -> bool:
    """Let this member serve, and tell whether that has worked."""
    lab = server.lab
    if pair.fetch_page(lab) == server.name:
        return True
    progress_events.report_step(f"moving the site to {server.name}")
    with standby_all_but(restrict_to(*pair.members(lab)), server):
        moved = wait_for(lambda: pair.fetch_page(lab) == server.name, "resource", every=FAST_POLL)
    return moved and wait_for(lambda: pair.is_whole(lab), "resource", every=FAST_POLL)


def sum_delays(attempts: list[str], devices: dict[str, stonith.Device]) -> int:
    """Return the seconds that a fencing was delayed, by the fencer's log and agents' `delay`."""
    delays = dict(re.findall(r"Delaying .* using (\S+) for (\d+)s", "\n".join(attempts)))
    agent_delays = [
        device.params.get("delay", "") for name, device in devices.items() if name in delays
    ]
    in_fencer = sum(int(delay) for delay in delays.values())
    in_agents = sum(compute_device_delay({"delay": delay}, "") for delay in agent_delays)
    return in_fencer + in_agents


def lose_the_server(lab: Lab) -> str:
    """Cut the serving node's power, and return what went wrong; empty if nothing did."""
    server = pair.wait_for_server(lab)
    heir, cib = pair.get_peer(server), pacemaker.cib(server)
    cmap = corosync.cmap(heir)
    waits = sum(int(cmap[f"runtime.config.totem.{key}"]) for key in ("token", "consensus")) / 1000
    priority = pair.read_priority_delay(heir, cib)
    least, most = pair.compute_device_delays(heir, cib)
    waits += priority + most
    since = fencing.read_clock(heir)
    history, load = _cut_server_power(server)
    if len(set(history.servers)) < 2:
        return f"the other node did not serve the page within {LONGEST_OUTAGE} s"
    worst = history.longest
    if least < most:  # the delay is random, so we add the time that a lucky draw has saved
        attempts = stonith.read_attempts(heir, server.name, since)
        drawn = sum_delays(attempts, stonith.read_devices(heir)) - priority
        worst += max(0, most - max(least, drawn))
    work = outages.Outage(server.name, worst, heir.name, load=load).work(waits)
    if min(worst, waits + work) > seconds(LONGEST_OUTAGE):
        if least < most:
            return f"with the longest random delay, the page would be gone for {worst:.1f} s"
        return f"the page was gone for {history.longest:.0f} s"
    return "the dead node did not join again after its boot" if pair.missing(lab) else ""
