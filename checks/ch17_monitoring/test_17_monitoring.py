"""Chapter 17: the alert rules page for real faults, in time, and for nothing else."""

from collections.abc import Callable
from datetime import datetime

import pytest

from halab.core.timeouts import seconds
from halab.drills import until
from halab.grading.expect import Finding, all_equal, listed, require, require_soon
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import wait_for
from ..common.drill_steps import run_drill
from ..common.experiments import bring_service_to
from ..common.facts import find_boot_problem, read_service_state
from ..common.health import require_healthy, require_invariants, require_no_problem
from ..common.marker import check
from . import drills, monitoring
from .monitoring import RULES, UNITS
from .trial import Miss

#: The commands that show an alert on its way to the pager.
ALERTS = "promtool query instant http://localhost:9090 ALERTS; amtool alert; tail /var/log/pages"
#: The rule files of all exercises, without their suffix.
FILES = (
    *("site-down", "node-lost", "no-quorum", "left-over"),
    *("no-device", "recovered", "parked", "half-dead"),
)


@check(
    1,
    "`crm_mon -1 --inactive` shows what is not ready, and what has failed",
    "repair the faults that you have tried out; `crm resource cleanup` clears a failure",
    "crm_mon(8)",
    guard=True,
)
def test_all_ready(lab: Lab) -> None:
    """All nodes are ready, nothing has failed, and fencing is on"""
    require_healthy(*lab.nodes)
    require_invariants(lab)


def _find_unit_problem(node: Node) -> str:
    if read_service_state(node, "pager") != "active":
        return "the pager does not run, so run the cell that writes it"
    for unit in UNITS:
        if (state := read_service_state(node, unit)) != "active":
            return f"{unit} is {state}"
        if find_boot_problem(node, f"{unit}.service"):
            return f"{unit} would not start after a boot"
    return ""


def _find_server_problem(node: Node) -> str:
    """Say what a node's Prometheus or Alertmanager does not know yet; empty if nothing."""
    count = len(node.lab.nodes)

    def read_number(query: str) -> int:
        series = monitoring.query(node, query)
        return int(float(series[0][1])) if series else 0

    if (scraped := read_number("count(count by (instance) (ha_cluster_scrape_success))")) < count:
        return f"Prometheus scrapes the cluster's exporter on only {scraped} of {count} nodes"
    if not read_number("max(probe_success)"):
        return "Prometheus has no successful probe of the site"
    alertmanagers = monitoring.get(node, "Prometheus", "v1/alertmanagers")["data"][
        "activeAlertmanagers"
    ]
    if len(alertmanagers) < count:
        return f"Prometheus knows only {len(alertmanagers)} of {count} Alertmanagers"
    cluster = monitoring.get(node, "Alertmanager", "v2/status")["cluster"]
    if len(cluster.get("peers") or ()) < count:
        return "Alertmanager has not joined those of all other nodes"
    return ""


@check(
    3,
    "each node needs all four units, and a unit reads its files only when it starts",
    "run the cells above again, and then `systemctl enable` and `systemctl restart` each unit",
    "prometheus(1), prometheus-alertmanager(1)",
)
def test_watchers(lab: Lab) -> None:
    """Each node watches the whole cluster and the site, also after a boot"""
    expected = f"{listed(UNITS)} run, and start at boot"
    command = "systemctl status 'prometheus*' ha_cluster_exporter"
    require_no_problem(lab, _find_unit_problem, expected, command)
    expected = "Prometheus scrapes every node and the site, and all Alertmanagers work together"
    command = "promtool query instant http://localhost:9090 up; amtool cluster show"
    # A new server waits for five seconds before it looks for targets, and the cluster is idle then.
    run_drill(_await_servers, lab, bool)
    require_no_problem(lab, _find_server_problem, expected, command)


def _await_servers(lab: Lab) -> bool:
    return wait_for(
        lambda: not any(map(_find_server_problem, lab)), "daemon", patience=seconds("daemon")
    )


def _require_loaded(lab: Lab, file: str) -> None:
    """Deploy a new draft, and raise Mismatch unless every Prometheus has loaded the same rules."""
    path, draft = f"{RULES}/{file}.yml", f"/root/{file}.yml"
    refusals = lab.each(lambda node: monitoring.deploy(node, file))
    refused = max(refusals.values())  # empty only if no node has refused the draft
    require(
        not refused,
        expected=f"promtool accepts {draft}",
        observed=refused,
        command=f"promtool check rules {draft}",
        says=lambda: Finding(
            f"promtool refuses {draft}, so `deploy-rules` cannot install it.",
            "correct the line that it names; in YAML, `expr` and `for` must stand exactly below "
            "`alert`",
        ),
    )

    def list_alerts(node: Node) -> list[dict]:
        rules = monitoring.read_rules(node)
        return [rule for rule in rules if rule["file"] == file and rule["type"] == "alerting"]

    def summarize_alerts(node: Node) -> tuple[str, ...]:
        return tuple(f"{rule['query']} for {rule['duration']}" for rule in list_alerts(node))

    not_loaded = f"Prometheus has not loaded {path} since its last change"

    def find_problem(node: Node) -> str:
        modified = node.run("stat --format %%Y %s", path)
        if not modified.ok:
            return f"{path} is missing"
        if node.run("test %s -nt %s && ! cmp %s %s", draft, path, draft, path).ok:
            return f"`deploy-rules` has not installed your last change of {draft}"
        loaded = monitoring.get(node, "Prometheus", "v1/status/runtimeinfo")["data"]
        if int(modified.stdout) > datetime.fromisoformat(loaded["lastConfigTime"]).timestamp():
            return not_loaded
        for rule in list_alerts(node):
            if error := rule.get("lastError"):
                return f"Prometheus cannot evaluate {rule['name']}: {error}"
        return "" if list_alerts(node) else f"Prometheus has no alert from {path}"

    def await_reload(lab: Lab) -> bool:
        # The cluster is idle while Prometheus reloads, so no other wait would be patient.
        return wait_for(
            lambda: not any(find_problem(node) == not_loaded for node in lab), 10, patience=10
        )

    run_drill(await_reload, lab, bool)
    expected = f"Prometheus has loaded the alerts of {path}"
    require_no_problem(lab, find_problem, expected, f"diff {draft} {path}")
    require_soon(
        lambda: lab.each(summarize_alerts),
        all_equal,
        expected="the same rules on every node",
        command=f"cat {path}",
        says=lambda _: f"The nodes have different rules in {path}, and any of them may survive.",
    )


