"""Chapter 11: Apache as a clone behind HAProxy, and a second address with keepalived."""

import re
from collections.abc import Callable
from functools import partial

import pytest

from halab.access.http import ask, fetch
from halab.cluster import effective, pacemaker, resource_tree, scheduler
from halab.cluster.pacemaker import Element
from halab.grading.expect import (
    Finding,
    describe,
    holder_names,
    listed,
    require,
    require_on_every_node,
    require_soon,
)
from halab.grading.needs import needs_met
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import clone_findings, recovery
from ..common.drill_steps import run_drill
from ..common.facts import STARTS_APACHE, find_boot_problem, read_service_state, search_boot_scripts
from ..common.health import HEALTHY, require_healthy, require_invariants
from ..common.lab_views import make_address
from ..common.marker import check
from ..common.problem import Problem, explain_on_node
from . import _findings, back_ends, next_start, proxies, two_addresses
from .proxies import Findings, LeftBehind

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache haproxy keepalived"
#: The fixtures that break the cluster. `make mutants` runs only those that a mutant concerns.
FAULTS = ("broken_page", "restarts", "crashed", "proxy_stopped")
CLONES = "Pacemaker Explained, Clones"
MANUAL = "HAProxy's configuration manual, section 4"
FILE = _findings.FILE
NO_LOSS = "every request gets a page within 2 s"
#: A resource -> the longest interval that the task allows for its monitor, in ms.
LONGEST_INTERVALS = {"Web": 10_000, "Proxy": 60_000}
#: A unit -> what starts its program, in a unit or in a script. `haproxy -c` only reads the file.
STARTS = {
    "apache2": STARTS_APACHE,
    "haproxy": (
        r"^ExecStart\w*=\S*/haproxy\b(?!.* -c\b)"
        r"|\b(re)?start\s+haproxy\b|\bhaproxy\s+(re)?start\b"
    ),
}


def _require_clone(lab: Lab, cib: Element, name: str) -> effective.Resource:
    """Raise Mismatch unless the clone NAMEClone runs this resource on every node; return it."""
    first = lab.nodes[0]
    require_soon(
        lambda: resource_tree.list_active_nodes(pacemaker.status(first), name),
        lambda places: len(places) == len(lab.nodes),
        within="resource",
        expected=f"the cluster runs {name} on every node",
        command="crm_mon -1 --inactive",
        says=lambda _: clone_findings.explain_ban(lab, name),
    )
    require(
        name in resource_tree.list_member_ids(cib, f"{name}Clone"),
        expected=f"a clone {name}Clone around {name}",
        observed=[clone.get("id") for clone in cib.iter("clone")],
        command="crm configure show type:clone",
        says=lambda: Finding(
            f"{name} runs on every node, but not in a clone called {name}Clone.",
            "give the clone exactly that name, because later cells use it",
        ),
    )
    return effective.resources(first, cib, first.name)[name]


def _require_managed(lab: Lab, name: str, resource: effective.Resource, unit: str) -> None:
    """Raise Mismatch unless the cluster monitors this resource, and nothing else starts it."""
    monitors = resource.monitors
    longest = LONGEST_INTERVALS[name]
    require(
        monitors and monitors[0].interval <= longest,
        expected=f"a monitor of {name} that runs often enough",
        observed=f"one every {monitors[0].interval // 1000} s" if monitors else "no monitor",
        command=f"crm configure show {name}",
        says=lambda: _findings.explain_rare_monitor(
            name, [monitor.interval for monitor in monitors], longest
        ),
    )
    require_on_every_node(
        lab,
        lambda node: [
            f"{starter} starts it at boot" for starter in search_boot_scripts(node, STARTS[unit])
        ],
        [],
        within="now",
        expected=f"nothing but the cluster starts {unit}, also at boot",
        command=f"systemctl is-enabled {unit}; systemctl list-dependencies --reverse {unit}",
        says=partial(_findings.explain_start_at_boot, unit, STARTS[unit]),
    )


def _describe_page(node: Node) -> str:
    server, answered = fetch(f"http://{node.address}:8080/", 2)
    if server == node.name:
        return "its page"
    return "something else" if answered else "no answer"


def _list_other_ports(node: Node) -> list[str]:
    """Return a clause for each port besides 8080 at which Apache listens."""
    ports = next_start.parse_ports(node.run("ss -Hltnp | grep -F %s", '"apache2"').stdout)
    return [f"also at port {port}" for port in sorted(ports - {"8080"})]


