"""What chapter 13 does behind its cells, and the drills of its checks."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass

from halab.access.http import ask
from halab.cluster import corosync, pacemaker
from halab.core import progress_events
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.timeouts import eventually, stays
from halab.drills.probe import Probe
from halab.grading.expect import attempt, describe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import wait_for
from ..common.drill_steps import drop_packets
from ..common.facts import read_service_state
from ..trouble import Trouble
from . import experiments, member_boot, quorum_device
from .experiments import links
from .membership import all_votes, members, missing, until_whole, vote_problem, votes
from .quorum_device import CLIENT, SERVER

__all__ = ["missing", "trouble", "until_whole"]


OPTIONS = "/etc/default/corosync-qnetd"
LINKS = "corosync-cfgtool -s"
#: The student's program for a monitoring system.
CHECK_CLUSTER = "/usr/local/bin/check_cluster"
EXPERIMENTS = experiments.EXPERIMENTS
#: An exercise that edits corosync.conf -> what stays of a try that corosync has loaded.
STAYS = {
    "link": "Corosync still runs with the link of your last try. A reload cannot change an address "
    "of a link, so to correct one, first copy and reload a file without any `ring1_addr`.",
    "newcomer": "Corosync still lists the newcomer of your last try. To change its id or an "
    "address, first repeat the three steps of its removal.",
    "retire": "Corosync has already forgotten the node that your last try removed.",
    "third-vote": "Corosync still runs with the device of your last try. A change takes effect "
    "when you copy the file, reload it, and restart both clients.",
}


def booted(lab: Lab) -> None:
    """The members start by themselves, and the second node must stay out."""


def before_try(lab: Lab, exercise: str) -> None:
    """Say what stays of an earlier try: its file is put back, but corosync may have loaded it."""
    if exercise not in STAYS:
        return
    with suppress(HalabError):  # the student's own commands will say that corosync is silent
        loaded = corosync.cmap(lab[1])
        is_loaded = {
            "link": any(key.endswith(".ring1_addr") for key in loaded),
            "newcomer": lab[3].name in loaded.values(),
            "retire": lab[2].name not in loaded.values(),
            "third-vote": "quorum.device.model" in loaded,
        }
        if is_loaded[exercise]:
            print(STAYS[exercise])


@contextmanager
def link_cut(node: Node) -> Iterator[bool]:
    """Drop what a node sends on link 0. The block begins when the others would have missed it.

    It gets whether the node has stayed a member.
    """
    first = node.lab[1]
    eventually(lambda: links(node) > 1, within="membership", what="both links are connected")
    before, machines = corosync.joined(first), _machines(node.lab)

    def all_stay() -> bool:
        with suppress(HalabError):
            seen = corosync.parse_members(corosync.cmap(first))
            return all(seen.get(number) == "joined" for number in before)
        return _machines(node.lab) == machines  # a silent node is fenced, or only busy

    # One sample every 500 ms, for token + consensus and three seconds more.
    samples = sum(corosync.timeouts(corosync.cmap(node))) // 500 + 6
    progress_events.report_step(
        f"cutting link 0 of {node.name} for longer than token and consensus"
    )
    with drop_packets(node, f"ip saddr {node.address} meta l4proto udp"):
        yield stays(all_stay, samples=samples, every=0.5)
    progress_events.report_step("waiting for link 0 to connect again")
    wait_for(lambda: links(node) > 1, "membership")


def _machines(lab: Lab) -> list[object]:
    """A value for each member's machine that changes when it restarts."""
    return [lab.hypervisor.pid(node.name) for node in members(lab)]


def split(lab: Lab) -> AbstractContextManager[None]:
    """Cut the last member off from the other members, but not from the device."""
    *others, last = (node.name for node in members(lab))
    return lab.network.dropping(([last], others), (others, [last]))


def until_one_is_fenced(lab: Lab) -> None:
    """Wait until a member's machine has restarted."""
    before = _machines(lab)
    eventually(lambda: _machines(lab) != before, within="fencing", what="a member is fenced")
    lab.close()


# -- drills ----------------------------------------------------------------------------------------


def lose_a_link(lab: Lab) -> bool:
    """Whether all members stay when the last one loses link 0."""
    with link_cut(members(lab)[-1]) as stayed:
        if not stayed:  # a node that returns before its fencing would be fenced at any later moment
            with suppress(HalabError):
                until_one_is_fenced(lab)
    wait_for(lambda: not missing(lab), "election")
    return stayed


