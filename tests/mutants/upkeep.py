"""Chapter 10: mistakes with groups, rules, agents, alerts, ACLs and backups."""

from contextlib import contextmanager

from tests.mutants import alternative, edited, mutant, spare
from tests.mutants.pacemaker import configured

STAGE = "10"
AGENT = "/usr/lib/ocf/resource.d/course/Downloads"
AFTER_DOWNLOADS = "10/restarts 10/every_node 10/alerts"


def with_rule(lab, rule):
    line = f"location connected Site rule {rule}"
    return configured(lab, f"echo '{line}' | crm configure load update -")


@mutant("10/healthy")
def fencing_off_after_a_failed_stop(lab):
    """Somebody was annoyed by the reboot, and switched fencing off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("10/group", f"10/connected 10/downloads {AFTER_DOWNLOADS}")
def a_group_in_the_wrong_order(lab):
    """Apache starts before its address."""
    line = "group Site WebSite ClusterIP Downloads"
    with configured(lab, f"echo '{line}' | crm configure load update -"):
        yield


@mutant("10/ping", "10/connected")
def a_node_that_does_not_ping(lab):
    """The clone may not run on one node."""
    with configured(lab, f"crm --wait resource ban PingClone {spare(lab).name}"):
        yield


@mutant("10/connected")
def a_rule_weaker_than_stickiness(lab):
    """The rule takes 50 points away, and the group has 300 for staying."""
    with with_rule(lab, "-50: not_defined pingd or pingd lt 1"):
        yield


@mutant("10/connected")
def a_rule_that_forgets_new_nodes(lab):
    """The rule says nothing about a node without the attribute."""
    with with_rule(lab, "-inf: pingd lt 1"):
        yield


@mutant("10/agent_passes")
def a_second_stop_that_fails(lab):
    """On one node, the agent cannot stop what is stopped."""
    with edited([spare(lab)], AGENT, "s/--stop --oknodo/--stop/"):
        yield


@mutant("10/downloads", AFTER_DOWNLOADS)
def files_at_another_port(lab):
    """The program listens at port 8080."""
    with configured(lab, "crm --wait resource param Downloads set port 8080"):
        yield


@mutant("10/restarts")
def files_that_nobody_watches(lab):
    """The resource has no monitor operation."""
    with configured(lab, "cibadmin --delete --xpath \"//primitive[@id='Downloads']//op\""):
        yield


@mutant("10/every_node", "10/alerts")
def a_ban_from_the_last_maintenance(lab):
    """The site is still banned from one node."""
    with configured(lab, f"crm resource ban Site {spare(lab).name}"):
        yield


@mutant("10/alerts")
def an_alert_log_of_root(lab):
    """On one node, hacluster may not write the log."""
    node = spare(lab)
    node.check_output("chown root /var/log/alerts.log")
    yield
    node.check_output("chown hacluster /var/log/alerts.log")


@mutant("10/viewer_reads", "10/viewer_only_reads")
def a_viewer_outside_haclient(lab):
    """On one node, the user is not in the group."""
    lab[3].check_output("gpasswd --delete viewer haclient")
    yield
    lab[3].check_output("gpasswd --add viewer haclient")


@mutant("10/viewer_only_reads")
def roles_without_acls(lab):
    """The role is there, and ACLs are off."""
    with configured(lab, "crm configure property enable-acl=false"):
        yield


@mutant("10/backup")
def a_backup_on_one_node(lab):
    """Only the first node has the backup."""
    lab.each(lambda node: node.check_output("mv /root/cib-backup.xml /root/away"), lab.nodes[1:])
    yield
    lab.each(lambda node: node.check_output("mv /root/away /root/cib-backup.xml"), lab.nodes[1:])


@mutant("10/group", f"10/connected 10/downloads {AFTER_DOWNLOADS}")
def a_group_without_an_order(lab):
    """The group starts all its members at once."""
    with configured(lab, "crm_resource -r Site --meta -p ordered -v false"):
        yield


def with_start(node, start):
    """Let the agent start its program with this command, and note the last background process."""
    line = f"    {start} echo $! > $HA_RSCTMP/$OCF_RESOURCE_INSTANCE.pid"
    return edited([node], AGENT, f"/--start --oknodo/,+1c monitor || {{ {line}; }}")


@mutant("10/agent_passes")
def a_stop_that_leaves_the_program(lab):
    """The agent notes the process id of a subshell, and its stop ends only that subshell."""
    program = "cd /usr/share/doc && python3 -m http.server $OCF_RESKEY_port; true"
    with with_start(spare(lab), f"{{ {program}; }} > /dev/null 2>&1 &"):
        yield


@mutant("10/agent_passes")
def an_agent_with_a_fixed_port(lab):
    """The agent ignores its parameter."""
    with edited([spare(lab)], AGENT, "s/$OCF_RESKEY_port/8000/"):
        yield


@mutant("10/downloads", AFTER_DOWNLOADS)
def files_of_another_folder(lab):
    """The program offers another folder than the task's."""
    with edited(lab.nodes, AGENT, "s,/usr/share/doc,/usr/share/misc,"):
        lab[1].check_output("crm_resource --restart --resource Downloads")
        yield
    lab[1].check_output("crm_resource --restart --resource Downloads")


@mutant("10/restarts")
def files_watched_every_35_seconds(lab):
    """The monitor is too rare for the task, although most drills would end in time."""
    with configured(lab, "crm configure set Downloads.monitor.interval 35s"):
        yield


@mutant("10/alerts")
def an_alert_without_the_result(lab):
    """On one node, the line does not say whether the action succeeded."""
    with edited([spare(lab)], "/usr/local/bin/note", 's/ "$CRM_alert_desc"//'):
        yield


@contextmanager
def operators(lab):
    """The members of the group operator may stop and start resources."""
    role = (
        '<acl_role id="operate">'
        '<acl_permission id="operate-all" kind="write" object-type="resources"/></acl_role>'
    )
    group = '<acl_group id="operators" name="operator"><role id="operate"/></acl_group>'
    create = "cibadmin --create --scope acls --xml-text"
    with configured(lab, f"{create} '{role}'", f"{create} '{group}'"):
        yield


@mutant("10/viewer_only_reads")
def a_viewer_among_the_operators(lab):
    """On one node, the user is in a group that may write."""
    with operators(lab):
        lab[3].check_output("gpasswd --add viewer operator")
        yield
        lab[3].check_output("gpasswd --delete viewer operator")


@alternative
def operators_besides_the_viewer(lab):
    """A group may write, and viewer is not in it."""
    with operators(lab):
        yield


@alternative
def an_agent_that_takes_its_time(lab):
    """Each action takes a second more, as that of an agent in Python does on a busy machine."""
    with edited(lab.nodes, AGENT, "1a sleep 1"):
        yield


@alternative
def the_rule_of_pacemaker_explained(lab):
    """The rule has its conditions the other way round, and compares with 0."""
    with with_rule(lab, "-inf: pingd number:lte 0 or not_defined pingd"):
        yield
