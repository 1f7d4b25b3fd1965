"""Chapter 02: mistakes in corosync.conf, which corosync mostly accepts."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from halab.cluster import corosync, pacemaker
from halab.core.command import quote
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually, stays
from halab.drills import heal
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch06_drills import token_timeout
from tests.mutants import (
    AFTER_APACHE,
    AFTER_COROSYNC,
    AFTER_FAILURES,
    AFTER_HOLDER,
    AFTER_MEMBERS,
    AFTER_ONLINE,
    AFTER_PACEMAKER,
    NO_PACEMAKER,
    UNOBSERVED,
    alternative,
    everywhere,
    mutant,
    spare,
    stop_in_turn,
)

FILE, KEY = "/etc/corosync/corosync.conf", "/etc/corosync/authkey"


@contextmanager
def reloaded(lab: Lab, script: str) -> Iterator[None]:
    """Edit corosync.conf on every node with a sed(1) script and reload it.

    Afterwards the old file is back, loaded, and the ring is complete.
    """
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i -e %s {FILE}; corosync -t", script)
    lab.nodes[0].check_output("corosync-cfgtool -R")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")
    lab.nodes[0].check_output("corosync-cfgtool -R")
    everybody = [node.number for node in lab]

    def whole(node: Node) -> bool:
        """Report whether the node sees all members, has all links, and had the token just now."""
        links = corosync.parse_links(corosync.cmap(node, "stats"))
        for (other, _), connected in links.items():
            if other in everybody and other != node.number and not connected:
                return False
        token_seen = token_timeout.read_token_age(node) < token_timeout.RECENT
        return token_seen and corosync.joined(node) == everybody

    # Right after the reload the ring may only look complete: a lost token is noticed when the old
    # timeout ends, and a lost link comes back after two pings at the old interval.
    stands = partial(stays, lambda: all(lab.each(whole).values()), samples=5, every=0.5)
    eventually(stands, within=180, what="the token circulates on all links", retry=(StudentError,))


@mutant(f"02/service 03/service {NO_PACEMAKER}", f"{AFTER_COROSYNC} {AFTER_PACEMAKER} {UNOBSERVED}")
def corosync_stopped(lab: Lab) -> Iterator[None]:
    """corosync was stopped on a node, and pacemaker with it."""
    node = spare(lab)
    node.check_output("systemctl stop corosync")
    yield
    node.check_output("systemctl start corosync pacemaker")


@mutant(
    fails="02/members 02/key 03/online 04/agreement 04/all_ready 04/holder_is_the_clusters "
    "05/agreement 05/all_ready 05/tidy",
    skips=f"{AFTER_MEMBERS} 02/key_in_force {AFTER_ONLINE} {AFTER_FAILURES}",
)
def another_key(lab: Lab) -> Iterator[None]:
    """A node created a key of its own instead of copying the other nodes' key."""
    node = spare(lab)
    restart = "systemctl restart corosync pacemaker"
    node.check_output(f"cp -p {KEY} /root/authkey; corosync-keygen > /dev/null; {restart}")
    eventually(
        lambda: corosync.joined(node) == [node.number],
        within="membership",
        what="a membership of one",
    )
    yield
    node.check_output(f"cp -p /root/authkey {KEY}; {restart}")


@mutant(
    fails="02/quorum 03/dc 04/one_holder 05/runs_with_the_address 05/tidy",
    skips=f"02/majority {AFTER_HOLDER} {AFTER_APACHE} 05/colocation",
)
def too_many_votes_expected(lab: Lab) -> Iterator[None]:
    """The cluster expects seven votes: three are no majority, and all resources stop."""
    with reloaded(lab, "s/^quorum {/&\\n  expected_votes: 7/"):
        eventually(
            lambda: "held" not in lab.holders().values(),
            within="resource",
            what="the address is given up",
        )
        yield


