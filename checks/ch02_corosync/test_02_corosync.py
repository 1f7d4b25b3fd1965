"""Chapter 02: three members that agree on who is here and whether they may act."""

import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import pytest

from halab.cluster import corosync
from halab.core.errors import HalabError
from halab.core.timeouts import seconds
from halab.grading.expect import (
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

from ..common.diagnosis import invisible_character, quoting
from ..common.facts import boot_problem, only_root_reads, service_state
from . import packets

FILE = "/etc/corosync/corosync.conf"
#: A link must count as connected after so many milliseconds.
SLOWEST_LINK = 30_000
FIXED_CONSENSUS = (
    "the token grows with each new node, but a fixed consensus does not follow it\n"
    "delete the line `consensus` on every node, then `corosync-cfgtool -R`"
)
#: These checks change nothing, so they share their facts (`halab.grading.plugin`).
READ_ONLY = True
#: Check -> the checks of earlier chapters that explain its failure (`halab.grading.plugin`).
RESTS_ON = {"service": ("01-environment/running",)}


@contextmanager
def _naming_comments(lab: Lab) -> Iterator[None]:
    """Give a hint to a finding that shows a comment of the file as a part of a value."""
    try:
        yield
    except Mismatch as mismatch:
        for node in lab:
            with suppress(HalabError):
                text = node.run("cat %s", FILE).stdout if node.state == "running" else ""
                for number, line in enumerate(text.split("\n"), start=1):
                    option, mark, comment = line.strip().partition("#")
                    if option and mark and mark + comment in str(mismatch.seen):
                        mismatch.hint = mismatch.hint or (
                            f"corosync takes `{mark}{comment}` in line {number} of {FILE} for a "
                            "part of the value: a comment needs its own line\nmove or remove it on "
                            "every node, then `systemctl restart corosync` on each"
                        )
        raise


@pytest.mark.check(
    points=1,
    hint=(
        "corosync was not started on that node, or it cannot start: then corosync's own error is "
        "under `observed`, after the state of the service"
    ),
    more=(
        "`systemctl start corosync`; if it ends again, `corosync -t` checks the file, and "
        "`journalctl -u corosync -n 20` says why corosync ended"
    ),
    read="corosync(8)",
)
def test_service(lab: Lab) -> None:
    """corosync runs as a service on every node"""

    def state(node: Node) -> str:
        found = service_state(node, "corosync")
        return found if found == "active" else f"{found}, {corosync.start_problem(node)}"

    with _naming_comments(lab), hinted(lambda: invisible_character(lab, FILE)):
        require_on_every_node(
            lab,
            state,
            "active",
            within="daemon",
            expected="the service is active",
            command="systemctl is-active corosync; corosync -t",
            must_answer=True,
        )


@pytest.mark.check(
    points=1,
    needs=("service",),
    hint=(
        "corosync's packets do not arrive; if `observed` names a rule, remove it, or accept "
        "corosync's UDP port before it"
    ),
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
    lost = packets.lost(lab)
    observed = {f"{port} gets nothing from": senders for port, senders in lost.items()}
    if lost:
        for name, rule in packets.dropping_rules(lab).items():
            observed[f"rule of {name}"] = [rule]
    with hinted(lambda: packets.cause(lab)):
        require(
            not lost,
            expected="each node gets the packets of all others",
            observed=observed,
            command="nft list ruleset; iptables-save",
        )


@pytest.mark.check(
    points=2,
    needs=("service", "packets"),
    hint=(
        "corosync runs, but the nodes do not form one membership; if `observed` quotes a journal, "
        "begin with that error; otherwise compare corosync.conf on all nodes, and look at the node "
        "IDs and the token"
    ),
    more=(
        "`journalctl -u corosync -n 30` on each node; after a correction, `systemctl restart "
        "corosync` on each"
    ),
    read="corosync-cmapctl(8)",
)
def test_members(lab: Lab) -> None:
    """Every node sees all nodes as members, and keeps seeing them"""
    want = [node.number for node in lab]

    def refused() -> str:
        """A hint for packets that arrive, and that corosync refuses."""
        errors = " ".join(lab.each(packets.complaint).values())
        if re.search("decrypt|Digest does not match", errors):
            return (
                "corosync cannot decrypt another node's packets: the nodes run with different keys "
                "or ciphers\ncopy authkey and corosync.conf from one node to all others, then "
                "`systemctl restart corosync` on each: a copy alone changes nothing"
            )
        for address in (lab.settings.host_address, lab.settings.uplink_address):
            if f"Packet rejected from {address}:" in errors:
                return (
                    "corosync rejects its neighbours' packets, because the host's NAT gives them "
                    f"the host's address, {address}; correct the exercise `nat` of chapter 01, and "
                    "run only that cell again\n`nft flush chain ip halab postrouting; nft add rule "
                    "ip halab postrouting oifname eth0 masquerade; conntrack -F` on the host; the "
                    "last command makes the kernel forget its old translations"
                )
        if "Packet rejected" in errors:
            return (
                "corosync rejects packets from an address that is not in its nodelist\ncorrect "
                "`ring0_addr` on that node, then `systemctl restart corosync` there"
            )
        return ""

    with hinted(refused), quoting(lab, packets.complaint):
        require_on_every_node(
            lab,
            corosync.joined,
            want,
            within="membership",
            expected=f"members {describe(want)}",
            command="corosync-cmapctl runtime.members.",
        )
        require_steady(
            lambda: lab.each(corosync.joined),
            lambda seen: all(ids == want for ids in seen.values()),
            expected=f"members {describe(want)}, all the time",
            command="corosync-cmapctl runtime.members.",
        )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "no quorum provider is in force: compare the section `quorum` of corosync.conf with "
        "votequorum(5)"
    ),
    more=(
        "`provider: corosync_votequorum` on a line of its own in that section, on every node; a "
        "new provider needs a restart of corosync on all nodes"
    ),
    read="votequorum(5)",
)
def test_quorum(lab: Lab) -> None:
    """Every node has quorum"""

    def too_few_votes() -> str:
        """A hint for a provider that answers, and misses votes."""
        for node in lab:
            if corosync.quorate(node) is False:
                return (
                    f"quorum needs {corosync.needed(node)} votes, more than the members have\n"
                    "on every node, remove `expected_votes`, `quorum_votes` and each node that "
                    "does not exist from corosync.conf; then `corosync-cfgtool -R`"
                )
        return ""

    with hinted(too_few_votes):
        require_on_every_node(
            lab,
            lambda node: corosync.quorate(node) or "no quorum",
            True,
            within="membership",
            expected="quorate",
            command="corosync-quorumtool -s",
        )


