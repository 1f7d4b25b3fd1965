"""What chapter 10 does behind its cells, and the drills of its checks."""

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
from .experiments import pingd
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
    """Whether the student's program answers at the virtual IP."""
    return fetch(f"http://{lab.virtual_ip}:8000/", 2)[1]


def server(lab: Lab) -> str | None:
    """The node that alone holds the address, if a client gets that node's page."""
    holder = lab.holder()
    return holder if holder == ask(f"http://{lab.virtual_ip}/", 2) else None


def missing(lab: Lab) -> dict[str, object]:
    """What the site lacks; empty if it serves its page and its files."""
    seen = {"the page": bool(server(lab)), "the files at port 8000": has_files(lab)}
    return {name: there for name, there in seen.items() if not there}


@contextmanager
def no_pings(*nodes: Node) -> Iterator[None]:
    """The gateway does not answer these nodes' pings during the block."""
    with ExitStack() as stack:
        for node in nodes:
            stack.enter_context(drop_packets(node, "icmp type echo-request"))
        yield


def page_goes(lab: Lab) -> bool:
    """Wait a while for the cluster to stop the site on all nodes."""
    first = lab.nodes[0]

    def has_settled_without_pings() -> bool:
        return set(lab.each(pingd).values()) == {"0"} and pacemaker.idle(first)

    return wait_for(has_settled_without_pings) and not server(lab)


# -- drills ----------------------------------------------------------------------------------------


def tour(lab: Lab) -> dict[str, str]:
    """Send the site to every node. Returns node -> the alerts that it wrote meanwhile.

    A node that did not serve is left out.
    """
    before = lab.each(lambda node: node.run("cat %s", LOG).stdout)
    home = lab.node(lab.holder() or 1)
    served = _passed_on(lab, home)
    progress_events.report_step(f"moving the site back to {home.name}")
    with standby_all_but(lab, home):
        if wait_for(lambda: _settled_on(lab) == home.name, "failover"):
            served.append(home.name)
            progress_events.report_step(f"{home.name} serves")
    _tidy(lab)

    def alerts() -> dict[str, str]:
        now = {name: lab.node(name).run("cat %s", LOG).stdout for name in served}
        return {name: _added(before[name], text) for name, text in now.items()}

    progress_events.report_step("reading the alerts of each node")
    wait_for(lambda: all(_starts(name, text) for name, text in alerts().items()), WAITS["fact"])
    return alerts()


def _passed_on(lab: Lab, home: Node) -> list[str]:
    """Put each node into standby once it has served. Returns the nodes that served after `home`.

    A node that comes out of standby must ping first, which this order avoids.
    """
    served: list[str] = []
    left = {node.name: node for node in lab if node.name != home.name}
    with ExitStack() as stack:
        while left:
            progress_events.report_step(f"moving the site to {' or '.join(left)}")
            stack.enter_context(standby_all_but(lab, *left.values()))
            if not wait_for(lambda: _settled_on(lab) in left, "failover"):
                break
            name = lab.holder()
            if name not in left:
                break
            served.append(left.pop(name).name)
            progress_events.report_step(f"{name} serves")
    return served


def _starts(name: str, text: str) -> list[str]:
    """The lines that report a start of Downloads on this node."""
    words = (name, "Downloads", "start")
    return [line for line in text.splitlines() if all(word in line for word in words)]


def alert_lacks(name: str, text: str) -> str:
    """What a node's new alerts do not say about its start of Downloads; empty if nothing."""
    lines = "\n".join(_starts(name, text))
    if not lines:
        return "no line with node, resource and action" if text else "nothing appended"
    lacks = [part for part, form in PARTS.items() if not re.search(form, lines, re.IGNORECASE)]
    hint = "let the agent write all five parts; the chapter's table has a variable for each"
    return Problem(f"its line lacks {' and '.join(lacks)}", hint) if lacks else ""


def _added(old: str, new: str) -> str:
    """What was appended to a log; nothing, if the old lines are gone."""
    return new.removeprefix(old) if new.startswith(old) else ""


def _settled_on(lab: Lab) -> str | None:
    """The node that serves the whole site, once the cluster has nothing left to do."""
    name = server(lab)
    return name if name and has_files(lab) and pacemaker.idle(lab.node(name)) else None


def lose_gateway(lab: Lab) -> bool:
    """Whether the site leaves a node whose pings get no answer."""
    home = lab.node(lab.holder() or 1)
    progress_events.report_step(f"the gateway ignores the pings of {home.name}")
    with no_pings(home):
        left = wait_for(lambda: server(lab) not in (None, home.name), LIMIT)
    progress_events.report_step(
        f"the site has {'moved' if left else 'not moved'}; the gateway answers again"
    )
    wait_for(lambda: pingd(home) not in ("", "0") and pacemaker.idle(home))
    return left


def kill_program(lab: Lab) -> bool:
    """Whether the files come back after the death of the program that listens at their port."""
    home = lab.node(lab.holder() or 1)
    progress_events.report_step(f"killing the program at port 8000 on {home.name}")
    killed = set(home.run("fuser --kill 8000/tcp").stdout.split())
    # The cluster may have started the next program already, or have fenced the node.
    wait_for(
        lambda: not home.answers or killed.isdisjoint(home.run("fuser 8000/tcp").stdout.split()),
        "fact",
    )
    back = wait_for(lambda: has_files(lab), LIMIT)
    progress_events.report_step("the files are back" if back else "the files are not back")
    if not back:
        with suppress(HalabError):
            home.run("crm_resource --restart --resource Downloads --timeout %ss", LIMIT)
    _tidy(lab)
    return back


def _tidy(lab: Lab) -> None:
    """Clean up after a drill. If an action has failed in it, the cluster may have fenced a node."""
    if not all(lab.each(lambda node: node.answers).values()):
        progress_events.report_step("waiting for a node that was fenced")
        lab.close()
        wait_for_all_nodes(lab)
        wait_for(lambda: not {"", "0"} & set(lab.each(pingd).values()), "resource")
    forget_failures(lab.nodes[0])


# -- the diagnosis ---------------------------------------------------------------------------------


def _ping_nobody(lab: Lab) -> None:
    lab.nodes[0].check_output(f"cibadmin --query --scope constraints > {CONSTRAINTS}")
    lab.nodes[0].check_output(f"{HOSTS} --parameter-value %s", "set", make_address(lab, 254))
    page_goes(lab)


def _ping_the_gateway(lab: Lab) -> bool:
    first = lab.nodes[0]
    broken = first.run(HOSTS, "get").stdout.strip() == make_address(lab, 254)
    if broken:
        first.check_output(f"{HOSTS} --parameter-value %s", "set", lab.settings.host_address)
    unprotected = pacemaker.cib(first).find(".//rsc_location/rule") is None
    if unprotected:
        first.check_output(f"cibadmin --replace --scope constraints --xml-file {CONSTRAINTS}")
    wait_for(lambda: not missing(lab) and pacemaker.idle(first))
    return broken or unprotected


trouble = Trouble("stranded", missing, _ping_nobody, _ping_the_gateway)
