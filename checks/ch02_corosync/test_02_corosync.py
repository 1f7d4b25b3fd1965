"""Chapter 02: three members that agree on who is here and whether they may act."""

import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

import pytest

from halab.cluster import corosync
from halab.core.errors import HalabError, UnknownName
from halab.core.timeouts import seconds
from halab.grading.expect import (
    Finding,
    Mismatch,
    all_equal,
    describe,
    hinted,
    require,
    require_on_every_node,
    require_soon,
    require_steady,
)
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.facts import check_root_only, find_boot_problem, read_service_state
from ..common.node_evidence import explain_invisible_character
from ..common.problem import explain_on_node
from . import _findings, packets

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync"
FILE = "/etc/corosync/corosync.conf"
#: A link must count as connected after so many milliseconds.
SLOWEST_LINK = 30_000
FIXED_CONSENSUS = (
    "the token grows with each new node, but a fixed consensus does not follow it: leave "
    "`consensus` unset on every node, so that corosync computes it, and reload\n"
    "delete the line `consensus` on every node, then `corosync-cfgtool -R`"
)
#: These checks change nothing, so they share their facts (`halabctl.checker.plugin`).
READ_ONLY = True
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {"service": ("01-environment/running",)}


@contextmanager
def _blame_comments(lab: Lab) -> Iterator[None]:
    """Explain a mismatch in this block whose observed value has a comment of corosync.conf."""
    try:
        yield
    except Mismatch as mismatch:
        for node in lab:
            with suppress(HalabError):
                _blame_comment(node, mismatch)
        raise


def _blame_comment(node: Node, mismatch: Mismatch) -> None:
    """Replace the mismatch's explanation if its observed value has a comment of the node's file."""
    text = node.run("cat %s", FILE).stdout if node.state == "running" else ""
    for number, line in enumerate(text.split("\n"), start=1):
        option, mark, comment = line.strip().partition("#")
        if option and mark and mark + comment in str(mismatch.seen):
            finding = Finding(
                f"On {node.name}, corosync takes the comment `{mark}{comment}` in line {number} of "
                f"{FILE} for a part of the value.",
                "a comment needs its own line",
                "move or remove it on every node, then `systemctl restart corosync` on each",
            )
            mismatch.explain(lambda found: found, finding)


@pytest.mark.check(
    points=1,
    hint="corosync was not started on that node, or it cannot start",
    more=(
        "`systemctl start corosync`; if it ends again, `corosync -t` checks the file, and "
        "`journalctl -u corosync -n 20` says why corosync ended"
    ),
    read="corosync(8)",
)
def test_service(lab: Lab) -> None:
    """corosync runs as a service on every node"""

    def describe_state(node: Node) -> str:
        service_state = read_service_state(node, "corosync")
        if service_state == "active":
            return service_state
        # A trial start has no neighbours, so it cannot promise that the real one succeeds.
        error = corosync.explain_failed_start(node)
        return f"{service_state}, {error}" if error else service_state

    with hinted(lambda: explain_invisible_character(lab, FILE)), _blame_comments(lab):
        require_on_every_node(
            lab,
            describe_state,
            "active",
            within="daemon",
            expected="the service is active",
            command="systemctl is-active corosync; corosync -t",
            must_answer=True,
            says=_findings.explain_service,
        )


@pytest.mark.check(
    points=1,
    needs=("service",),
    hint="look for a filter or a route that discards them, on both nodes and on the host",
    more=(
        "`nft list ruleset` or `iptables-save` on that node and on the host shows all rules; "
        "without a rule, look at `ip rule`, `ip route` and `tc filter show dev eth0 ingress`"
    ),
    read="nft(8); corosync.conf(5), mcastport",
)
def test_packets(lab: Lab) -> None:
    """What a node sends to corosync on another node arrives there"""
    everybody = [node.number for node in lab]
    if all(members == everybody for members in lab.each(corosync.joined).values()):
        return  # they could only agree because their packets arrive
    lost = packets.find_lost(lab)
    observed = {f"{port} gets nothing from": senders for port, senders in lost.items()}
    with hinted(lambda: packets.explain_loopback_address(lab)):
        require(
            not lost,
            expected="each node gets the packets of all others",
            observed=observed,
            command="nft list ruleset; iptables-save",
            says=lambda: _findings.explain_lost_packets(lab, lost),
        )


