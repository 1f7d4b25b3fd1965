"""What the checks of chapter 11 say after a failure. All their commands only read."""

import re
from collections.abc import Callable

from halab.cluster import _haproxy, _httpd, pacemaker
from halab.cluster.pacemaker import Element
from halab.grading._finding import because
from halab.grading.expect import Finding, holder_names, listed
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import _clones
from . import next_start

FILE = "/etc/haproxy/haproxy.cfg"
KEEPALIVED = "/etc/keepalived/keepalived.conf"
LISTEN = "grep -Ri '^ *Listen' /etc/apache2"
RELOAD = "correct the file on each node that has this mistake, and reload HAProxy there"
SCORES = "`crm_simulate -sL` shows the scores that keep ClusterIP from moving"
RESTART = "restart keepalived after the change"


def _lines(text: str, pattern: str) -> list[str]:
    """The lines of a configuration that begin with a pattern, without their comments."""
    lines = [" ".join(line.partition("#")[0].split()) for line in text.splitlines()]
    return [line for line in lines if re.match(rf"({pattern})(?![\w-])", line)]


def _quoted(lines: list[str]) -> str:
    return listed(f"`{line}`" for line in lines) if lines else "no such line"


def _logged(node: Node, unit: str, pattern: str) -> str:
    """A clause with the last message of a unit that matches; empty if there is none."""
    command = "journalctl --quiet --output=cat --since=-5min --unit %s | grep -iE %s | tail -n 1"
    line = node.run(command, unit, pattern).stdout.strip()
    return f"; {unit} on {node.name} has logged `{line[:200]}`" if line else ""


# -- the clones ------------------------------------------------------------------------------------


def not_everywhere(lab: Lab, name: str) -> Finding | None:
    """Why the cluster does not run Web or Proxy on every node."""
    return _clones.why_absent(lab, name, _apache_advice if name == "Web" else _haproxy_advice)


def _apache_advice(node: Node) -> str:
    listen = [one.text for one in _httpd.directives(node, "Listen")]
    if listen and not any(line.split()[1].endswith("8080") for line in listen):
        return f"set `Listen` to 8080 in /etc/apache2/ports.conf; {node.name} has {_quoted(listen)}"
    pairs = pacemaker.cib(node).findall(".//primitive[@id='Web']/instance_attributes/nvpair")
    params = {pair.get("name", ""): pair.get("value", "") for pair in pairs}
    if (url := params.get("statusurl")) and ":8080" not in url:
        return f"Web's `statusurl` is {url}, but Apache listens at port 8080: put that port into it"
    if not url and "status page" in _clones.exit_reason(pacemaker.cib(node), "Web", node.name):
        return "Web has no `statusurl`, and `crm ra info apache` says what the agent asks then"
    return f"`apache2ctl configtest` on {node.name} tests its files"


def _haproxy_advice(node: Node) -> str:
    logged = _logged(node, "haproxy", "cannot bind|parsing")
    return f"read `journalctl --unit haproxy` on {node.name}{logged}"


def rare_monitor(name: str, intervals: list[int], longest: int) -> Finding:
    """A resource without a monitor that runs at least every `longest` ms."""
    has = f"a monitor only every {intervals[0] / 1000:g} s" if intervals else "no active monitor"
    return Finding(
        f"{name} has {has}, but the cluster must notice its death within {longest // 1000} s.",
        f"give {name} an `op monitor` with an `interval` of at most {longest // 1000} s",
    )


def started_at_boot(unit: str, node: Node, found: list[str]) -> Finding:
    """Something besides the cluster starts a unit."""
    starter = found[0].removesuffix(" starts it at boot")
    sentence = f"On {node.name}, {{}} starts {unit} at boot, but only the cluster may start it."
    if starter != f"{unit}.service":
        show = "cat" if starter.startswith("/") else "systemctl cat"
        hint = f"remove that start from {starter}"
        return Finding(sentence.format(starter), hint, command=f"{show} {starter}")
    wanting = node.run("systemctl show -P WantedBy -P RequiredBy -P BoundBy %s", unit).stdout
    if services := sorted({one for one in wanting.split() if one.endswith(".service")}):
        hint = f"remove the dependency of {services[0]} on {unit}, then `systemctl daemon-reload`"
        return Finding(sentence.format(services[0]), hint)
    return Finding(
        sentence.format("systemd"),
        f"disable the unit {unit} on every node, without stopping it",
        f"`systemctl disable {unit}`",
    )


