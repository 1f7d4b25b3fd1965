"""Findings for the checks of chapter 02: each function explains one kind of failure."""

import re
from dataclasses import dataclass
from itertools import zip_longest

from halab.cluster import corosync
from halab.cluster.redaction import redact_line
from halab.core.errors import UnknownName
from halab.grading import planted_faults, traffic
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.corosync_conf import read_section
from ..common.facts import read_service_state
from ..common.symptoms import find_odd_node
from . import packets
from .chapter_02 import trouble

FILE = "/etc/corosync/corosync.conf"
RELOAD = "in corosync.conf on every node, then reload corosync"
RESTART = "in corosync.conf on every node, then restart corosync on each"
HOW_TO_RELOAD = "`corosync-cfgtool -R` makes all nodes read their file again, but copies nothing"
#: The least `token` that the checks accept, in ms.
SHORTEST_TOKEN = 300
COMMENT_OR_EMPTY_LINE = r"(?m)^\s*(#.*)?\n"
#: The advice while the student has to find the fault of the exercise "lonely".
HOW_TO_SEARCH = (
    "read the end of corosync's journal on that node and on another one, and compare their files "
    "in /etc/corosync"
)


def _is_diagnosis_running(lab: Lab) -> bool:
    return lab.nodes[0].run("test -e %s", trouble.mark_path).ok


def _name_nodes(lab: Lab, ids: list[int]) -> str:
    """Return the names of the nodes with these ids, as words for a sentence."""
    names = {node.number: node.name for node in lab}
    return listed(names.get(number, f"node {number}") for number in ids)


def explain_service(node: Node, _: object) -> Finding:
    """Explain a corosync that does not run."""
    problem = corosync.explain_failed_start(node)
    if problem is None:
        return Finding(
            f"On {node.name}, the service corosync is {read_service_state(node, 'corosync')}.",
            "start it with `systemctl` on each node where it does not run",
            "`systemctl restart corosync`; if it ends again, `journalctl -u corosync` says why",
            "systemctl status corosync",
            cause="unknown",
        )
    if not node.run("test -e %s", FILE).ok:
        return Finding(
            f"On {node.name}, corosync cannot start, because {FILE} does not exist.",
            "copy your file to every node, and then start corosync on each",
            command="ls -l /etc/corosync",
        )
    return Finding(
        f"On {node.name}, corosync cannot start: `{problem}`.",
        f"{_suggest_remedy(node, problem)}; then restart corosync",
    )


def _hint_at_start_options(node: Node, option: str) -> str:
    """Return a hint that quotes the options of corosync's next start, if they have `option`."""
    result = node.run("grep %s /etc/default/corosync", f"^COROSYNC_OPTIONS=.*{option}")
    lines = result.stdout.splitlines()
    if not lines:
        return ""
    return f"the next start uses `{lines[0]}` from /etc/default/corosync: remove that line"


def _suggest_remedy(node: Node, problem: str) -> str:
    """Return what to change about an error that ends corosync."""
    if missing := re.match(r"Could not open (\S+): No such file", problem):
        if dict(read_section(node, "totem")).get("keyfile") == missing[1]:
            return "`keyfile` in corosync.conf names that file: correct or remove this option"
        return "encryption needs this key file: give every node a copy of the same key"
    options_hint = _hint_at_start_options(node, "-" if "invalid option" in problem else "-c")
    if options_hint:
        return options_hint
    if not re.search(r"(?i)pars|config|\.conf", problem):  # the error is not about the file
        return "correct what this error names"
    return f"correct this in {FILE}, on every node that has the mistake"


def explain_next_start(lab: Lab) -> Finding | None:
    """Explain a running corosync that would not start again."""
    for name, problem in lab.each(corosync.explain_failed_start).items():
        if problem is not None:
            return Finding(
                f"On {name}, corosync runs, but its next start would fail: `{problem}`.",
                _suggest_remedy(lab.node(name), problem),
                command="corosync -t; cat /etc/default/corosync",
            )
    return None


