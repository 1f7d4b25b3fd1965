"""Chapter 10: a group, a ping rule, an agent of the student's own, alerts, an ACL and a backup."""

import chapter_10
import own_agent
import pytest
from further import HEALTHY, check, drilled, require_healthy

from halab.cluster import effective, pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import hinted, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("cut_off", "toured", "killed")
#: A file that every Debian has below /usr/share/doc.
OFFERED = "base-files/copyright"
BACKUP = "/root/cib-backup.xml"
AS_VIEWER = "cd /; runuser -u viewer -- /usr/sbin/"
GROUPS = "Pacemaker Explained, Collective Resources"
RULES = "Pacemaker Explained, Moving Resources Due to Connectivity Changes"
AGENTS = "Pacemaker Administration, Resource Agents"
ACLS = "Pacemaker Explained, Access Control Lists"


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)


@check(2, "a group starts its members from left to right", "the address must come first", GROUPS)
def test_group(cib: Element) -> None:
    """The group Site has the address, and after it Apache"""
    members = [one.get("id") for one in cib.iterfind(".//group[@id='Site']/primitive")]
    require(
        [name for name in members if name in ("ClusterIP", "WebSite")] == ["ClusterIP", "WebSite"],
        expected="a group Site with ClusterIP before WebSite",
        observed=f"its members: {', '.join(map(str, members))}" if members else "no such group",
        command="crm configure show Site",
    )
    loose = []
    for pair in cib.iterfind(".//group[@id='Site']/meta_attributes/nvpair"):
        name, value = pair.get("name"), pair.get("value", "true")
        if name in ("ordered", "collocated") and not pacemaker.truth(value):
            loose.append(f"{name}={value}")
    with hinted(lambda: f"the group's meta attribute {loose[0]} switches that off"):
        require(
            not loose,
            expected="a group that keeps its members on one node, and starts them in order",
            observed=loose,
            command="crm configure show Site",
        )


@check(
    1,
    "every node needs an instance of the clone, and a host that answers",
    "`crm configure show Ping` names the hosts; try them with ping on a node",
    RULES,
)
def test_ping(lab: Lab) -> None:
    """Every node reports that it reaches the gateway"""
    require_on_every_node(
        lab,
        lambda node: chapter_10.pingd(node) not in ("", "0"),
        True,
        within="resource",
        expected="an attribute pingd above 0",
        command="crm_mon -1 --include attributes",
    )


@pytest.fixture(scope="module")
def cut_off(lab: Lab) -> bool:
    return drilled(chapter_10.lose_gateway, lab, bool)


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
    require(
        cut_off,
        expected="the site leaves a node whose pings get no answer, within 30 s",
        observed="no other node served it",
        command="crm_simulate -sL",
    )
    booted = scheduler.simulate(lab.nodes[0], scheduler.all_restarted(cib)).after({})
    require(
        not booted.get("ClusterIP"),
        expected="the site waits until a node has the attribute pingd",
        observed="after a start of all nodes, it would start at once",
        command="crm configure show type:location",
    )


@pytest.fixture(scope="module")
def flaws(lab: Lab) -> dict[str, own_agent.Flaw]:
    """A fixture, because the time limit of a check is too short for this on a busy machine."""
    return {name: flaw for name, flaw in lab.each(own_agent.flaw).items() if flaw}


@check(
    3,
    "run ocf-tester with your agent and a free port, on the node that is named",
    "a second start and a second stop must succeed; monitor returns 7 after a stop",
    AGENTS,
)
def test_agent_passes(flaws: dict[str, own_agent.Flaw]) -> None:
    """Your agent passes ocf-tester on every node"""
    with hinted(lambda: next(iter(flaws.values())).hint):
        require(
            not flaws,
            expected="no complaint",
            observed={name: flaw.seen for name, flaw in flaws.items()},
            command=f"ocf-tester … {own_agent.AGENT}",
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
    last = cib.findall(".//group[@id='Site']/primitive")[-1]
    seen = f"{last.get('id')} ({last.get('class')}:{last.get('provider')}:{last.get('type')})"
    wanted = "Downloads (ocf:course:Downloads)"
    require(seen == wanted, expected=wanted, observed=seen, command="crm configure show Site")
    require_soon(
        lambda: chapter_10.has_files(lab),
        within="resource",
        expected="an answer at port 8000 of the virtual IP",
        command=f"curl http://{lab.virtual_ip}:8000/",
    )
    url = f"http://{lab.virtual_ip}:8000/{OFFERED}"
    with hinted(lambda: "the program answers; `pgrep -af http.server` shows its arguments"):
        require_soon(
            lambda: lab.nodes[0].run("curl -s -o /dev/null -w '%%{http_code}' %s", url).stdout,
            lambda status: status == "200",
            within="http",
            expected=f"HTTP status 200 for the file /usr/share/doc/{OFFERED}",
            command=f"curl --head {url}",
        )


@pytest.fixture(scope="module")
def killed(lab: Lab) -> bool:
    return drilled(chapter_10.kill_program, lab, bool)


@check(
    3,
    "the cluster notices a death only through a monitor operation",
    "after the death, your agent's monitor must fail, and its stop must succeed",
    AGENTS,
    "downloads",
)
def test_restarts(lab: Lab, cib: Element, killed: bool) -> None:
    """When your program dies, the cluster brings it back"""
    expected = "the files are back within 30 s"
    # A rare monitor passes the drill whenever the program dies just before it.
    first = lab.nodes[0]
    monitors = effective.resources(first, cib, first.name)["Downloads"].monitors
    interval = monitors[0].interval / 1000 if monitors else 0
    with hinted(lambda: "a death can stay unnoticed for the whole interval of the monitor"):
        require(
            interval <= chapter_10.LIMIT,
            expected=expected,
            observed=f"a monitor only every {interval:g} s",
            command="crm configure show Downloads",
        )
    require(killed, expected=expected, observed="no answer", command="fuser --kill 8000/tcp")


@pytest.fixture(scope="module")
def toured(lab: Lab) -> dict[str, str]:
    return drilled(chapter_10.tour, lab, dict[str, str])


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
    )