@pytest.mark.check(
    points=2,
    needs=("service", "packets"),
    hint="`corosync-cfgtool -s` on each node shows which others it reaches",
    more=(
        "`journalctl -u corosync -n 30` on each node; after a correction, `systemctl restart "
        "corosync` on each"
    ),
    read="corosync-cmapctl(8)",
)
def test_members(lab: Lab) -> None:
    """Every node sees all nodes as members, and keeps seeing them"""
    want = [node.number for node in lab]

    require_on_every_node(
        lab,
        corosync.joined,
        want,
        within="membership",
        expected=f"members {describe(want)}",
        command="corosync-cmapctl runtime.members.",
        says=lambda *_: _findings.explain_membership(lab),
    )
    require_steady(
        lambda: lab.each(corosync.joined),
        lambda views: all(ids == want for ids in views.values()),
        expected=f"members {describe(want)}, all the time",
        command="corosync-cmapctl runtime.members.",
        says=lambda *_: _findings.explain_membership(lab),
    )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "corosync.conf needs a section `quorum` with the option `provider`, on every node; "
        "then restart corosync on each"
    ),
    more=(
        "`provider: corosync_votequorum` on a line of its own in that section, on every node; a "
        "new provider needs a restart of corosync on all nodes"
    ),
    read="votequorum(5)",
)
def test_quorum(lab: Lab) -> None:
    """Every node has quorum"""

    require_on_every_node(
        lab,
        lambda node: corosync.quorate(node) or "no quorum",
        True,
        within="membership",
        expected="quorate",
        command="corosync-quorumtool -s",
        says=_findings.explain_no_quorum,
    )


