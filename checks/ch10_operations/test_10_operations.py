"""Chapter 10: a group, a ping rule, an agent of the student's own, alerts, an ACL and a backup."""

import re
import shlex

import pytest

from halab.cluster import effective, pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, require, require_on_every_node, require_soon
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import daily_work, drill_progress, invariants
from ..common.drill_steps import run_drill
from ..common.facts import STARTS_APACHE, check_root_only, search_boot_scripts
from ..common.health import HEALTHY, require_healthy, require_invariants
from ..common.marker import check
from ..common.problem import get_advice
from . import _findings, acl_rights, chapter_10, cib_backup, own_agent, own_alert, ping_rule

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache agents"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("cut_off", "toured", "killed")
#: A file that every Debian has below /usr/share/doc.
OFFERED = "base-files/copyright"
BACKUP = "/root/cib-backup.xml"
#: Succeeds if a stranger or one of pacemaker's users can read a file.
OTHERS_READ = """cd /; for user in nobody hacluster viewer; do
    runuser -u $user -- test -r %s && exit
done"""
#: What starts the program of the resource Downloads, in a unit or in a script.
STARTS_FILES = r"\bhttp\.server\b(.*\b8000\b|(?!.*\s\d+\b))"
AS_VIEWER = "cd /; runuser -u viewer -- /usr/sbin/"
GROUPS = "Pacemaker Explained, Collective Resources"
RULES = "Pacemaker Explained, Moving Resources Due to Connectivity Changes"
AGENTS = "Pacemaker Administration, Resource Agents"
ACLS = "Pacemaker Explained, Access Control Lists"


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)
    require_invariants(lab)

    def list_rivals(node: Node) -> list[str]:
        starters = [f"{name} starts Apache" for name in search_boot_scripts(node, STARTS_APACHE)]
        for name in search_boot_scripts(node, STARTS_FILES):
            starters.append(f"{name} starts http.server")
        return starters

    require_on_every_node(
        lab,
        list_rivals,
        [],
        within="now",
        expected="at boot, nothing but the cluster starts a part of the site",
        command="systemctl list-dependencies",
        says=lambda node, starters: Finding(
            f"On {node.name}, {starters[0]} at boot, although only the cluster may start it.",
            "disable that start, or the service runs twice after a boot",
            "`systemctl disable UNIT` on that node",
        ),
    )
    invariants.test_runs_with_the_address(lab)


@check(2, "a group starts its members from left to right", "the address must come first", GROUPS)
def test_group(cib: Element) -> None:
    """The group Site has the address, and after it Apache"""
    members = resource_tree.list_member_ids(cib, "Site")
    if {"ClusterIP", "WebSite"} <= set(members):
        needs_met()
    require(
        [name for name in members if name in ("ClusterIP", "WebSite")] == ["ClusterIP", "WebSite"],
        expected="a group Site with ClusterIP before WebSite",
        observed=f"its members: {', '.join(map(str, members))}" if members else "no such group",
        command="crm configure show Site",
        says=lambda: _findings.explain_group_order(members),
    )
    loose = []
    for pair in cib.iterfind(".//group[@id='Site']/meta_attributes/nvpair"):
        name, value = pair.get("name"), pair.get("value", "true")
        if name in ("ordered", "collocated") and not pacemaker.parse_boolean(value):
            loose.append(f"{name}={value}")
    require(
        not loose,
        expected="a group that keeps its members on one node, and starts them in order",
        observed=loose,
        command="crm configure show Site",
        says=lambda: Finding(
            f"The group Site has `{loose[0]}`, so it no longer replaces both constraints.",
            "remove that meta attribute from the group",
        ),
    )