@mutant(
    fails=f"02/quorum 03/service {NO_PACEMAKER} 04/one_holder 05/runs_with_the_address",
    skips=f"02/majority {AFTER_PACEMAKER} {UNOBSERVED} {AFTER_HOLDER} {AFTER_APACHE}",
)
def no_quorum_provider(lab: Lab) -> Iterator[None]:
    """The quorum provider is missing in corosync.conf: the cluster has members but no quorum, and
    pacemaker cannot start.
    """
    stop_in_turn(lab)
    everywhere(
        lab,
        f"cp {FILE} /root/before.conf; sed -i -e /provider:/d {FILE}; systemctl restart corosync",
    )
    eventually(
        lambda: lab.each(corosync.joined),
        lambda seen: all(len(ids) == len(lab.nodes) for ids in seen.values()),
        within="membership",
    )
    yield
    everywhere(
        lab, f"cp /root/before.conf {FILE}; systemctl restart corosync; systemctl start pacemaker"
    )


@mutant("02/majority")
def too_few_votes_expected(lab: Lab) -> Iterator[None]:
    """`expected_votes: 1` is left from the time when the cluster had one node."""
    with reloaded(lab, "s/^quorum {/&\\n  expected_votes: 1/"):
        yield


@mutant("02/majority")
def two_node(lab: Lab) -> Iterator[None]:
    """`two_node: 1` was copied from an example for clusters of two nodes."""
    with reloaded(lab, "s/^quorum {/quorum {\\n  two_node: 1/"):
        yield


@mutant("02/majority")
def a_node_with_two_votes(lab: Lab) -> Iterator[None]:
    """One node has two votes."""
    with reloaded(lab, "0,/nodeid: 1/s//nodeid: 1\\n    quorum_votes: 2/"):
        yield


@mutant("02/majority 02/in_force")
def a_rule_that_a_reload_does_not_end(lab: Lab) -> Iterator[None]:
    """`last_man_standing: 1` was deleted and corosync reloaded; only a restart ends this rule."""
    script = "s/^quorum {/&\\n  last_man_standing: 1/"
    with _restarted(lab, quote(f"cp {FILE} /root/before.conf; sed -i -e %s {FILE}", script)):
        everywhere(lab, f"cp /root/before.conf {FILE}")
        lab.nodes[0].check_output("corosync-cfgtool -R")
        yield


@mutant("02/encryption")
def no_cipher(lab: Lab) -> Iterator[None]:
    """Encryption is off, as it was in the handbook."""
    with other_crypto(
        lab, "s/crypto_cipher: .*/crypto_cipher: none/; s/crypto_hash: .*/crypto_hash: none/"
    ):
        yield


@mutant("02/encryption")
def an_old_transport(lab: Lab) -> Iterator[None]:
    """The members use `transport: udpu`, as in corosync 2. It is deprecated and cannot encrypt."""
    script = "s/transport: .*/transport: udpu/; /crypto_/d"
    change = f"cp {FILE} /root/before.conf; sed -i -e %s {FILE}"
    with _restarted(lab, quote(change, script)):
        yield


@contextmanager
def _restarted(lab: Lab, change: str) -> Iterator[None]:
    """Change corosync.conf on every node while the whole cluster is stopped; change it back."""
    for command in (change, f"cp /root/before.conf {FILE}"):
        stop_in_turn(lab, "pacemaker corosync")
        everywhere(lab, f"{command}; systemctl start corosync pacemaker")
        eventually(
            lambda: list(heal.list_problems(lab)),
            lambda found: not found,
            within="election",
            every=1,
            what="the cluster is healthy again",
            retry=(StudentError,),
        )
        if command is change:
            yield


@contextmanager
def other_crypto(lab: Lab, script: str) -> Iterator[None]:
    """Change the cipher or the hash with a sed(1) script, and restart the cluster.

    After a reload, a node sometimes has no active link for longer than the token's timeout.
    """
    with _restarted(lab, quote(f"cp {FILE} /root/before.conf; sed -i -e %s {FILE}", script)):
        yield


