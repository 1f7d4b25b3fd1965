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

from . import boot_delay, story

#: A transient attribute: the student's configuration stays as it is (crm_attribute(8)).
STANDBY = "crm_attribute --node %s --name standby --lifetime reboot"
#: Seconds that a wait takes at most, unless it names its own limit.
STEP = 45
#: Seconds before we ask whether the cluster has settled. That takes the nodes' processors.
PATIENCE = 12
#: Seconds between two polls in a drill: its next step waits for each.
OFTEN = 0.15


def happens(
    state: Callable[[], object],
    within: str | float = STEP,
    *,
    patience: float = PATIENCE,
    every: float = 0.5,
) -> bool:
    """Wait for a state, until the cluster has settled without it at the latest."""
    judge, patient_until = settled.judge(), time.monotonic() + patience

    def hopeless(answer: object) -> bool:
        return bool(judge and time.monotonic() > patient_until and judge(answer))

    with suppress(DeadlinePassed):
        eventually(state, within=within, every=every, retry=(HalabError,), give_up=hopeless)
        return True
    return False


def all_ready(lab: Lab) -> bool:
    """Whether every node sees all nodes ready, and the DC has nothing left to do."""
    names = tuple(node.name for node in lab)
    statuses = map(pacemaker.status, lab)  # lazily: most polls end at the first node
    return all(one.ready == names and one.quorum for one in statuses) and pacemaker.idle(lab[1])


def is_back(node: Node, peer: Node) -> bool:
    """Whether a fenced node has returned, and all nodes are ready."""
    if not (node.placed and node.answers):
        return False
    boot_delay.cut_short(node, peer)
    return all_ready(node.lab)


@contextmanager
def steered(lab: Lab, *allowed: Node) -> Iterator[None]:
    """Let only these nodes run resources for a while. The last one must stay up."""
    others = [node.name for node in lab if node not in allowed]
    with ExitStack() as stack:
        for name in others:
            stack.enter_context(undone_by(allowed[-1], f"{STANDBY} --delete", name))
            allowed[-1].check_output(f"{STANDBY} --update on", name)
        yield


def crash(lab: Lab, victim: Node, heir: Node, serves: Callable[[Node], bool]) -> str:
    """Kill corosync on a node. Returns the first thing that did not happen; empty if all did.

    The node keeps its resources until it is fenced, so only real fencing ends this well.
    """
    machine = lab.hypervisor.pid(victim.name)

    def fenced() -> bool:
        return lab.hypervisor.pid(victim.name) != machine

    try:
        with steered(lab, victim, heir):
            happens(lambda: pacemaker.idle(heir), "resource", every=OFTEN)
            progress_events.say(f"crashing {victim.name}")
            victim.check_output("killall -KILL corosync")
            crashed = time.monotonic()
            victim.close()
            if not happens(fenced, "membership"):
                return f"when {victim.name} crashed, it was not fenced"
            story.after(crashed, f"{victim.name} is fenced")
            if not happens(lambda: serves(heir), "failover", every=OFTEN):
                return f"when {victim.name} crashed, {heir.name} did not take over"
            story.after(crashed, f"{heir.name} serves")
        if not happens(lambda: is_back(victim, heir), "election", every=OFTEN):
            return f"after it was fenced, {victim.name} did not return as a node that can serve"
        story.after(crashed, f"{victim.name} is back")
        return ""
    finally:
        _power_cycle(victim, heir, was_fenced=fenced())


def _power_cycle(victim: Node, peer: Node, *, was_fenced: bool) -> None:
    """Do what the fence device has not done, so that no half-dead node stays behind."""
    if not was_fenced:
        progress_events.say(f"restarting {victim.name}, which was not fenced")
        victim.power_off()
        with suppress(HalabError):
            peer.run("stonith_admin --confirm %s", victim.name, timeout=WAITS["fact"])
    with suppress(HalabError):  # the device may start it at this moment
        victim.start()
    with suppress(HalabError):
        victim.wait_for_ssh()
        victim.run(boot_delay.BOOTED, timeout=WAITS["boot"])


def crash_each(lab: Lab, serves: Callable[[Node], bool]) -> str:
    """Crash the node that serves, until each has served once. Returns as `crash` does."""
    server = next((node for node in lab if serves(node)), lab.nodes[0])
    home = lab.nodes.index(server)
    victims = lab.nodes[home:] + lab.nodes[:home]
    heirs = victims[1:] + victims[:1]  # each node takes over from the one before it
    for victim, heir in zip(victims, heirs, strict=True):
        try:
            if missing := crash(lab, victim, heir, serves):
                return missing
        except StudentError as error:
            return f"{victim.name} could not be tested: {error.one_line}"
    return ""