@pytest.mark.check(
    points=2,
    needs=("quorum",),
    hint=(
        "compare the votes and the special rules with what is expected: a cluster of three or more "
        "nodes needs no special rule"
    ),
    more=(
        "on every node, remove each special rule and every `quorum_votes`, then "
        "`systemctl restart corosync` on each: corosync reads most rules only at its start"
    ),
    read="votequorum(5)",
)
def test_majority(lab: Lab) -> None:
    """Quorum needs a majority: each node has one vote, and no rule lets fewer votes act"""
    count = len(lab.nodes)
    want = {"votes": [1] * count, "needed": count // 2 + 1, "special rules": []}

    require_on_every_node(
        lab,
        _read_voting,
        want,
        expected=describe(want),
        command="corosync-quorumtool -s; corosync-cmapctl | grep quorum",
        says=lambda node, _: _findings.explain_majority(node, _list_special_rules(node)),
    )


#: Options of votequorum(5) that let less than a majority act.
SPECIAL_RULES = ("two_node", "last_man_standing", "auto_tie_breaker", "allow_downscale")


def _read_voting(node: Node) -> dict[str, object]:
    """Return the votes of all nodes, the votes that quorum needs, and the special rules."""
    cmap = corosync.cmap(node)
    ids = sorted(key for key in cmap if re.fullmatch(r"nodelist\.node\.\d+\.nodeid", key))
    votes = [int(cmap.get(key.replace(".nodeid", ".quorum_votes"), "1")) for key in ids]
    rules = _list_special_rules(node)
    expected_votes = cmap.get("quorum.expected_votes", str(len(ids)))
    if expected_votes != str(len(ids)):
        rules.append(f"expected_votes: {expected_votes}")
    return {"votes": votes, "needed": corosync.read_quorum_votes(node), "special rules": rules}


def _list_special_rules(node: Node) -> list[str]:
    """Return the options in `SPECIAL_RULES` that are effective on the node."""
    return [rule for rule in corosync.read_quorum_rules(node) if rule in SPECIAL_RULES]


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "name the cipher with `crypto_cipher` and the hash with `crypto_hash`, in the section "
        "`totem` on every node; then reload corosync"
    ),
    more=(
        "`crypto_cipher: aes256` and `crypto_hash: sha256` in totem on every node, then "
        "`corosync-cfgtool -R`"
    ),
    read="corosync.conf(5)",
)
def test_encryption(lab: Lab) -> None:
    """The members encrypt their messages to each other"""

    def judge_encryption(node: Node) -> bool | str:
        """Return True if the node's corosync has a cipher; otherwise why it cannot encrypt."""
        cmap = corosync.cmap(node)
        transport = corosync.get_transport(cmap)
        reason = "no cipher" if transport == "knet" else f"transport {transport} cannot encrypt"
        return corosync.is_encrypting(cmap) or reason

    require_on_every_node(
        lab,
        judge_encryption,
        True,
        expected="a cipher is set",
        command="corosync-cmapctl totem.",
        says=_findings.explain_no_cipher,
    )
    before = lab.each(corosync.count_encrypted_packets)
    # With a long token the members send few packets, so this wait is longer than others.
    require_on_every_node(
        lab,
        lambda node: corosync.count_encrypted_packets(node) > before[node.name] or "none",
        True,
        within="resource",
        expected="corosync sends encrypted packets",
        command="corosync-cmapctl -m stats stats.knet.handle.tx_crypt_packets",
        says=lambda node, _: Finding(
            f"On {node.name}, corosync has a cipher, but sends no encrypted packets.",
            "restart corosync on every node, so that it applies the cipher",
        ),
    )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint="`corosync-cfgtool -s` shows each link with its address",
    more=(
        "`corosync-cfgtool -s` names the link; compare its ringN_addr with `ip -4 addr` on that "
        "node"
    ),
    read="corosync-cfgtool(8)",
)
def test_links(lab: Lab) -> None:
    """Every node is connected to every other node by its link"""

    # For each node, a function that explains its fault. It runs only if the check fails.
    explainers: dict[Node, Callable[[], Finding]] = {}

    def list_faults(node: Node) -> list[str]:
        explainers.pop(node, None)
        cmap = corosync.cmap(node)
        if corosync.get_transport(cmap) != "knet":
            return []  # only knet has links of its own: the membership says enough
        links = corosync.parse_links(corosync.cmap(node, "stats"))
        others = {other.number for other in lab if other is not node}
        missing = others - {number for number, _ in links}
        down = [(number, link) for (number, link), up in links.items() if not up]
        faults = [f"node {number}: no link" for number in missing]
        for number, link in down:
            if number in others:
                faults.append(f"node {number} link {link}")
                explainers.setdefault(
                    node, partial(_findings.explain_link_down, node, number, link)
                )
        for link in sorted({link for number, link in links if number in others}):  # not loopback
            delay = corosync.compute_connect_time(cmap, link)
            if delay > SLOWEST_LINK:
                faults.append(f"link {link} takes {delay / 1000:g} s to connect")
                explainers[node] = partial(_findings.explain_slow_link, node, faults[-1])
        return faults

    require_on_every_node(
        lab,
        list_faults,
        [],
        within="membership",
        expected="no broken link",
        command="corosync-cfgtool -s",
        says=lambda node, _: explainers[node]() if node in explainers else None,
    )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "the token or consensus is too short or too long: `corosync-cmapctl "
        "runtime.config.totem.` shows both, in milliseconds"
    ),
    more=(
        "leave `consensus` out, because corosync sets it to 1.2 times the token by itself; "
        "correct `token`, then `corosync-cfgtool -R`"
    ),
    read="corosync.conf(5), consensus",
)
def test_consensus(lab: Lab) -> None:
    """On every node the token is 0.3 to 30 s, and consensus follows it: 1.2 times, not fixed"""
    longest = 30_000 * max(seconds(1), 1)  # a lab that is declared slow may have a longer token

    def read_timeouts(node: Node) -> tuple[int, int, int]:
        """Return the configured token, the effective token and the consensus, in ms."""
        cmap = corosync.cmap(node)
        token, consensus = corosync.timeouts(cmap)
        return int(cmap.get("totem.token", token)), token, consensus

    def describe_wrong_timeouts(node: Node) -> str:
        configured, token, consensus = read_timeouts(node)
        least = 6 * token // 5  # corosync's default: 1.2 times the token, without the fraction
        is_token_right = configured >= _findings.SHORTEST_TOKEN and token <= longest
        if is_token_right and least <= consensus <= 1.2 * longest:
            return ""
        return f"token {configured} ms, in force {token} ms, consensus {consensus} ms"

    require_on_every_node(
        lab,
        describe_wrong_timeouts,
        "",
        expected=(
            f"token of 300 ms or more, in force {longest:g} ms or less; consensus at least 1.2 "
            f"times that, and {1.2 * longest:g} ms or less"
        ),
        command="corosync-cmapctl totem.token; corosync-cmapctl runtime.config.totem.",
        says=lambda node, _: _findings.explain_timeouts(node.name, *read_timeouts(node), longest),
    )

    def describe_fixed_consensus(node: Node) -> str:
        cmap = corosync.cmap(node)
        grows = cmap.get("totem.token_coefficient") != "0"
        return "consensus is a fixed number" if grows and "totem.consensus" in cmap else ""

    with hinted(lambda: FIXED_CONSENSUS):
        require_on_every_node(
            lab,
            describe_fixed_consensus,
            "",
            expected="a consensus that stays right when the cluster grows",
            command="corosync-cmapctl totem.consensus",
            says=lambda node, _: f"On {node.name}, corosync runs with a fixed `consensus`.",
        )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "an entry of the nodelist is wrong: compare `name`, `nodeid` and `ring0_addr` of each node"
    ),
    more=(
        "node k has nodeid k, and its name and address from chapter 01; pacemaker takes the node "
        "names from the nodelist"
    ),
    read="corosync.conf(5), nodelist",
)
def test_identities(lab: Lab) -> None:
    """Every member's ID, name and address belong to the same machine"""
    want = {node.number: (node.name, str(node.address)) for node in lab}
    with _blame_comments(lab):
        require_on_every_node(
            lab,
            lambda node: corosync.parse_identities(corosync.cmap(node)),
            want,
            expected=describe(want),
            command="corosync-cmapctl nodelist.node.; corosync-cmapctl runtime.members.",
            says=lambda node, identities: _findings.explain_identity(node.name, identities, want),
        )


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint=(
        "corosync silently ignores what is misspelt, misplaced or obsolete: correct or delete "
        "it in corosync.conf on every node, then restart corosync on each"
    ),
    more=(
        "correct or remove that line on every node, then `systemctl restart corosync` on each: a "
        "reload may keep what corosync does not know"
    ),
    read="corosync.conf(5)",
)
def test_known_options(lab: Lab) -> None:
    """corosync knows every option and section in its configuration"""

    def list_unknown(node: Node) -> list[UnknownName | _findings.UnknownSection]:
        options = corosync.find_unknown_options(corosync.cmap(node))
        file = node.run("cat %s", corosync.find_config_path(node))
        sections = corosync.find_unknown_sections(file.stdout)
        return [*options, *map(_findings.UnknownSection, sections)]

    with hinted(lambda: explain_invisible_character(lab, FILE)):
        require_on_every_node(
            lab,
            list_unknown,
            [],
            expected="no unknown option, no unknown section",
            command="corosync-cmapctl; cat /etc/corosync/corosync.conf",
            says=_findings.explain_unknown_options,
        )


