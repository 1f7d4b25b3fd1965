"""Chapter 13: mistakes with links, members and the quorum device."""

from contextlib import contextmanager

from halab.core import manifests
from halab.core.paths import CHECKS
from tests.mutants import alternative, edited, mutant
from tests.mutants.pacemaker import configured, set_parameter

STAGE = "13"
FILE = "/etc/corosync/corosync.conf"
SPLIT = "13/split 13/returns"
RESTART = "systemctl reset-failed corosync-qdevice; systemctl restart corosync-qdevice"


def chapter():
    return manifests.import_course_module(CHECKS / "ch13_membership/chapter_13.py")


@contextmanager
def corosync_with(lab, script):
    members = chapter().members(lab)

    def reload():
        lab[1].check_output("corosync-cfgtool -R")
        # The server refuses a client whose options differ from those of a connected one.
        lab.each(lambda node: node.check_output("systemctl stop corosync-qdevice"), members)
        for node in members:
            node.check_output(RESTART)
        chapter().until_whole(lab)

    with edited(members, FILE, script):
        reload()
        yield
    reload()


@contextmanager
def disabled(node, unit):
    node.check_output("systemctl --quiet disable %s", unit)
    yield
    node.check_output("systemctl --quiet enable %s", unit)


@contextmanager
def moved(node, path):
    node.check_output("mv %s /root/moved", path)
    yield
    node.check_output("rm -rf %s; mv /root/moved %s", path, path)


@contextmanager
def installed(node, package):
    node.check_output("apt-get -qq install %s", package)
    yield
    node.check_output("systemctl disable --now %s; dpkg --purge %s", package, package)


@mutant("13/healthy", f"13/link_fails {SPLIT}")
def a_device_instead_of_fencing(lab):
    """Somebody believed that the quorum device replaces fencing."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("13/links", f"13/link_fails {SPLIT}")
def a_second_link_on_paper(lab):
    """The second link is configured, and one node has no route for it."""
    lab[3].check_output("ip route del 10.0.1.0/24")
    chapter().wait_for(lambda: chapter().count_links(lab[1]) == 1, 10)
    yield
    lab[3].check_output("ip route add 10.0.1.0/24 dev eth0")


@mutant("13/links", f"13/link_fails {SPLIT}", shows="corosync refuses its file")
def a_second_link_for_only_one_node(lab):
    """The first node's file gives only that node a second address, so corosync refused it."""
    with corosync_with(lab, "/ring1_addr/d"):
        lab[1].check_output("sed -i %s %s", "0,/ring0_addr.*/s//&\\nring1_addr: 10.0.1.10/", FILE)
        yield


@mutant("13/newcomer")
def a_newcomer_until_the_reboot(lab):
    """The new node was started, and not enabled."""
    with disabled(lab[3], "pacemaker"):
        yield


@mutant("13/retired")
def a_retired_node_that_would_return(lab):
    """The old node still starts corosync at boot."""
    lab[2].check_output("systemctl --quiet enable corosync")
    yield
    lab[2].check_output("systemctl --quiet disable corosync")


@mutant("13/arbiter")
def a_server_until_the_reboot(lab):
    """The device's server does not start at boot."""
    with disabled(lab[2], "corosync-qnetd"):
        yield


@mutant("13/vote", f"13/tls {SPLIT}")
def a_member_without_its_client(lab):
    """Only one member runs the device's client."""
    lab[3].check_output("systemctl stop corosync-qdevice")
    yield
    lab[3].check_output(RESTART)


@mutant(
    "13/healthy 13/links 13/newcomer",
    f"13/retired 13/arbiter 13/vote 13/link_fails 13/tls {SPLIT}",
    shows="On pacemaker03, corosync has ended with an error: `Service engine 'corosync_quorum' "
    "failed to load for reason 'configuration error: two_node and quorum device cannot",
)
def two_node_beside_the_device(lab):
    """One member's file has `two_node: 1`, too, and its corosync was restarted.

    Its owner has tried that until systemd refused, and has then tried the device's client.
    """
    with edited([lab[3]], FILE, "/^quorum/a two_node: 1"):
        lab[3].run("for try in $(seq 6); do systemctl restart corosync; done", timeout=120)
        lab[3].run("sleep 4; systemctl start corosync-qdevice")
        yield
    lab[3].check_output("systemctl reset-failed; systemctl start pacemaker corosync-qdevice")
    chapter().until_whole(lab)


