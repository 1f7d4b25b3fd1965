"""Checks of what each node's Apache would serve. Chapter 05 has them, and chapter 13 needs one."""

import re
from collections.abc import Callable
from contextlib import suppress

import pytest

from halab.access.http import is_filtered
from halab.cluster import effective, pacemaker
from halab.core.errors import HalabError
from halab.grading.expect import (
    Finding,
    describe,
    holder_names,
    require_on_every_node,
)
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import agents, apache_findings

#: What precedes an error of the agent: its time and level, and Apache's remark about ServerName.
BEFORE_ERROR = re.compile(r"^.*?(ERROR: |ocf-exit-reason:)|AH00558: .*? suppress this message ")
#: What precedes an error of the trial's HTTP client, which is a Python program.
BEFORE_CLIENT_ERROR = re.compile(r"^\w+Error: \[Errno \d+\] ")
#: Prints the programs that listen on port 80, except an Apache that the agent would find running.
LISTENERS = """. /etc/apache2/envvars
ss -Hltnp "sport = :80" | grep -v "pid=$(cat $APACHE_PID_FILE 2>/dev/null || echo none)," |
    grep -o '"[^"]*",pid=[0-9]*' | head -n 1"""


@pytest.mark.check(
    points=1,
    guard=True,
    partial=True,
    hint="the page of a node does not name that node, or names another one too",
    more=(
        "/var/www/html/index.html must say `My Test Site - ` and the node's name, as `uname -n` "
        "prints it on that node"
    ),
    read="the chapter, Install",
)
def test_pages_differ(lab: Lab) -> None:
    """Every node has its own page, which names the node"""
    parameters = _read_site_parameters(lab)

    def describe_wrong_names(node: Node) -> str:
        status, _, page = agents.try_apache(node, parameters[node.name]).stdout.partition("\n")
        if status != "200":  # another check says why; the file is there all the same
            page = node.run("cat /var/www/html/index.html").stdout
        names = sorted(set(re.findall(rf"{lab.settings.node_name}\d+", page)))
        return "" if names == [node.name] else f"it names {describe(names)}"

    def explain(node: Node, seen: str) -> Finding:
        return apache_findings.explain_wrong_page(
            node, f"The page of {node.name} must name only that node: {seen}."
        )

    require_on_every_node(
        lab,
        describe_wrong_names,
        "",
        expected="the page names its own node, and no other",
        command="cat /var/www/html/index.html",
        says=explain,
    )


@pytest.mark.check(
    points=1,
    guard=True,
    partial=True,
    hint="every node may be the next holder, so compare this one with a node that serves",
    more="`apache2ctl -t` on that node tests its files, and `ss -ltnp` names who listens",
    read="httpd(8)",
)
def test_every_node_could_serve(lab: Lab, status_page: bool = True) -> None:
    """Every node could serve: a test Apache, isolated on that node, answers at the virtual IP"""
    holders = holder_names(lab)
    parameters = _read_site_parameters(lab)
    working: set[Node] = set()
    # For each node, a function that explains its obstacle. It runs only if the check fails.
    explainers: dict[Node, Callable[[], Finding | None]] = {}

    def explain_unless_diagnosis(node: Node, explain: Callable[[], Finding | None]) -> None:
        """Explain the node's obstacle with this function, unless a student must still find it."""
        explainers[node] = lambda: apache_findings.describe_symptom_only(node) or explain()

    def find_obstacle(node: Node) -> str:
        """Return the first thing that would keep the node from serving; empty if there is none."""
        site_parameters = parameters[node.name]
        listener = node.run(LISTENERS).stdout.strip()
        if listener and node.name not in holders:
            explain_unless_diagnosis(
                node, lambda: apache_findings.explain_taken_port(node, listener)
            )
            return f"port 80 is taken by {listener}"
        if is_filtered(node.address, 80):
            explain_unless_diagnosis(node, lambda: apache_findings.explain_lost_requests(node))
            return "it drops requests to port 80"
        # The trial's output begins with the HTTP status. It is empty if Apache gave no answer.
        trial = agents.try_apache(node, site_parameters)
        status = trial.stdout.partition("\n")[0]
        if status == "200":
            working.add(node)
            lacks_page = status_page and agents.lacks_status_page(node, site_parameters)
            explainers[node] = lambda: apache_findings.explain_wrong_statusurl(
                node, site_parameters
            )
            return "its statusurl gives no status page" if lacks_page else ""
        if status:
            wrong = f"Apache on {node.name} would answer with status {status}, not with the page."
            explain_unless_diagnosis(
                node, lambda: apache_findings.explain_wrong_page(node, wrong, working)
            )
            return f"status {status}"
        error = BEFORE_ERROR.sub("", trial.stderr.partition("\n")[0]) or "no answer"
        error = BEFORE_CLIENT_ERROR.sub("", error)
        if trial.status == agents.NOT_STARTED:
            explainers[node] = lambda: apache_findings.explain_start_error(
                node, site_parameters, error
            )
            answer = f"the agent's start fails: {error}"
            return agents.SlowStart(answer) if agents.has_timed_out(trial) else answer
        if "refused" in error:
            refusal = f"Apache on {node.name} would refuse connections to the virtual IP."
            explain_unless_diagnosis(
                node, lambda: apache_findings.explain_not_listening(node, refusal)
            )
        else:
            explain_unless_diagnosis(node, lambda: None)
        return error

    require_on_every_node(
        lab,
        find_obstacle,
        "",
        expected=f"status 200 at {lab.virtual_ip}, port 80",
        command="apache2ctl -t; apache2ctl -S; ss -ltnp; ls -l /var/www/html",
        says=lambda node, _: explainers[node](),
    )


def _read_site_parameters(lab: Lab) -> dict[str, dict[str, str]]:
    """Return node -> WebSite's parameters there, according to the first node that answers."""
    parameters: dict[str, dict[str, str]] = {node.name: {} for node in lab}
    for node in lab:
        with suppress(HalabError):  # this node does not answer, so ask the next
            cib = pacemaker.cib(node)
            for name in parameters:
                resources = effective.resources(node, cib, name)
                parameters[name] = resources["WebSite"].params if "WebSite" in resources else {}
            break
    return parameters