@HEALTHY
def test_healthy(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab)
    require_invariants(lab)


@check(
    3,
    "does the clone run on that node, and what does its Apache answer at port 8080?",
    "Apache must listen at the new port, and the agent must ask for its status page there",
    CLONES,
)
def test_back_ends(lab: Lab, cib: Element) -> None:
    """The cluster runs Apache on every node, at port 8080"""
    web = _require_clone(lab, cib, "Web")
    require_on_every_node(
        lab,
        _describe_page,
        "its page",
        expected="the node's own page at its port 8080",
        command="curl http://NODE:8080/",
        within="http",
    )
    problems = lab.each(lambda node: next_start.find_apache_problem(node, web.params, "8080"))
    if not any(problems.values()):  # a drill restarts each Apache
        needs_met()
    _require_managed(lab, "Web", web, "apache2")
    require_on_every_node(
        lab,
        _list_other_ports,
        [],
        expected="Apache listens at port 8080 only",
        command="ss -ltnp",
        says=lambda node, ports: Finding(
            f"Apache on {node.name} listens not only at port 8080, but {listed(ports)}.",
            "remove the other `Listen` lines from /etc/apache2 there, and restart that Apache",
            command=f"ss -ltnp; {_findings.LISTEN}",
        ),
    )
    require_on_every_node(
        lab,
        lambda node: problems[node.name],
        "",
        within="now",
        expected="after its next start, too, Apache serves its page at port 8080 only",
        command="apache2ctl -S; grep -R Listen /etc/apache2",
        says=explain_on_node,
    )


@check(
    1,
    "HAProxy's own test names the wrong line",
    "every node needs a copy of the file, with your `frontend` and your `backend`",
    MANUAL,
)
def test_configured(lab: Lab) -> None:
    """HAProxy accepts its file on every node; this tests only syntax, not behaviour"""

    def judge_file(node: Node) -> str:
        status = next_start.validate_haproxy(node).status  # 2: valid, but without a listener
        return {0: "valid", 2: "it would listen nowhere"}.get(status, "not valid")

    require_on_every_node(
        lab,
        judge_file,
        "valid",
        within="now",
        expected="a valid file",
        command=f"haproxy -c -f {FILE}",
        says=_findings.explain_invalid_file,
    )
    needs_met()

    def list_bind_problems(node: Node) -> list[str]:
        addresses = next_start.list_unbindable(node, make_address(lab, two_addresses.VRRP))
        return [f"it could not bind {addresses[0]}"] if addresses else []

    require_on_every_node(
        lab,
        list_bind_problems,
        [],
        within="now",
        expected="HAProxy would start after a boot",
        command=f"grep bind {FILE}; systemd-analyze cat-config sysctl.d | grep nonlocal",
        says=lambda node, problems: Finding(
            f"After a boot, HAProxy on {node.name} would not start, because {problems[0]}.",
            "`bind` names an address that the node does not hold then: name only the port, or set "
            "`net.ipv4.ip_nonlocal_bind` in a file in /etc/sysctl.d",
            "`bind :80` needs no setting; a boot forgets `sysctl -w`, and ignores /etc/sysctl.conf",
        ),
    )


@check(
    2,
    "`crm_mon -1rf`, and `journalctl --unit haproxy` on that node, show what the cluster has tried",
    "the address follows the clone, not the other way round; and port 80 must be free",
    CLONES,
    "configured",
)
def test_proxies(lab: Lab, cib: Element) -> None:
    """The cluster runs HAProxy on every node"""
    proxy = _require_clone(lab, cib, "Proxy")
    agent = proxy.agent
    require(
        re.fullmatch(r"(systemd|service):haproxy(\.service)?", agent),
        expected="Proxy runs HAProxy through its systemd unit",
        observed=f"its agent is {agent}",
        command="crm configure show Proxy",
        says=lambda: Finding(
            f"Proxy has the agent `{agent}`, so it does not run HAProxy's systemd unit.",
            "define Proxy with the class `systemd`, and the name of that unit",
        ),
    )
    needs_met()
    _require_managed(lab, "Proxy", proxy, "haproxy")


