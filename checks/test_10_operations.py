"""Chapter 10: a group, a ping rule, an agent of the student's own, alerts, an ACL and a backup."""

import chapter_10
import pytest
from further import HEALTHY, check, drilled, require_healthy

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.grading.expect import require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("cut_off", "toured", "killed")
AGENT = "/usr/lib/ocf/resource.d/course/Downloads"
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


@check(
    3,
    "run ocf-tester with your agent and a free port, on the node that is named",
    "a second start and a second stop must succeed; monitor returns 7 after a stop",
    AGENTS,
)
def test_agent_passes(lab: Lab) -> None:
    """Your agent passes ocf-tester on every node"""

    def verdict(node: Node) -> str:
        if not node.run("test -x %s", AGENT).ok:
            return f"{AGENT} is missing, or not executable"
        # Into a file: a program that the agent leaves behind would keep a pipe open.
        test = "cd /; timeout 20 ocf-tester -n halab-test -o port=8099 %s > /run/tester.log 2>&1"
        if node.run(test, AGENT, timeout=100).ok:
            return "passed"
        node.run("fuser --kill 8099/tcp")
        said = node.run("grep '^[*] ' /run/tester.log | grep -v -m 1 optional").stdout
        return said.strip("* \n") or "it did not end within 20 s"

    wrong = {name: seen for name, seen in lab.each(verdict).items() if seen != "passed"}
    require(not wrong, expected="no complaint", observed=wrong, command=f"ocf-tester … {AGENT}")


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
def test_restarts(killed: bool) -> None:
    """When your program dies, the cluster brings it back"""
    expected = "the files are back within 30 s"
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

    def tells(name: str, line: str) -> bool:
        return all(word in line for word in (name, "Downloads", "start"))

    silent = {}
    for name, text in toured.items():
        if not any(tells(name, line) for line in text.splitlines()):
            silent[name] = "no line with node, resource and action" if text else "nothing appended"
    expected = "a new line for the start of Downloads"
    require(not silent, expected=expected, observed=silent, command=f"tail {chapter_10.LOG}")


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
    first, attribute = lab.nodes[0], "crm_attribute --name halab-test"
    wrote = first.run(f"{AS_VIEWER}{attribute} --update 1").ok
    if wrote:
        first.run(f"{attribute} --delete")
    roles = "//acl_target[@id='viewer' or @name='viewer']/role/@id | //acl_group/role/@id"
    writes = cib.xpath(f"//acl_role[@id = ({roles})]/acl_permission[@kind='write']")
    require(
        not wrote and not writes,
        expected="no change is allowed",
        observed="viewer has set a property" if wrote else "a role of viewer may write",
        command="crm configure show type:role type:acl_target type:property",
    )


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