@mutant("02/links")
def a_second_link_to_nowhere(lab: Lab) -> Iterator[None]:
    """A second link was configured on a network that does not exist."""
    lab.each(lambda node: node.check_output("ip addr add 10.99.0.%s/32 dev lo", node.number))
    with reloaded(lab, r"s/^\( *\)nodeid: \([0-9]*\)/&\n\1ring1_addr: 10.99.0.\2/"):
        yield
    lab.each(lambda node: node.check_output("ip addr del 10.99.0.%s/32 dev lo", node.number))


@mutant("02/consensus")
def consensus_too_short(lab: Lab) -> Iterator[None]:
    """Somebody set `consensus` below 1.2 times the effective token timeout."""
    with reloaded(lab, f"s/^totem {{/&\\n  consensus: {round(lab.settings.token * 1.7)}/"):
        yield


@mutant("02/consensus")
def a_consensus_of_ten_minutes(lab: Lab) -> Iterator[None]:
    """`consensus` is 600 s: when a node dies, the others need ten minutes for a new membership."""
    with reloaded(lab, "s/^totem {/&\\n  consensus: 600000/"):
        yield


@mutant("02/consensus")
def a_fixed_consensus(lab: Lab) -> Iterator[None]:
    """`consensus` is long enough today, but does not follow the token when the cluster grows."""
    with reloaded(lab, f"s/^totem {{/&\\n  consensus: {6 * lab.settings.token}/"):
        yield


@mutant("02/links")
def a_link_that_connects_late(lab: Lab) -> Iterator[None]:
    """A link counts as connected after 200 pings, which are sent twice a second."""
    # Rare pings could lose the link: knet applies their longer timeout up to a second later.
    pings = "knet_ping_interval: 500\\n    knet_ping_timeout: 40000\\n    knet_pong_count: 200"
    with reloaded(lab, f"s/^totem {{/&\\n  interface {{\\n    linknumber: 0\\n    {pings}\\n  }}/"):
        yield


@mutant("02/same_configuration")
def one_file_edited(lab: Lab) -> Iterator[None]:
    """corosync.conf was edited on one node and not copied to the others."""
    node, text = spare(lab), spare(lab).get(FILE)
    node.put(text + b"# to do: try a longer token\n", FILE)
    yield
    node.put(text, FILE)


@mutant("02/consensus")
def a_token_in_the_wrong_unit(lab: Lab) -> Iterator[None]:
    """A token timeout that should be shorter is 35 s: a dead node is noticed as late as that."""
    with reloaded(lab, f"s/token: .*/token: {35 * lab.settings.token}/"):
        yield


@mutant("02/known_options")
def a_section_of_old_days(lab: Lab) -> Iterator[None]:
    """`service { ver: 1 }` started pacemaker in corosync 1; today it has no effect."""
    with reloaded(lab, "$a service {\\n  name: pacemaker\\n  ver: 1\\n}"):
        yield
    everywhere(lab, "corosync-cmapctl -d service.name; corosync-cmapctl -d service.ver; true")


@mutant("02/in_force")
def edited_and_not_reloaded(lab: Lab) -> Iterator[None]:
    """corosync.conf has another token timeout on all nodes, but nobody reloaded corosync."""
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i 's/token: .*/token: 7000/' {FILE}")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")


@mutant("02/in_force")
def a_brace_too_few(lab: Lab) -> Iterator[None]:
    """corosync.conf lacks a brace on all nodes: corosync runs, but it could not start again."""
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i '$d' {FILE}")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")


@mutant("02/in_force 02/key", "02/key_in_force")
def no_key_on_disk(lab: Lab) -> Iterator[None]:
    """The key was removed from all nodes: corosync runs, but it could not start again."""
    everywhere(lab, f"mv {KEY} /root/authkey")
    yield
    everywhere(lab, f"mv /root/authkey {KEY}")