@check(
    3,
    "look at `balance` and the `server` lines in that node's file, and at HAProxy's journal",
    "each node has its own file, and each file needs all three servers",
    MANUAL,
    "back_ends",
    "proxies",
)
def test_balanced(lab: Lab) -> None:
    """The virtual IP, and every HAProxy, spread the requests over all nodes"""
    findings = proxies.run_at_every_proxy(lab, partial(proxies.require_balanced, lab))
    require(
        not findings,
        expected="pages of all nodes",
        observed=findings,
        command="ss -ltnp",
        says=lambda: Finding(
            f"{listed(findings)} serves no page at port 80, at its own address or at the "
            "virtual IP.",
            f"look at `bind` in its {FILE}, and at whether ClusterIP may run there",
        ),
    )


def _require_no_findings(
    lab: Lab,
    findings: Findings,
    expected: str,
    symptom: str,
    find_flaw: Callable[[str], _findings.Flaw | None],
) -> None:
    """Report the findings of a drill, and name their places unless all HAProxies have the same."""
    observed: object = {f"at {place}": text for place, text in findings.items()}
    running = findings.keys() - {next_start.PLACE_OF_COPY.format(node.name) for node in lab}
    if len(running) == len(lab.nodes) and len(set(findings.values())) == 1:
        observed = next(iter(findings.values()))
    command = "journalctl --unit haproxy"
    require(
        not findings,
        expected=expected,
        observed=observed,
        command=command,
        says=lambda: _findings.explain_failed_drill(
            lab, findings, symptom, find_flaw, proxies.find_unloaded_file(lab, findings)
        ),
    )


@pytest.fixture(scope="module")
def broken_page(lab: Lab) -> Findings:
    return run_drill(proxies.broken_pages, lab, Findings)


@check(
    2,
    "look at what the health check of each server requests, and how often, in each node's file",
    "a plain `check` only opens a connection; `inter` times `fall` is how long a verdict takes",
    MANUAL,
    "balanced",
)
def test_health_check(lab: Lab, broken_page: Findings) -> None:
    """A back end with a broken page gets no requests"""
    expected = "only good pages, 10 s after a back end began to answer with 403"
    symptom = "a back end with a broken page still gets requests after 10 s"
    _require_no_findings(lab, broken_page, expected, symptom, _findings.find_health_flaw)


@pytest.fixture(scope="module")
def restarts(lab: Lab) -> Findings:
    return run_drill(proxies.restarted_back_ends, lab, Findings)


@check(
    3,
    "after a refused connection, HAProxy must try another server, and at once",
    "look up `retries` and `option redispatch`; did HAProxy load your file?",
    MANUAL,
    "balanced",
)
def test_restart(lab: Lab, restarts: Findings) -> None:
    """No request fails while each back end restarts"""
    symptom = "some requests fail while a back end restarts"
    _require_no_findings(lab, restarts, NO_LOSS, symptom, _findings.find_restart_flaw)


@pytest.fixture(scope="module")
def crashed(lab: Lab) -> Findings:
    return run_drill(proxies.crashed_back_end, lab, Findings)


@check(
    2,
    "HAProxy repeats a request that it has sent only if its file says so, and only in HTTP mode",
    "`retry-on` lists the failures after which HAProxy tries again; reload it after a change",
    MANUAL,
    "balanced",
)
def test_crash(lab: Lab, crashed: Findings) -> None:
    """No request fails when a back end dies before it answers"""
    symptom = "requests fail when a back end dies before it answers them"
    _require_no_findings(lab, crashed, NO_LOSS, symptom, _findings.find_crash_flaw)


def _find_keepalived_problem(node: Node) -> str:
    """Say why keepalived does not run on a node, now or after a boot; empty if it does."""
    if (state := read_service_state(node, "keepalived")) != "active":
        return f"keepalived is {state}"
    if node.run("systemctl is-enabled keepalived").stdout.strip() == "enabled-runtime":
        return Problem(
            "keepalived is enabled only until the next boot",
            "enable its unit permanently on every node",
            "`systemctl enable keepalived`, without `--runtime`",
            "systemctl is-enabled keepalived",
        )
    return find_boot_problem(node, "keepalived.service")


def _find_address_problem(side: Lab) -> str:
    """Say what is wrong with the address of `side`; empty if one node holds it, and serves it."""
    names = holder_names(side)
    if len(names) != 1:
        return f"its holders: {describe(names)}"
    page = ask(f"http://{side.virtual_ip}/", back_ends.PATIENCE)
    return "" if page else f"{names[0]} holds it, but a client gets no page there"


