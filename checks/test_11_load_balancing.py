"""Chapter 11: Apache as a clone behind HAProxy, and a second address with keepalived."""

from functools import partial

import chapter_11
import proxies
import pytest
from further import HEALTHY, check, drilled, require_healthy
from proxies import Findings

from halab.access.http import ask, fetch
from halab.cluster import effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import hinted, holder_names, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("broken_page", "restarts", "crashed", "proxy_stopped")
CLONES = "Pacemaker Explained, Clones"
MANUAL = "HAProxy's configuration manual, section 4"
FILE = "/etc/haproxy/haproxy.cfg"
NO_LOSS = "every request gets a page within 2 s"
#: A daemon's unit -> its file.
FILES = {"haproxy": FILE, "keepalived": "/etc/keepalived/keepalived.conf"}


def _require_clone(lab: Lab, cib: Element, name: str, unit: str) -> None:
    """The cluster runs and watches this resource on every node, and systemd does not start it."""
    first = lab.nodes[0]
    require_soon(
        lambda: sorted(pacemaker.status(first).resources.get(name, ())),
        lambda places: len(places) == len(lab.nodes),
        within="resource",
        expected=f"the cluster runs {name} on every node",
        command="crm_mon -1 --inactive",
    )
    require(
        cib.find(f".//clone[@id='{name}Clone']//primitive[@id='{name}']") is not None,
        expected=f"a clone {name}Clone around {name}",
        observed=[one.get("id") for one in cib.iter("clone")],
        command="crm configure show type:clone",
    )
    monitors = effective.resources(first, cib, first.name)[name].monitors
    require(
        monitors and monitors[0].interval <= (10_000 if name == "Web" else 60_000),
        expected=f"a monitor of {name} that runs often enough",
        observed=f"one every {monitors[0].interval // 1000} s" if monitors else "no monitor",
        command=f"crm configure show {name}",
    )
    require_on_every_node(
        lab,
        lambda node: node.run("systemctl is-enabled %s", unit).ok,
        False,
        within="now",
        expected=f"systemd does not start {unit} at boot",
        command=f"systemctl is-enabled {unit}",
    )


def _page_of(node: Node) -> str:
    server, answered = fetch(f"http://{node.address}:8080/", 2)
    return "its page" if server == node.name else "something else" if answered else "no answer"


def _require_loaded(lab: Lab, unit: str) -> None:
    """The drills test what runs. After its next start, a daemon would run its file instead."""
    hint = f"{unit} does not notice a change of its file\n`systemctl reload {unit}` on that node"
    with hinted(lambda: hint):
        require_on_every_node(
            lab,
            lambda node: "the file is newer" if proxies.unread(node, unit, FILES[unit]) else "",
            "",
            expected=f"{unit} has loaded {FILES[unit]} since its last change",
            command=f"stat {FILES[unit]}; systemctl status {unit}",
        )


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)


@check(
    3,
    "does the clone run on that node, and what does its Apache answer at port 8080?",
    "Apache must listen at the new port, and the agent must ask for its status page there",
    CLONES,
)
def test_back_ends(lab: Lab, cib: Element) -> None:
    """The cluster runs Apache on every node, at port 8080"""
    _require_clone(lab, cib, "Web", "apache2")
    require_on_every_node(
        lab,
        _page_of,
        "its page",
        expected="the node's own page at its port 8080",
        command="curl http://NODE:8080/",
        within="http",
    )


@check(
    1,
    "HAProxy's own test names the wrong line",
    "every node needs the file, with a section that has `bind` and the servers",
    MANUAL,
)
def test_configured(lab: Lab) -> None:
    """HAProxy would start on every node"""

    def verdict(node: Node) -> str:
        status = node.run("haproxy -c -f %s", FILE).status  # 2: valid, but without a listener
        return {0: "valid", 2: "it would listen nowhere"}.get(status, "not valid")

    require_on_every_node(
        lab,
        verdict,
        "valid",
        within="now",
        expected="a valid file",
        command=f"haproxy -c -f {FILE}",
    )


@check(
    2,
    "either a constraint keeps HAProxy off a node, or `journalctl --unit haproxy` there says why",
    "the address follows the clone, not the other way round; and port 80 must be free",
    CLONES,
    "configured",
)
def test_proxies(lab: Lab, cib: Element) -> None:
    """The cluster runs HAProxy on every node"""
    _require_clone(lab, cib, "Proxy", "haproxy")