def ask_without_a_link(lab: Lab) -> list[tuple[int, str]]:
    """The exit status and text of the student's program: as things are, and with link 1 cut.

    Empty without that program, and if the cluster is not well enough for the question.
    """
    first, last = lab[1], members(lab)[-1]

    def well() -> bool:
        runs = pacemaker.status(first).resources.values()
        return all(runs) and links(first) > 1 and "disconnected" not in first.run(LINKS).stdout

    def answer() -> tuple[int, str]:
        done = first.run("timeout 20 %s", CHECK_CLUSTER)
        return done.status, done.stdout

    if not first.run("test -x %s", CHECK_CLUSTER).ok or not wait_for(well, "fact"):
        return []
    progress_events.report_step(
        f"asking your program, then cutting link 1 of {last.name} and asking again"
    )
    answers = [answer()]
    # Link 0 carries the traffic, so no member is at risk.
    with drop_packets(last, f"ip saddr {member_boot.second_address(last)} meta l4proto udp"):
        if wait_for(lambda: "disconnected" in first.run(LINKS).stdout, "daemon"):
            answers.append(answer())
    wait_for(well, "membership")
    return answers if len(answers) == 2 else []


@dataclass(frozen=True)
class Split:
    """What went wrong during a split and after it, and what would at the survivor's next boot.

    Each is empty if nothing did.
    """

    during: str
    after: str
    next_boot: str = ""


def lose_each_other(lab: Lab) -> Split:
    """Split the members, and join them again."""
    machines = {node: lab.hypervisor.pid(node.name) for node in members(lab)}

    def fenced() -> list[str]:
        return [one.name for one, pid in machines.items() if lab.hypervisor.pid(one.name) != pid]

    progress_events.report_step("cutting both links between the members")
    with Probe(lab, every=0.2, holders=True) as probe, split(lab):
        with suppress(HalabError):
            until_one_is_fenced(lab)
        progress_events.report_step(
            f"fenced: {', '.join(fenced()) or 'no member'}; waiting for the page"
        )
        served = wait_for(lambda: ask(probe.url, 1) not in (None, *fenced()), "resource")
    during = ""
    if len(fenced()) != 1:
        during = f"fenced: {', '.join(fenced()) or 'no member'}"
    elif probe.doubles:
        during = "two nodes held the address"
    elif not served:
        during = "the other one did not serve"
    # The fenced member proves its own boot. That leaves us time to look at the other one.
    progress_events.report_step("the links are whole again; waiting for both members")
    survivors = [node for node in members(lab) if node.name not in fenced()]
    next_boot = "" if during else _lasting(member_boot.next_boot_problem, "fact", *survivors)
    if wait_for(lambda: not missing(lab) and min(map(links, members(lab))) > 1, "election"):
        wait_for(lambda: pacemaker.idle(lab[1]), "resource")
        return Split(during, "", next_boot)
    return Split(during, _lasting(return_problem, "now", *members(lab)) or "a client gets no page")


def return_problem(node: Node) -> str:
    """The first thing that a member lacks after the split; empty if nothing."""
    if (state := read_service_state(node, "corosync")) != "active":
        return f"corosync is {state}, {corosync.explain_failed_start(node)}"
    if problem := vote_problem(node):
        return problem
    if (count := links(node)) < 2:
        return f"connected links: {count}"
    if (state := read_service_state(node, "pacemaker")) != "active":
        return f"pacemaker is {state}"
    return "" if node.name in pacemaker.status(node).ready else "it is not ready for resources"


def _lasting(problem: Callable[[Node], str], within: str, *nodes: Node) -> str:
    """Wait until none of these nodes has such a problem. Returns those that remain, in one line."""
    found: dict[str, object] = {}

    def gone() -> bool:
        nonlocal found
        seen = nodes[0].lab.each(lambda node: attempt(node, problem), nodes)
        found = {name: answer for name, answer in seen.items() if answer}
        return not found

    try:
        eventually(gone, within=within, every=0.3)
    except DeadlinePassed:
        if not found:  # a command took too long, which says nothing about the node
            raise
    return describe(found) if found else ""


def restart_the_device(lab: Lab) -> str:
    """Restart the server and both clients. Returns why the vote is not back; empty if it is.

    They read their options and certificates only at their start. The members keep their quorum.
    """
    progress_events.report_step("restarting the server of the quorum device, then its clients")
    quorum_device.restart(lab[2], SERVER)
    if read_service_state(lab[2], SERVER) != "active":
        return f"{lab[2].name}: {quorum_device.state(lab[2], SERVER)}"
    lab.each(lambda node: quorum_device.restart(node, CLIENT), members(lab))
    return _lasting(vote_problem, "membership", *members(lab))


# -- the diagnosis ---------------------------------------------------------------------------------


def _other_port(lab: Lab) -> None:
    change = f"""sed -i 's/-p 5404//; s/^COROSYNC_QNETD_OPTIONS="/&-p 5404/' {OPTIONS}"""
    lab[2].check_output(f"{change} && systemctl restart corosync-qnetd")
    wait_for(lambda: votes(lab[1]) != all_votes(lab), "membership")


def _usual_port(lab: Lab) -> bool:
    broken = not wait_for(lambda: not missing(lab), "fact")
    if broken:
        lab[2].check_output(f"sed -i 's/-p 5404//' {OPTIONS}; systemctl restart corosync-qnetd")
    until_whole(lab)
    return broken


trouble = Trouble("voteless", missing, _other_port, _usual_port)
