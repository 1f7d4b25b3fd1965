"""Chapter 06: a cluster that works until something breaks. The checks inject the faults."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from halab.cluster import corosync, pacemaker, scheduler
from halab.drills import faults
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch06_drills import token_timeout
from tests.mutants import (
    AFTER_WATCHED,
    AFTER_WELL,
    alternative,
    apache,
    holder,
    mutant,
    spare,
    virtual_ip,
)
from tests.mutants import pacemaker as chapter_03
from tests.mutants.boot import file, service, started_by_a_timer
from tests.mutants.operations import operation
from tests.mutants.pacemaker import configured, edit_resources, set_meta

STAGE = "06"


def next_holder(lab: Lab) -> Node:
    """Return the node that would serve if the holder died, as the scheduler decides."""
    node = lab.nodes[0]
    dead = holder(lab).name
    transition = scheduler.simulate(node, pacemaker.cib(node), "--node-down", dead)
    return lab.node(transition.after({})["WebSite"] or "")


@contextmanager
def token(lab: Lab, milliseconds: int, coefficient: int | None = None) -> Iterator[None]:
    """Set the token timeout, and the coefficient if given, on all nodes.

    Afterwards corosync.conf is as before, and loaded.
    """
    before = lab.nodes[0].get(token_timeout.CONF).decode()
    milliseconds_before = int(corosync.cmap(lab.nodes[0])["totem.token"])
    if coefficient is not None:
        text = before.replace("totem {", f"totem {{\n  token_coefficient: {coefficient}")
        lab.each(lambda node: node.put(text, token_timeout.CONF))
    token_timeout.set_token(lab, milliseconds)
    yield
    lab.each(lambda node: node.put(before, token_timeout.CONF))
    token_timeout.set_token(lab, milliseconds_before)


@mutant("06/survivor_serves")
def a_page_until_the_reboot(lab: Lab) -> Iterator[None]:
    """The page of a node lies in a folder that somebody mounted by hand. After a reboot the node
    serves another page.
    """
    node, pages = next_holder(lab), "/var/www/html"
    node.check_output("mkdir /srv/pages && cp -a %s/. /srv/pages && rm %s/index.html", pages, pages)
    node.check_output("mount --bind /srv/pages %s", pages)
    yield
    node.check_output("umount %s || true; cp -a /srv/pages/. %s && rm -r /srv/pages", pages, pages)


@mutant("06/one_holder_throughout 06/survivor_serves")
def a_stop_that_fails_and_counts(lab: Lab) -> Iterator[None]:
    """The stop of ClusterIP may take 10 ms, and its failure is ignored: the address stays on a node
    when it moves to another one.
    """
    with configured(lab, operation("ClusterIP", "stop", 'timeout="10ms" on-fail="ignore"')):
        yield


@mutant("06/token 06/power_cut")
def a_token_of_ten_seconds(lab: Lab) -> Iterator[None]:
    """The token timeout is ten seconds, "to be safe": a dead node is noticed after 24."""
    with token(lab, 10_000):
        yield


@mutant("06/token 06/pause_forgiven")
def a_token_without_patience(lab: Lab) -> Iterator[None]:
    """The token timeout is 600 ms, for a fast failover: a node that is silent for a second counts
    as dead.
    """
    with token(lab, 600, coefficient=0):
        yield


@mutant("06/watched")
def a_lost_address_ignored(lab):
    """The new monitor of the address has `on-fail=ignore`."""
    with configured(lab, "crm configure set ClusterIP.monitor.on-fail ignore"):
        yield


@mutant("06/watched", AFTER_WATCHED)
def apache_watched_every_minute(lab: Lab) -> Iterator[None]:
    """The handbook's monitor interval is back: a dead Apache may go unnoticed for a minute."""
    every_minute = '/WebSite-monitor/s/interval="5s"/interval="1min"/'
    with configured(lab, edit_resources(every_minute)):
        yield


@mutant("06/watched", AFTER_WATCHED)
def a_look_of_four_minutes(lab: Lab) -> Iterator[None]:
    """Apache's monitor has the default timeout of operations again: a hanging Apache may go
    unnoticed for four minutes.
    """
    with configured(lab, "crm configure set WebSite.monitor.timeout 240s"):
        yield


@mutant("06/service_killed 06/threshold")
def failures_ignored(lab: Lab) -> Iterator[None]:
    """Apache's monitor has `on-fail=ignore`: the cluster sees a dead Apache but does nothing."""
    with configured(lab, "crm configure set WebSite.monitor.on-fail ignore"):
        yield


