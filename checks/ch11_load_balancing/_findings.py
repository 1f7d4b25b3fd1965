"""Explain why a check of chapter 11 has failed.

`test_11_load_balancing.py` calls these functions only after a failure. Their commands change
nothing on a node. A place is where a drill reaches one HAProxy: the virtual IP, a node's own
address, or a copy of a node's HAProxy.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, holder_names, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import clone_findings
from ..common.facts import search_boot_scripts
from . import _haproxy, next_start

FILE = "/etc/haproxy/haproxy.cfg"
KEEPALIVED = "/etc/keepalived/keepalived.conf"
LISTEN = "grep -Ri '^ *Listen' /etc/apache2"
RELOAD = "correct the file on each node that has this mistake, and reload HAProxy there"
RESTART = "restart keepalived after the change"


class Flaw(NamedTuple):
    """What HAProxy's file has or lacks, and what follows from that."""

    cause: str
    effect: str


@dataclass(frozen=True)
class IdleBackEnds:
    """The `nodes` from which a client gets no page through the HAProxy at one `place`."""

    place: str
    nodes: list[str]

    def __str__(self) -> str:
        return f"no page of {', '.join(self.nodes)}"


def _find_lines(text: str, pattern: str) -> list[str]:
    """Return the lines of a configuration that begin with a pattern, without their comments."""
    lines = [" ".join(line.partition("#")[0].split()) for line in text.splitlines()]
    return [line for line in lines if re.match(rf"({pattern})(?![\w-])", line)]


def _quote_lines(lines: list[str]) -> str:
    return listed(f"`{line}`" for line in lines) if lines else "no such line"


# -- the clones ------------------------------------------------------------------------------------


def explain_rare_monitor(name: str, intervals: list[int], longest: int) -> Finding:
    """Explain a resource without a monitor that runs at least every `longest` ms."""
    has = f"a monitor only every {intervals[0] / 1000:g} s" if intervals else "no active monitor"
    return Finding(
        f"{name} has {has}, but the cluster must notice its death within {longest // 1000} s.",
        f"give {name} an `op monitor` with an `interval` of at most {longest // 1000} s",
    )


def explain_start_at_boot(unit: str, pattern: str, node: Node, _: object) -> Finding:
    """Name what starts a unit at boot. `pattern` matches the commands that would."""
    starter = search_boot_scripts(node, pattern)[0]

    def blame(name: str) -> str:
        return f"On {node.name}, {name} starts {unit} at boot, but only the cluster may start it."

    if starter != f"{unit}.service":
        return Finding(blame(starter))
    wanting = node.run("systemctl show -P WantedBy -P RequiredBy -P BoundBy %s", unit).stdout
    if services := sorted({name for name in wanting.split() if name.endswith(".service")}):
        hint = f"remove the dependency of {services[0]} on {unit}, then `systemctl daemon-reload`"
        return Finding(blame(services[0]), hint)
    return Finding(
        blame("systemd"),
        f"disable the unit {unit} on every node, without stopping it",
        f"`systemctl disable {unit}`",
    )


# -- HAProxy ---------------------------------------------------------------------------------------


def _read_web_proxy(node: Node) -> str:
    """Return the lines of a node's HAProxy files that apply to port 80."""
    return _haproxy.extract_lines_for_port(next_start.read_haproxy_files(node), 80)


def _find_own_node(lab: Lab, place: str) -> Node | None:
    """Return the node of a drill's place; None for the virtual IP, which moves."""
    for node in lab:
        if place in (node.name, next_start.PLACE_OF_COPY.format(node.name)):
            return node
    return None


def _find_node_at(lab: Lab, place: str) -> Node:
    """Return the node whose HAProxy answers at a place of a drill."""
    return _find_own_node(lab, place) or lab.node(lab.holder() or 1)