@pytest.mark.check(
    points=1,
    needs=("service",),
    hint="copy the right version of the file to all nodes, then reload corosync",
    more="`corosync-cfgtool -R` makes all nodes read their file again, but copies nothing",
    read="corosync.conf(5)",
)
def test_same_configuration(lab: Lab) -> None:
    """Every node has the same configuration on disk"""
    _require_same_file(lab, corosync.find_config_path, _findings.explain_other_file)


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint="make corosync.conf and the running corosync agree",
    more=(
        "correct the file on every node, then `corosync-cfgtool -R`; if a difference remains, "
        "`systemctl restart corosync` on every node"
    ),
    read="corosync.conf(5), corosync-cfgtool(8)",
)
def test_in_force(lab: Lab) -> None:
    """Every node runs with the configuration that corosync would have after its next start"""
    with (
        hinted(lambda: explain_invisible_character(lab, FILE)),
        _blame_comments(lab),
        hinted(lambda: _findings.explain_next_start(lab)),
    ):
        require_on_every_node(
            lab,
            corosync.find_pending_changes,
            {},
            expected="corosync would start with the values that are in force",
            command="corosync -t; corosync-cmapctl",
            says=_findings.explain_not_effective,
        )


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint=(
        "make the key on one node only, copy that file to all others, and restart corosync on each"
    ),
    more=(
        "run `corosync-keygen` on one node; copy its file to the others, with owner root and mode "
        "400; restart corosync on each node that had another key"
    ),
    read="corosync-keygen(8)",
)
def test_key(lab: Lab) -> None:
    """Every node has the same key on disk, and only root can read it"""
    require_on_every_node(
        lab,
        lambda node: check_root_only(node, corosync.find_key_path(node)),
        True,
        expected="mode 400, owner root",
        command="ls -l /etc/corosync/authkey",
        says=_findings.explain_key_mode,
    )
    _require_same_file(lab, corosync.find_key_path, _findings.explain_other_key)