def _require_unmanaged(lab: Lab, cib: Element, second: str) -> None:
    """Raise Mismatch if the cluster manages keepalived, or its address `second`."""
    first = lab.nodes[0]
    managed = []
    for name, resource in effective.resources(first, cib, first.name).items():
        if "keepalived" in resource.agent or resource.params.get("ip") == second:
            managed.append(f"the resource {name} ({resource.agent})")
    require(
        not managed,
        expected=f"the cluster leaves keepalived and {second} alone",
        observed=managed,
        command="crm configure show type:primitive",
        says=lambda: Finding(
            f"The cluster has {listed(managed)}, but it must manage neither keepalived nor "
            f"{second}.",
            "stop that resource and delete it; then let systemd start keepalived",
        ),
    )


@check(
    2,
    "`journalctl --unit keepalived` shows the state that each node has chosen",
    "all nodes need the same virtual_router_id; restart keepalived after each change of its file",
    "keepalived.conf(5)",
    "proxies",
)
def test_vrrp(lab: Lab, cib: Element) -> None:
    """Keepalived runs on every node, and one of them serves at the second address"""
    vrrp_lab = two_addresses.get_labs_by_mover(lab)["keepalived"]
    _require_unmanaged(lab, cib, str(vrrp_lab.virtual_ip))
    if all(node.runs("keepalived") for node in lab) and not _find_address_problem(vrrp_lab):
        needs_met()
    require_on_every_node(
        lab,
        _find_keepalived_problem,
        "",
        expected="keepalived runs, and starts at boot",
        command="systemctl status keepalived",
        says=explain_on_node,
    )
    require_on_every_node(
        lab,
        next_start.find_keepalived_difference,
        "",
        within="now",
        expected="keepalived has loaded its current file",
        command="systemctl kill --kill-whom=main -s USR1 keepalived; less /tmp/keepalived.data",
        says=lambda node, difference: Finding(
            f"Keepalived on {node.name} has not loaded its current file: {difference}.",
            "make sure that the file agrees with those of the other nodes, then restart keepalived",
        ),
    )
    require_soon(
        partial(_find_address_problem, vrrp_lab),
        lambda finding: not finding,
        within="resource",
        expected=f"one node holds {vrrp_lab.virtual_ip}, and a client gets a page there",
        command="ip -brief address",
        says=lambda _: _findings.explain_several_holders(vrrp_lab),
    )


@pytest.fixture(scope="module")
def proxy_stopped(lab: Lab) -> dict[str, LeftBehind]:
    return run_drill(proxies.wandering_proxy, lab, dict[str, LeftBehind])


def _require_address_followed(
    lab: Lab, findings: dict[str, LeftBehind], mover: str, command: str
) -> None:
    """Raise Mismatch unless the address of `mover` has followed HAProxy in the drill."""
    finding = findings.get(mover, LeftBehind(""))
    expected = "the address moves to a node with HAProxy, and a client gets a page there"
    require(
        not finding.text,
        expected=expected,
        observed=finding.text,
        command=command,
        says=lambda: _findings.explain_left_behind(
            two_addresses.get_labs_by_mover(lab)[mover], mover, finding.text, finding.node
        ),
    )


@check(
    1,
    "look at the constraints that name the address, and at `bind` in the file of that node",
    "a colocation with the score INFINITY ties the address to HAProxy; the address comes first",
    "Pacemaker Explained, Clone Constraints",
    "balanced",
)
def test_with_proxy(lab: Lab, proxy_stopped: dict[str, LeftBehind]) -> None:
    """The virtual IP leaves a node without HAProxy"""
    _require_address_followed(lab, proxy_stopped, "pacemaker", "crm configure show type:colocation")
    # The drill has stopped HAProxy. What follows its death is up to the monitor.
    first = lab.nodes[0]
    cib = scheduler.copy_without_failures(pacemaker.cib(first))
    operations = scheduler.simulate(
        first, cib, *recovery.build_failure_options(lab, cib, "Proxy")
    ).operations
    require(
        any(operation.task == "start" for operation in operations),
        expected="when HAProxy dies, the cluster starts it again or moves the address",
        observed="the scheduler would do neither",
        command="crm configure show Proxy",
        says=lambda: _findings.explain_ignored_death(cib),
    )


@check(
    1,
    "keepalived's journal on that node shows the results of its script, and the states it chose",
    "the instance must name the script in its section track_script; restart after a change",
    "keepalived.conf(5)",
    "vrrp",
)
def test_follows(lab: Lab, proxy_stopped: dict[str, LeftBehind]) -> None:
    """Keepalived's address leaves a node without HAProxy"""
    _require_address_followed(lab, proxy_stopped, "keepalived", "journalctl --unit keepalived")
