"""Chapter 14: mistakes with pcs, with the quorum of two nodes, and with a fence race.

The fixed delay, the default priority and the fence loop come from public reports:
https://lists.clusterlabs.org/pipermail/pacemaker/2014-August/069739.html
https://lists.clusterlabs.org/pipermail/users/2020-March/027026.html
https://kb.linbit.com/two-node-pacemaker-cluster-startup-behavior
"""

from contextlib import contextmanager

from halab.core import manifests
from halab.core.paths import CHECKS
from tests.mutants import alternative, edited, mutant
from tests.mutants.membership import FILE, disabled

STAGE = "14"
DRILLS = "14/server_wins 14/no_loop 14/takeover"
AFTER_RACE = "14/no_loop 14/takeover"
NO_DELAY = "pcs property set priority-fencing-delay="
NO_WAIT = r"s/two_node: 1/&\n    wait_for_all: 0/"


def pair():
    return manifests.import_course_module(CHECKS / "common/pair.py")


@contextmanager
def configured(lab, *commands):
    first = lab[1]
    before = first.check_output("cibadmin --query --scope configuration")
    for command in (*commands, "pcs status wait 60"):
        first.check_output(command, timeout=90)
    yield
    first.check_output("cibadmin --replace --scope configuration --xml-pipe", input=before.encode())
    pair().wait_until_whole(lab)


@mutant("14/login")
def pcsd_until_the_reboot(lab):
    """pcsd was started, and not enabled."""
    with disabled(lab[2], "pcsd"):
        yield


@mutant("14/login")
def a_login_that_pcs_forgot(lab):
    """pcs has no token on the first node."""
    lab[1].check_output("mv /var/lib/pcsd/known-hosts /root/moved")
    yield
    lab[1].check_output("mv /root/moved /var/lib/pcsd/known-hosts")


@mutant("14/created")
def a_file_that_nobody_synced(lab):
    """The second node has another token in its file."""
    with edited([lab[2]], FILE, "s/token: 2000/token: 3000/"):
        yield


@mutant("14/started", f"14/fencing 14/placed 14/healthy {DRILLS}")
def a_pair_enabled_on_one_node(lab):
    """`pcs cluster enable` lacked --all."""
    with disabled(lab[2], "pacemaker"):
        yield


@mutant("14/fencing", DRILLS)
def a_device_for_one_of_two(lab):
    """The device can fence only the second node."""
    with configured(lab, f"pcs stonith update Fencing pcmk_host_list={lab[2].name}"):
        yield


@mutant("14/page", f"14/group 14/placed {DRILLS}")
def a_site_left_disabled(lab):
    """Somebody disabled Apache, and did not enable it again."""
    with configured(lab, "pcs resource disable WebSite"):
        yield


@mutant("14/group")
def apache_first_in_the_site(lab):
    """The group starts Apache before its address."""
    with configured(lab, "pcs resource group add Site WebSite --before ClusterIP"):
        yield


@mutant("14/placed", DRILLS)
def prefers_without_a_score(lab):
    """`prefers` without a score is INFINITY, so the site always moves back."""
    with configured(lab, f"pcs constraint location Site prefers {lab[2].name}"):
        yield


@mutant("14/placed")
def a_pair_without_a_preference(lab):
    """No constraint says where the site starts."""
    with configured(lab, f"pcs constraint delete location-Site-{lab[2].name}-50"):
        yield


@mutant("14/healthy", DRILLS)
def a_pair_without_fencing(lab):
    """Somebody switched fencing off, because each node has quorum anyway."""
    with configured(lab, "pcs property set stonith-enabled=false"):
        yield


@mutant("14/server_wins", AFTER_RACE)
def a_head_start_for_a_fixed_node(lab):
    """The delay protects the second node, wherever the site runs."""
    with configured(lab, NO_DELAY, f"pcs stonith update Fencing pcmk_delay_base={lab[2].name}:10s"):
        yield


@mutant("14/server_wins", AFTER_RACE)
def a_race_left_to_chance(lab):
    """Both nodes wait for a random time."""
    with configured(lab, NO_DELAY, "pcs stonith update Fencing pcmk_delay_max=15s"):
        yield