@mutant("13/tls")
def tls_if_possible(lab):
    """The clients would also talk in plain text."""
    with corosync_with(lab, "s/tls: required/tls: on/"):
        yield


@mutant("13/link_fails")
def a_link_that_dies_slowly(lab):
    """Corosync takes a minute to notice a dead link."""
    section = r"interface {\nlinknumber: 0\nknet_ping_interval: 500\nknet_ping_timeout: 60000\n}"
    with corosync_with(lab, f"/^totem/a {section}"):
        yield


@mutant("13/split", "13/returns")
def a_winner_that_cannot_fence(lab):
    """The fence device is stopped."""
    with configured(lab, "crm --wait resource stop Fencing"):
        yield
    chapter().until_whole(lab)


@mutant("13/returns")
def a_client_until_the_reboot(lab):
    """The winner of a split does not start the device's client at boot."""
    with disabled(lab[1], "corosync-qdevice"):
        yield


# -- the invariants, with a node that is no member -------------------------------------------------


@mutant("13/healthy", f"13/link_fails {SPLIT}")
def a_retired_node_that_keeps_the_address(lab):
    """The old node was killed instead of stopped, and still has the virtual IP."""
    lab[2].check_output("ip address add %s/32 dev lo", lab.virtual_ip)
    yield
    lab[2].check_output("ip address del %s/32 dev lo", lab.virtual_ip)


@mutant("13/healthy")
def a_core_on_the_newcomer(lab):
    """A daemon of the new node has crashed."""
    lab[3].check_output("touch /var/lib/pacemaker/cores/core")
    yield
    lab[3].check_output("rm /var/lib/pacemaker/cores/core")


# -- a part of a task is not done ------------------------------------------------------------------


@mutant("13/retired")
def a_client_on_the_server(lab):
    """The device's client is enabled on all three machines, and starts corosync at boot."""
    with installed(lab[2], "corosync-qdevice"):
        lab[2].check_output("systemctl --quiet enable corosync-qdevice")
        yield


@mutant("13/retired", f"13/vote 13/tls {SPLIT}")
def a_retired_node_without_its_name(lab):
    """One file still has the old node's section, without the line with its name."""
    section = rf"node {{\nring0_addr: {lab[2].address}\nnodeid: 2\n}}"
    with edited([lab[1]], FILE, f"/^nodelist/a {section}"):
        yield


@mutant("13/arbiter", f"13/vote 13/tls {SPLIT}")
def certificates_of_an_earlier_server(lab):
    """The server got a new authority after it had signed the members' certificate."""
    with moved(lab[2], "/etc/corosync/qnetd/nssdb"):
        lab[2].check_output("corosync-qnetd-certutil -i")
        yield


@mutant("13/arbiter", f"13/vote 13/tls {SPLIT}")
def a_server_without_its_database(lab):
    """The server has no database of certificates, and does not start."""
    with moved(lab[2], "/etc/corosync/qnetd/nssdb"):
        lab[2].run("systemctl restart corosync-qnetd")
        yield
    lab[2].check_output("systemctl restart corosync-qnetd")
    chapter().until_whole(lab)


@mutant("13/vote", f"13/tls {SPLIT}")
def a_member_with_the_vote_of_the_device(lab):
    """There are three votes, but the first member has two, and the device has none."""
    script = r"s/ffsplit/lms/; s/^ *votes: 1/votes: 0/; s/nodeid: 1/&\nquorum_votes: 2/"
    with corosync_with(lab, script):
        yield


@mutant("13/vote", f"13/tls {SPLIT}")
def a_server_on_a_member(lab):
    """The clients ask a second server, which runs on the first member."""
    with installed(lab[1], "corosync-qnetd"):
        lab[1].check_output("systemctl start corosync-qnetd")
        with corosync_with(lab, f"s/host: .*/host: {lab[1].address}/; s/tls: .*/tls: off/"):
            yield


# -- the drill's tie breaker spares the first member -----------------------------------------------


@mutant("13/split", "13/returns")
def a_newcomer_that_cannot_fence(lab):
    """The new node lacks the key of the fence device."""
    with moved(lab[3], "/etc/cluster/fence_xvm.key"):
        yield