@pytest.mark.check(
    points=0,
    needs=("key",),
    level="warning",
    hint="corosync still uses the key that it read: reload it once all nodes have the file",
    more=(
        "if the key is new: `corosync-cfgtool -R` on one node, once all nodes have it; if it is "
        "the old key again, nothing is wrong"
    ),
    read="corosync.conf(5), keyfile; corosync-cfgtool(8), -R",
)
def test_key_in_force(lab: Lab) -> None:
    """The key file was not written again after corosync read it"""
    # No map of corosync says which key is in force, but its journal says when the key was read.
    started = "systemctl show --timestamp=unix -P ExecMainStartTimestamp corosync | tr -d @"
    reloads = "journalctl -u corosync -o short-unix -g 'Config reload requested'"

    def compare_key_age(node: Node) -> str:
        changed = f"stat -c %Y {shlex.quote(corosync.find_key_path(node))}"
        lines = node.run(f"{changed}; {started}; {reloads}").stdout.splitlines()
        # The first time is that of the key file. The others are corosync's start and its reloads.
        times = [int(line.partition(".")[0]) for line in lines if line[:1].isdigit()]
        return "newer" if len(times) > 1 and times[0] > max(times[1:]) else "older"

    require_on_every_node(
        lab,
        compare_key_age,
        "older",
        expected="the key on disk is older than corosync's last start or reload",
        command="stat -c %y /etc/corosync/authkey; systemctl status corosync",
        says=lambda node, _: f"On {node.name}, the key file changed after corosync read it.",
    )


def _require_same_file(
    lab: Lab, path: Callable[[Node], str], differs: Callable[[Lab, dict[str, str]], Finding | str]
) -> None:
    """Raise Mismatch unless this file is the same on all nodes. `differs` explains if not."""
    missing = "cannot be read"

    def explain(digests: dict[str, str]) -> Finding | str:
        for node in lab:
            if digests[node.name] == missing:
                return f"On {node.name}, {path(node)} {missing}."
        return differs(lab, digests)

    require_soon(
        lambda: lab.each(lambda node: node.run("sha256sum %s", path(node)).stdout[:12] or missing),
        lambda digests: all_equal(digests) and missing not in digests.values(),
        expected="the same digest on every node",
        command=f"sha256sum {path(lab.nodes[0])}",
        says=explain,
    )


@pytest.mark.check(
    points=1,
    partial=True,
    needs=("service",),
    hint="the next boot would not start corosync",
    more=(
        "`systemctl cat corosync` shows the unit with its drop-ins; `systemctl is-enabled` must "
        "print enabled for corosync, or for a service that requires it"
    ),
    read="systemctl(1), systemd.unit(5)",
)
def test_starts_at_boot(lab: Lab) -> None:
    """corosync starts at boot on every node, by itself or because pacemaker requires it"""
    require_on_every_node(
        lab,
        lambda node: find_boot_problem(node, "corosync.service"),
        "",
        expected="the next boot starts corosync.service",
        command="systemctl is-enabled corosync; systemctl cat corosync",
        says=explain_on_node,
    )