@mutant("06/threshold")
def no_threshold(lab: Lab) -> Iterator[None]:
    """The migration threshold is missing: a resource that fails is restarted in place forever."""
    with configured(lab, "crm_attribute --type rsc_defaults --name migration-threshold --delete"):
        yield


@mutant("06/threshold")
def a_threshold_of_one(lab: Lab) -> Iterator[None]:
    """The migration threshold is one: the first short failure moves the service."""
    with configured(lab, "crm configure rsc_defaults migration-threshold=1"):
        yield


@mutant("06/threshold")
def failures_never_forgotten(lab: Lab) -> Iterator[None]:
    """There is no failure-timeout: two failures in a year move the service."""
    with configured(lab, "crm_attribute --type rsc_defaults --name failure-timeout --delete"):
        yield


@mutant("06/threshold")
def failures_forgotten_too_soon(lab: Lab) -> Iterator[None]:
    """The failure-timeout is two minutes, but an operation may take four."""
    with configured(lab, "crm configure rsc_defaults failure-timeout=2min"):
        yield


@mutant("06/stays")
def a_favourite_that_outweighs_stickiness(lab: Lab) -> Iterator[None]:
    """The address prefers its node by more than the stickiness: it moves back when the node
    returns.
    """
    with configured(lab, f"crm configure location likes ClusterIP 500: {holder(lab).name}"):
        yield


@mutant("06/power_cut 06/survivor_serves 06/stays 06/threshold")
def it_may_run_nowhere_else(lab: Lab) -> Iterator[None]:
    """Bans from old experiments are left on all other nodes."""
    others = [node.name for node in lab if node.name != holder(lab).name]
    ban = "crm_resource --ban --resource WebSite --node"
    with configured(lab, *(f"{ban} {name}" for name in others)):
        yield


@mutant("06/one_holder_throughout")
def a_script_that_helps(lab: Lab) -> Iterator[None]:
    """A failover script outside the cluster adds the address on a node as soon as it does not
    answer.
    """
    # The first power cut hits the holder, and the node behind it takes over (`cut_each_node`).
    node = lab.nodes[lab.nodes.index(holder(lab)) - 1]
    script = (
        f"while ping -q -c 1 -W 1 {lab.virtual_ip} > /dev/null; do sleep 0.2; done; "
        f"ip addr add {lab.virtual_ip}/32 dev lo"
    )
    # The node answers no ARP request for the address, so clients stay with the cluster's holder.
    node.check_output("sysctl -q -w net.ipv4.conf.eth0.arp_ignore=1")
    node.check_output("systemd-run -q --unit=helpful sh -c %s", script)
    yield
    node.check_output(
        "systemctl stop helpful 2> /dev/null; ip addr del %s/32 dev lo 2> /dev/null; true",
        lab.virtual_ip,
    )
    node.check_output("sysctl -q -w net.ipv4.conf.eth0.arp_ignore=0")


# -- a node that cannot serve, or does not come back ----------------------------------------------


@mutant("06/survivor_serves 06/nothing_failed")
def apache_lost_on_the_next_node(lab: Lab) -> Iterator[None]:
    """Apache's configuration file is missing on the node that would serve next, so the third node
    has to serve.
    """
    with faults.apache_damaged(next_holder(lab)):
        yield


@mutant("06/survivor_serves")
def requests_for_the_address_dropped(lab: Lab) -> Iterator[None]:
    """A spare node sends no answers from the virtual IP: it would hold the address in vain."""
    node = spare(lab)
    node.check_output("ip rule add from %s blackhole", lab.virtual_ip)
    yield
    node.run("ip rule del from %s blackhole", lab.virtual_ip)  # a reboot has removed it


@mutant("06/survivor_serves 06/nothing_failed")
def port_80_taken_at_boot(lab: Lab) -> Iterator[None]:
    """After a reboot of the node that serves now, another program has port 80 there."""
    command = "/usr/bin/python3 -m http.server --bind 127.0.0.1 80"
    with service(holder(lab), "other", command, kind="simple"):
        yield
        lab.each(lambda node: node.run("systemctl stop other"))


@mutant("06/comes_back")
def corosync_masked_before_a_power_cut(lab: Lab) -> Iterator[None]:
    """corosync runs on a spare node, but its unit is masked: it will not start at the next boot."""
    node = spare(lab)
    node.check_output("systemctl -q mask corosync")
    yield
    node.check_output("systemctl -q unmask corosync")


@mutant("06/comes_back")
def pacemaker_waits_for_a_file(lab: Lab) -> Iterator[None]:
    """A drop-in makes pacemaker wait for a file that an administrator has to create."""
    node = spare(lab)
    text = "[Service]\nExecStartPre=/bin/sh -c 'until test -e /run/ready; do sleep 1; done'\n"
    with file(node, "/etc/systemd/system/pacemaker.service.d/wait.conf", text):
        yield
    node.check_output("systemctl daemon-reload")


