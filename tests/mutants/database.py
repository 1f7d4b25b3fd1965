"""Chapter 12: mistakes with standbys, roles and synchronous replication."""

from contextlib import contextmanager
from functools import partial

from halab.core.timeouts import eventually
from halab.our_checks.ch12_database import chapter_12
from halab.our_checks.ch12_database.database import DATA
from tests.mutants import alternative, edited, everywhere, mutant
from tests.mutants.pacemaker import configured

STAGE = "12"
SETTING = "/etc/postgresql/17/main/conf.d/synchronous.conf"
HBA = "/etc/postgresql/17/main/pg_hba.conf"
CLUSTER = "/etc/postgresql/17/main/conf.d/cluster.conf"
EXTRA = "/etc/postgresql/17/main/conf.d/extra.conf"
PASSFILE = "/var/lib/postgresql/.pgpass"
RELOAD = "cd /; runuser -u postgres -- psql -c 'select pg_reload_conf()'"
DRILL = "12/goes_on 12/no_lost_row"
AFTER_ROLES = f"12/address 12/streaming 12/synchronous {DRILL}"


def standby(lab):
    return chapter_12._list_standbys(lab)[-1]


def sql(node, statement):
    node.check_output("cd /; runuser -u postgres -- psql -c %s", statement)


@contextmanager
def added(nodes, path, line, then="true"):
    """A new file with one line, which belongs to postgres, on these nodes."""
    for node in nodes:
        script = f"echo %s > {path}; chown postgres: {path}; chmod 600 {path}; {then}"
        node.check_output(script, line)
    yield
    for node in nodes:
        node.check_output(f"rm {path}; {then}")


@mutant("12/healthy", DRILL)
def a_database_without_fencing(lab):
    """Fencing is off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("12/healthy", DRILL)
def a_database_left_unmanaged(lab):
    """After an update of the agent, nobody has given the clone back to the cluster."""
    with configured(lab, "crm resource unmanage DbClone"):
        yield


@mutant("12/copies", f"12/roles {AFTER_ROLES}")
def a_standby_without_its_signal(lab):
    """At its next start, one standby would be a second primary."""
    node, signal = standby(lab), f"{DATA}/standby.signal"
    node.check_output("mv %s /root/", signal)
    yield
    node.check_output("mv /root/standby.signal %s", signal)


@mutant("12/healthy 12/copies", f"12/roles {AFTER_ROLES}")
def a_base_backup_with_its_own_settings(lab):
    """`pg_basebackup -R` has written a primary_conninfo without the node's name."""
    line = "$a primary_conninfo = 'user=postgres host=pacemaker01'"
    with (
        configured(lab, "crm resource maintenance DbClone on"),  # or the node would be fenced
        edited([standby(lab)], f"{DATA}/postgresql.auto.conf", line),
    ):
        yield


@mutant("12/copies", f"12/roles {AFTER_ROLES}")
def standbys_started_too_early(lab):
    """The standbys run, and the cluster knows nothing of them yet."""
    forget = "//constraints/*[contains(@id, 'ip')] | //clone[@id='DbClone']"
    with configured(
        lab,
        "crm --wait configure property maintenance-mode=true",
        f'cibadmin --delete-all --force --xpath "{forget}"',
        "crm_resource --refresh",
        "crm --wait configure property maintenance-mode=false",
    ):
        yield


@mutant("12/copies", f"12/roles {AFTER_ROLES}")
def a_data_folder_that_all_can_read(lab):
    """`mkdir` has made the folder of one copy, so its server would refuse to start."""
    node = standby(lab)
    node.check_output("chmod 755 %s", DATA)
    yield
    node.check_output("chmod 700 %s", DATA)


@mutant("12/copies", f"12/roles {AFTER_ROLES}")
def a_recovery_file_of_old_days(lab):
    """One standby has a recovery.conf, with which no server since version 12 starts."""
    with added([standby(lab)], f"{DATA}/recovery.conf", "standby_mode = on"):
        yield


@mutant("12/roles")
def a_primary_that_nobody_watches(lab):
    """Db has no monitor for the promoted role."""
    with configured(lab, "cibadmin --delete --xpath \"//op[@role='Promoted']\""):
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
    with configured(lab, f"crm resource ban DbIP {chapter_12._list_standbys(lab)[0].name}"):
        yield


@mutant("12/address", DRILL)
def a_ban_from_the_last_switch(lab):
    """A switch of the roles has left a ban of the promoted role on one standby."""
    ban = f"crm_resource --ban --promoted --resource DbClone --node {standby(lab).name}"
    with configured(lab, ban):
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