@pytest.mark.check(
    points=2,
    needs=("quorum",),
    hint=(
        "compare the votes and the special rules with what is expected: a cluster of three or more "
        "nodes needs no special rule"
    ),
    more=(
        "on every node, remove each rule under `observed` and every `quorum_votes`, then "
        "`corosync-cfgtool -R`"
    ),
    read="votequorum(5)",
)
def test_majority(lab: Lab) -> None:
    """Quorum needs a majority: each node has one vote, and no rule lets fewer votes act"""
    count = len(lab.nodes)
    want = {"votes": [1] * count, "needed": count // 2 + 1, "special rules": []}

    def kept() -> str:
        """A hint for a rule that is in force although the configuration no longer has it."""
        for node in lab:
            cmap = corosync.cmap(node)
            for rule in _special(node):
                if cmap.get(f"quorum.{rule}", "0") == "0":
                    return (
                        f"`{rule}` is no longer in the configuration, but still in force: a reload "
                        "does not end it\n`systemctl restart corosync` on every node"
                    )
        return ""

    with hinted(kept):
        require_on_every_node(
            lab,
            _voting,
            want,
            expected=describe(want),
            command="corosync-quorumtool -s; corosync-cmapctl | grep quorum",
        )


#: Options of votequorum(5) that let less than a majority act.
SPECIAL = ("two_node", "last_man_standing", "auto_tie_breaker", "allow_downscale")


def _voting(node: Node) -> dict[str, object]:
    """The votes of all nodes, how many votes quorum needs, and the special rules in force."""
    cmap = corosync.cmap(node)
    ids = sorted(key for key in cmap if re.fullmatch(r"nodelist\.node\.\d+\.nodeid", key))
    votes = [int(cmap.get(key.replace(".nodeid", ".quorum_votes"), "1")) for key in ids]
    rules = _special(node)
    expected_votes = cmap.get("quorum.expected_votes", str(len(ids)))
    if expected_votes != str(len(ids)):
        rules.append(f"expected_votes: {expected_votes}")
    return {"votes": votes, "needed": corosync.needed(node), "special rules": rules}


def _special(node: Node) -> list[str]:
    """The options in `SPECIAL` that are in force on the node."""
    return [rule for rule in corosync.rules(node) if rule in SPECIAL]


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint=(
        "the totem section needs `crypto_cipher` and `crypto_hash`, spelt like this; only the "
        "transport knet encrypts (`udp` and `udpu` are deprecated)"
    ),
    more=(
        "`crypto_cipher: aes256` and `crypto_hash: sha256` in totem on every node, then "
        "`corosync-cfgtool -R`"
    ),
    read="corosync.conf(5)",
)
def test_encryption(lab: Lab) -> None:
    """The members encrypt their messages to each other"""

    def encrypts(node: Node) -> bool | str:
        cmap = corosync.cmap(node)
        transport = corosync.transport(cmap)
        reason = "no cipher" if transport == "knet" else f"transport {transport} cannot encrypt"
        return corosync.encrypts(cmap) or reason

    require_on_every_node(
        lab,
        encrypts,
        True,
        expected="a cipher is set",
        command="corosync-cmapctl totem.",
    )
    before = lab.each(corosync.encrypted)
    # With a long token the members send few packets, so this wait is longer than others.
    require_on_every_node(
        lab,
        lambda node: corosync.encrypted(node) > before[node.name] or "none",
        True,
        within="resource",
        expected="corosync sends encrypted packets",
        command="corosync-cmapctl -m stats stats.knet.handle.tx_crypt_packets",
    )