def explain_invalid_file(node: Node, _: object) -> Finding:
    """Explain why HAProxy would not start with a node's file."""
    answer = next_start.validate_haproxy(node)
    if answer.status == 2:  # valid, but without a listener
        valid_nodes = [member.name for member in node.lab if next_start.validate_haproxy(member).ok]
        hint = (
            f"the file on {valid_nodes[0]} is valid, so copy it to every node"
            if valid_nodes
            else ""
        )
        sentence = f"On {node.name}, {FILE} has no `bind` line, so HAProxy would listen at no port."
        return Finding(sentence, hint, command=f"cat {FILE}")
    alerts = re.findall(r"\[ALERT\][^:]*: (?:config : )?(.*)", answer.stderr + answer.stdout)
    if alerts:
        return Finding(f"On {node.name}, HAProxy rejects {FILE}: `{alerts[0]}`.", RELOAD)
    return Finding(f"On {node.name}, HAProxy rejects {FILE}, so it would not start.")


def find_balance_flaw(text: str, idle: dict[str, str]) -> str:
    """Say what in a file keeps requests from the `idle` nodes (name -> address), if anything."""
    for name, address in idle.items():
        if not _find_lines(text, rf"server \S+ ({name}|{re.escape(address)})"):
            return f"has no `server` line with the address of {name}, {address}"
    if rule := _find_lines(text, "balance (source|first|uri|hash|hdr)|stick on"):
        return f"has `{rule[-1]}`, which does not take the servers in turn as `roundrobin` does"
    return ""


def explain_unbalanced(lab: Lab, idle_by_place: dict[str, IdleBackEnds]) -> Finding | None:
    """Explain the first HAProxy that leaves nodes out.

    A fault of the back end itself stays unnamed, because the chapter's diagnosis asks for it.
    """
    first = next(iter(idle_by_place.values()))
    node = _find_node_at(lab, first.place)
    idle = {name: str(lab.node(name).address) for name in first.nodes}
    sentence = f"Through the HAProxy of {node.name}, clients get no page from {listed(idle)}."
    if not lab.holder() and not _find_own_node(lab, first.place):
        return None  # no node holds the virtual IP, so no HAProxy is to blame
    if flaw := find_balance_flaw(_read_web_proxy(node), idle):
        return Finding(add_cause(sentence, f"its {FILE} {flaw}"), RELOAD, command=f"cat {FILE}")
    if len(idle) < len(lab.nodes):
        return Finding(sentence, "its file names these servers, so find out why it avoids them")
    return Finding(sentence, command="journalctl --unit haproxy")


def find_health_flaw(text: str) -> Flaw | None:
    """Return what in a file lets a back end with a broken page keep its requests."""
    by_default = any("check" in line.split() for line in _find_lines(text, "default-server"))
    for line in _find_lines(text, "server"):
        if "no-check" in line.split() or not (by_default or "check" in line.split()):
            return Flaw(f"has `{line}`", "HAProxy never tests that server: it needs `check`")
    if not _find_lines(text, "option httpchk"):
        effect = "the health check only connects, and requests no page"
        return Flaw("lacks `option httpchk`", effect)
    return None


def find_restart_flaw(text: str) -> Flaw | None:
    """Return what in a file keeps HAProxy from sending a failed request to another server."""
    retries = _find_lines(text, "retries")
    if retries and retries[-1] == "retries 0":
        return Flaw("has `retries 0`", "HAProxy gives up at the first failure: allow some retries")
    return None


def find_crash_flaw(text: str) -> Flaw | None:
    """Return what in a file keeps HAProxy from repeating a request that it has sent."""
    if not _find_lines(text, "retry-on"):
        return Flaw("lacks `retry-on`", "HAProxy repeats no request that it has already sent")
    return find_restart_flaw(text)