@mutant("12/address", DRILL)
def orders_that_are_symmetrical(lab):
    """Both orders lack `symmetrical=false`, so each contradicts the other."""
    lines = (
        "order promote-then-ip Mandatory: DbClone:promote DbIP:start\n"
        "order demote-then-ip Mandatory: DbClone:demote DbIP:stop"
    )
    with configured(lab, f"echo '{lines}' | crm configure load update -"):
        yield


@mutant("12/streaming", DRILL)
def a_standby_that_replays_nothing(lab):
    """One standby streams, and its replay is paused."""
    chapter_12._pause_replay(lab)
    yield
    chapter_12._resume_replay(lab)


@mutant("12/streaming", DRILL)
def a_table_without_a_log(lab):
    """The table is unlogged, so no standby gets its rows."""
    server = chapter_12.primary(lab).address
    chapter_12.query(server, "alter table rows set unlogged")
    yield
    chapter_12.query(server, "alter table rows set logged")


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
    with edited([standby(lab)], CLUSTER, f"s/host=[^ ]*/host={chapter_12.primary(lab).name}/"):
        yield


@mutant("12/streaming", DRILL)
def a_password_from_the_next_reload_on(lab):
    """pg_hba.conf on the disks demands a password for replication, which no standby has."""
    with edited(lab.nodes, HBA, "/^host  *replication/s/trust/scram-sha-256/"):
        yield


@mutant("12/streaming", DRILL)
def a_slot_that_only_the_primary_has(lab):
    """One standby uses a replication slot, and no failover takes that along."""
    server = chapter_12.primary(lab)
    sql(server, "select pg_create_physical_replication_slot('third')")
    with added([standby(lab)], EXTRA, "primary_slot_name = third"):
        yield
    sql(server, "select pg_drop_replication_slot('third')")


@alternative
def a_slot_on_every_node(lab):
    """One node uses a replication slot, which all servers have, also after the drill."""
    for node in lab:
        sql(node, "select pg_create_physical_replication_slot('third')")
    with added([standby(lab)], EXTRA, "primary_slot_name = third"):
        yield
    everywhere(lab, RELOAD)
    unused = "select 1 from pg_replication_slots where not active"
    for node in lab:  # this fails if the drill has lost the slot
        eventually(partial(chapter_12.query, node.address, unused), within="fact")
        sql(node, "select pg_drop_replication_slot('third')")


@mutant("12/streaming", DRILL)
def more_connections_on_one_standby(lab):
    """The files of one standby raise max_connections, so the others could not follow it."""
    with added([standby(lab)], EXTRA, "max_connections = 200"):
        yield


@mutant("12/streaming", DRILL)
def a_recovery_target_left_behind(lab):
    """The primary's files name a point in time, at which it would stop as a standby."""
    with added([chapter_12.primary(lab)], EXTRA, "recovery_target_name = 'before the upgrade'"):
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


@mutant("12/synchronous 12/goes_on", "12/no_lost_row")
def a_commit_that_waits_for_a_stranger(lab):
    """The list of synchronous standbys comes from a manual, and names none of ours."""
    with edited(lab.nodes, SETTING, "s/(.*)/(s1, s2)/", RELOAD):
        yield


@alternative
def a_user_that_may_only_replicate(lab):
    """Only a user of its own may replicate, with a password from a file."""
    sql(chapter_12.primary(lab), "create user copier replication password 'se:cret'")
    entry = rf"{chapter_12.make_address(lab, chapter_12.PRIMARY)}:5432:replication:copier:se\:cret"
    only = "/^host  *replication postgres/{s/postgres/copier/;s/trust/scram-sha-256/}"
    everywhere(lab, f"sed s/user=postgres/user=copier/ {CLUSTER} > {EXTRA}")
    with added(lab.nodes, PASSFILE, entry), edited(lab.nodes, HBA, only, RELOAD):
        yield
        chapter_12.until_whole(lab)  # the drill has let the old primary rejoin
    everywhere(lab, f"rm {EXTRA}; {RELOAD}")
    chapter_12.until_whole(lab)
    sql(chapter_12.primary(lab), "drop user copier")


@alternative
def the_first_standby_confirms(lab):
    """A commit waits for the first standby of a list of names."""
    with edited(lab.nodes, SETTING, "s/ANY 1/FIRST 1/", RELOAD):
        yield


@mutant("", warns="12/switched")
def a_switchover_left_out(lab):
    """The third node never took over in an orderly way."""
    with edited([lab[3]], "/var/log/pacemaker/pacemaker.log", "/Switchover in progress/d"):
        yield
