"""Feedback on the daily work of chapters 10, 12 and 13. These checks give no points, and cost none.

Each looks only at the traces of its own exercise. The chapter's other checks judge the cluster.
"""

import re

import chapter_12
import chapter_13
import pytest
from further import drilled

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.grading.expect import require
from halab.lab.lab import Lab
from halab.lab.node import Node

TRACE = "/root/start.trace"
CHECK_DB = "/usr/local/bin/check_db"
#: What the agent pgsqlms logs before it promotes the heir of a primary that has stopped cleanly.
SWITCHED = "Switchover in progress from"
#: Takes an XPath and a program. The program's crm_mon reads a copy of the CIB without these parts.
ON_A_COPY = """CIB=$(mktemp); trap 'rm -f $CIB*' EXIT; cibadmin --query > $CIB; export CIB_file=$CIB
cibadmin --delete-all --force --xpath %s > /dev/null; timeout 20 %s"""
PLUGINS = "Monitoring Plugins Development Guidelines, Plugin Return Codes; crm_mon(8)"


def _feedback(hint: str, more: str, read: str) -> pytest.MarkDecorator:
    return pytest.mark.check(points=0, level="warning", hint=hint, more=more, read=read)


@_feedback(
    "the exercise by-hand is optional; `--force-start` traces the agent only with `-VV`",
    "the trace goes to the standard error, so redirect both streams",
    "crm_resource(8)",
)
def test_traced(lab: Lab) -> None:
    """You have started Apache by hand, and kept the trace of its agent"""
    text = lab.nodes[0].run("cat %s", TRACE).stdout
    lacks = ""
    if not text:
        lacks = "no such file, or an empty one"
    elif not re.search(r"Operation force-start for WebSite .* returned 0", text):
        lacks = "it reports no successful force-start of WebSite"
    elif not re.search(r"(?m)^\++ ", text):
        lacks = "it has none of the agent's commands"
    expected = f"{TRACE} on {lab.nodes[0].name} has the trace of a start"
    require(not lacks, expected=expected, observed=lacks, command=f"less {TRACE}")


@_feedback(
    "the exercise switchover is optional; move only the promoted role, not the whole clone",
    "`crm_resource --move` takes `--promoted` and `--node`; wait for the cluster before you clear",
    "PAF's documentation, Administration",
)
def test_switched(lab: Lab) -> None:
    """The third node has taken over from a primary that stopped in an orderly way"""
    command = "zgrep -q %s /var/log/pacemaker/pacemaker.log*"
    require(
        lab[3].run(command, SWITCHED).ok,
        expected=f"the agent on {lab[3].name} has logged a switchover",
        observed="it has logged none",
        command="grep -i switchover /var/log/pacemaker/pacemaker.log",
    )


def _require_status(node: Node, program: str, want: int, case: str, without: str = "") -> None:
    """Run a program for a monitoring system. `without`: the XPath of what its CIB lacks."""
    done = node.run(ON_A_COPY, without, program) if without else node.run("timeout 20 %s", program)
    _require_answer(program, (done.status, done.stdout), want, case)


def _require_answer(program: str, answer: tuple[int, str], want: int, case: str) -> None:
    status, text = answer
    line = text.strip().partition("\n")[0][:80]
    require(
        status == want and line,
        expected=f"a line of text and the exit status {want} {case}",
        observed=f"the exit status {status}, and {repr(line) if line else 'no text'}",
        command=f"{program}; echo $?",
    )


def _require_program(node: Node, program: str) -> None:
    """Raise Mismatch unless the program is there, and raises the alarm without a status."""
    require(
        node.run("test -x %s", program).ok,
        expected=f"the program {program} on {node.name}",
        observed="it is missing, or not executable",
        command=f"ls -l {program}",
    )
    done = node.run("CIB_file=/nonexistent timeout 20 %s", program)
    _require_answer(program, (done.status, done.stdout), 2, "when crm_mon cannot read the CIB")


def _status(node: Node) -> pacemaker.Status | None:
    try:
        return pacemaker.status(node)
    except StudentError:
        return None


@_feedback(
    "the exercise standby-alarm is optional; compare the attributes of the three instances of Db",
    "a stopped instance is listed, too, with other values for `role` and `active`",
    PLUGINS,
)
def test_standby_alarm(lab: Lab) -> None:
    """Your program for the monitoring notices a stopped standby"""
    first = lab.nodes[0]
    _require_program(first, CHECK_DB)
    status = _status(first)
    if not status or len(status.resources.get("Db", ())) != len(lab.nodes) or not status.promoted:
        return  # the check `roles` reports this cluster, and the program is right to complain
    _require_status(first, CHECK_DB, 0, "while all servers run")
    history = "//node_state[@uname='{}']//lrm_resource[@id='Db']".format
    standby = history(chapter_12._standbys(lab)[-1].name)
    _require_status(first, CHECK_DB, 1, "when a standby is stopped", standby)
    _require_status(first, CHECK_DB, 2, "without a primary", history(status.promoted[0][1]))


@pytest.fixture(scope="module")
def alarmed(lab: Lab) -> list[tuple[int, str]]:
    return drilled(chapter_13.ask_without_a_link, lab, list[tuple[int, str]])


@_feedback(
    "the exercise link-alarm is optional; only corosync knows its links",
    "`corosync-cfgtool -s` ends with 0 even when a link is down, so search its output",
    PLUGINS,
)
def test_link_alarm(lab: Lab, alarmed: list[tuple[int, str]]) -> None:
    """Your program for the monitoring notices a lost link and a stopped resource"""
    first, program = lab.nodes[0], chapter_13.CHECK_CLUSTER
    _require_program(first, program)
    if not alarmed:
        return  # other checks report this cluster, and the program is right to complain
    _require_answer(program, alarmed[0], 0, "while all is well")
    _require_answer(program, alarmed[1], 1, "when a link is down")
    _require_status(first, program, 2, "when Apache is stopped", "//lrm_resource[@id='WebSite']")