@mutant("13/split", "13/returns")
def a_newcomer_that_may_not_serve(lab):
    """A ban from the time of the old server is still there."""
    with configured(lab, f"crm --wait resource ban WebSite {lab[3].name}"):
        yield


@mutant("13/split", "13/returns")
def a_member_whose_apache_would_not_start(lab):
    """On the member that does not serve, Apache's configuration has a mistake."""
    spare = [node for node in chapter().members(lab) if node.name != lab.holder()]
    with edited(spare, "/etc/apache2/ports.conf", "s/^Listen 80/Lisen 80/"):
        yield


@mutant("13/split", "13/returns")
def two_members_that_ignore_quorum(lab):
    """A guide for two nodes said to ignore quorum."""
    with configured(lab, "crm configure property no-quorum-policy=ignore"):
        yield


@mutant("13/tls")
def tls_until_the_restart(lab):
    """The first member's client insists on TLS, but its file no longer says so."""
    with edited([lab[1]], FILE, "/tls: required/d"):
        yield


@mutant("13/returns")
def a_second_address_until_the_reboot(lab):
    """The first member does not set its second address at boot."""
    with edited([lab[1]], "/etc/network/interfaces", "/auto eth0:1/d"):
        yield


@mutant("13/returns")
def another_server_after_the_reboot(lab):
    """The first member's file names another port of the server, and nobody has read it."""
    with edited([lab[1]], FILE, r"s/tls: required/&\nport: 5404/"):
        yield


@mutant("13/returns")
def a_server_that_cannot_read_its_key(lab):
    """The server runs, but its user may no longer read the database of certificates."""
    lab[2].check_output("chmod g-r /etc/corosync/qnetd/nssdb/*.db")
    yield
    lab[2].check_output("chmod g+r /etc/corosync/qnetd/nssdb/*.db")
    lab[2].check_output("systemctl restart corosync-qnetd")
    chapter().until_whole(lab)


@alternative
def a_misspelt_status_page_from_before(lab):
    """A slip from chapter 05 costs nothing here, because the survivor serves all the same."""
    with configured(lab, set_parameter("WebSite", "statusurl", "http://127.0.0.1/server_status")):
        yield


@alternative
def the_highest_id_wins(lab):
    """The tie breaker prefers the other member."""
    with corosync_with(lab, "s/algorithm: ffsplit/&\\ntie_breaker: highest/"):
        yield


@mutant("", warns="13/link_alarm")
def an_alarm_that_misses_a_lost_link(lab):
    """The program for the monitoring searches for a word that corosync does not print."""
    with edited([lab[1]], chapter().CHECK_CLUSTER, "s/-q disconnected/-q Disconnected/"):
        yield


@alternative
def databases_in_other_folders(lab):
    """The server and a client find their certificates through the advanced settings of `-S`."""
    daemons = (
        (lab[2], "corosync-qnetd", "/etc/corosync/qnetd/nssdb", "nss_db_dir"),
        (lab[1], "corosync-qdevice", "/etc/corosync/qdevice/net/nssdb", "net_nss_db_dir"),
    )

    def use(node, unit, source, target, options):
        script = f's|_OPTIONS=".*"|_OPTIONS="{options}"|'
        node.check_output("mv %s %s; sed -i %s /etc/default/%s", source, target, script, unit)
        node.check_output("systemctl reset-failed %s; systemctl restart %s", unit, unit)
        chapter().until_whole(lab)

    for node, unit, folder, setting in daemons:
        use(node, unit, folder, f"{folder}2", f"-S {setting}={folder}2")
    yield
    for node, unit, folder, _ in daemons:
        use(node, unit, f"{folder}2", folder, "")


@mutant("", warns="13/link_alarm")
def an_alarm_that_ignores_quorum(lab):
    """The program for the monitoring is content with any status."""
    with edited([lab[1]], chapter().CHECK_CLUSTER, 's/with_quorum="true"/with_quorum=/'):
        yield


@mutant("", warns="13/link_alarm")
def an_alarm_that_takes_silence_for_health(lab):
    """The program for the monitoring says OK when `corosync-cfgtool` fails."""
    with edited([lab[1]], chapter().CHECK_CLUSTER, "/^links=/s/ ||.*//"):
        yield