@check(
    1,
    "every node needs an instance of the clone, and a host that answers",
    "`crm configure show Ping` names the hosts; try them with ping on a node",
    RULES,
    guard=True,
)
def test_ping(lab: Lab, cib: Element) -> None:
    """Every node reports that it reaches the gateway"""
    require_on_every_node(
        lab,
        lambda node: chapter_10.read_pingd(node) not in ("", "0"),
        True,
        within="resource",
        expected="an attribute pingd above 0",
        command="crm_mon -1 --include attributes",
        says=lambda node, _: _findings.explain_missing_pingd(node, cib),
    )
    require_on_every_node(
        lab,
        lambda node: ping_rule.find_cluster_only_hosts(lab, node, cib),
        "",
        within="now",
        expected="a host_list with the gateway",
        command="crm configure show Ping",
        says=lambda node, hosts: Finding(
            f"On {node.name}, Ping asks only the cluster itself ({hosts}), "
            "which answers without the gateway, too.",
            "name the gateway in the parameter `host_list` of Ping",
        ),
    )


@pytest.fixture(scope="module")
def cut_off(lab: Lab) -> bool:
    with drill_progress.record_timeline(lab):
        return run_drill(chapter_10.lose_gateway, lab, bool)


@check(
    3,
    "the rule must cover two cases: an attribute that is 0, and one that is missing",
    "either case alone must be enough, and only -INFINITY wins against every stickiness",
    RULES,
    "group",
    "ping",
)
def test_connected(lab: Lab, cib: Element, cut_off: bool) -> None:
    """The site leaves a node without a gateway, and avoids one without a result"""
    first, command = lab.nodes[0], "crm configure show type:location"
    # The drill tries only the node that serves.
    stays = lab.each(lambda node: ping_rule.would_stay_on(node, cib))
    staying = [name for name in stays if stays[name]]
    require(
        not staying,
        expected="the site leaves a node whose pingd is 0",
        observed=f"it would stay on {', '.join(staying)}",
        command=command,
        says=lambda: _findings.explain_staying(cib, staying),
    )
    # Rare pings pass the drill whenever the gateway goes silent just before one.
    expected = "the site leaves a node whose pings get no answer, within 30 s"
    delay = ping_rule.compute_delay(first, cib)
    require(
        delay <= chapter_10.LIMIT,
        expected=expected,
        observed=f"pingd may fall only after {delay:g} s",
        command="crm configure show Ping",
        says=lambda: Finding(
            f"Ping can take {delay:g} s to report a lost gateway, but the site has 30 s to leave.",
            "shorten the interval of Ping's monitor, or its `dampen`: the two add up",
        ),
    )
    require(
        cut_off,
        expected=expected,
        observed="no other node served it",
        command="crm configure show Ping; crm_simulate -sL",
        says=lambda: Finding(
            "The gateway ignored the serving node's pings, but no other node served within 30 s.",
            "look how soon `pingd` falls, and whether the site can start elsewhere",
        ),
    )
    booted = scheduler.simulate(first, scheduler.all_restarted(cib)).after({})
    require(
        not booted.get("ClusterIP"),
        expected="the site waits until a node has the attribute pingd",
        observed="after a start of all nodes, it would start at once",
        command=command,
        says=lambda: _findings.explain_early_start(cib),
    )


@pytest.fixture(scope="module")
def flaws(lab: Lab) -> dict[str, own_agent.Flaw]:
    """A fixture, because the time limit of a check is too short for this on a busy machine."""
    return {name: flaw for name, flaw in lab.each(own_agent.find_flaw).items() if flaw}


@check(
    3,
    "run ocf-tester with your agent and a free port, on the node that is named",
    "a second start and a second stop must succeed; monitor returns 7 after a stop",
    AGENTS,
)
def test_agent_passes(flaws: dict[str, own_agent.Flaw]) -> None:
    """Your agent passes ocf-tester on every node"""
    relevant = {name: flaw for name, flaw in flaws.items() if not flaw.after_death}
    command = f"ocf-tester -n test -o port={own_agent.PORT} {own_agent.AGENT}"
    _require_no_flaws(relevant, expected="no complaint", command=command)