def _find_serving_node(lab: Lab) -> Node:
    return lab.node(until.held(lab))


def _judge(drill: drills.Drill, choose_node: Callable[[Lab], Node], lab: Lab, *files: str) -> None:
    """Run a drill on the node that `choose_node` gives, and judge the rules of these files."""

    def run(lab: Lab) -> Miss:
        return drills.run(drill, choose_node(lab), files)

    run.__name__ = drill.__name__  # the evidence keeps a drill under its name
    miss = run_drill(run, lab, Miss)
    require(
        not miss.sentence,
        expected="a page for the fault, and none without it",
        observed="\n".join(miss.evidence),
        command=ALERTS,
        says=lambda: Finding(miss.sentence, miss.hint),
    )


def _choose_node(number: int, *, serving: bool = False) -> Callable[[Lab], Node]:
    """Return a function that gives this node. With `serving`, it first moves the site there."""

    def choose(lab: Lab) -> Node:
        if serving:
            bring_service_to(lab[number])
        return lab[number]

    return choose


def requirement(points: int, *needs: str) -> pytest.MarkDecorator:
    """Return the marker of a check for one requirement, which needs the checks in `needs`."""
    return check(
        points,
        "run the exercise's cell, which writes the file",
        "`promtool query instant http://localhost:9090 'EXPR'` shows what an expression returns",
        "Prometheus, Alerting rules",
        *("all_ready", "watchers", *needs),
    )


@requirement(2)
def test_site_down(lab: Lab) -> None:
    """You are paged for an unreachable site, but not for a short gap"""
    _require_loaded(lab, "site-down")
    _judge(drills.block_the_site, _find_serving_node, lab, "site-down")


@requirement(2)
def test_node_lost(lab: Lab) -> None:
    """You are paged for a node without power"""
    _require_loaded(lab, "node-lost")
    _judge(drills.cut_the_power, _choose_node(3), lab, "node-lost")


@requirement(2)
def test_no_quorum(lab: Lab) -> None:
    """You are paged for lost quorum, but not for one missing node"""
    _require_loaded(lab, "no-quorum")
    _judge(drills.end_the_quorum, _choose_node(3), lab, "no-quorum")


@requirement(2)
def test_left_over(lab: Lab) -> None:
    """You are paged for a forgotten maintenance mode or ban, but not for a move"""
    _require_loaded(lab, "left-over")
    _judge(drills.forget_the_maintenance, _choose_node(3), lab, "left-over")
    _judge(drills.forget_a_ban, _choose_node(3), lab, "left-over")


@requirement(2)
def test_no_device(lab: Lab) -> None:
    """You are paged for a stopped fence device"""
    _require_loaded(lab, "no-device")
    _judge(drills.stop_the_devices, _choose_node(3), lab, "no-device")


@requirement(2)
def test_recovered(lab: Lab) -> None:
    """You are paged for a failed resource, although pacemaker has restarted it"""
    _require_loaded(lab, "recovered")
    _judge(drills.kill_apache, _choose_node(3, serving=True), lab, "recovered")


@requirement(2)
def test_parked(lab: Lab) -> None:
    """You are paged for a node in standby, unless it has a silence"""
    _require_loaded(lab, "parked")
    _judge(drills.park, _choose_node(3), lab, "parked")


@requirement(2)
def test_half_dead(lab: Lab) -> None:
    """You are paged for a stopped pacemaker, although its exporter answers"""
    _require_loaded(lab, "half-dead")
    _judge(drills.stop_pacemaker, _choose_node(3), lab, "half-dead")


# -- only at the end of the chapter ----------------------------------------------------------------


@requirement(1, "node_lost")
def test_another_node_lost(lab: Lab) -> None:
    """You are paged for another node without power, too"""
    _judge(drills.cut_the_power, _choose_node(2), lab, "node-lost")


@requirement(1, "left_over")
def test_another_ban(lab: Lab) -> None:
    """You are paged for a ban from another node, too"""
    _judge(drills.forget_a_ban, _choose_node(2), lab, "left-over")


@requirement(1, "recovered")
def test_another_failure(lab: Lab) -> None:
    """You are paged for a failure on another node, too"""
    _judge(drills.kill_apache, _choose_node(2, serving=True), lab, "recovered")


@requirement(1, "parked")
def test_another_standby(lab: Lab) -> None:
    """You are paged for the standby of another node, too"""
    _judge(drills.park, _choose_node(2), lab, "parked")


@requirement(1, "half_dead")
def test_another_pacemaker(lab: Lab) -> None:
    """You are paged for a stopped pacemaker on another node, too"""
    _judge(drills.stop_pacemaker, _choose_node(2), lab, "half-dead")


@requirement(1, "site_down", "left_over", "parked")
def test_planned_work(lab: Lab) -> None:
    """With all rules together, a planned move and a standby with a silence wake nobody"""
    lab.each(lambda node: [monitoring.deploy(node, file) for file in FILES])
    _judge(drills.work_as_planned, _choose_node(3), lab, *FILES)