@mutant("02/key", "02/key_in_force")
def a_key_for_everybody(lab: Lab) -> Iterator[None]:
    """Every user of one node can read the key."""
    spare(lab).check_output("chmod 644 %s", KEY)
    yield
    spare(lab).check_output("chmod 400 %s", KEY)


@mutant("02/known_options")
def a_typo_that_is_ignored(lab: Lab) -> Iterator[None]:
    """`tokn: 5000`: corosync stores the option without a warning and keeps the old timeout."""
    with reloaded(lab, "s/^totem {/&\\n  tokn: 5000/"):
        yield
    everywhere(lab, "corosync-cmapctl -d totem.tokn || true")  # a reload keeps it


@mutant("02/identities 02/in_force")
def names_exchanged(lab: Lab) -> Iterator[None]:
    """Two nodes have each other's name in the node list."""
    first, second = lab.nodes[1].name, lab.nodes[2].name
    with reloaded(
        lab, f"s/name: {first}/name: X/; s/name: {second}/name: {first}/; s/name: X/name: {second}/"
    ):
        yield


@mutant("02/identities")
def a_comment_behind_a_name(lab: Lab) -> Iterator[None]:
    """A comment follows a node's name in the same line, and becomes a part of that name."""
    with reloaded(lab, f"s/name: {lab.nodes[-1].name}/&   # the last one/"):
        yield


@mutant("02/starts_at_boot 03/starts_at_boot")
def nothing_enabled(lab: Lab) -> Iterator[None]:
    """The cluster runs, but one node does not start it at boot."""
    spare(lab).check_output("systemctl -q disable corosync pacemaker")
    yield
    spare(lab).check_output("systemctl -q enable corosync pacemaker")


@alternative
def pacemaker_brings_corosync(lab: Lab) -> Iterator[None]:
    """corosync is not enabled; pacemaker is enabled and requires corosync."""
    spare(lab).check_output("systemctl -q disable corosync")
    yield
    spare(lab).check_output("systemctl -q enable corosync")


@mutant("02/in_force")
def the_file_forgot_the_provider(lab: Lab) -> Iterator[None]:
    """corosync.conf was rewritten without `provider`, and nobody restarted corosync: after the next
    boot no node has quorum.
    """
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i /provider:/d {FILE}")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")


@mutant("02/in_force")
def the_file_forgot_the_cipher(lab: Lab) -> Iterator[None]:
    """corosync.conf was rewritten without encryption, and nobody restarted corosync: the first node
    that boots will be alone.
    """
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i /crypto_/d {FILE}")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")


@mutant("", warns="02/key_in_force")
def a_new_key_that_nobody_read(lab: Lab) -> Iterator[None]:
    """A new key was copied to all nodes, but corosync still uses the old one: the first node that
    restarts will be alone.
    """
    everywhere(lab, f"cp -p {KEY} /root/authkey")
    lab.nodes[0].check_output("corosync-keygen > /dev/null")
    new = lab.nodes[0].get(KEY)
    for node in lab.nodes[1:]:
        node.put(new, KEY, 0o400)
    yield
    everywhere(lab, f"cp -p /root/authkey {KEY}")


@mutant("02/consensus")
def a_hasty_token(lab: Lab) -> Iterator[None]:
    """The token timeout is 250 ms, for a fast failover. The third node adds 650 ms, so the
    effective value looks harmless.
    """
    with reloaded(lab, "s/token: .*/token: 250/"):
        yield


# -- what runs is not what would start ------------------------------------------------------------


@contextmanager
def changed_everywhere(lab: Lab, path: str, text: str) -> Iterator[None]:
    """Have a file with this text on every node; afterwards each has its old one back, or none."""
    before = lab.each(lambda node: node.run("cat %s", path))
    everywhere(lab, "mkdir -p $(dirname %s)", path)
    lab.each(lambda node: node.put(text, path))
    yield
    for node in lab:
        old = before[node.name]
        if old.ok:
            node.put(old.stdout, path)
        else:
            node.check_output("rm %s", path)