def explain_not_effective(node: Node, differences: dict[str, corosync.PendingChange]) -> Finding:
    """Explain the first value that the next start would change."""
    option, *others = differences
    later, now = differences[option].later, differences[option].now
    if option == "totem.key":  # a secret
        return Finding(f"On {node.name}, corosync would have another `key` after its next start.")
    if option == corosync.SOCKETS:
        return Finding(
            f"On {node.name}, corosync listens at {now}, but its next start would use {later}.",
            f"check the `name` and the addresses of this node's entry {RESTART}",
            command=f"ss -unap; cat {FILE}",
        )
    file = "corosync.conf or uidgid.d" if option.startswith("uidgid") else "corosync.conf"
    hint = f"restart corosync to apply what {file} says, or undo the change there"
    command = f"corosync-cmapctl {option}; cat {FILE}"
    if option.startswith("uidgid"):
        command = "corosync-cmapctl uidgid.; grep -r -A 3 uidgid /etc/corosync"
    if option.removeprefix("quorum.") in corosync.FLAGS.values():
        hint = "restart corosync on every node, because a reload may not change this rule"
        command = f"corosync-quorumtool -s; cat {FILE}"
    elif option == "totem.cluster_name":
        hint += "; a reload does not change the name"
    elif later is None and re.search("provider|crypto|secauth", option):
        hint = "the cluster needs this option, so put it back into corosync.conf on every node"
    if others:
        hint += f"; the next start also changes {listed(f'`{other}`' for other in others[:3])}"
    later, now = ("unset" if value is None else f"`{value}`" for value in (later, now))
    return Finding(
        f"On {node.name}, `{option}` is {now} in the running corosync, but would be {later} after "
        "its next start.",
        _hint_at_start_options(node, "-c") or hint,
        command=command,
    )


def explain_lost_packets(lab: Lab, lost: dict[str, list[str]]) -> Finding | str:
    """Name the first port that misses packets, and the rule that discards them."""
    port, senders = next(iter(lost.items()))
    sentence = f"Packets from {listed(senders)} do not reach corosync at {port}."
    _, _, number, _, receiver = port.split()  # "UDP port NUMBER of NODE"
    flow = traffic.Flow(senders[0], receiver, "udp", int(number))
    return traffic.explain_filter(lab.node(senders[0]), (flow,), sentence) or sentence


def explain_membership(lab: Lab) -> Finding:
    """Say who sees whom, with the cause that the journals or the files show."""
    views = lab.each(corosync.joined)
    node = min(lab.nodes, key=lambda member: len(views[member.name]))
    joined, want = views[node.name], [member.number for member in lab]
    if all(len(ids) == 1 for ids in views.values()):
        sentence = "Each node sees only itself."
    elif len(joined) == 1:
        sentence = f"{node.name} sees only itself as a member."
    elif not joined:
        sentence = f"On {node.name}, corosync runs, but reports no members."
    elif joined == want:
        sentence = "The nodes see each other now, but their membership is not stable."
    elif set(joined) < set(want):
        sentence = f"{node.name} sees only {_name_nodes(lab, joined)} as members."
    else:
        return Finding(
            f"The members have the IDs {listed(joined)}, but the nodes' numbers are "
            f"{listed(want)}.",
            f"give each node its number as `nodeid` {RESTART}",
        )
    return _explain_separation(lab, sentence, views)


