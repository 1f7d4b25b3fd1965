"""The code behind the cells of chapter 13, and the drills of its checks.

The notebook has this module as `tools`. A grading stores the result of a drill under the name of
its function.
"""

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
from .experiments import count_links
from .membership import (
    find_vote_problem,
    format_all_votes,
    members,
    missing,
    read_votes,
    until_whole,
)
from .quorum_device import CLIENT, SERVER

__all__ = ["missing", "trouble", "until_whole"]


OPTIONS = "/etc/default/corosync-qnetd"
LINKS = "corosync-cfgtool -s"
#: The student's program for a monitoring system.
CHECK_CLUSTER = "/usr/local/bin/check_cluster"
EXPERIMENTS = experiments.EXPERIMENTS
#: An exercise that edits corosync.conf -> what stays of a try that corosync has loaded.
LEFT_FROM_LAST_TRY = {
    "link": "Corosync still runs with the link of your last try. A reload cannot change an address "
    "of a link, so to correct one, first copy and reload a file without any `ring1_addr`.",
    "newcomer": "Corosync still lists the newcomer of your last try. To change its id or an "
    "address, first repeat the three steps of its removal.",
    "retire": "Corosync has already forgotten the node that your last try removed.",
    "third-vote": "Corosync still runs with the device of your last try. A change takes effect "
    "when you copy the file, reload it, and restart both clients.",
}


def booted(lab: Lab) -> None:
    """Do nothing after a reset: the members start by themselves, and node 2 must stay out."""


def before_try(lab: Lab, exercise: str) -> None:
    """Say what stays of an earlier try: its file is put back, but corosync may have loaded it."""
    if exercise not in LEFT_FROM_LAST_TRY:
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
            print(LEFT_FROM_LAST_TRY[exercise])


@contextmanager
def cut_link_0(node: Node) -> Iterator[bool]:
    """Drop what a node sends on link 0, and give the block whether it has stayed a member.

    The block begins when the others would have given the node up.
    """
    first = node.lab[1]
    eventually(lambda: count_links(node) > 1, within="membership", what="both links are connected")
    member_ids, pids_before = corosync.joined(first), _read_machine_runs(node.lab)

    def do_all_stay() -> bool:
        with suppress(HalabError):
            states = corosync.parse_members(corosync.cmap(first))
            return all(states.get(number) == "joined" for number in member_ids)
        # The first node did not answer. If no machine has restarted, it is only busy.
        return _read_machine_runs(node.lab) == pids_before

    # One sample every 500 ms, for token + consensus and three seconds more.
    samples = sum(corosync.timeouts(corosync.cmap(node))) // 500 + 6
    progress_events.report_step(
        f"cutting link 0 of {node.name} for longer than token and consensus"
    )
    with drop_packets(node, f"ip saddr {node.address} meta l4proto udp"):
        yield stays(do_all_stay, samples=samples, every=0.5)
    progress_events.report_step("waiting for link 0 to connect again")
    wait_for(lambda: count_links(node) > 1, "membership")


def _read_machine_runs(lab: Lab) -> list[object]:
    """Return a value for each member's machine that changes when the machine restarts."""
    return [lab.hypervisor.pid(node.name) for node in members(lab)]


def split_members(lab: Lab) -> AbstractContextManager[None]:
    """Cut the last member off from the other members, but not from the device."""
    *others, last = (node.name for node in members(lab))
    return lab.network.dropping(([last], others), (others, [last]))


def until_one_is_fenced(lab: Lab) -> None:
    """Wait until a member's machine has restarted."""
    pids_before = _read_machine_runs(lab)
    eventually(
        lambda: _read_machine_runs(lab) != pids_before, within="fencing", what="a member is fenced"
    )
    lab.close()


# -- drills ----------------------------------------------------------------------------------------


def lose_a_link(lab: Lab) -> bool:
    """Cut link 0 of the last member, and tell whether all members stay."""
    with cut_link_0(members(lab)[-1]) as stayed:
        if not stayed:  # a node that returns before its fencing would be fenced at any later moment
            with suppress(HalabError):
                until_one_is_fenced(lab)
    wait_for(lambda: not missing(lab), "election")
    return stayed