@pytest.mark.check(
    points=2,
    needs=("members",),
    hint="a link is broken: is every node's address in the nodelist right?",
    more=(
        "`corosync-cfgtool -s` names the link; compare its ringN_addr with `ip -4 addr` on that "
        "node"
    ),
    read="corosync-cfgtool(8)",
)
def test_links(lab: Lab) -> None:
    """Every node is connected to every other node by its link"""

    def broken(node: Node) -> list[str]:
        cmap = corosync.cmap(node)
        if corosync.transport(cmap) != "knet":
            return []  # only knet has links of its own: the membership says enough
        links = corosync.links(corosync.cmap(node, "stats"))
        others = {other.number for other in lab if other is not node}
        missing = others - {number for number, _ in links}
        down = [(number, link) for (number, link), up in links.items() if not up]
        found = [f"node {number}: no link" for number in missing]
        found += [f"node {number} link {link}" for number, link in down if number in others]
        for link in sorted({link for _, link in links}):
            delay = corosync.connecting(cmap, link)
            if delay > SLOWEST_LINK:
                found.append(f"link {link} takes {delay / 1000:g} s to connect")
        return found

    def slow() -> str:
        """A hint for links that would connect if one waited long enough."""
        if any("takes" in found for node in lab for found in broken(node)):
            return "leave out `knet_ping_interval`, `knet_ping_timeout` and `knet_pong_count`"
        return ""

    with hinted(slow):
        require_on_every_node(
            lab,
            broken,
            [],
            within="membership",
            expected="no broken link",
            command="corosync-cfgtool -s",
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
    """On every node the token is 0.3 to 30 s, and consensus from 1.2 times the token to 36 s"""
    longest = 30_000 * max(seconds(1), 1)  # a lab that is declared slow may have a longer token

    def wrong(node: Node) -> str:
        cmap = corosync.cmap(node)
        token, consensus = corosync.timeouts(cmap)
        configured = int(cmap.get("totem.token", token))
        least = 6 * token // 5  # corosync's default: 1.2 times the token, without the fraction
        if configured >= 300 and token <= longest and least <= consensus <= 1.2 * longest:
            return ""
        return f"token {configured} ms, in force {token} ms, consensus {consensus} ms"

    require_on_every_node(
        lab,
        wrong,
        "",
        expected=(
            f"token of 300 ms or more, in force {longest:g} ms or less; consensus at least 1.2 "
            f"times that, and {1.2 * longest:g} ms or less"
        ),
        command="corosync-cmapctl totem.token; corosync-cmapctl runtime.config.totem.",
    )

    def fixed(node: Node) -> str:
        cmap = corosync.cmap(node)
        grows = cmap.get("totem.token_coefficient") != "0"
        return "consensus is a fixed number" if grows and "totem.consensus" in cmap else ""

    with hinted(lambda: FIXED_CONSENSUS):
        require_on_every_node(
            lab,
            fixed,
            "",
            expected="a consensus that stays right when the cluster grows",
            command="corosync-cmapctl totem.consensus",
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
    with _naming_comments(lab):
        require_on_every_node(
            lab,
            lambda node: corosync.identities(corosync.cmap(node)),
            want,
            expected=describe(want),
            command="corosync-cmapctl nodelist.node.; corosync-cmapctl runtime.members.",
        )


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint=(
        "this corosync does not read what is named under `observed`, and gives no warning; compare "
        "it with corosync.conf(5), because older guides have options that no longer exist"
    ),
    more=(
        "correct or remove that line on every node, then `systemctl restart corosync` on each: a "
        "reload may keep what corosync does not know"
    ),
    read="corosync.conf(5)",
)
def test_known_options(lab: Lab) -> None:
    """corosync knows every option and section in its configuration"""

    def unknown(node: Node) -> list[str]:
        options = corosync.unknown_options(corosync.cmap(node))
        file = node.run("cat %s", corosync.file_read(node))
        sections = corosync.unknown_sections(file.stdout)
        return options + [f"section {name}" for name in sections]

    with hinted(lambda: invisible_character(lab, FILE)):
        require_on_every_node(
            lab,
            unknown,
            [],
            expected="no unknown option, no unknown section",
            command="corosync-cmapctl; cat /etc/corosync/corosync.conf",
        )


@pytest.mark.check(
    points=1,
    needs=("service",),
    hint="the file differs between nodes: copy it from one node to the others",
    more="`corosync-cfgtool -R` makes all nodes read their file again, but copies nothing",
    read="corosync.conf(5)",
)
def test_same_configuration(lab: Lab) -> None:
    """Every node has the same configuration on disk"""
    _require_same_file(lab, corosync.file_read)


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint=(
        "corosync would not start again as it runs now: `observed` has the values that differ, or "
        "the error that would end it"
    ),
    more=(
        "correct the file on every node, then `corosync-cfgtool -R`; if a difference remains, "
        "`systemctl restart corosync` on every node"
    ),
    read="corosync.conf(5), corosync-cfgtool(8)",
)
def test_in_force(lab: Lab) -> None:
    """Every node runs with the configuration that corosync would have after its next start"""
    with _naming_comments(lab), hinted(lambda: invisible_character(lab, FILE)):
        require_on_every_node(
            lab,
            corosync.not_in_force,
            {},
            expected="corosync would start with the values that are in force",
            command="corosync -t; corosync-cmapctl",
        )


