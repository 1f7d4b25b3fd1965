"""Chapter 11: Apache as a clone behind HAProxy, and a second address with keepalived."""

import chapter_11
import pytest
from chapter_11 import Requests
from further import HEALTHY, check, drilled, require_healthy

from halab.access.http import ask, fetch
from halab.cluster import effective, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import holder_names, require, require_on_every_node, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The fixtures that break the cluster.
FAULTS = ("broken_page", "restarts", "crashed", "proxy_stopped")
CLONES = "Pacemaker Explained, Clones"
MANUAL = "HAProxy's configuration manual, section 4"
FILE = "/etc/haproxy/haproxy.cfg"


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
    places = {"the virtual IP": lab.virtual_ip} | {node.name: node.address for node in lab}

    def left_out() -> dict[str, str]:
        found = {}
        for name, address in places.items():
            seen = {ask(f"http://{address}/", 2) for _ in range(3 * len(lab.nodes))}
            if idle := [node.name for node in lab if node.name not in seen]:
                found[f"at {name}"] = f"no page of {', '.join(idle)}"
        return found

    require_soon(
        left_out,
        lambda found: not found,
        within="resource",
        expected="pages of all nodes",
        command=f"curl http://{lab.virtual_ip}/",
    )


@pytest.fixture(scope="module")
def broken_page(lab: Lab) -> bool:
    return drilled(chapter_11.break_a_page, lab, bool)


@check(
    2,
    "a plain `check` only opens a connection, and a broken Apache still accepts that",
    "let the health check request the page; `inter` times `fall` is how long it takes",
    MANUAL,
    "balanced",
)
def test_health_check(broken_page: bool) -> None:
    """A back end with a broken page gets no requests"""
    require(
        broken_page,
        expected="only good pages, 10 s after a back end began to answer with 403",
        observed="clients still get the error",
        command="journalctl --unit haproxy",
    )


def _require_no_failure(requests: Requests) -> None:
    require(
        requests.sent and not requests.failed,
        expected="every request gets a page within 2 s",
        observed="some requests failed",
        command="journalctl --unit haproxy",
    )


@pytest.fixture(scope="module")
def restarts(lab: Lab) -> Requests:
    return drilled(chapter_11.restart_each, lab, Requests)


@check(
    3,
    "after a refused connection, HAProxy must try another server, and at once",
    "without a number, redispatch acts only at the last retry; did HAProxy load your file?",
    MANUAL,
    "balanced",
)
def test_restart(restarts: Requests) -> None:
    """No request fails while each back end restarts"""
    _require_no_failure(restarts)


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Requests:
    return drilled(chapter_11.crash_one, lab, Requests)


@check(
    2,
    "by default, HAProxy repeats only a connection that failed, not a request that it has sent",
    "`retry-on` lists the failures after which HAProxy tries again; reload it after a change",
    MANUAL,
    "balanced",
)
def test_crash(crashed: Requests) -> None:
    """No request fails when a back end dies before it answers"""
    _require_no_failure(crashed)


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
    require_soon(
        lambda: holder_names(other),
        lambda names: len(names) == 1 and ask(f"http://{other.virtual_ip}/", 2),
        within="resource",
        expected=f"one node holds {other.virtual_ip}, and a client gets a page there",
        command="ip -brief address",
    )


@pytest.fixture(scope="module")
def proxy_stopped(lab: Lab) -> dict[str, bool]:
    return drilled(chapter_11.stop_proxy, lab, dict[str, bool])


def _require_left(left: bool, command: str) -> None:
    expected = "another node holds the address"
    require(left, expected=expected, observed="it stayed, or no node has it", command=command)


@check(
    1,
    "nothing ties the address to a running HAProxy",
    "a colocation with the score INFINITY does; the address comes first in it",
    "Pacemaker Explained, Clone Constraints",
    "balanced",
)
def test_with_proxy(proxy_stopped: dict[str, bool]) -> None:
    """The virtual IP leaves a node without HAProxy"""
    _require_left(proxy_stopped["pacemaker"], "crm configure show type:colocation")


@check(
    1,
    "keepalived knows nothing of HAProxy, unless a test tells it",
    "the instance must name the script in its section track_script; restart after a change",
    "keepalived.conf(5)",
    "vrrp",
)
def test_follows(proxy_stopped: dict[str, bool]) -> None:
    """Keepalived's address leaves a node without HAProxy"""
    _require_left(proxy_stopped["keepalived"], "journalctl --unit keepalived")