def _require_no_flaws(flaws: dict[str, own_agent.Flaw], *, expected: str, command: str) -> None:
    observed = {name: flaw.symptom for name, flaw in flaws.items()}
    require(
        not flaws,
        expected=expected,
        observed=observed,
        command=command,
        says=lambda: _findings.explain_agent(flaws),
    )


@check(
    2,
    "`crm_mon -1 --inactive` shows whether the resource runs, and where",
    "it needs your agent, the parameter port, and the last place in the group",
    GROUPS,
    "group",
)
def test_downloads(lab: Lab, cib: Element) -> None:
    """The cluster runs your agent as the last member of the site, and a client gets the files"""
    first, members = lab.nodes[0], resource_tree.list_member_ids(cib, "Site")
    if "Downloads" in members and chapter_10.has_files(lab):
        needs_met()
    last = effective.resources(first, cib, first.name).get(members[-1])
    actual = f"{members[-1]} ({last.agent if last else 'it cannot start'})"
    wanted = "Downloads (ocf:course:Downloads)"
    require(actual == wanted, expected=wanted, observed=actual, command="crm configure show Site")
    require_soon(
        lambda: chapter_10.has_files(lab),
        within="resource",
        expected="an answer at port 8000 of the virtual IP",
        command=f"curl http://{lab.virtual_ip}:8000/",
        says=lambda _: _findings.explain_no_files(lab, cib),
    )
    url = f"http://{lab.virtual_ip}:8000/{OFFERED}"
    require_soon(
        lambda: lab.nodes[0].run("curl -s -o /dev/null -w '%%{http_code}' %s", url).stdout,
        lambda status: status == "200",
        within="http",
        expected=f"HTTP status 200 for the file /usr/share/doc/{OFFERED}",
        command=f"curl --head {url}",
        says=lambda status: Finding(
            f"Your program answers, but does not offer /usr/share/doc/{OFFERED} "
            f"(HTTP status {status}).",
            "let the agent start it with the folder /usr/share/doc, then restart Downloads",
            "`pgrep -af http.server` on the serving node shows its arguments",
        ),
    )


@pytest.fixture(scope="module")
def killed(lab: Lab, flaws: dict[str, own_agent.Flaw]) -> bool:
    if any(flaw.after_death for flaw in flaws.values()):
        return False  # the verdict is known, and the drill could cost a node its power
    return run_drill(chapter_10.kill_program, lab, bool)


@check(
    3,
    "the cluster notices a death only through a monitor operation",
    "after the death, your agent's monitor must fail, and its stop must succeed",
    AGENTS,
    "downloads",
)
def test_restarts(lab: Lab, cib: Element, flaws: dict[str, own_agent.Flaw], killed: bool) -> None:
    """When your program dies, the cluster brings it back"""
    expected = "the files are back within 30 s"
    relevant = {name: flaw for name, flaw in flaws.items() if flaw.after_death}
    _require_no_flaws(relevant, expected=expected, command="fuser --kill 8000/tcp")
    # A rare monitor passes the drill whenever the program dies just before it.
    first = lab.nodes[0]
    resource = effective.resources(first, cib, first.name).get("Downloads")
    interval = resource.monitors[0].interval / 1000 if resource and resource.monitors else 0
    require(
        interval <= chapter_10.LIMIT,
        expected=expected,
        observed=f"a monitor only every {interval:g} s",
        command="crm configure show Downloads",
        says=lambda: Finding(
            f"The cluster monitors Downloads only every {interval:g} s, "
            "but the files must be back within 30 s.",
            "shorten the interval of the monitor, and leave time for the restart",
        ),
    )
    require(
        killed,
        expected=expected,
        observed="no answer",
        command="fuser --kill 8000/tcp",
        says=lambda: _findings.explain_no_restart(interval),
    )


