"""Chapter 12: mistakes with standbys, roles and synchronous replication."""

from halab.core import _course
from halab.core.paths import CHECKS
from tests.mutants import alternative, edited, everywhere, mutant
from tests.mutants.pacemaker import configured

STAGE = "12"
SETTING = "/etc/postgresql/17/main/conf.d/synchronous.conf"
HBA = "/etc/postgresql/17/main/pg_hba.conf"
CLUSTER = "/etc/postgresql/17/main/conf.d/cluster.conf"
RELOAD = "cd /; runuser -u postgres -- psql -c 'select pg_reload_conf()'"
DRILL = "12/goes_on 12/no_lost_row"
AFTER_ROLES = f"12/address 12/streaming 12/synchronous {DRILL}"


def chapter():
    return _course.code(CHECKS / "chapter_12.py")


def standby(lab):
    return chapter()._standbys(lab)[-1]


@mutant("12/healthy", DRILL)
def a_database_without_fencing(lab):
    """Fencing is off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("12/copies", f"12/roles {AFTER_ROLES}")
def a_standby_without_its_signal(lab):
    """At its next start, one standby would be a second primary."""
    node, signal = standby(lab), f"{chapter().DATA}/standby.signal"
    node.check_output("mv %s /root/", signal)
    yield
    node.check_output("mv /root/standby.signal %s", signal)


@mutant("12/healthy 12/copies", f"12/roles {AFTER_ROLES}")
def a_base_backup_with_its_own_settings(lab):
    """`pg_basebackup -R` has written a primary_conninfo without the node's name."""
    line = "$a primary_conninfo = 'user=postgres host=pacemaker01'"
    with (
        configured(lab, "crm resource maintenance DbClone on"),  # or the node would be fenced
        edited([standby(lab)], f"{chapter().DATA}/postgresql.auto.conf", line),
    ):
        yield


@mutant("12/roles", AFTER_ROLES)
def a_standby_that_is_banned(lab):
    """The database may not run on one node."""
    with configured(lab, f"crm --wait resource ban DbClone {standby(lab).name}"):
        yield


@mutant("12/roles", AFTER_ROLES)
def servers_that_ask_for_a_password(lab):
    """Clients need a password, as on real servers."""
    with edited(lab.nodes, HBA, "/^host  *all/s/trust/scram-sha-256/", RELOAD):
        yield


@mutant("12/address", DRILL)
def an_address_that_avoids_a_standby(lab):
    """A ban keeps the address, and with it the primary, from one node."""
    with configured(lab, f"crm resource ban DbIP {chapter()._standbys(lab)[0].name}"):
        yield


@mutant("12/address", DRILL)
def an_address_that_only_prefers_the_primary(lab):
    """The colocation has a finite score."""
    line = "colocation ip-with-primary 1000: DbIP DbClone:Promoted"
    with configured(lab, f"echo '{line}' | crm configure load update -"):
        yield


@mutant("12/address", DRILL)
def an_address_with_any_instance(lab):
    """The colocation names the clone, and not its promoted role."""
    line = "colocation ip-with-primary inf: DbIP DbClone"
    with configured(lab, f"echo '{line}' | crm configure load update -"):
        yield


@mutant("12/address", DRILL)
def an_address_that_leaves_too_soon(lab):
    """Nothing keeps the address until the demotion has ended."""
    with configured(lab, "crm configure delete demote-then-ip"):
        yield


@mutant("12/streaming", DRILL)
def a_standby_that_replays_nothing(lab):
    """One standby streams, and its replay is paused."""
    chapter()._pause(lab)
    yield
    chapter()._resume(lab)


@mutant("12/streaming", DRILL)
def a_standby_that_nobody_could_follow(lab):
    """One standby lacks the line for replication in pg_hba.conf."""
    with edited([standby(lab)], HBA, "/^host  *replication postgres/d", RELOAD):
        yield


@mutant("12/streaming", DRILL)
def replication_until_the_restart(lab):
    """The line for replication is gone from one pg_hba.conf, which is not loaded yet."""
    with edited([standby(lab)], HBA, "/^host  *replication postgres/d"):
        yield


@mutant("12/streaming", DRILL)
def a_standby_that_follows_one_node(lab):
    """One primary_conninfo names today's primary, and not the address that follows the role."""
    with edited([standby(lab)], CLUSTER, f"s/host=[^ ]*/host={chapter().primary(lab).name}/"):
        yield


@mutant("12/stays_out", DRILL)
def a_script_that_starts_the_cluster(lab):
    """Both units are disabled, but rc.local starts pacemaker on one node."""
    node = standby(lab)
    node.put(b"#!/bin/sh\nsystemctl --no-block start pacemaker\n", "/etc/rc.local", 0o755)
    yield
    node.check_output("rm /etc/rc.local")


@mutant("12/stays_out", DRILL)
def a_primary_that_would_return(lab):
    """Only corosync was disabled, and pacemaker pulls it in."""
    everywhere(lab, "systemctl --quiet enable pacemaker")
    yield
    everywhere(lab, "systemctl --quiet disable pacemaker")


@mutant("12/synchronous")
def synchronous_until_the_failover(lab):
    """One standby lacks the setting."""
    with edited([standby(lab)], SETTING, "d", RELOAD):
        yield


@mutant("12/synchronous")
def synchronous_until_the_restart(lab):
    """One standby has loaded the setting, but its file no longer has it."""
    with edited([standby(lab)], SETTING, "d"):
        yield


@mutant("12/synchronous 12/no_lost_row")
def asynchronous_replication(lab):
    """No commit waits for a standby."""
    with edited(lab.nodes, SETTING, "d", RELOAD):
        yield


@mutant("12/synchronous 12/goes_on", "12/no_lost_row")
def both_standbys_must_confirm(lab):
    """A commit waits for two standbys, and a failover leaves one."""
    with edited(lab.nodes, SETTING, "s/ANY 1/ANY 2/", RELOAD):
        yield


@alternative
def the_first_standby_confirms(lab):
    """A commit waits for the first standby of a list of names."""
    with edited(lab.nodes, SETTING, "s/ANY 1/FIRST 1/", RELOAD):
        yield