def no_page(node: Node, seen: str) -> Finding:
    """A back end without its page. A refusal may be the diagnosis, so it gets no cause."""
    command = f"curl --include http://{node.address}:8080/"
    if seen == "no answer":
        sentence = f"Apache on {node.name} does not answer at {node.address}:8080."
        return Finding(sentence, _apache_advice(node), command=command)
    return Finding(
        f"Apache on {node.name} answers at port 8080, but not with that node's page.",
        "request the page yourself, and then read Apache's logs on that node",
        command=command,
    )


def apache_later(node: Node, problem: str) -> Finding:
    """Apache's files are wrong, although the running Apache is right."""
    what, _, error = problem.removeprefix("it ").partition(": ")
    sentence = f"Apache on {node.name} works now, but with its changed files it {what}."
    if error:
        return Finding(sentence, f"correct what Apache reports: {error}", "", "apache2ctl -t")
    if "listen" in what:
        hint = "leave only one `Listen` line in /etc/apache2 on that node, with port 8080"
        return Finding(sentence, hint, command=LISTEN)
    return Finding(sentence, "compare the site in /etc/apache2/sites-enabled with another node's")


# -- HAProxy ---------------------------------------------------------------------------------------


def _haproxy_text(node: Node) -> str:
    return _haproxy.for_port(next_start._for_unit(node, "haproxy", next_start.TEXT).stdout, 80)


def _node_at(lab: Lab, place: str) -> Node:
    """The node whose HAProxy answers at a place of a drill."""
    named = [node for node in lab if node.name in place.split()]
    return named[0] if named else lab.node(lab.holder() or 1)


def invalid(node: Node, verdict: str) -> Finding:
    """Why HAProxy would not start with a node's file."""
    if verdict != "not valid":
        hint = "write a `frontend` with `bind` and a `backend`, then copy the file to every node"
        if right := [one.name for one in node.lab if next_start.haproxy_test(one).ok]:
            hint = f"the file on {right[0]} is valid, so copy it to every node"
        sentence = f"On {node.name}, {FILE} has no `bind` line, so HAProxy would listen at no port."
        return Finding(sentence, hint, command=f"cat {FILE}")
    answer = next_start.haproxy_test(node)
    alerts = re.findall(r"\[ALERT\][^:]*: (?:config : )?(.*)", answer.stderr + answer.stdout)
    hint = f"correct what it reports: `{alerts[0]}`" if alerts else ""
    return Finding(f"On {node.name}, HAProxy rejects {FILE}, so it would not start.", hint)


def balance_flaw(text: str, idle: dict[str, str]) -> str:
    """What in a file keeps requests from these nodes (name -> address); empty if nothing does."""
    binds, servers = _lines(text, "bind"), _lines(text, "server")
    if binds and not any(re.search(r":80\b", line) for line in binds):
        return f"has {_quoted(binds)}, but clients connect to port 80"
    for name, address in idle.items():
        target = rf"server \S+ ({name}|{re.escape(address)})\b"
        own = [line for line in servers if re.match(target, line)]
        if not own:
            return f"has no `server` line with the address of {name}, {address}"
        if not any(":8080" in line for line in own):
            return f"has `{own[0]}`, but Apache listens at port 8080"
        if word := re.search(r" (backup|disabled|weight 0)\b", own[0]):
            return f"marks the server of {name} with `{word[1]}`, so it gets no requests"
    if rule := _lines(text, "balance (source|first|uri|hash|hdr)|stick on"):
        return f"has `{rule[-1]}`, which does not take the servers in turn as `roundrobin` does"
    return ""