def ask_without_a_link(lab: Lab) -> list[tuple[int, str]]:
    """Run the student's program with both links, and with link 1 cut.

    Returns (exit status, output) for both runs. The list is empty without that program, and if the
    cluster is not healthy enough for the test.
    """
    first, last = lab[1], members(lab)[-1]

    def is_well() -> bool:
        places = pacemaker.status(first).resources.values()
        return (
            all(places) and count_links(first) > 1 and "disconnected" not in first.run(LINKS).stdout
        )

    def run_program() -> tuple[int, str]:
        result = first.run("timeout 20 %s", CHECK_CLUSTER)
        return result.status, result.stdout

    if not first.run("test -x %s", CHECK_CLUSTER).ok or not wait_for(is_well, "fact"):
        return []
    progress_events.report_step(
        f"asking your program, then cutting link 1 of {last.name} and asking again"
    )
    results = [run_program()]
    # Link 0 carries the traffic, so no member is at risk.
    with drop_packets(last, f"ip saddr {member_boot.second_address(last)} meta l4proto udp"):
        if wait_for(lambda: "disconnected" in first.run(LINKS).stdout, "daemon"):
            results.append(run_program())
    wait_for(is_well, "membership")
    return results if len(results) == 2 else []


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
    old_pids = {node: lab.hypervisor.pid(node.name) for node in members(lab)}

    def list_fenced() -> list[str]:
        return [node.name for node, pid in old_pids.items() if lab.hypervisor.pid(node.name) != pid]

    progress_events.report_step("cutting both links between the members")
    with Probe(lab, every=0.2, holders=True) as probe, split_members(lab):
        with suppress(HalabError):
            until_one_is_fenced(lab)
        progress_events.report_step(
            f"fenced: {', '.join(list_fenced()) or 'no member'}; waiting for the page"
        )
        served = wait_for(lambda: ask(probe.url, 1) not in (None, *list_fenced()), "resource")
    problem = ""
    if len(list_fenced()) != 1:
        problem = f"fenced: {', '.join(list_fenced()) or 'no member'}"
    elif probe.doubles:
        problem = "two nodes held the address"
    elif not served:
        problem = "the other one did not serve"
    # The fenced member really boots now. Meanwhile we work out what a boot would do to the other.
    progress_events.report_step("the links are whole again; waiting for both members")
    survivors = [node for node in members(lab) if node.name not in list_fenced()]
    next_boot = (
        ""
        if problem
        else _wait_until_solved(member_boot.find_next_boot_problem, "fact", *survivors)
    )
    if wait_for(lambda: not missing(lab) and min(map(count_links, members(lab))) > 1, "election"):
        wait_for(lambda: pacemaker.idle(lab[1]), "resource")
        return Split(problem, "", next_boot)
    return Split(
        problem,
        _wait_until_solved(find_return_problem, "now", *members(lab)) or "a client gets no page",
    )


def find_return_problem(node: Node) -> str:
    """Return the first thing that a member lacks after the split; empty if nothing."""
    if (state := read_service_state(node, "corosync")) != "active":
        return f"corosync is {state}, {corosync.explain_failed_start(node) or 'but it would start'}"
    if problem := find_vote_problem(node):
        return problem
    if (count := count_links(node)) < 2:
        return f"connected links: {count}"
    if (state := read_service_state(node, "pacemaker")) != "active":
        return f"pacemaker is {state}"
    return "" if node.name in pacemaker.status(node).ready else "it is not ready for resources"


def _wait_until_solved(find_problem: Callable[[Node], str], within: str, *nodes: Node) -> str:
    """Wait until `find_problem` finds nothing on these nodes. Return what remains, in one line."""
    problems: dict[str, object] = {}

    def are_gone() -> bool:
        nonlocal problems
        answers = nodes[0].lab.each(lambda node: attempt(node, find_problem), nodes)
        problems = {name: answer for name, answer in answers.items() if answer}
        return not problems

    try:
        eventually(are_gone, within=within, every=0.3)
    except DeadlinePassed:
        if not problems:  # a command took too long, which says nothing about the node
            raise
    return describe(problems) if problems else ""


def restart_the_device(lab: Lab) -> str:
    """Restart the server and both clients. Returns why the vote is not back; empty if it is.

    They read their options and certificates only at their start. The members keep their quorum.
    """
    progress_events.report_step("restarting the server of the quorum device, then its clients")
    quorum_device.restart(lab[2], SERVER)
    if read_service_state(lab[2], SERVER) != "active":
        return f"{lab[2].name}: {quorum_device.describe_unit(lab[2], SERVER)}"
    lab.each(lambda node: quorum_device.restart(node, CLIENT), members(lab))
    return _wait_until_solved(find_vote_problem, "membership", *members(lab))


# -- the diagnosis ---------------------------------------------------------------------------------


def _plant_other_port(lab: Lab) -> None:
    """Let the server listen at another port, and wait until its vote is gone."""
    change = f"""sed -i 's/-p 5404//; s/^COROSYNC_QNETD_OPTIONS="/&-p 5404/' {OPTIONS}"""
    lab[2].check_output(f"{change} && systemctl restart corosync-qnetd")
    wait_for(lambda: read_votes(lab[1]) != format_all_votes(lab), "membership")


def _repair_port(lab: Lab) -> bool:
    """Let the server use its usual port again, and tell whether the fault was still there."""
    broken = not wait_for(lambda: not missing(lab), "fact")
    if broken:
        lab[2].check_output(f"sed -i 's/-p 5404//' {OPTIONS}; systemctl restart corosync-qnetd")
    until_whole(lab)
    return broken


trouble = Trouble("voteless", missing, _plant_other_port, _repair_port)