@mutant("14/server_wins", AFTER_RACE)
def a_delay_without_a_priority(lab):
    """The property is set, and no resource has a priority."""
    with configured(lab, "pcs resource meta WebSite priority="):
        yield


@mutant("14/server_wins", AFTER_RACE)
def a_head_start_without_a_margin(lab):
    """The delay is only as long as a slow device needs."""
    with configured(lab, "pcs property set priority-fencing-delay=5s"):
        yield


@mutant("14/server_wins", AFTER_RACE)
def a_device_that_outranks_the_site(lab):
    """The fence device has the highest priority, so its node gets the head start."""
    with configured(lab, "pcs stonith meta Fencing priority=INFINITY"):
        yield


@mutant("14/created 14/waits", f"14/started 14/fencing 14/placed 14/healthy {DRILLS}")
def a_first_node_without_its_file(lab):
    """The cluster runs, but the first node has lost its corosync.conf."""
    lab[1].check_output("mv %s /root/moved", FILE)
    yield
    lab[1].check_output("mv /root/moved %s", FILE)


@mutant("14/waits", DRILLS)
def a_pair_that_does_not_wait(lab):
    """Somebody switched wait_for_all off after a cold start."""
    with edited(pair().members(lab), FILE, NO_WAIT):
        yield


@mutant("14/waits", DRILLS)
def a_pair_that_ignores_quorum(lab):
    """Somebody followed an old guide for two nodes, and set no-quorum-policy=ignore."""
    with configured(lab, "pcs property set no-quorum-policy=ignore"):
        yield


@mutant("14/no_loop", "14/takeover")
def a_second_node_that_does_not_wait(lab):
    """Only the second node has wait_for_all: 0 in its file."""
    with edited([lab[2]], FILE, NO_WAIT):
        yield


@mutant("14/takeover")
def a_head_start_of_45_seconds(lab):
    """The delay alone is longer than the site may be gone."""
    with configured(lab, "pcs property set priority-fencing-delay=45s"):
        yield


@alternative
def one_point_for_every_resource(lab):
    """Each resource has the default priority 1, and the delay is 15 s."""
    with configured(
        lab,
        "pcs resource meta WebSite priority=",
        "pcs resource defaults update priority=1",
        "pcs property set priority-fencing-delay=15s",
    ):
        yield


@mutant("14/group", f"14/placed {DRILLS}")
def a_site_that_is_a_dummy(lab):
    """WebSite runs nothing, and somebody has started Apache by hand."""
    server = pair().wait_for_server(lab)
    dummy = "pcs resource create WebSite ocf:pacemaker:Dummy op monitor interval=10s group Site"
    with configured(lab, "pcs resource delete WebSite", f"{dummy} --future"):
        server.check_output("systemctl start apache2")
        yield
        server.check_output("systemctl stop apache2; pcs resource delete WebSite")


@alternative
def the_least_preference_and_a_short_random_delay(lab):
    """The second node has one point. The device waits for 5 or 6 s, on top of the head start."""
    with configured(
        lab,
        f"pcs constraint delete location-Site-{lab[2].name}-50",
        f"pcs constraint location Site prefers {lab[2].name}=1",
        "pcs stonith update Fencing pcmk_delay_base=5s pcmk_delay_max=7s",
    ):
        yield


@mutant("14/group")
def a_site_whose_failures_are_ignored(lab):
    """Apache's monitor has on-fail=ignore."""
    with configured(lab, "pcs resource update WebSite op monitor interval=10s on-fail=ignore"):
        yield


@mutant("14/takeover")
def a_takeover_in_time_only_with_luck(lab):
    """A random delay of up to 15 s comes on top of a head start of 30 s."""
    delay = "pcs property set priority-fencing-delay=30s"
    with configured(lab, delay, "pcs stonith update Fencing pcmk_delay_max=15"):
        yield


@mutant("14/created 14/waits", f"14/started 14/fencing 14/placed 14/healthy {DRILLS}")
def the_file_of_a_cluster_of_three(lab):
    """The first node's file lists a third node, and lacks two_node."""
    third = r"node {\nring0_addr: third\nname: third\nnodeid: 3\n}"
    with edited([lab[1]], FILE, rf"/two_node/d; s/^nodelist {{/&\n{third}/"):
        yield