@contextmanager
def drop_in(node: Node, unit: str, text: str) -> Iterator[None]:
    """Add a drop-in to a unit of one node (systemd.unit(5))."""
    folder = f"/etc/systemd/system/{unit}.service.d"
    node.check_output("mkdir -p %s", folder)
    node.put(text, f"{folder}/ours.conf")
    node.check_output("systemctl daemon-reload")
    yield
    node.check_output("rm -r %s; systemctl daemon-reload", folder)


@mutant("02/in_force")
def a_port_that_nobody_reloaded(lab: Lab) -> Iterator[None]:
    """An `interface` section with another port is in the file, but nobody reloaded corosync."""
    text = lab.nodes[0].get(FILE).decode()
    section = "totem {\n  interface {\n    linknumber: 0\n    mcastport: 5409\n  }\n"
    with changed_everywhere(lab, FILE, text.replace("totem {\n", section)):
        yield


@mutant("02/in_force")
def a_token_set_at_runtime(lab: Lab) -> Iterator[None]:
    """`corosync-cmapctl -s` gave one node another token timeout, which its file does not have."""
    node = spare(lab)
    node.check_output("corosync-cmapctl -s totem.token u32 %s", 2 * lab.settings.token)
    yield
    node.check_output("corosync-cmapctl -s totem.token u32 %s", lab.settings.token)


@mutant("02/in_force")
def a_name_that_a_reload_does_not_change(lab: Lab) -> Iterator[None]:
    """The cluster has another name in the file. Corosync was reloaded and keeps the old one."""
    with reloaded(lab, "s/cluster_name: .*/cluster_name: production/"):
        yield


@mutant("02/in_force")
def another_file_at_the_next_start(lab: Lab) -> Iterator[None]:
    """/etc/default/corosync names another configuration file, with another token timeout."""
    text = lab.nodes[0].get(FILE).decode().replace("token: ", "token: 4")
    with (
        changed_everywhere(lab, "/etc/corosync/next.conf", text),
        changed_everywhere(
            lab, "/etc/default/corosync", 'COROSYNC_OPTIONS="-c /etc/corosync/next.conf"\n'
        ),
    ):
        yield


@mutant("02/in_force")
def an_option_that_ends_corosync(lab: Lab) -> Iterator[None]:
    """/etc/default/corosync has an option of corosync 2, with which corosync 3 does not start."""
    with changed_everywhere(lab, "/etc/default/corosync", 'COROSYNC_OPTIONS="-p"\n'):
        yield


@mutant("02/in_force")
def a_user_that_corosync_does_not_know(lab: Lab) -> Iterator[None]:
    """A file in uidgid.d lets a user of monitoring ask corosync, but nobody reloaded it."""
    text = "uidgid {\n  uid: www-data\n}\n"
    with changed_everywhere(lab, "/etc/corosync/uidgid.d/monitoring", text):
        yield


@mutant("02/in_force")
def a_key_in_another_place(lab: Lab) -> Iterator[None]:
    """The file names a key that no node has."""
    text = lab.nodes[0].get(FILE).decode().replace("totem {\n", "totem {\n  keyfile: /etc/key\n")
    with changed_everywhere(lab, FILE, text):
        yield


@mutant(f"02/service 03/service {NO_PACEMAKER}", f"{AFTER_COROSYNC} {AFTER_PACEMAKER} {UNOBSERVED}")
def a_value_that_ends_corosync(lab: Lab) -> Iterator[None]:
    """One node was restarted with `token: soon`: corosync refuses the file and does not start."""
    node, text = spare(lab), spare(lab).get(FILE).decode()
    node.put(re.sub("token: .*", "token: soon", text), FILE)
    node.run("systemctl restart corosync")
    yield
    node.put(text, FILE)
    node.check_output("systemctl start corosync pacemaker")


# -- units that the next boot does not start -------------------------------------------------------