@pytest.fixture(scope="module")
def toured(lab: Lab) -> dict[str, str]:
    with drill_progress.record_timeline(lab):
        return run_drill(chapter_10.tour, lab, dict[str, str])


@check(
    2,
    "something keeps the site off that node, or fails there",
    "`crm configure show type:location` shows what a move or a ban has left",
    GROUPS,
    "downloads",
)
def test_every_node(lab: Lab, toured: dict[str, str]) -> None:
    """Every node can serve the whole site"""
    require(
        len(toured) == len(lab.nodes),
        expected="the page and the files from each node, while the others are in standby",
        observed={node.name: "does not serve" for node in lab if node.name not in toured},
        command="crm node standby NODE",
        says=lambda: _findings.explain_not_served(
            lab, [node.name for node in lab if node.name not in toured]
        ),
    )


@check(
    3,
    "the agent must append its line; it runs as hacluster, on the node where the event happens",
    "the journal of that node says why an alert failed: `journalctl -u pacemaker -g alert`",
    "Pacemaker Explained, Alerts",
    "every_node",
)
def test_alerts(lab: Lab, cib: Element, toured: dict[str, str]) -> None:
    """Each node writes a line when it starts a resource"""
    calls = own_alert.list_calls(cib)
    unheard = own_alert.list_unselected_kinds(calls) if calls else []
    require(
        not unheard,
        expected="a line for each kind of event",
        observed=f"no alert gets events of the kind {' or '.join(unheard)}",
        command="crm configure show type:alert",
        says=lambda: Finding(
            f"Your alert's filter leaves out the events of the kind {' or '.join(unheard)}.",
            "remove `select` from the alert, so that it gets these events, too",
        ),
    )
    lacks = {name: chapter_10.describe_alert_gaps(name, text) for name, text in toured.items()}
    wrong = {name: lack for name, lack in lacks.items() if lack}
    expected = "a new line for the start of Downloads"
    require(
        not wrong,
        expected=expected,
        observed=wrong,
        command=f"tail {chapter_10.LOG}",
        says=lambda: _findings.explain_missing_alert(lab, calls, wrong),
    )
    require_on_every_node(
        lab,
        lambda node: own_alert.find_miscounted_events(node, calls),
        "",
        within="now",
        expected="one line per event",
        command="crm configure show type:alert",
        says=lambda node, problem: Finding(
            f"On {node.name}, your alert writes {problem}.", get_advice(problem).hint
        ),
    )
    require_on_every_node(
        lab,
        lambda node: own_alert.list_volatile_agents(node, calls),
        [],
        within="now",
        expected="an alert agent that is still there after a boot",
        command="findmnt --target AGENT",
        says=lambda node, paths: Finding(
            f"On {node.name}, the alert agent {paths[0]} is in a folder that a boot empties.",
            "keep the agent in a folder such as /usr/local/bin, and give the alert that path",
            command=f"findmnt --target {shlex.quote(paths[0])}",
        ),
    )


@check(
    2,
    "the user must exist on each node, and belong to the group that may talk to pacemaker",
    "once ACLs are on, the user also needs a role that may read the whole CIB",
    ACLS,
)
def test_viewer_reads(lab: Lab) -> None:
    """The user viewer sees the cluster's status on every node"""

    def find_problem(node: Node) -> str:
        answer = node.run(f"{AS_VIEWER}crm_mon -1 --inactive")
        if not answer.ok:
            return (answer.stderr or answer.stdout).strip().partition("\n")[0] or "crm_mon fails"
        if "ClusterIP" not in answer.stdout:
            return "a status without the resources"
        return "" if "Online" in answer.stdout else "a status in which no node is online"

    require_on_every_node(
        lab,
        find_problem,
        "",
        expected="a status with the resources",
        command="runuser -u viewer -- /usr/sbin/crm_mon -1",
        says=_findings.explain_viewer_group,
    )