def unbalanced(lab: Lab, found: dict[str, str]) -> Finding:
    """An HAProxy that leaves nodes out. A back end's own fault is the diagnosis: it stays open."""
    place, lacks = next(iter(found.items()))
    node = _node_at(lab, place)
    idle = {one.name: str(one.address) for one in lab if one.name in lacks}
    text = _haproxy_text(node)
    sentence = f"Through the HAProxy of {node.name}, clients get no page from {listed(idle)}."
    if "virtual" in place and not lab.holder():
        sentence = f"No single node holds the virtual IP, {lab.virtual_ip}."
        hint = "look at the failures of ClusterIP, and at the constraints that name it"
        return Finding(sentence, hint, command="crm_mon -1 --inactive")
    if flaw := balance_flaw(text, idle):
        return Finding(sentence, f"its {FILE} {flaw}; {RELOAD}", command=f"cat {FILE}")
    copy_fails = any(one.startswith(f"at {node.name} after") for one in found)
    if not copy_fails and next_start.changed(node, "haproxy"):
        return Finding(sentence, "its file has changed since HAProxy read it: reload HAProxy there")
    if len(idle) < len(lab.nodes):
        return Finding(sentence, "its file names these servers, so find out why it avoids them")
    lines = _quoted(_lines(text, "bind|option httpchk|http-check|default_backend"))
    hint = f"it must listen at the virtual IP, and test a page that exists; its file has {lines}"
    hint += _logged(node, "haproxy", "is DOWN")
    return Finding(sentence, hint, command="journalctl --unit haproxy")


def health_flaw(text: str) -> str:
    """What in a file lets a back end with a broken page keep its requests."""
    by_default = any("check" in line.split() for line in _lines(text, "default-server"))
    for line in _lines(text, "server"):
        if "no-check" in line.split() or not (by_default or "check" in line.split()):
            return f"has `{line}`, so HAProxy never tests that server: it needs `check`"
    if not _lines(text, "option httpchk"):
        return "lacks `option httpchk`, so the health check only connects, and requests no page"
    lines = _lines(text, "option httpchk|http-check|default-server|server .* (inter|fall)")
    return (
        f"has {_quoted(lines)}, but the health check must `GET` the real page, `/`, and `inter` "
        "times `fall` must stay below 10 s"
    )


def restart_flaw(text: str) -> str:
    """What in a file keeps HAProxy from sending a failed request to another server."""
    if _lines(text, "retries")[-1:] == ["retries 0"]:
        return "has `retries 0`, so HAProxy gives up at the first failure: allow some retries"
    if not _lines(text, "option redispatch"):
        return "lacks `option redispatch`, so HAProxy tries the same dead server again"
    kinds = _lines(text, "retry-on")[-1:]
    if kinds and not re.search("conn-failure|all-retryable-errors", kinds[0]):
        return f"has `{kinds[0]}`, which leaves out a refused connection, `conn-failure`"
    lines = _lines(text, "retries|(no )?option redispatch|retry-on|timeout connect")
    return f"has {_quoted(lines)}, but a retry must reach another server within 2 s"


def crash_flaw(text: str) -> str:
    """What in a file keeps HAProxy from repeating a request that it has sent."""
    if _lines(text, "mode")[-1:] != ["mode http"]:
        return "does not use `mode http`, the only mode in which HAProxy can repeat a request"
    kinds = _lines(text, "retry-on")[-1:]
    if not kinds:
        return "lacks `retry-on`, so HAProxy repeats no request that it has already sent"
    if not re.search("empty-response|all-retryable-errors", kinds[0]):
        return f"has `{kinds[0]}`, which leaves out a missing answer, `empty-response`"
    return restart_flaw(text)


