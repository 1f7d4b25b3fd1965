"""Mistakes for which the usual advice would be wrong. The verdict must show the real cause."""

from collections.abc import Iterator

from halab.cluster import corosync, pacemaker
from halab.core.timeouts import eventually
from halab.drills import node_repair, until
from halab.lab.lab import Lab
from tests.mutants import (
    AFTER_APACHE,
    AFTER_COROSYNC,
    AFTER_FAILURES,
    AFTER_IP,
    AFTER_MEMBERS,
    AFTER_ONLINE,
    AFTER_PACEMAKER,
    AFTER_WEB,
    ASKING,
    NO_PACEMAKER,
    UNOBSERVED,
    edited,
    everywhere,
    holder,
    mutant,
    spare,
)
from tests.mutants.corosync import FILE
from tests.mutants.pacemaker import configured, set_parameter, settled

SITE = "/etc/apache2/sites-available/000-default.conf"


@mutant("01/way_out", "01/resolver", shows="`policy drop` in the chain `ip filter FORWARD`")
def a_host_that_forwards_only_on_the_bridge(lab: Lab) -> Iterator[None]:
    """The host's firewall drops all that it should forward, except between the nodes."""
    rule = f"FORWARD -i {lab.settings.bridge} -o {lab.settings.bridge} -j ACCEPT"
    lab.host.check_output(f"iptables-nft -A {rule} && iptables-nft -P FORWARD DROP")
    yield
    lab.host.check_output("nft delete table ip filter")


@mutant("01/addresses", ASKING, shows="missing required variable: address")
def a_misspelt_address(lab: Lab) -> Iterator[None]:
    """A node's /etc/network/interfaces says `adress`, and its network was started anew."""
    node = spare(lab)
    restart = (
        "systemctl stop networking; ip addr flush dev eth0; "
        "sed -i s/%s/%s/ /etc/network/interfaces; systemctl start networking"
    )
    node.check_output("systemctl stop pacemaker corosync")
    node.close()
    with node.console() as console:
        console.run(restart, "address", "adress")
    yield
    with node.console() as console:
        console.run(restart, "adress", "address")
    node.check_output("systemctl start corosync pacemaker")


@mutant(
    "02/members 02/in_force 03/online 04/agreement 04/all_ready 04/holder_is_the_clusters "
    "05/agreement 05/all_ready 05/tidy",
    f"{AFTER_MEMBERS} {AFTER_ONLINE} {AFTER_FAILURES}",
    shows="totem.crypto_cipher is aes256 in the running corosync, but unset in the file",
)
def equal_files_and_unequal_daemons(lab: Lab) -> Iterator[None]:
    """All files have lost their encryption, but only one node has started corosync since."""
    node, restart = spare(lab), "systemctl restart corosync pacemaker"
    with edited(lab.nodes, FILE, "/crypto_/d"):
        node.check_output(restart)
        eventually(lambda: corosync.joined(node) == [node.number], within="membership")
        yield
    node.check_output(restart)


@mutant(
    f"02/service 03/service {NO_PACEMAKER}",
    f"{AFTER_COROSYNC} {AFTER_PACEMAKER} {UNOBSERVED}",
    shows="corosync has ended with an error: `Received config version (2) is different",
)
def an_older_config_version(lab: Lab) -> Iterator[None]:
    """One node starts corosync with a lower `config_version` than the others have."""
    node, version = spare(lab), "s/^totem {/&\\n  config_version: 2/"
    node.check_output("systemctl stop pacemaker corosync")
    with edited(lab.nodes, FILE, version):
        holder(lab).check_output("corosync-cfgtool -R")
        node.check_output("sed -i 's/config_version: 2/config_version: 1/' %s", FILE)
        node.run("systemctl start corosync")
        eventually(lambda: not node.run("pidof corosync").ok, within="membership")
        yield
        everywhere(lab, "systemctl stop pacemaker corosync")  # a reload keeps the old version
    everywhere(lab, "systemctl start corosync pacemaker")
    until.all_ready(lab)
    settled(lab)


@mutant(
    f"02/service 03/service {NO_PACEMAKER}",
    f"{AFTER_COROSYNC} {AFTER_PACEMAKER} {UNOBSERVED}",
    shows="has an invisible character: a no-break space (U+00A0)",
)
def indented_with_no_break_spaces(lab: Lab) -> Iterator[None]:
    """One node's corosync.conf was pasted from a web page, which indents with no-break spaces."""
    node = spare(lab)
    node.check_output("systemctl stop pacemaker corosync")
    with edited([node], FILE, r"s/^[ \t]\+/\xc2\xa0\xc2\xa0/"):
        node.run("systemctl start corosync")
        yield
    node.check_output("systemctl reset-failed; systemctl start corosync pacemaker")
    until.all_ready(lab)
    settled(lab)


