"""The code behind the cells of chapter 02: its reset, its diagnosis and its experiments."""

import re
from contextlib import suppress

from halab.cluster import corosync
from halab.core.command import Result
from halab.core.errors import DeadlinePassed
from halab.core.timeouts import eventually
from halab.drills import until
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch
from halab.grading.expect import attempt, describe
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.experiments import Look, require_started
from ..common.starting_state import END_PACEMAKER, IN_CIB, confirm_start_over
from ..trouble import Trouble

#: Succeeds if there is a key, or a corosync.conf that is not Debian's example.
HAS_WORK = (
    "test -e /etc/corosync/authkey || "
    "grep -sL 'cluster_name: debian$' /etc/corosync/corosync.conf | grep -q ."
)


def missing(lab: Lab) -> dict[str, object]:
    """Return node -> what it sees, for each node that does not see all members."""
    everyone = [node.number for node in lab]
    lacks: dict[str, object] = {}
    for name, joined in lab.each(lambda node: attempt(node, corosync.joined)).items():
        if joined != everyone:
            lacks[name] = f"sees members {describe(joined)}"
    return lacks


def restored(lab: Lab) -> None:
    """End pacemaker after a snapshot has booted, because this chapter ends without it."""
    lab.each(lambda node: node.check_output(END_PACEMAKER))


def resumed(lab: Lab) -> None:
    """End pacemaker after the lab has restarted in this chapter, unless it has resources."""
    if not lab.nodes[0].run(IN_CIB + "'<primitive'").ok:
        restored(lab)


def start_over(lab: Lab) -> None:
    """Stop the cluster, and remove corosync's configuration and key."""
    confirm_start_over(lab, HAS_WORK)
    restored(lab)
    clear = "systemctl stop corosync; rm -f /etc/corosync/corosync.conf /etc/corosync/authkey"
    lab.each(lambda node: node.run(clear))


def before_try(lab: Lab, exercise: str) -> None:
    """Clear what an earlier try has left in the running daemons, where a reload would not."""
    first = lab.nodes[0]
    if (
        exercise == "config"
        and _is_active(first, "corosync")
        and not _is_active(first, "pacemaker")
    ):
        # Members that restart in turn would pass the old file's expected votes on to each other.
        lab.each(lambda node: node.run("systemctl stop corosync"))
        print('Stopped corosync on every node. Run the cell of the exercise "members" again.')
        if first.run("test -e /etc/corosync/authkey").ok:
            print('Your new file has no encryption, so run that of the exercise "key" again, too.')
    elif exercise in ("consensus", "key") and missing(lab):
        # A reload reaches only the members, and a wrong file may even have ended corosync.
        lab.each(
            lambda node: node.run("systemctl reset-failed corosync; systemctl restart corosync")
        )
        print("The nodes had lost each other, so we have restarted corosync on every node.")
        with suppress(DeadlinePassed):  # this try may be the repair
            eventually(lambda: not missing(lab), within="fact")


def _is_active(node: Node, unit: str) -> bool:
    return node.run("systemctl is-active --quiet %s", unit).ok


def has_quorum_with(node: Node, votes: int) -> bool:
    """Wait until the node counts so many votes, and return whether it has quorum then."""
    require_started("corosync", node)

    def has_settled(status: Result) -> bool:
        # The votes and their flag change a moment before the verdict in the exit status does.
        flagged = re.search(r"Flags:.*Quorate", status.stdout) is not None
        return bool(re.search(rf"Total votes: +{votes}\b", status.stdout)) and flagged == status.ok

    return eventually(
        lambda: node.run("corosync-quorumtool -s"),
        has_settled,
        within="membership",
        what=f"{node.name} counts {votes} votes",
    ).ok


def read_votes_needed(node: Node) -> int | None:
    """Return how many votes quorum needs."""
    return corosync.read_quorum_votes(node)


def wait_for_all_members(lab: Lab) -> None:
    """Wait until every node sees all nodes as members."""
    require_started("corosync", *lab)
    for node in lab:
        until.members(node, *(other.number for other in lab))


def _find_lacks_for_diagnosis(lab: Lab) -> dict[str, object]:
    """Return what the diagnosis lacks: it needs encryption, and a full membership."""
    encrypts = corosync.is_encrypting(corosync.cmap(lab.nodes[0]))
    return missing(lab) if encrypts else {"encryption": "off"}


def _plant_other_key(lab: Lab) -> None:
    """Give the second node a key of its own, and wait until it has left the membership."""
    first, second = lab.nodes[:2]
    key = corosync.find_key_path(second)
    second.check_output("corosync-keygen -k %s && systemctl restart corosync", key)
    until.members(first, *(node.number for node in lab if node is not second))
    log = "journalctl --unit corosync --lines 20 | grep -qE 'Digest does not match|decrypt'"
    with suppress(DeadlinePassed):  # the student's corosync may log elsewhere
        eventually(lambda: first.run(log).ok, within="fact")


def _restore_key(lab: Lab) -> bool:
    """Give the second node the first one's key, and return whether the fault was still there."""
    first, second = lab.nodes[:2]
    with suppress(DeadlinePassed):  # a node that the student has just restarted needs a moment
        eventually(lambda: not missing(lab), within=3)
    path = corosync.find_key_path(first)
    key = first.get(path)
    broken = second.get(path) != key or bool(missing(lab))
    if broken:
        second.put(key, path, 0o400)
        second.check_output("systemctl restart corosync")
    wait_for_all_members(lab)
    return broken


trouble = Trouble("lonely", _find_lacks_for_diagnosis, _plant_other_key, _restore_key)


def _observe_typos(watch: Watch) -> dict[str, Fact]:
    first = watch.lab.nodes[0]
    is_value_refused = not first.run("corosync -t -c /tmp/value.conf").ok
    is_option_refused = not first.run("corosync -t -c /tmp/option.conf").ok
    return {
        "bad_value_refused": Fact(
            "Is the bad value refused?", is_value_refused, "A token must be a number."
        ),
        "bad_option_refused": Fact(
            "Is the bad option refused?",
            is_option_refused,
            "Corosync keeps any name that it does not know.",
        ),
    }


def _observe_one_node(watch: Watch) -> dict[str, Fact]:
    first = watch.lab.nodes[0]
    quorum, why = has_quorum_with(first, 1), "That is more than half of the expected votes."
    return {
        "needed": Fact("How many votes does it need?", read_votes_needed(first), why),
        "with_one": Fact("Is there quorum with one node?", quorum, "Each node has one vote."),
    }


def _observe_two_nodes(watch: Watch) -> dict[str, Fact]:
    quorum = has_quorum_with(watch.lab.nodes[0], 2)
    why = f"They have 2 of {len(watch.lab.nodes)} votes."
    return {"with_two": Fact("Is there quorum with two nodes?", quorum, why)}


#: The label of a cell with `--watch` -> its wait, and the true answers to its prediction.
EXPERIMENTS = {
    "typos": Look(facts=_observe_typos),
    "links": Look(wait_for_all_members),
    "one node": Look(facts=_observe_one_node),
    "two nodes": Look(facts=_observe_two_nodes, continues=True),
    "all nodes": Look(over=lambda watch: not missing(watch.lab), continues=True),
}