def failed_drill(
    lab: Lab, found: dict[str, str], symptom: str, flaw_of: Callable[[str], str], unloaded: str
) -> Finding:
    """The HAProxies that fail a drill, and why. `unloaded` is the hint of `proxies.unloaded`."""
    names = sorted({_node_at(lab, place).name for place in found})
    whose = "every node" if len(names) == len(lab.nodes) else listed(names)
    when = " after its next start" if all("next start" in place for place in found) else ""
    sentence = f"With the HAProxy of {whose}{when}, {symptom}."
    cause, _, reload = unloaded.partition("\n")
    if reload:
        return Finding(because(sentence, cause), "reload HAProxy there", reload)
    flaw = flaw_of(_haproxy_text(lab.node(names[0])))
    return _with_flaw(sentence, f"{FILE} on {names[0]}", flaw, RELOAD, f"cat {FILE}")


def _with_flaw(symptom: str, file: str, flaw: str, remedy: str, command: str) -> Finding:
    """Open with a flaw that explains the symptom. Any other flaw is only a lead."""
    cause, explains, effect = flaw.partition(", so ")
    if explains:
        return Finding(
            because(symptom, f"{file} {cause}"), f"as a result, {effect}; {remedy}", command=command
        )
    return Finding(symptom, f"{file} {flaw}; {remedy}", command=command)


# -- the addresses ---------------------------------------------------------------------------------


def keepalived_down(node: Node, problem: str) -> Finding:
    """Keepalived does not run, now or after a boot."""
    sentence = f"On {node.name}, keepalived runs now, but would not after a boot: {problem}."
    if problem.startswith(("it is enabled", "nothing starts")):
        hint = "enable its unit permanently on every node"
        more = "`systemctl enable keepalived`, without `--runtime`"
        return Finding(sentence, hint, more, "systemctl is-enabled keepalived")
    if not problem.startswith("it is "):
        return Finding(sentence, "undo that change to systemd", command="systemctl cat keepalived")
    sentence = f"On {node.name}, keepalived does not run: {problem}."
    if not node.run("test -s %s", KEEPALIVED).ok:
        return Finding(sentence, f"{KEEPALIVED} is missing or empty: write it, and start the unit")
    more = "if it ends again, its journal says why"
    return Finding(sentence, f"start its unit on every node{_complaint(node)}", more)


def _complaint(node: Node) -> str:
    pattern = "Line [0-9]+|disabling|not found|invalid|doesn't exist"
    return _logged(node, "keepalived", pattern)


def _keepalived_text(node: Node) -> str:
    """Keepalived's file without comments, with each brace as the end of a line."""
    return re.sub(r"[#!].*|[{}]", "\n", node.run("cat %s", KEEPALIVED).stdout)


def _not_taken(node: Node, address: object) -> str:
    """Advice for a keepalived that does not take the address, although HAProxy runs."""
    text = _keepalived_text(node)
    if str(address) not in text:
        return f"on {node.name}, add {address} to `virtual_ipaddress` in {KEEPALIVED}; {RESTART}"
    return (
        f"on {node.name}, {KEEPALIVED} has {_quoted(_lines(text, 'script|process|interface'))}: "
        f"the test must succeed while `haproxy` runs, and the interface must exist; {RESTART}"
        f"{_complaint(node)}"
    )


def _binds(node: Node) -> str:
    binds = _quoted(_lines(_haproxy_text(node), "bind"))
    return f"HAProxy must listen at that address, too; on {node.name}, {FILE} has {binds}"


def unserved(side: Lab) -> Finding:
    """Why keepalived's address does not have one holder that serves a page."""
    names, address = holder_names(side), side.virtual_ip
    if not names:
        sentence = f"Keepalived runs on every node, but none of them holds {address}."
        hint = _not_taken(side.nodes[0], address)
        return Finding(sentence, hint, command="journalctl --unit keepalived")
    if len(names) == 1:
        sentence = f"{names[0]} holds {address}, but a client gets no page there."
        return Finding(sentence, _binds(side.node(names[0])), command=f"curl http://{address}/")
    sentence = f"{listed(names)} hold {address} at the same time."
    for option in ("virtual_router_id", "advert_int", "interface", "auth_type"):
        has = {name: _quoted(_lines(_keepalived_text(side.node(name)), option)) for name in names}
        if len(set(has.values())) > 1:
            each = listed(f"{name} has {line}" for name, line in has.items())
            hint = f"give all nodes the same `{option}`: {each}; {RESTART}"
            return Finding(sentence, hint, command=f"grep {option} {KEEPALIVED}")
    hint = "`tcpdump -n vrrp` on each shows whether it gets the packets of the others"
    return Finding(sentence, hint + _complaint(side.node(names[0])))