@mutant("02/starts_at_boot")
def a_condition_that_never_holds(lab: Lab) -> Iterator[None]:
    """A drop-in lets corosync start only if a file exists, which nobody makes."""
    with drop_in(spare(lab), "corosync", "[Unit]\nConditionPathExists=/run/storage-ready\n"):
        yield


@mutant("02/starts_at_boot")
def a_rival_at_boot(lab: Lab) -> Iterator[None]:
    """The unit of an older cluster is enabled on a node. It conflicts with corosync."""
    node, file = spare(lab), "/etc/systemd/system/heartbeat.service"
    node.put(
        "[Unit]\nConflicts=corosync.service\n[Service]\nExecStart=/bin/sleep infinity\n"
        "[Install]\nWantedBy=multi-user.target\n",
        file,
    )
    node.check_output("systemctl -q enable heartbeat")
    yield
    node.check_output("systemctl -q disable heartbeat; rm %s; systemctl daemon-reload", file)


@mutant("03/starts_at_boot")
def a_preparation_that_fails(lab: Lab) -> Iterator[None]:
    """A drop-in runs a script before pacemaker that was deleted long ago."""
    with drop_in(spare(lab), "pacemaker", "[Service]\nExecStartPre=/usr/bin/test -e /srv/ready\n"):
        yield


@mutant("02/starts_at_boot 03/starts_at_boot")
def corosync_masked(lab: Lab) -> Iterator[None]:
    """corosync was masked on a node during maintenance. It runs, but no boot starts it."""
    spare(lab).check_output("systemctl -q mask corosync")
    yield
    spare(lab).check_output("systemctl -q unmask corosync")


@mutant("03/starts_at_boot")
def a_unit_that_nobody_installed(lab: Lab) -> Iterator[None]:
    """A drop-in lets pacemaker require sbd, which is not installed."""
    with drop_in(spare(lab), "pacemaker", "[Unit]\nRequires=sbd.service\n"):
        yield


@mutant("03/starts_at_boot")
def an_hour_and_no_more(lab: Lab) -> Iterator[None]:
    """A drop-in lets systemd end pacemaker after an hour."""
    with drop_in(spare(lab), "pacemaker", "[Service]\nRuntimeMaxSec=1h\n"):
        yield


# -- packets that do not arrive --------------------------------------------------------------------

#: What fails and is skipped when one node is cut off from the others by a packet filter.
CUT_OFF = (
    "02/packets 03/online 04/agreement 04/all_ready 04/holder_is_the_clusters 05/agreement "
    "05/all_ready 05/tidy"
)
AFTER_CUT_OFF = f"02/members {AFTER_MEMBERS} {AFTER_ONLINE} {AFTER_FAILURES}"


@contextmanager
def with_rules(lab: Lab, node: Node, *rules: str) -> Iterator[None]:
    """Add rules to a node's packet filter."""
    controller = lab.hypervisor.pid(node.name)
    nft = f"nsenter -t $(cat /proc/{controller}/task/{controller}/children) -n nft"
    chains = "".join(
        f"chain {name} {{ type filter hook {name} priority 0; }}\n" for name in ("input", "output")
    )
    text = f"table inet student {{\n{chains}}}\n"
    text += "".join(f"add rule inet student {rule}\n" for rule in rules)
    lab.host.check_output(f"{nft} -f -", input=text.encode())
    yield
    lab.host.check_output(f"{nft} delete table inet student")


@contextmanager
def filtered(lab: Lab, node: Node, *rules: str) -> Iterator[None]:
    """Add rules to a node's packet filter, and wait until the others have lost the node."""
    other = next(one for one in lab if one is not node)
    with with_rules(lab, node, *rules):
        eventually(
            lambda: node.number not in corosync.joined(other),
            within="membership",
            what="the others have lost the node",
        )
        yield


@mutant(CUT_OFF, AFTER_CUT_OFF)
def a_port_blocked(lab: Lab) -> Iterator[None]:
    """A node's packet filter drops what arrives at corosync's port."""
    with filtered(lab, spare(lab), "input udp dport 5405 drop"):
        yield


