"""The code behind the cells of chapter 10, and the drills of its checks.

The notebook has this module as `tools`. A grading stores the result of a drill under the name of
its function.
"""

import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress

from halab.access.http import ask, fetch
from halab.cluster import pacemaker
from halab.core import progress_events
from halab.core.errors import HalabError
from halab.core.timeouts import WAITS
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import standby_all_but, wait_for
from ..common.drill_steps import drop_packets, forget_failures, wait_for_all_nodes
from ..common.lab_views import make_address
from ..common.problem import Problem
from ..trouble import Trouble
from .experiments import EXPERIMENTS as EXPERIMENTS
from .experiments import read_pingd
from .experiments import until_pinged as until_pinged

__all__ = ["missing", "trouble"]

LOG = "/var/log/alerts.log"
#: Gets or sets the hosts that the resource Ping asks.
HOSTS = "crm_resource --resource Ping --%s-parameter host_list"
#: A copy from before the diagnosis, in case the student deletes the rule to get the site back.
CONSTRAINTS = "/var/lib/halab-constraints.xml"
#: Seconds that the exercises allow for a recovery.
LIMIT = 30
#: A part of an alert's line -> how it may look after a good start, in words or as a number.
PARTS = {"the kind": r"resource", "the result": r"\b(ok|0|succe\w+|complete\w*)\b"}


def has_files(lab: Lab) -> bool:
    """Tell whether the student's program answers at the virtual IP."""
    return fetch(f"http://{lab.virtual_ip}:8000/", 2)[1]


def find_server(lab: Lab) -> str | None:
    """Return the node that alone holds the address, if a client gets that node's page."""
    holder = lab.holder()
    return holder if holder == ask(f"http://{lab.virtual_ip}/", 2) else None


def missing(lab: Lab) -> dict[str, object]:
    """Return what the site lacks; empty if it serves its page and its files."""
    parts = {"the page": bool(find_server(lab)), "the files at port 8000": has_files(lab)}
    return {name: is_there for name, is_there in parts.items() if not is_there}


@contextmanager
def ignore_pings(*nodes: Node) -> Iterator[None]:
    """Drop these nodes' pings to the gateway during the block."""
    with ExitStack() as stack:
        for node in nodes:
            stack.enter_context(drop_packets(node, "icmp type echo-request"))
        yield


def await_site_stop(lab: Lab) -> bool:
    """Wait until no node reaches the gateway, and tell whether the site has stopped then."""
    first = lab.nodes[0]

    def has_settled_without_pings() -> bool:
        return set(lab.each(read_pingd).values()) == {"0"} and pacemaker.idle(first)

    return wait_for(has_settled_without_pings) and not find_server(lab)


# -- drills ----------------------------------------------------------------------------------------


def tour(lab: Lab) -> dict[str, str]:
    """Move the site to every node, and return node -> the alerts that it wrote meanwhile.

    A node that did not serve is left out.
    """
    logs_before = lab.each(lambda node: node.run("cat %s", LOG).stdout)
    home = lab.node(lab.holder() or 1)
    served = _pass_site_around(lab, home)
    progress_events.report_step(f"moving the site back to {home.name}")
    with standby_all_but(lab, home):
        if wait_for(lambda: _find_settled_server(lab) == home.name, "failover"):
            served.append(home.name)
            progress_events.report_step(f"{home.name} serves")
    _clean_up(lab)

    def read_new_alerts() -> dict[str, str]:
        logs = {name: lab.node(name).run("cat %s", LOG).stdout for name in served}
        return {name: _extract_appended(logs_before[name], text) for name, text in logs.items()}

    progress_events.report_step("reading the alerts of each node")
    wait_for(
        lambda: all(_find_start_lines(name, text) for name, text in read_new_alerts().items()),
        WAITS["fact"],
    )
    return read_new_alerts()


def _pass_site_around(lab: Lab, home: Node) -> list[str]:
    """Put each node into standby once it has served, and return those that served after `home`.

    In this order, no node has to serve right after a standby, when it would have to ping first.
    """
    served: list[str] = []
    remaining = {node.name: node for node in lab if node.name != home.name}
    with ExitStack() as stack:
        while remaining:
            progress_events.report_step(f"moving the site to {' or '.join(remaining)}")
            stack.enter_context(standby_all_but(lab, *remaining.values()))
            if not wait_for(lambda: _find_settled_server(lab) in remaining, "failover"):
                break
            name = lab.holder()
            if name not in remaining:
                break
            served.append(remaining.pop(name).name)
            progress_events.report_step(f"{name} serves")
    return served