@mutant("06/comes_back")
def a_node_starts_in_standby(lab: Lab) -> Iterator[None]:
    """PCMK_node_start_state=standby: after a reboot, a node waits until somebody admits it."""
    node, variables = spare(lab), "/etc/default/pacemaker"
    text = node.get(variables)
    node.put(text + b"PCMK_node_start_state=standby\n", variables)
    yield
    node.put(text, variables)


@mutant("06/one_holder_throughout")
def a_script_computes_the_address(lab: Lab) -> Iterator[None]:
    """/etc/rc.local adds the virtual IP, but the address is not written in it."""
    network, _, last = str(lab.virtual_ip).rpartition(".")
    text = f"#!/bin/sh\nlast=$(({last} + 0))\nip addr add {network}.$last/24 dev eth0\n"
    with file(spare(lab), "/etc/rc.local", text, 0o755):
        yield


@mutant("06/expected_gap")
def a_gap_of_a_minute_expected(lab: Lab) -> Iterator[None]:
    """The prediction of the gap was a guess."""
    with _written(lab.settings.paths.predictions, '"seconds": [0-9.]+', '"seconds": 60'):
        yield


@mutant("", warns="06/predicted")
def a_drill_left_out(lab: Lab) -> Iterator[None]:
    """One drill of the chapter was skipped."""
    ledger = lab.settings.paths.ledger
    with _written(ledger, '"fault": "partition 2:1"', '"fault": "something else"'):
        yield


@contextmanager
def _written(path: Path, pattern: str, text: str) -> Iterator[None]:
    """Replace a pattern in a record for a while."""
    before = path.read_text()
    path.write_text(re.sub(pattern, text, before))
    yield
    path.write_text(before)


# -- what must hold before the checks inject a fault ----------------------------------------------


@mutant("06/all_ready", AFTER_WELL)
def standby_before_the_drill(lab: Lab) -> Iterator[None]:
    """A node was left in standby: the next failure has one node less to move to."""
    yield from chapter_03.standby(lab)


@mutant("06/agreement", AFTER_WELL)
def two_configurations_before_the_drill(lab: Lab) -> Iterator[None]:
    """One node shows another configuration than the other nodes."""
    yield from chapter_03.two_configurations(lab)


@mutant("06/no_cores")
def a_core_before_the_drill(lab: Lab) -> Iterator[None]:
    """A daemon crashed and was restarted; only its core file shows it."""
    yield from chapter_03.a_daemon_dumped_core(lab)


@mutant("06/no_failures", f"{AFTER_WATCHED} 06/nothing_failed")
def a_failure_before_the_drill(lab: Lab) -> Iterator[None]:
    """An operation failed, the cluster recovered and nobody cleaned up: the next failure counts as
    the second.
    """
    yield from virtual_ip.a_failure_not_cleaned_up(lab)


@mutant("06/no_orphans")
def an_orphan_before_the_drill(lab: Lab) -> Iterator[None]:
    """A resource was deleted while it ran, and `stop-orphan-resources` is false."""
    yield from virtual_ip.an_orphan(lab)


@mutant("06/one_holder_each 06/runs_with_the_address", AFTER_WELL)
def a_split_brain_left_behind(lab: Lab) -> Iterator[None]:
    """The address is still on a second node, from the chapter's split brain."""
    yield from virtual_ip.a_second_holder(lab)


@mutant("06/runs_with_the_address", AFTER_WELL)
def a_second_apache_left_behind(lab: Lab) -> Iterator[None]:
    """Apache still runs on a second node, from the chapter's split brain."""
    yield from apache.apache_by_hand(lab)


@alternative
def values_of_its_own(lab: Lab) -> Iterator[None]:
    """Threshold and timeout are set on the resource itself, its monitor runs every ten seconds, and
    the token timeout has another value within the limits.
    """
    commands = (
        "crm_attribute --type rsc_defaults --name migration-threshold --delete",
        set_meta("WebSite", "migration-threshold", 2),
        set_meta("WebSite", "failure-timeout", "PT30M"),
        "crm configure set WebSite.monitor.interval 10s",
    )
    with configured(lab, *commands), token(lab, 1000):
        yield


@alternative
def nodes_that_a_timer_brings_back(lab: Lab) -> Iterator[None]:
    """corosync and pacemaker are disabled, and a timer starts them after the boot has ended."""
    with started_by_a_timer(lab, "OnActiveSec=3s"):
        yield