@mutant(f"01/resolver {CUT_OFF}", AFTER_CUT_OFF)
def a_port_blocked_on_the_way_out(lab: Lab) -> Iterator[None]:
    """A node's packet filter rejects everything that the node sends over UDP, also to corosync and
    to the name server.
    """
    with filtered(lab, spare(lab), "output meta l4proto udp reject"):
        yield


@mutant(CUT_OFF, AFTER_CUT_OFF)
def a_port_blocked_for_one_node(lab: Lab) -> Iterator[None]:
    """A node drops corosync's packets from one node only. Totem needs all of them."""
    node = spare(lab)
    other = next(one for one in lab if one is not node)
    with filtered(lab, node, f"input ip saddr {other.address} udp dport 5405 drop"):
        # Totem now forms one ring after another. Pacemaker hears of none until one has lasted.
        eventually(
            lambda: len(pacemaker.status(other).online) < len(lab.nodes),
            within=180,
            retry=(HalabError,),
            what="pacemaker has lost a node",
        )
        yield


@mutant(CUT_OFF, AFTER_CUT_OFF)
def a_port_blocked_on_the_first_node(lab: Lab) -> Iterator[None]:
    """The node that most checks ask drops corosync's packets. That costs no further points."""
    with filtered(lab, lab[1], "input udp dport 5405 drop"):
        eventually(
            lambda: lab.holder() not in (None, lab[1].name) and pacemaker.idle(lab[2]),
            within="failover",
            retry=(HalabError,),
            what="the majority serves",
        )
        yield


@mutant(CUT_OFF, AFTER_CUT_OFF)
def a_restart_behind_a_blocked_port(lab: Lab) -> Iterator[None]:
    """A node that drops corosync's packets was restarted: corosync finds no membership, and its
    tools get no answer.
    """
    node = spare(lab)
    with filtered(lab, node, "input udp dport 5405 drop"):
        node.run("systemctl restart --no-block corosync pacemaker")
        yield


# -- other ways ------------------------------------------------------------------------------------


@alternative
def another_cipher(lab: Lab) -> Iterator[None]:
    """The members encrypt with aes128 and sha512."""
    with other_crypto(
        lab, "s/crypto_cipher: .*/crypto_cipher: aes128/; s/crypto_hash: .*/crypto_hash: sha512/"
    ):
        yield


@alternative
def secauth(lab: Lab) -> Iterator[None]:
    """`secauth: on` stands for a cipher and a hash."""
    with other_crypto(lab, "/crypto_/d; s/^totem {/&\\n  secauth: on/"):
        yield


@alternative
def names_in_the_node_list(lab: Lab) -> Iterator[None]:
    """`ring0_addr` has the nodes' names, which /etc/hosts resolves."""
    script = "; ".join(f"s/ring0_addr: {node.address}$/ring0_addr: {node.name}/" for node in lab)
    with reloaded(lab, script):
        yield


@alternative
def two_links(lab: Lab) -> Iterator[None]:
    """The members have a second link, over a network of its own."""
    lab.each(lambda node: node.check_output("ip addr add 10.98.0.%s/24 dev eth0", node.number))
    with reloaded(lab, r"s/^\( *\)nodeid: \([0-9]*\)/&\n\1ring1_addr: 10.98.0.\2/"):
        yield
    lab.each(lambda node: node.check_output("ip addr del 10.98.0.%s/24 dev eth0", node.number))


@alternative
def a_timer_of_an_interface(lab: Lab) -> Iterator[None]:
    """An `interface` section has knet's ping interval, and corosync was reloaded."""
    options = ("interface {", "linknumber: 0", "knet_ping_interval: 400", "knet_ping_timeout: 1000")
    section = "\\n".join((*options, "}"))
    with reloaded(lab, f"s/^totem {{/&\\n{section}/"):
        yield