@check(
    3,
    "HAProxy's journal says which servers it takes for down, and why",
    "each node has its own file, and each file needs all three servers",
    MANUAL,
    "back_ends",
    "proxies",
)
def test_balanced(lab: Lab) -> None:
    """The virtual IP, and every HAProxy, spread the requests over all nodes"""
    found = proxies.at_every_proxy(lab, partial(proxies.require_balanced, lab))
    with hinted(lambda: "`ss -ltnp` on that node shows where its HAProxy listens"):
        require(not found, expected="pages of all nodes", observed=found, command="ss -ltnp")


def _require_none(lab: Lab, found: Findings, expected: str) -> None:
    """Report the findings of a drill, and name their places unless all HAProxies have the same."""
    observed: object = {f"at {place}": text for place, text in found.items()}
    if len(found) == len(lab.nodes) and len(set(found.values())) == 1:
        observed = next(iter(found.values()))
    require(not found, expected=expected, observed=observed, command="journalctl --unit haproxy")


@pytest.fixture(scope="module")
def broken_page(lab: Lab) -> Findings:
    return drilled(proxies.broken_pages, lab, Findings)


@check(
    2,
    "look at what the health check of each server requests, and how often, in each node's file",
    "a plain `check` only opens a connection; `inter` times `fall` is how long a verdict takes",
    MANUAL,
    "balanced",
)
def test_health_check(lab: Lab, broken_page: Findings) -> None:
    """A back end with a broken page gets no requests"""
    if broken_page:
        _require_loaded(lab, "haproxy")
    expected = "only good pages, 10 s after a back end began to answer with 403"
    _require_none(lab, broken_page, expected)


@pytest.fixture(scope="module")
def restarts(lab: Lab) -> Findings:
    return drilled(proxies.restarted_back_ends, lab, Findings)


@check(
    3,
    "after a refused connection, HAProxy must try another server, and at once",
    "without a number, redispatch acts only at the last retry; did HAProxy load your file?",
    MANUAL,
    "balanced",
)
def test_restart(lab: Lab, restarts: Findings) -> None:
    """No request fails while each back end restarts"""
    _require_loaded(lab, "haproxy")
    _require_none(lab, restarts, NO_LOSS)


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Findings:
    return drilled(proxies.crashed_back_end, lab, Findings)


@check(
    2,
    "by default, HAProxy repeats only a connection that failed, not a request that it has sent",
    "`retry-on` lists the failures after which HAProxy tries again; reload it after a change",
    MANUAL,
    "balanced",
)
def test_crash(lab: Lab, crashed: Findings) -> None:
    """No request fails when a back end dies before it answers"""
    if crashed:
        _require_loaded(lab, "haproxy")
    _require_none(lab, crashed, NO_LOSS)


@check(
    2,
    "`journalctl --unit keepalived` shows the state that each node has chosen",
    "all nodes need the same virtual_router_id; restart keepalived after each change of its file",
    "keepalived.conf(5)",
    "proxies",
)
def test_vrrp(lab: Lab) -> None:
    """Keepalived runs on every node, and one of them serves at the second address"""
    other = chapter_11.addresses(lab)["keepalived"]
    require_on_every_node(
        lab,
        lambda node: (
            node.run("systemctl is-active keepalived && systemctl is-enabled keepalived").ok
        ),
        True,
        expected="keepalived runs, and starts at boot",
        command="systemctl status keepalived",
    )
    _require_loaded(lab, "keepalived")
    require_soon(
        lambda: holder_names(other),
        lambda names: len(names) == 1 and ask(f"http://{other.virtual_ip}/", 2),
        within="resource",
        expected=f"one node holds {other.virtual_ip}, and a client gets a page there",
        command="ip -brief address",
    )


@pytest.fixture(scope="module")
def proxy_stopped(lab: Lab) -> Findings:
    return drilled(proxies.wandering_proxy, lab, Findings)


def _require_left(finding: str | None, command: str) -> None:
    expected = "the address moves to a node with HAProxy, and a client gets a page there"
    require(not finding, expected=expected, observed=finding, command=command)


@check(
    1,
    "look at the constraints that name the address, and at `bind` in the file of that node",
    "a colocation with the score INFINITY ties the address to HAProxy; the address comes first",
    "Pacemaker Explained, Clone Constraints",
    "balanced",
)
def test_with_proxy(proxy_stopped: Findings) -> None:
    """The virtual IP leaves a node without HAProxy"""
    _require_left(proxy_stopped.get("pacemaker"), "crm configure show type:colocation")


@check(
    1,
    "keepalived's journal on that node shows the results of its script, and the states it chose",
    "the instance must name the script in its section track_script; restart after a change",
    "keepalived.conf(5)",
    "vrrp",
)
def test_follows(proxy_stopped: Findings) -> None:
    """Keepalived's address leaves a node without HAProxy"""
    _require_left(proxy_stopped.get("keepalived"), "journalctl --unit keepalived")