def _explain_separation(lab: Lab, symptom: str, views: dict[str, list[int]]) -> Finding:
    """Add the cause to the symptom of nodes that form no common membership."""
    complaints = lab.each(packets.read_complaint)
    errors = " ".join(complaints.values())
    journal = "journalctl -u corosync -n 20"
    for address in (lab.settings.host_address, lab.settings.uplink_address):
        if f"Packet rejected from {address}:" in errors:  # tests/live/test_nat.py proves it
            cause = f"corosync rejects packets that arrive with the host's address, {address}"
            return Finding(
                add_cause(symptom, cause),
                "limit your rule in the exercise `nat` of chapter 01 to packets that leave through "
                "eth0, and run only that cell again",
                command="nft list table ip halab  # on the host",
            )
    undecrypted = re.search("decrypt|Digest does not match", errors)
    digest = "sha256sum /etc/corosync/authkey"
    if len(set(lab.each(lambda node: node.run(digest).stdout).values())) > 1:
        if _is_diagnosis_running(lab):
            return Finding(symptom, HOW_TO_SEARCH, command=journal, cause="unknown")
        if undecrypted:
            return Finding(
                add_cause(symptom, "nodes with different keys cannot decrypt each other's packets"),
                "copy one authkey to all nodes, and restart corosync on each",
                command=digest,
            )
    if difference := _compare_files(lab, ignored=COMMENT_OR_EMPTY_LINE):
        hint = "give all nodes the same file, and restart corosync on each"
        return Finding(f"{symptom.rstrip('.')}, and {difference}.", hint, command=f"cat {FILE}")
    for node in lab:
        if not views[node.name]:
            continue
        text = node.run("cat %s", corosync.find_config_path(node)).stdout
        unloaded = list(corosync.find_unloaded_options(text, corosync.cmap(node)))
        if unloaded and not planted_faults.has_unsolved_fault(lab):
            return Finding(
                f"{symptom.rstrip('.')}, and on {node.name}, {unloaded[0]}.",
                "make the files right, then restart every corosync",
                command=f"corosync-cmapctl totem.; cat {FILE}",
            )
    if undecrypted:
        return Finding(
            add_cause(symptom, "the nodes cannot decrypt each other's packets"),
            "their files are the same, so restart corosync on each: it keeps the key that it has "
            "read before",
            command=journal,
        )
    return Finding(symptom)


def _compare_files(lab: Lab, ignored: str = "") -> str:
    """Describe how the nodes' corosync.conf differ, apart from text that matches `ignored`."""
    texts = lab.each(lambda node: node.run("cat %s", corosync.find_config_path(node)).stdout)
    return describe_first_difference(
        {name: re.sub(ignored, "", text) for name, text in texts.items()},
        names_line=not ignored,  # without that text, the lines have other numbers
    )


def describe_first_difference(texts: dict[str, str], names_line: bool = True) -> str:
    """Say where one node's corosync.conf departs from the others'; empty if none does."""
    odd, usual = find_odd_node(texts)
    odd_lines, usual_lines = texts[odd].splitlines(), texts[usual].splitlines()
    for number, pair in enumerate(zip_longest(odd_lines, usual_lines, fillvalue=""), start=1):
        if pair[0].strip() == pair[1].strip():
            continue
        odd_line, usual_line = (redact_line(line.strip()) for line in pair)
        # If the rest is equal after a shift by one line, one file lacks just that line.
        if usual_line and usual_lines[number:] == odd_lines[number - 1 :]:
            return f"corosync.conf on {odd} lacks the line `{usual_line}`, which {usual} has"
        if odd_line and odd_lines[number:] == usual_lines[number - 1 :]:
            return f"corosync.conf on {odd} has the line `{odd_line}`, which {usual} lacks"
        odd_line, usual_line = (
            f"`{line}`" if line else "nothing" for line in (odd_line, usual_line)
        )
        where = f"in line {number} on {odd}" if names_line else f"on {odd}"
        return f"corosync.conf has {odd_line} {where}, but {usual_line} on {usual}"
    return ""


def explain_other_file(lab: Lab, digests: dict[str, str]) -> str:
    """Say how the nodes' corosync.conf differ."""
    odd, usual = find_odd_node(digests)
    spacing = f"corosync.conf on {odd} differs from that on {usual} in its white space"
    return f"The file {_compare_files(lab) or spacing}."


def explain_other_key(lab: Lab, digests: dict[str, str]) -> Finding | str:
    """Say which node has another key."""
    odd, usual = find_odd_node(digests)
    if _is_diagnosis_running(lab):
        return Finding(
            f"A file that corosync needs differs between {odd} and {usual}.",
            HOW_TO_SEARCH,
            cause="unknown",
        )
    if len(set(digests.values())) == len(digests):
        return "Each node has a different key, but all nodes need the same one."
    return f"The key on {odd} differs from the key on {usual}."