@pytest.mark.check(
    points=2,
    hint="give viewer only roles that have no `write` permission",
    more="a user also gets the roles of its groups; `id viewer` lists these groups",
    read=ACLS,
    needs=("viewer_reads",),
)
def test_viewer_only_reads(lab: Lab, cib: Element) -> None:
    """The user viewer cannot change the configuration"""
    attribute = "crm_attribute --name halab-test"
    command = "crm configure show type:role type:acl_target type:property"
    # Each node has its own users and groups.
    writable_nodes = [node for node in lab if node.run(f"{AS_VIEWER}{attribute} --update 1").ok]
    if writable_nodes:
        lab.nodes[0].run(f"{attribute} --delete")
    where = (
        ""
        if len(writable_nodes) == len(lab.nodes)
        else f" on {', '.join(node.name for node in writable_nodes)}"
    )
    expected = "no change is allowed"
    require(
        not writable_nodes,
        expected=expected,
        observed=f"viewer has set a property{where}",
        command=command,
        says=lambda: _findings.explain_disabled_acls(cib),
    )
    groups = lab.each(lambda node: node.run("id --name --groups viewer").stdout.split())
    observed = {}
    for name, viewers_groups in groups.items():
        if roles := acl_rights.list_writing_roles(cib, "viewer", viewers_groups):
            observed[name] = f"may write with {', '.join(roles)}"
    require(
        not observed,
        expected=expected,
        observed=observed,
        command=f"id viewer; {command}",
        says=lambda: f"On {min(observed)}, viewer {observed[min(observed)]}.",
    )


#: Where the optional exercise by-hand keeps the output of its start.
TRACE = "/root/start.trace"


@daily_work.feedback(
    "the exercise by-hand is optional; `--force-start` traces the agent only with `-VV`",
    "the trace goes to the standard error, so redirect both streams",
    "crm_resource(8)",
)
def test_traced(lab: Lab) -> None:
    """You have started Apache by hand, and kept the trace of its agent"""
    text = lab.nodes[0].run("cat %s", TRACE).stdout
    lacks = hint = ""
    if not text:
        lacks = "no such file, or an empty one"
        hint = "the exercise by-hand is optional; to do it, keep the start's output on this node"
    elif not re.search(r"Operation force-start for WebSite .* returned 0", text):
        lacks = "it reports no successful force-start of WebSite"
        hint = "run `--force-start` on the node that serves, and keep both of its output streams"
    elif not re.search(r"(?m)^\++ ", text):
        lacks = "it has none of the agent's commands"
    expected = f"{TRACE} on {lab.nodes[0].name} has the trace of a start"
    require(
        not lacks,
        expected=expected,
        observed=lacks,
        command=f"less {TRACE}",
        says=lambda: Finding(
            f"On {lab.nodes[0].name}, {TRACE} has no trace of a start: {lacks}.", hint
        ),
    )


@check(
    2,
    "save the CIB after your last change, and copy the file to another node",
    "`chmod 600` protects a file, and `scp -p` keeps that mode",
    "cibadmin(8)",
)
def test_backup(lab: Lab, cib: Element) -> None:
    """Two nodes or more have a private backup of the whole configuration"""

    def judge_backup(node: Node) -> str:
        text = node.run("cat %s", BACKUP).stdout
        if not text:
            return _findings.NO_BACKUP
        if check_root_only(node, BACKUP) is not True and node.run(OTHERS_READ, BACKUP).ok:
            return _findings.PUBLIC
        return cib_backup.describe_differences(text, cib) or _findings.GOOD

    state_by_node = lab.each(judge_backup)
    states = list(state_by_node.values())
    require(
        states.count(_findings.GOOD) >= 2 and _findings.PUBLIC not in states,
        expected="a whole backup on two nodes or more, which only root can read",
        observed=state_by_node,
        command=f"ls -l {BACKUP}",
        says=lambda: _findings.explain_backup(BACKUP, state_by_node),
    )