def _find_start_lines(name: str, text: str) -> list[str]:
    """Return the lines of `text` that report a start of Downloads on the node `name`."""
    words = (name, "Downloads", "start")
    return [line for line in text.splitlines() if all(word in line for word in words)]


def describe_alert_gaps(name: str, text: str) -> str:
    """Say what a node's new alerts lack about its start of Downloads; empty if nothing."""
    lines = "\n".join(_find_start_lines(name, text))
    if not lines:
        return "no line with node, resource and action" if text else "nothing appended"
    lacks = [part for part, form in PARTS.items() if not re.search(form, lines, re.IGNORECASE)]
    hint = "let the agent write all five parts; the chapter's table has a variable for each"
    return Problem(f"its line lacks {' and '.join(lacks)}", hint) if lacks else ""


def _extract_appended(old: str, new: str) -> str:
    """Return what was appended to a log; nothing if the old lines are gone."""
    return new.removeprefix(old) if new.startswith(old) else ""


def _find_settled_server(lab: Lab) -> str | None:
    """Return the node that serves the whole site, if the cluster has nothing left to do."""
    name = find_server(lab)
    return name if name and has_files(lab) and pacemaker.idle(lab.node(name)) else None


def lose_gateway(lab: Lab) -> bool:
    """Drop the pings of the serving node, and tell whether the site leaves that node."""
    home = lab.node(lab.holder() or 1)
    progress_events.report_step(f"the gateway ignores the pings of {home.name}")
    with ignore_pings(home):
        has_left = wait_for(lambda: find_server(lab) not in (None, home.name), LIMIT)
    progress_events.report_step(
        f"the site has {'moved' if has_left else 'not moved'}; the gateway answers again"
    )
    wait_for(lambda: read_pingd(home) not in ("", "0") and pacemaker.idle(home))
    return has_left


def kill_program(lab: Lab) -> bool:
    """Kill the program at port 8000, and tell whether the files come back."""
    home = lab.node(lab.holder() or 1)
    progress_events.report_step(f"killing the program at port 8000 on {home.name}")
    killed = set(home.run("fuser --kill 8000/tcp").stdout.split())
    # The cluster may have started the next program already, or have fenced the node.
    wait_for(
        lambda: not home.answers or killed.isdisjoint(home.run("fuser 8000/tcp").stdout.split()),
        "fact",
    )
    are_back = wait_for(lambda: has_files(lab), LIMIT)
    progress_events.report_step("the files are back" if are_back else "the files are not back")
    if not are_back:
        with suppress(HalabError):
            home.run("crm_resource --restart --resource Downloads --timeout %ss", LIMIT)
    _clean_up(lab)
    return are_back


def _clean_up(lab: Lab) -> None:
    """Clean up after a drill. If an action has failed in it, the cluster may have fenced a node."""
    if not all(lab.each(lambda node: node.answers).values()):
        progress_events.report_step("waiting for a node that was fenced")
        lab.close()
        wait_for_all_nodes(lab)
        wait_for(lambda: not {"", "0"} & set(lab.each(read_pingd).values()), "resource")
    forget_failures(lab.nodes[0])


# -- the diagnosis ---------------------------------------------------------------------------------


def _plant_wrong_host(lab: Lab) -> None:
    """Let Ping ask an address that nobody has, and wait until the site has stopped."""
    lab.nodes[0].check_output(f"cibadmin --query --scope constraints > {CONSTRAINTS}")
    lab.nodes[0].check_output(f"{HOSTS} --parameter-value %s", "set", make_address(lab, 254))
    await_site_stop(lab)


def _repair_ping(lab: Lab) -> bool:
    """Restore Ping's host and the rule, and tell whether one of them needed it."""
    first = lab.nodes[0]
    broken = first.run(HOSTS, "get").stdout.strip() == make_address(lab, 254)
    if broken:
        first.check_output(f"{HOSTS} --parameter-value %s", "set", lab.settings.host_address)
    lacks_rule = pacemaker.cib(first).find(".//rsc_location/rule") is None
    if lacks_rule:
        first.check_output(f"cibadmin --replace --scope constraints --xml-file {CONSTRAINTS}")
    wait_for(lambda: not missing(lab) and pacemaker.idle(first))
    return broken or lacks_rule


trouble = Trouble("stranded", missing, _plant_wrong_host, _repair_ping)