def explain_key_mode(node: Node, answer: object) -> Finding | str:
    """Explain a key that is missing, or that others can read. `answer` is then `MODE OWNER`."""
    path = corosync.find_key_path(node)
    if answer == "no such file":
        return f"On {node.name}, the key {path} does not exist."
    mode, _, owner = str(answer).partition(" ")
    return Finding(
        f"On {node.name}, {path} has mode {mode} and owner {owner}, but only root may read it.",
        "give it mode 400 with `chmod`" if owner == "root" else "give it to root, with mode 400",
        f"`chown root {path}; chmod 400 {path}`; `scp -p` keeps the mode of a file",
    )


def explain_no_quorum(node: Node, _: object) -> Finding | str:
    """Explain why a full membership has no quorum."""
    cmap, count = corosync.cmap(node), len(node.lab.nodes)
    if "runtime.votequorum.this_node_id" not in cmap:
        return f"On {node.name}, corosync runs without a quorum provider, so it counts no votes."
    sentence = f"{node.name} sees all {count} members, but has no quorum"
    if cause := find_wrong_votes(cmap, count):
        return Finding(add_cause(sentence, cause), f"delete that line {RELOAD}", HOW_TO_RELOAD)
    needed = corosync.read_quorum_votes(node)
    return Finding(f"{sentence}, which needs {needed} votes." if needed else f"{sentence}.")


def find_wrong_votes(cmap: dict[str, str], count: int) -> str:
    """Return the setting that departs from one vote for each of `count` nodes; else ""."""
    expected = cmap.get("quorum.expected_votes", str(count))
    if expected != str(count):
        return f"`expected_votes: {expected}` does not fit {count} nodes"
    for key, value in cmap.items():
        if key.endswith(".quorum_votes") and value != "1":
            name = cmap.get(key.replace("quorum_votes", "name"), "a node")
            return f"{name} has `quorum_votes: {value}`"
    return ""


def explain_majority(node: Node, rules: list[str]) -> Finding:
    """Explain why quorum is not a plain majority: the first special rule, or else the votes."""
    cmap, count = corosync.cmap(node), len(node.lab.nodes)
    if rules:
        rule = rules[0]
        hint = f"delete `{rule}` {RESTART}"
        if cmap.get(f"quorum.{rule}", "0") == "0":
            hint = (
                "the configuration no longer has it, but a reload does not end this rule: restart "
                "corosync on every node"
            )
        return Finding(
            f"On {node.name}, the rule `{rule}` is on, which lets less than a majority act.", hint
        )
    sentence = f"On {node.name}, corosync is not set up for {count} votes, one for each node."
    if cause := find_wrong_votes(cmap, count):
        return Finding(add_cause(sentence, cause), f"delete that line {RELOAD}", HOW_TO_RELOAD)
    return Finding(sentence)


def explain_no_cipher(node: Node, _: object) -> Finding | str | None:
    """Explain why the running corosync does not encrypt."""
    cmap = corosync.cmap(node)
    start = f"On {node.name}, corosync does not encrypt, because"
    if (transport := corosync.get_transport(cmap)) != "knet":
        return Finding(
            f"{start} it uses the transport `{transport}`.",
            f"only `knet` encrypts: set `transport`, `crypto_cipher` and `crypto_hash` {RESTART}",
        )
    file = {f"totem.{option}": value for option, value in read_section(node, "totem")}
    if corosync.is_encrypting(file):
        return None
    for unknown in corosync.find_unknown_options(cmap | file):
        if re.search("crypt|cipher|secauth", f"{unknown.name} {unknown.closest}"):
            sentence = f"{start} it ignores the unknown option {unknown.quoted}."
            return Finding(sentence, cause="ignored option")
    if "totem.crypto_cipher" in file:
        return f"{start} `crypto_cipher` is `none`."
    return f"{start} the section `totem` has no `crypto_cipher`."


