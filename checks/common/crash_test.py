"""Crash each node once, and see whether the cluster fences it, goes on, and takes it back."""

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, HalabError, StudentError
from halab.core.timeouts import WAITS, eventually
from halab.drills.drill_notes import undone_by
from halab.grading import settled
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import boot_delay, drill_progress

#: Standby as a transient attribute, which leaves the student's configuration as it is.
STANDBY = "crm_attribute --node %s --name standby --lifetime reboot"
#: Seconds that a wait takes at most, unless it names its own limit.
DEFAULT_WAIT = 45
#: Seconds before we ask whether the cluster has settled. Asking costs the nodes processor time.
PATIENCE = 12
#: Seconds between two polls in a drill. They are short, because its next step waits for the poll.
FAST_POLL = 0.15


def wait_for(
    state: Callable[[], object],
    within: str | float = DEFAULT_WAIT,
    *,
    patience: float = PATIENCE,
    every: float = 0.5,
) -> bool:
    """Wait until `state` returns a true value, and return whether it did.

    After `patience` seconds, give up as soon as the cluster has settled without that state.
    """
    # The judge, if there is one, tells whether the cluster has come to rest, so that a longer wait
    # would change nothing.
    judge, patient_until = settled.make_judge(), time.monotonic() + patience

    def is_hopeless(answer: object) -> bool:
        return bool(judge and time.monotonic() > patient_until and judge(answer))

    with suppress(DeadlinePassed):
        eventually(state, within=within, every=every, retry=(HalabError,), give_up=is_hopeless)
        return True
    return False


def is_all_ready(lab: Lab) -> bool:
    """Tell whether every node sees all nodes ready, and the DC has nothing left to do."""
    names = tuple(node.name for node in lab)
    statuses = map(pacemaker.status, lab)  # lazily: most polls end at the first node
    return all(status.ready == names and status.quorum for status in statuses) and pacemaker.idle(
        lab[1]
    )


def is_back(node: Node, peer: Node) -> bool:
    """Tell whether a fenced node has returned, and all nodes are ready."""
    if not (node.has_address and node.answers):
        return False
    boot_delay.release_and_await_boot(node, peer)
    return is_all_ready(node.lab)


@contextmanager
def standby_all_but(lab: Lab, *allowed: Node) -> Iterator[None]:
    """Put all other nodes into standby for this block. The last allowed node must stay up."""
    others = [node.name for node in lab if node not in allowed]
    with ExitStack() as stack:
        for name in others:
            stack.enter_context(undone_by(allowed[-1], f"{STANDBY} --delete", name))
            allowed[-1].check_output(f"{STANDBY} --update on", name)
        yield


def crash(lab: Lab, victim: Node, heir: Node, serves: Callable[[Node], bool]) -> str:
    """Kill corosync on a node. Return the first thing that did not happen; empty if all did.

    The `victim` must be fenced, the `heir` must take over, and the victim must join again. `serves`
    tells whether a node has the service. The victim keeps its resources until it is fenced, so only
    real fencing ends this well.
    """
    pid_before = lab.hypervisor.pid(victim.name)

    def is_fenced() -> bool:
        return lab.hypervisor.pid(victim.name) != pid_before

    try:
        with standby_all_but(lab, victim, heir):
            wait_for(lambda: pacemaker.idle(heir), "resource", every=FAST_POLL)
            progress_events.report_step(f"crashing {victim.name}")
            victim.check_output("killall -KILL corosync")
            crashed_at = time.monotonic()
            victim.close()
            if not wait_for(is_fenced, "membership"):
                return f"when {victim.name} crashed, it was not fenced"
            drill_progress.report_elapsed(crashed_at, f"{victim.name} is fenced")
            if not wait_for(lambda: serves(heir), "failover", every=FAST_POLL):
                return f"when {victim.name} crashed, {heir.name} did not take over"
            drill_progress.report_elapsed(crashed_at, f"{heir.name} serves")
        if not wait_for(lambda: is_back(victim, heir), "election", every=FAST_POLL):
            return f"after it was fenced, {victim.name} did not return as a node that can serve"
        drill_progress.report_elapsed(crashed_at, f"{victim.name} is back")
        return ""
    finally:
        _power_cycle(victim, heir, was_fenced=is_fenced())


def _power_cycle(victim: Node, peer: Node, *, was_fenced: bool) -> None:
    """Do what the fence device has not done, so that no half-dead node stays behind."""
    if not was_fenced:
        progress_events.report_step(f"restarting {victim.name}, which was not fenced")
        victim.power_off()
        with suppress(HalabError):
            peer.run("stonith_admin --confirm %s", victim.name, timeout=WAITS["fact"])
    with suppress(HalabError):  # the device may start it at this moment
        victim.start()
    with suppress(HalabError):  # a failed cleanup must not hide the drill's result
        victim.wait_for_ssh()
        victim.run(boot_delay.BOOTED, timeout=WAITS["boot"])


def crash_each(lab: Lab, serves: Callable[[Node], bool]) -> str:
    """Crash the node that serves, until each has served once.

    Return the first thing that did not happen; empty if all did.
    """
    server = next((node for node in lab if serves(node)), lab.nodes[0])
    first = lab.nodes.index(server)
    victims = lab.nodes[first:] + lab.nodes[:first]
    heirs = victims[1:] + victims[:1]  # each node takes over from the one before it
    for victim, heir in zip(victims, heirs, strict=True):
        try:
            if missing := crash(lab, victim, heir, serves):
                return missing
        except StudentError as error:
            return f"{victim.name} could not be tested: {error.one_line}"
    return ""