@pytest.mark.check(
    points=2,
    needs=("service",),
    hint=(
        "the key is missing, differs between nodes, or other users can read it: compare `sha256sum "
        "/etc/corosync/authkey` and `ls -l /etc/corosync/authkey` on all nodes; a copy may "
        "get another mode"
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
        lambda node: only_root_reads(node, corosync.key_file(node)),
        True,
        expected="mode 400, owner root",
        command="ls -l /etc/corosync/authkey",
    )
    _require_same_file(lab, corosync.key_file)


@pytest.mark.check(
    points=0,
    needs=("key",),
    level="warning",
    hint="the key file changed after corosync read it: only a start or a reload reads it again",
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

    def age(node: Node) -> str:
        changed = f"stat -c %Y {shlex.quote(corosync.key_file(node))}"
        lines = node.run(f"{changed}; {started}; {reloads}").stdout.splitlines()
        times = [int(line.partition(".")[0]) for line in lines if line[:1].isdigit()]
        return "newer" if len(times) > 1 and times[0] > max(times[1:]) else "older"

    require_on_every_node(
        lab,
        age,
        "older",
        expected="the key on disk is older than corosync's last start or reload",
        command="stat -c %y /etc/corosync/authkey; systemctl status corosync",
    )


def _require_same_file(lab: Lab, path: Callable[[Node], str]) -> None:
    missing = "cannot be read"
    require_soon(
        lambda: lab.each(lambda node: node.run("sha256sum %s", path(node)).stdout[:12] or missing),
        lambda digests: all_equal(digests) and missing not in digests.values(),
        expected="the same digest on every node",
        command=f"sha256sum {path(lab.nodes[0])}",
    )


@pytest.mark.check(
    points=1,
    partial=True,
    needs=("service",),
    hint=(
        "the next boot would not start corosync: `systemctl enable corosync`, or correct what the "
        "message names"
    ),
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
        lambda node: boot_problem(node, "corosync.service"),
        "",
        expected="the next boot starts corosync.service",
        command="systemctl is-enabled corosync; systemctl cat corosync",
    )