def explain_failed_drill(
    lab: Lab,
    failures: dict[str, str],
    symptom: str,
    find_flaw: Callable[[str], Flaw | None],
    unloaded: str,
) -> Finding:
    """Name the HAProxies that have failed a drill, and the cause if we find one.

    `failures` has place -> what went wrong. `find_flaw` searches a file for the cause, and
    `unloaded` is from `proxies.find_unloaded_file`.
    """
    names = sorted({_find_node_at(lab, place).name for place in failures})
    whose = "every node" if len(names) == len(lab.nodes) else listed(names)
    copies = {next_start.PLACE_OF_COPY.format(node.name) for node in lab}
    when = " after its next start" if copies.issuperset(failures) else ""
    sentence = f"With the HAProxy of {whose}{when}, {symptom}."
    if unloaded:
        more = "`systemctl reload haproxy` on that node"
        return Finding(add_cause(sentence, unloaded), "reload HAProxy there", more)
    if flaw := find_flaw(_read_web_proxy(lab.node(names[0]))):
        return Finding(
            add_cause(sentence, f"{FILE} on {names[0]} {flaw.cause}"),
            f"as a result, {flaw.effect}; {RELOAD}",
            command=f"cat {FILE}",
        )
    return Finding(sentence, command=f"cat {FILE}")


# -- the addresses ---------------------------------------------------------------------------------


def _read_keepalived_file(node: Node) -> str:
    """Return keepalived's file without comments, and with a line break in place of each brace."""
    return re.sub(r"[#!].*|[{}]", "\n", node.run("cat %s", KEEPALIVED).stdout)


def explain_several_holders(side: Lab) -> Finding | None:
    """Explain why several nodes hold keepalived's address. `side` is the lab with that address."""
    names, option = holder_names(side), "virtual_router_id"
    if len(names) < 2:
        return None
    sentence = f"{listed(names)} hold {side.virtual_ip} at the same time."
    router_ids = {
        name: _quote_lines(_find_lines(_read_keepalived_file(side.node(name)), option))
        for name in names
    }
    if len(set(router_ids.values())) == 1:
        return Finding(sentence)
    each = listed(f"{name} has {line}" for name, line in router_ids.items())
    hint = f"give all nodes the same `{option}`; {RESTART}"
    return Finding(add_cause(sentence, each), hint, command=f"grep {option} {KEEPALIVED}")


def explain_left_behind(side: Lab, mover: str, finding: str, node_name: str) -> Finding:
    """Explain an address that did not follow HAProxy.

    `mover` is "pacemaker" or "keepalived", and `side` the lab with its address. `finding` and
    `node_name` are the fields of a `proxies.LeftBehind`.
    """
    node = side.node(node_name or side.holder() or 1)
    sentence = f"The address {side.virtual_ip} did not follow HAProxy: {finding}."
    if mover == "pacemaker":
        cause = clone_findings.find_colocation_flaw(pacemaker.cib(node), "ClusterIP", "ProxyClone")
        return cause.explain(sentence) if cause else Finding(sentence)
    text, file = _read_keepalived_file(node), f"on {node.name}, {KEEPALIVED}"
    if not _find_lines(text, "vrrp_script|vrrp_track_process"):
        return Finding(sentence)
    if _find_lines(text, "track_script|track_process"):
        hint = (
            f"{file} has {_quote_lines(_find_lines(text, 'script|process|interface'))}: the test "
            "must succeed while `haproxy` runs, and fail when it has stopped"
        )
    else:
        sentence = f"On {node.name}, keepalived's instance does not use your test. {sentence}"
        hint = f"name that test in `track_script`, in {KEEPALIVED}"
    return Finding(sentence, f"{hint}; {RESTART}", command=f"cat {KEEPALIVED}")


def explain_ignored_death(cib: Element) -> Finding:
    """Explain why the scheduler would start nothing after a failed monitor of Proxy."""
    sentence = "If HAProxy died, the cluster would neither start it again nor move the virtual IP."
    for where, path in (
        ("Proxy", ".//primitive[@id='Proxy']"),
        ("`op_defaults`", ".//op_defaults"),
    ):
        values = [op.get("on-fail") for op in cib.findall(f"{path}//op[@name='monitor'][@on-fail]")]
        values += [pair.get("value") for pair in cib.findall(f"{path}//nvpair[@name='on-fail']")]
        if values := [value for value in values if value != "restart"]:
            return Finding(
                add_cause(sentence, f"the monitor has `on-fail={values[0]}`"),
                f"remove that option from {where}",
                command="crm configure show | grep on-fail",
            )
    return Finding(sentence)
