"""Chapter 13: mistakes with links, members and the quorum device."""

from contextlib import contextmanager

from halab.core import _course
from halab.core.paths import CHECKS
from tests.mutants import alternative, edited, mutant
from tests.mutants.pacemaker import configured

STAGE = "13"
FILE = "/etc/corosync/corosync.conf"
SPLIT = "13/split 13/returns"
RESTART = "systemctl reset-failed corosync-qdevice; systemctl restart corosync-qdevice"


def chapter():
    return _course.code(CHECKS / "chapter_13.py")


@contextmanager
def corosync_with(lab, script):
    members = chapter().members(lab)

    def reload():
        lab[1].check_output("corosync-cfgtool -R")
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


@mutant("13/healthy", f"13/link_fails {SPLIT}")
def a_device_instead_of_fencing(lab):
    """Somebody believed that the quorum device replaces fencing."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("13/links", f"13/link_fails {SPLIT}")
def a_second_link_on_paper(lab):
    """The second link is configured, and one node has no route for it."""
    lab[3].check_output("ip route del 10.0.1.0/24")
    chapter().happens(lambda: chapter().links(lab[1]) == 1, 10)
    yield
    lab[3].check_output("ip route add 10.0.1.0/24 dev eth0")


@mutant("13/newcomer")
def a_newcomer_until_the_reboot(lab):
    """The new node was started, and not enabled."""
    with disabled(lab[3], "pacemaker"):
        yield


@mutant("13/retired", f"13/vote 13/tls {SPLIT}")
def a_retired_node_that_would_return(lab):
    """The old node still starts corosync at boot."""
    lab[2].check_output("systemctl --quiet enable corosync")
    yield
    lab[2].check_output("systemctl --quiet disable corosync")


@mutant("13/arbiter", f"13/vote 13/tls {SPLIT}")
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


@alternative
def the_highest_id_wins(lab):
    """The tie breaker prefers the other member."""
    with corosync_with(lab, "s/algorithm: ffsplit/&\\ntie_breaker: highest/"):
        yield