@check(
    3,
    "the agent must append its line; it runs as hacluster, on the node where the event happens",
    "the journal of that node says why an alert failed: `journalctl -u pacemaker -g alert`",
    "Pacemaker Explained, Alerts",
    "every_node",
)
def test_alerts(toured: dict[str, str]) -> None:
    """Each node writes a line when it starts a resource"""
    lacks = {name: chapter_10.alert_lacks(name, text) for name, text in toured.items()}
    wrong = {name: lack for name, lack in lacks.items() if lack}
    expected = "a new line for the start of Downloads"
    written = all(lack.startswith("its line") for lack in wrong.values())
    with hinted(lambda: "each part of the line has a variable CRM_alert_…" if written else ""):
        require(not wrong, expected=expected, observed=wrong, command=f"tail {chapter_10.LOG}")


@check(
    2,
    "the user must exist on each node, and belong to the group that may talk to pacemaker",
    "once ACLs are on, the user also needs a role that may read the whole CIB",
    ACLS,
)
def test_viewer_reads(lab: Lab) -> None:
    """The user viewer sees the cluster's status on every node"""
    require_on_every_node(
        lab,
        lambda node: "ClusterIP" in node.run(f"{AS_VIEWER}crm_mon -1 --inactive").stdout,
        True,
        expected="a status with the resources",
        command="runuser -u viewer -- /usr/sbin/crm_mon -1",
    )


@check(
    2,
    "are ACLs switched on, and does a role of this user allow writing?",
    "the property enable-acl must be true, and the roles of viewer may only read",
    ACLS,
    "viewer_reads",
)
def test_viewer_only_reads(lab: Lab, cib: Element) -> None:
    """The user viewer cannot change the configuration"""
    attribute = "crm_attribute --name halab-test"
    command = "crm configure show type:role type:acl_target type:property"
    # Each node has its own users and groups.
    wrote = [node for node in lab if node.run(f"{AS_VIEWER}{attribute} --update 1").ok]
    if wrote:
        lab.nodes[0].run(f"{attribute} --delete")
    where = "" if len(wrote) == len(lab.nodes) else f" on {', '.join(one.name for one in wrote)}"
    expected = "no change is allowed"
    require(
        not wrote, expected=expected, observed=f"viewer has set a property{where}", command=command
    )
    groups = lab.each(lambda node: node.run("id --name --groups viewer").stdout.split())
    writing = {name: _writing_roles(cib, names) for name, names in groups.items()}
    observed = {
        name: f"may write with {', '.join(roles)}" for name, roles in writing.items() if roles
    }
    require(not observed, expected=expected, observed=observed, command=f"id viewer; {command}")


def _writing_roles(cib: Element, groups: list[str]) -> list[str]:
    """The roles that allow viewer to write, as a member of these groups.

    The name of a user or group is its `name`, or else its `id` (Pacemaker Explained, ACLs).
    """
    found = []
    for owner in cib.iter("acl_target", "acl_group"):
        name = owner.get("name") or owner.get("id")
        if name not in (groups if owner.tag == "acl_group" else ["viewer"]):
            continue
        for role in owner.iter("role"):
            if cib.xpath("//acl_role[@id=$id]/*[@kind='write']", id=role.get("id", "")):
                group = f" of the group {name}" if owner.tag == "acl_group" else ""
                found.append(f"the role {role.get('id')}{group}")
    return found


def _contents(cib: Element) -> set[str]:
    """What a backup must have: ids may change afterwards, but not the kinds of things."""
    resources = {str(one.get("id")) for one in cib.iter("primitive")} - {"Lamp"}
    return resources | {one.tag for one in cib.iter("group", "rule", "alert", "acl_role")}


@check(
    2,
    "save the CIB after your last change, and copy the file to another node",
    "`chmod 600` protects a file, and `scp -p` keeps that mode",
    "cibadmin(8)",
)
def test_backup(lab: Lab, cib: Element) -> None:
    """Two nodes or more have a private backup of the whole configuration"""

    def state(node: Node) -> str:
        text = node.run("cat %s", BACKUP).stdout
        if not text:
            return "no backup"
        try:
            root = "configuration" if text.lstrip().startswith("<configuration") else "cib"
            lacks = _contents(cib) - _contents(pacemaker.parse(text, root))
        except StudentError:
            return "no XML of a CIB"
        if node.run("runuser -u nobody -- test -r %s", BACKUP).ok:
            return "others may read it"
        return f"it lacks {', '.join(sorted(lacks))}" if lacks else "good"

    seen = lab.each(state)
    states = list(seen.values())
    require(
        states.count("good") >= 2 and "others may read it" not in states,
        expected="a whole backup on two nodes or more, which only root can read",
        observed=seen,
        command=f"ls -l {BACKUP}",
    )
