"""The drills of chapter 14: two nodes lose each other, and the serving node dies.

When the link between two nodes is cut, each asks the fence device to power off the other. That is
the fence race, and the node that serves the page must win it. The other node is the spare.

A grading stores the results of `race_with_each_server` and `lose_the_server` under these names.
"""

import re
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from statistics import fmean

from halab.cluster import corosync, fencing, pacemaker
from halab.cluster.fence_device import compute_device_delay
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

    `server` served the page before the cut, `fenced` names the nodes that lost their power, and
    `history` is what a client saw. `loser_quorate` is true if a fenced node had quorum after its
    boot, although the link was still cut.
    """

    server: str
    fenced: list[str]
    loser_quorate: bool
    history: History


def run_race(lab: Lab, handicap: bool = True) -> Race:
    """Cut the link between the members, and return who was fenced.

    With `handicap`, we hold back the serving node's requests to the fence device for a few seconds,
    so that it cannot win by luck. Both members are back at the end, if they return by themselves.
    """
    server = pair.wait_for_server(lab)
    spare = pair.get_peer(server)
    both_directions = ([server.name], [spare.name]), ([spare.name], [server.name])
    progress_events.report_step(f"cutting the link while {server.name} serves")
    pids_before = read_machine_runs(lab)
    with lab.network.dropping(*both_directions):
        with Probe(lab, every=0.1, holders=True) as probe:
            probe.mark("link cut")
            await_winner(server, pids_before, probe, handicap)
        loser_quorate = any(map(has_quorum_after_its_boot, list_restarted(pids_before)))
    losers = [node.name for node in list_restarted(pids_before)]
    progress_events.report_step("the link is back; waiting for both members")
    bring_back(lab)
    return Race(server.name, losers, loser_quorate, keep_members_only(lab, probe.history))


def read_machine_runs(lab: Lab) -> dict[Node, int | None]:
    """Return member -> libvirt's id of its running machine, or None while it is off.

    For a container, that id is a pid. Each start gives a machine a new id, so a changed one reveals
    even a quick restart.
    """
    return {node: lab.hypervisor.pid(node.name) for node in pair.members(lab)}


def list_restarted(machines: dict[Node, int | None]) -> list[Node]:
    """Return the members that have lost their power since an earlier moment.

    `machines` has the ids that `read_machine_runs` returned at that moment.
    """
    return [node for node, pid in machines.items() if node.lab.hypervisor.pid(node.name) != pid]


def await_winner(
    server: Node, machines: dict[Node, int | None], probe: Probe, handicap: bool = True
) -> None:
    """Follow the race from the cut until the page is back, and mark each fencing on the probe.

    `machines` has the machines' ids from before the cut (`read_machine_runs`). With `handicap`, the
    server's requests to the fence device are held back at first.
    """
    lab, cut_at, list_fenced = server.lab, time.monotonic(), partial(list_restarted, machines)
    if handicap:
        _hold_requests(server, list_fenced)
    wait_for(list_fenced, "failover", every=FAST_POLL)
    for node in list_fenced():
        probe.mark(f"{node.name} fenced")
        drill_progress.report_elapsed(cut_at, f"{node.name} is fenced")
    lab.close()  # the SSH connection to a fenced node is dead
    wait_for(lambda: pair.fetch_page(lab), "resource", every=FAST_POLL)


def keep_members_only(lab: Lab, history: History) -> History:
    """Return the history without further nodes, which would be empty rows of a timeline."""
    observations = []
    for observation in history.observations:
        sights = {node.name: observation.seen[node.name] for node in pair.members(lab)}
        observations.append(replace(observation, seen=sights))
    return replace(history, observations=observations)


def _hold_requests(server: Node, fenced: Callable[[], object]) -> None:
    """Make a node's requests to the fence device arrive up to `pair.HANDICAP` seconds late.

    We drop them, and count the time from when the node notices the loss of the other one. The
    dropping ends `REPEATS` seconds early, because fence_xvm may need that long to ask again. It
    also ends as soon as `fenced` returns a true value.
    """
    with drop_packets(server, REQUESTS):
        wait_for(lambda: fenced() or len(corosync.joined(server)) == 1, every=FAST_POLL)
        deadline = time.monotonic() + pair.HANDICAP - REPEATS
        # This is a sleep until the deadline, which a fencing cuts short. `stays` polls for as long
        # as its condition holds, and its 100 samples last longer than the handicap.
        stays(lambda: time.monotonic() < deadline and not fenced(), samples=100, every=0.1)


def has_quorum_after_its_boot(node: Node) -> bool:
    """Wait for the boot of a fenced node, and tell whether it then has quorum alone.

    With quorum, it would fence the other node as soon as it has elected itself.
    """
    progress_events.report_step(f"{node.name} boots, and the link is still cut")
    # `stays` looks several times, so this is true if any of these looks finds quorum.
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
    with suppress(HalabError):  # the caller's next wait notices a node that stays away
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
    lab, spare_name = server.lab, pair.get_peer(server).name
    loads = []

    def is_back() -> bool:
        loads.append(outages.read_load())
        return probe.now == spare_name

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
    """Run the race twice, so that each member serves once. A lost race ends the drill.

    The result's `during` says what went wrong in a race, and its `after` what went wrong when the
    fenced node came back.
    """
    first_server = pair.wait_for_server(lab)
    # A priority delay needs no handicap, because we know its length. On a busy machine, the
    # handicap would last longer, and could fail a right answer.
    handicap = not pair.read_priority_delay(first_server, pacemaker.cib(first_server))
    rejoin_problem = ""
    for server in (first_server, pair.get_peer(first_server)):
        if not _move_to(server):
            return Verdicts(f"{server.name} does not serve the page when it is the only ready node")
        race, spare = run_race(lab, handicap), pair.get_peer(server).name
        if race.fenced != [spare]:
            losers = " and ".join(race.fenced) or "no node"
            return Verdicts(f"{server.name} served, and the cluster fenced {losers}")
        if race.history.doubles:
            return Verdicts("both nodes held the address")
        if race.loser_quorate:
            rejoin_problem = f"{spare} had quorum after its boot, with the link still cut"
        if pair.missing(lab):
            rejoin_problem = rejoin_problem or f"{spare} did not join again when the link was back"
            untried = f"{rejoin_problem}, so the drill could not let it serve"
            # Without the spare, the second race cannot run. After that race, nothing is untried.
            return Verdicts(untried if server is first_server else "", rejoin_problem)
    return Verdicts(after=rejoin_problem)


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
    """Return the seconds for which a fencing was delayed.

    `attempts` are lines of the fencer's log, which name each device that it delayed, and for how
    long. The agent of such a device waits for its own parameter `delay` on top of that.
    """
    delays = dict(re.findall(r"Delaying .* using (\S+) for (\d+)s", "\n".join(attempts)))
    agent_delays = [
        device.params.get("delay", "") for name, device in devices.items() if name in delays
    ]
    in_fencer = sum(int(delay) for delay in delays.values())
    in_agents = sum(compute_device_delay({"delay": delay}, "") for delay in agent_delays)
    return in_fencer + in_agents


def lose_the_server(lab: Lab) -> str:
    """Cut the serving node's power, and return what went wrong; empty if nothing did.

    The page must be back within `LONGEST_OUTAGE` seconds, even with the longest random delay of the
    fence device, and the dead node must join again.

    A busy machine must not fail a right answer. So we split the outage into the waits that the
    configuration sets, and the rest, in which the cluster works. Only the rest is divided by the
    machine's load. For example, 50 s with 20 s of waits count as 20 + 30 / 3 = 30 s at a load of 3.
    """
    server = pair.wait_for_server(lab)
    spare, cib = pair.get_peer(server), pacemaker.cib(server)
    cmap = corosync.cmap(spare)
    # The waits, in seconds: corosync gives the dead node up, and then the fencing is delayed.
    configured_waits = (
        sum(int(cmap[f"runtime.config.totem.{key}"]) for key in ("token", "consensus")) / 1000
    )
    priority_delay = pair.read_priority_delay(spare, cib)
    shortest_delay, longest_delay = pair.compute_device_delays(spare, cib)
    configured_waits += priority_delay + longest_delay
    clock_before_cut = fencing.read_clock(spare)
    history, load = _cut_server_power(server)
    if len(set(history.servers)) < 2:
        return f"the other node did not serve the page within {LONGEST_OUTAGE} s"
    worst_outage = history.longest
    if shortest_delay < longest_delay:
        # The device's delay is random, so add what this run has saved against the longest one.
        attempts = stonith.read_attempts(spare, server.name, clock_before_cut)
        actual_delay = sum_delays(attempts, stonith.read_devices(spare)) - priority_delay
        worst_outage += max(0, longest_delay - max(shortest_delay, actual_delay))
    work_when_idle = outages.Outage(server.name, worst_outage, spare.name, load=load).work(
        configured_waits
    )
    # The estimate for an idle machine may only help: it never counts for more than the real outage.
    if min(worst_outage, configured_waits + work_when_idle) > seconds(LONGEST_OUTAGE):
        if shortest_delay < longest_delay:
            return f"with the longest random delay, the page would be gone for {worst_outage:.1f} s"
        return f"the page was gone for {history.longest:.0f} s"
    return "the dead node did not join again after its boot" if pair.missing(lab) else ""