def explain_slow_link(node: Node, observed: str) -> Finding:
    """Explain a link that takes too long to connect."""
    timers = [
        f"`{option}: {value}`"
        for option, value in read_section(node, "totem.interface")
        if option.startswith(("knet_ping", "knet_pong"))
    ]
    sentence = f"On {node.name}, {observed} after an interruption, which is too long."
    hint = f"shorten `token` {RELOAD}"
    if timers:
        sentence = add_cause(sentence, f"corosync.conf has {listed(timers)}")
        hint = f"delete the `knet_ping` and `knet_pong` options {RELOAD}"
    return Finding(sentence, hint, HOW_TO_RELOAD, "corosync-cmapctl | grep knet_p")


def explain_link_down(node: Node, number: int, link: int) -> Finding:
    """Explain a link to the node with this id that is not connected."""
    cmap, option, address = corosync.cmap(node), f"ring{link}_addr", "its address"
    for key, value in cmap.items():
        if key.startswith("nodelist.") and key.endswith(".nodeid") and value == str(number):
            address = cmap.get(key.removesuffix("nodeid") + option, address)
    return Finding(
        f"{node.name} cannot reach {_name_nodes(node.lab, [number])} at {address}, "
        f"over link {link}.",
        f"make that address reachable, or correct or remove `{option}` {RESTART}",
    )


def explain_timeouts(
    name: str, configured: int, token: int, consensus: int, longest: float
) -> Finding:
    """Explain which limit the configured token, the effective token or the consensus breaks."""
    hint = f"set `token` to about $TOKEN milliseconds {RELOAD}"
    if configured < SHORTEST_TOKEN:
        fault = f"`token` is only {configured} ms, but it must be at least {SHORTEST_TOKEN} ms"
    elif token > longest:
        fault = f"the effective token is {token} ms, but it may be at most {longest:g} ms"
    else:
        limit = f"less than 1.2 times the effective token of {token} ms"
        if consensus > 1.2 * longest:
            limit = f"but it may be at most {1.2 * longest:g} ms"
        fault = f"`consensus` is {consensus} ms, {limit}"
        hint = f"let corosync compute it from the effective token: leave it unset {RELOAD}"
    return Finding(f"On {name}, {fault}.", hint, HOW_TO_RELOAD)


def explain_identity(
    node: str, observed: dict[int, tuple[str, str]], want: dict[int, tuple[str, str]]
) -> Finding:
    """Explain the first wrong entry of the nodelist, and name the others.

    `observed` and `want` map a node's id to its name and its address.
    """
    number, *others = sorted(
        node_id for node_id in observed | want if observed.get(node_id) != want.get(node_id)
    )
    name, address = observed.get(number, ("", ""))
    if number not in want:
        fault, hint = f"has a node {number}, but the lab has no such node", "delete that entry"
    elif name != want[number][0]:
        has = f"the name `{name}`" if name else "no name"
        fault = f"gives node {number} {has}, but that node is {want[number][0]}"
        hint = "make `name`, `nodeid` and `ring0_addr` of that entry agree"
    else:
        fault = f"gives {name} the address `{address}`, but it has {want[number][1]}"
        hint = "correct its `ring0_addr`"
    also = f"; the same goes for {listed(f'node {other}' for other in others)}" if others else ""
    return Finding(f"On {node}, the nodelist {fault}.", f"{hint} {RESTART}{also}")


@dataclass(frozen=True)
class UnknownSection:
    """A section of corosync.conf that corosync does not know."""

    name: str

    def __str__(self) -> str:
        return f"section {self.name}"


def explain_unknown_options(node: Node, entries: list[UnknownName | UnknownSection]) -> Finding:
    """Name the options and sections that corosync ignores."""
    names = []
    for entry in entries:
        if isinstance(entry, UnknownSection):
            names.append(f"the section `{entry.name}`")
        else:
            names.append(f"the option {entry.quoted}")
    sentence = f"On {node.name}, corosync does not know {listed(names)}."
    return Finding(sentence, cause="ignored option")