@mutant(
    f"03/online {NO_PACEMAKER}",
    f"{AFTER_ONLINE} 04/resource {AFTER_IP} 05/resource {AFTER_WEB}",
    shows="Invalid IPC credentials",
)
def shared_memory_only_for_root(lab: Lab) -> Iterator[None]:
    """A hardening guide has made /dev/shm on one node writable only for root."""
    node = spare(lab)
    node.check_output("systemctl stop pacemaker; chmod 755 /dev/shm; systemctl start pacemaker")
    yield
    node.check_output("chmod 1777 /dev/shm")
    node_repair.restart(node)
    until.all_ready(lab)
    node.run("rm -f /var/lib/pacemaker/cores/core*")  # the half-started daemons leave one
    settled(lab)


@mutant("05/every_node_could_serve", shows="the folder /var/log/apache2/ is missing there")
def a_spare_without_its_log_folder(lab: Lab) -> Iterator[None]:
    """Somebody has cleared /var/log on a spare, with Apache's folder."""
    node = spare(lab)
    node.check_output("mv /var/log/apache2 /var/log/away")
    yield
    node.check_output("mv /var/log/away /var/log/apache2")


@mutant("05/every_node_could_serve", shows="+ DocumentRoot /srv")
def a_wrong_root_beside_a_harmless_rule(lab: Lab) -> Iterator[None]:
    """All nodes keep /server-status local, which is right. One has a wrong `DocumentRoot`."""
    path = "/etc/apache2/conf-enabled/local.conf"
    rule = "<Location /server-status>\n  Require local\n</Location>\n"
    lab.each(lambda node: node.put(rule, path))
    with edited([spare(lab)], SITE, "s,/var/www/html,/srv,"):
        yield
    everywhere(lab, "rm %s", path)


@mutant(
    "04/no_failures 05/no_failures 05/runs_with_the_address 05/every_node_could_serve 05/tidy",
    f"{AFTER_APACHE} {AFTER_FAILURES}",
    shows="`testregex=My.Test.Site`",
)
def a_pattern_for_the_wrong_page(lab: Lab) -> Iterator[None]:
    """`testregex` has the text of the site's page, but the agent searches the status page."""
    first = lab.nodes[0]
    first.check_output(set_parameter("WebSite", "testregex", "My.Test.Site"))
    eventually(lambda: len(pacemaker.status(first).failures) == len(lab.nodes), within="failover")
    yield
    first.check_output("crm resource param WebSite delete testregex; crm resource cleanup")
    settled(lab)


@mutant(
    "04/no_failures 05/no_failures 05/runs_with_the_address 05/every_node_could_serve 05/tidy",
    f"{AFTER_APACHE} {AFTER_FAILURES}",
    shows="access_code=…",
)
def a_failed_start_with_a_secret(lab: Lab) -> Iterator[None]:
    """Apache cannot start, and has a parameter of which we do not know that it is harmless."""
    lab.nodes[0].check_output(set_parameter("WebSite", "access_code", "hunter2") + " --force")
    yield from a_pattern_for_the_wrong_page(lab)
    lab.nodes[0].check_output("crm_resource --resource WebSite --delete-parameter access_code")
    settled(lab)


@mutant("05/runs_with_the_address", AFTER_APACHE, shows="To shorten that after your repair")
def a_repair_behind_a_hanging_start(lab: Lab) -> Iterator[None]:
    """`configfile` named a site's file. It is right again, but the old start still hangs."""
    node, agent = holder(lab), "pgrep -P $(pidof pacemaker-execd) -O 8 -f 'apache start'"
    # The checks before this one wait for the start, and would outlast its usual timeout.
    with configured(lab, "crm configure op_defaults timeout=1800s"):
        node.check_output(set_parameter("WebSite", "configfile", SITE))
        pid = eventually(lambda: node.run(agent).stdout.strip(), within="failover")
        node.check_output(set_parameter("WebSite", "configfile", "/etc/apache2/apache2.conf"))
        yield
        node.check_output(f"kill {pid}; crm resource cleanup WebSite")  # as the verdict advises


@mutant("01/names", "01/each_reaches_each", shows="/etc/nsswitch.conf has `hosts: dns`")
def names_that_no_program_reads(lab: Lab) -> Iterator[None]:
    """/etc/hosts is right, but a node's nsswitch.conf names only the name server."""
    with edited([spare(lab)], "/etc/nsswitch.conf", "s/^hosts:.*/hosts: dns/"):
        yield


@mutant("04/no_failures 05/no_failures 05/tidy", AFTER_FAILURES)
def an_apache_between_two_starts(lab: Lab) -> Iterator[None]:
    """WebSite has failed, and its stop has not ended yet. So crm_mon still calls it active."""
    node, agent = holder(lab), "/usr/lib/ocf/resource.d/heartbeat/apache"
    node.check_output("touch /run/hold")
    with edited([node], agent, "1a while [ $1 = stop -a -e /run/hold ]; do sleep 1; done"):
        node.check_output("crm_resource --fail --resource WebSite --node %s", node.name)
        eventually(lambda: node.run("pgrep -f 'heartbeat/apach[e] stop'").ok, within="resource")
        yield
        node.check_output("rm /run/hold")
        settled(lab)
    node.check_output("crm resource cleanup")
    settled(lab)