def colocation_advice(cib: Element) -> str:
    """What the colocations lack for the virtual IP to follow HAProxy."""
    return _clones.colocation_flaw(cib, "ClusterIP", "ProxyClone") or SCORES


def tracking_flaw(text: str) -> str:
    """What in keepalived's file lets it keep the address without HAProxy."""
    if not _lines(text, "vrrp_script|vrrp_track_process"):
        return "has no test for HAProxy: define a `vrrp_script`, and name it in `track_script`"
    if not _lines(text, "track_script|track_process"):
        return "defines a test, but the instance does not use it: name it in `track_script`"
    if _lines(text, r"(\S+ )?weight -?[1-9]\d*"):
        lines = _quoted(_lines(text, r"(\S+ )?weight|priority|nopreempt"))
        return f"has {lines}, so a failed test only changes the priority: remove `weight`"
    lines = _quoted(_lines(text, "vrrp_script|script|process|interval|fall"))
    return f"has {lines}, but the tracked test must fail within 20 s when `haproxy` has stopped"


def left_behind(side: Lab, mover: str, finding: str) -> Finding:
    """An address that did not follow HAProxy. `finding` is from `proxies.wandering_proxy`."""
    node, address = _node_at(side, finding.partition(";")[0]), side.virtual_ip
    if finding.startswith("the cluster did not"):
        return Finding(
            f"The check banned HAProxy from the other nodes, but {finding}.",
            "look for a failure of Proxy, or a constraint that makes ProxyClone follow a resource",
            command="crm_mon -1 --inactive; crm configure show",
        )
    if "took it" in finding:
        sentence = f"{node.name} took {address}, but a client got no page there."
        return Finding(sentence, _binds(node), command=f"grep bind {FILE}")
    holders = finding.partition(": ")[2].replace("none", "no node")
    if stayed := finding.startswith("it stayed"):
        sentence = f"The address {address} stayed on {node.name} after HAProxy had stopped there."
    elif holders:
        sentence = f"While HAProxy ran only on {node.name}, {holders} held {address}."
    else:
        sentence = f"No node holds {address}."
    if mover == "pacemaker":
        return Finding(sentence, colocation_advice(pacemaker.cib(node)))
    if stayed:
        flaw = tracking_flaw(_keepalived_text(node))
        remedy = f"{RESTART}{_complaint(node)}"
        return _with_flaw(sentence, f"{KEEPALIVED} there", flaw, remedy, f"cat {KEEPALIVED}")
    return Finding(sentence, "" if "," in holders else _not_taken(node, address))


def death_ignored(cib: Element) -> Finding:
    """The scheduler would start nothing after a failed monitor of Proxy."""
    sentence = "If HAProxy died, the cluster would neither start it again nor move the virtual IP."
    for where, path in (
        ("Proxy", ".//primitive[@id='Proxy']"),
        ("`op_defaults`", ".//op_defaults"),
    ):
        values = [op.get("on-fail") for op in cib.findall(f"{path}//op[@name='monitor'][@on-fail]")]
        values += [one.get("value") for one in cib.findall(f"{path}//nvpair[@name='on-fail']")]
        if values := [one for one in values if one != "restart"]:
            hint = f"the monitor has `on-fail={values[0]}`: remove that option from {where}"
            return Finding(sentence, hint, command="crm configure show | grep on-fail")
    return Finding(sentence, "look at the monitor and the meta attributes of Proxy and its clone")
