"""What the checks of several chapters ask a node."""

import json
import re
from collections.abc import Mapping
from difflib import get_close_matches
from functools import cache
from pathlib import Path

from halab.cluster import effective, pacemaker, trial_start
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError, with_closest
from halab.grading.expect import Finding, describe, require_on_every_node
from halab.grading.finding import because
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import definition_findings
from .problem import Problem

#: The program that a node runs to find what it does at boot.
AT_BOOT = Path(__file__).with_name("at_boot.py").read_bytes()
#: What starts Apache, in a unit or in a script. `configtest` and `-t` only read its configuration.
STARTS_APACHE = (
    r"^ExecStart\w*=\S*/(apache2|apache2?ctl|httpd)\b(?!\s+(configtest|-[tSvVlLM]))"
    r"|\b(apache2|apache2?ctl|httpd)\b.*\b(re)?start\b"
    r"|\b(re)?start\b.*\bapache2\b"
)
#: A command that starts one of these units, and one that starts corosync and pacemaker.
STARTS_UNITS = (
    r"\b(systemctl|service|invoke-rc\.d)\b(?=.*\s(re)?start\b).*\b(%s)(\.service)?(?![\w.-])"
)
STARTS_CLUSTER = STARTS_UNITS % "corosync|pacemaker" + r"|\b(crm|pcs)\b.*\bcluster +start\b"
#: The properties that name the units which start a unit (systemd.unit(5)).
STARTED_BY = "WantedBy,RequiredBy,BoundBy,UpheldBy,OnSuccessOf,TriggeredBy"
#: A timer that ends less than six minutes after the boot, as systemctl shows it.
SOON = r"On(Boot|Startup|Active)USec=([1-5]min )?([\d.]+m?s? )*;"
#: Prints the properties of a unit; after an empty line, the boot's target and what starts the unit.
BOOT = """systemctl show -p LoadState,Requires,Requisite,BindsTo,RuntimeMaxUSec,ConflictedBy %s
echo; systemctl get-default; systemctl list-dependencies --reverse --plain --all %s"""
EDIT_THE_UNIT = (
    "remove that setting from the unit or its drop-in file, then run `systemctl daemon-reload`"
)
#: How a node joins after its start (pacemaker's file of defaults): `standby`, for example.
START_STATE = "PCMK_node_start_state"
#: Succeeds for a unit that runs as its package has it, and whose defaults name no start state.
#: A trial start could show nothing else, and costs half a second.
AS_PACKAGED = f"""unit=%s; package=${{unit%%.service}}; cd /
eval "$(systemctl show -p ActiveState,NeedDaemonReload,FragmentPath $unit)"
test "$ActiveState $NeedDaemonReload" = "active no" &&
test -z "$(systemctl show -P DropInPaths $unit)" &&
grep -F " ${{FragmentPath#/}}" /var/lib/dpkg/info/$package.md5sums | md5sum --check --status &&
! systemctl show-environment |
    grep -qs '^[^#]*{START_STATE}' - /etc/default/$package /etc/default/sbd"""
#: A monitor must run at least so often, and end or fail so soon: five minutes and one hour, in ms.
RAREST, SLOWEST = 300_000, 3_600_000


def service_state(node: Node, unit: str) -> str:
    """What `systemctl is-active` prints for a unit: active, inactive, failed, …"""
    return node.run("systemctl is-active %s", unit).stdout.strip()


def boot_problem(node: Node, unit: str) -> str:
    """What keeps systemd from starting a unit at the next boot; empty if nothing does."""
    shown, _, rest = node.run(BOOT, unit, unit).stdout.partition("\n\n")
    known = dict(line.partition("=")[::2] for line in shown.splitlines())
    target, *starters = rest.split()
    name = unit.removesuffix(".service")

    def not_running(seen: str, hint: str, command: str = f"systemctl cat {name}") -> Problem:
        sentence = f"On {node.name}, {name} would not be running after the next boot: {seen}."
        return Problem(seen, hint, command=command, sentence=sentence)

    def masked(seen: str, which: str) -> Problem:
        hint = f"run `systemctl unmask {which}` there"
        return not_running(seen, hint, f"systemctl is-enabled {which}")

    if known["LoadState"] == "masked":
        return masked(f"{unit} is masked", unit)
    if target not in starters and not _starts_indirectly(node, unit, target):
        return Problem(
            f"nothing starts {unit}",
            "enable the service with `systemctl`",
            f"`systemctl enable {name}` on {node.name}",
            sentence=f"On {node.name}, {name} is not enabled, so the next boot would not start it.",
        )
    needed = f"{known['Requires']} {known['Requisite']} {known['BindsTo']}".split()
    for other, state in _load_states(node, needed).items():
        seen = f"{unit} requires {other}, which is {state.replace('not-found', 'not installed')}"
        if state == "masked":
            return masked(seen, other)
        if state != "loaded":
            return not_running(seen, EDIT_THE_UNIT)
    if known["RuntimeMaxUSec"] != "infinity":
        seen = f"systemd ends {unit} after {known['RuntimeMaxUSec']}"
        sentence = because(f"On {node.name}, {seen}", "the unit has `RuntimeMaxSec`")
        return Problem(seen, EDIT_THE_UNIT, command=f"systemctl cat {name}", sentence=sentence)
    rivals = set(known["ConflictedBy"].split()) - {"shutdown.target"}
    if rivals:
        at_boot = node.run("systemctl list-dependencies --plain --all %s", target).stdout.split()
        for rival in sorted(rivals.intersection(at_boot)):
            seen = f"{rival} starts too, and conflicts with {unit}"
            return not_running(seen, f"disable {rival} there", f"systemctl cat {rival}")
    if node.run(AS_PACKAGED, unit).ok:
        return ""
    try:
        environment = trial_start.prepare(node, unit)
    except StudentError as error:
        return not_running(describe(error.seen).rstrip("."), EDIT_THE_UNIT)
    state = environment.get(START_STATE, "online")
    return "" if state in ("default", "online") else _starts_aside(node, name, state)


def _starts_aside(node: Node, name: str, state: str) -> Problem:
    seen = f"{START_STATE}={state}"
    return Problem(
        seen,
        f"remove that setting from /etc/default/{name}, or from the unit",
        command=f"grep -rs {START_STATE} /etc/default /etc/systemd/system",
        sentence=f"On {node.name}, `{seen}` keeps the node from running resources after its next "
        "boot.",
    )


def units_that_start(node: Node, unit: str, *, besides: str = "") -> set[str]:
    """Every unit whose own start leads to the start of this one, directly or not.

    A socket waits for a client, and a timer counts only if it waits a few minutes at most.
    """

    def acts_at_once(name: str) -> bool:
        if name.endswith(".timer"):
            times = node.run("systemctl show -P TimersMonotonic %s", name).stdout
            return bool(re.search(SOON, times))
        return name != besides and not name.endswith(".socket")

    found: set[str] = set()
    new = {unit}
    while new:
        found |= new
        show = f"systemctl show -P {STARTED_BY} --" + " %s" * len(new)
        starters = set(node.run(show, *sorted(new)).stdout.split())
        new = {name for name in starters - found if acts_at_once(name)}
    return found - {unit}


def _starts_indirectly(node: Node, unit: str, target: str) -> bool:
    """Whether a boot starts the unit through a timer, after another unit, or from a script."""
    units = {unit, *units_that_start(node, unit)}
    names = "|".join(re.escape(name.removesuffix(".service")) for name in sorted(units))
    command = STARTS_UNITS % names
    if "pacemaker.service" in units:
        command += r"|\bcluster +start\b"

    def at_once(name: str) -> bool:
        """`starts_at_boot` also names what cron or a timer starts next week."""
        if name.endswith(".service"):
            return target in units_that_start(node, name)
        return "cron" not in name or name in starts_at_boot(node, f"^@reboot .*({command})")

    return target in units or any(map(at_once, starts_at_boot(node, command)))


def _load_states(node: Node, units: list[str]) -> dict[str, str]:
    """Unit -> its `LoadState`, which is `loaded` if systemd can start it."""
    show = "systemctl show -P LoadState --" + " %s" * len(units)
    return dict(zip(units, node.run(show, *units).stdout.split(), strict=True))


def only_root_reads(node: Node, path: str) -> bool | str:
    """True if only root can read a file; otherwise its mode and its owner."""
    mode = node.run("stat -L -c '%%a %%U' %s", path).stdout.strip()
    if mode in ("400 root", "600 root"):
        return True
    return mode or "no such file"


@cache
def _texts_at_boot(node: Node) -> dict[str, str]:
    """Name -> text of everything that the node starts at boot (`at_boot.py`)."""
    # It asks systemd many times, and a busy one may still reload after a `systemctl enable`.
    return json.loads(node.check_output("python3 -", input=AT_BOOT, timeout=180))


def starts_at_boot(node: Node, *patterns: str) -> list[str]:
    """The names of what starts at boot and matches all these patterns."""
    found = []
    for name, text in _texts_at_boot(node).items():
        if all(re.search(pattern, text, re.MULTILINE) for pattern in patterns):
            found.append(name)
    return found


def require_managed(
    lab: Lab, resource: str, want: Mapping[str, object], *, validate: bool = False, define: str = ""
) -> None:
    """Every node runs a resource with this agent and these parameters, monitors and manages it.

    With `validate`, the agent must accept the parameters on every node. `define` is the command
    that replaces the resource by the right one.
    """

    def found(node: Node) -> dict[str, object] | str:
        resources = effective.resources(node, pacemaker.cib(node), node.name)
        known = resources.get(resource)
        if known is None:
            return f"no resource {with_closest(resource, resources)}"
        if f"{resource}:0" in pacemaker.status(node).resources:
            return "a unique clone"
        refusal = _refusal(node, known) if validate and known.agent == want["agent"] else ""
        return {
            "agent": f"{known.agent} ({refusal})" if refusal else known.agent,
            **{name: known.params.get(name) for name in want if name != "agent"},
            "watched": watched(known),
            "managed": resource not in pacemaker.status(node).unmanaged,
        }

    def explain(node: Node, seen: dict[str, object] | str) -> Finding:
        cib = pacemaker.cib(node)
        known = effective.resources(node, cib, node.name)
        if isinstance(seen, str) or resource not in known:
            return definition_findings.missing(resource, want["agent"], known, define)
        own = known[resource]
        for name, value in {**seen, "agent": own.agent}.items():
            if name not in ("watched", "managed") and value != want[name]:
                return explain_value(node, cib, own, name, value)
        if seen["agent"] != own.agent:
            return definition_findings.refused(node, resource, own, _refusal(node, own))
        if isinstance(problem := seen["watched"], Problem):
            return Finding(
                f"{resource} has {problem}, so the cluster would not soon notice a failure.",
                problem.finding.hint,
                f"`crm configure edit {resource}` opens the definition",
            )
        return definition_findings.unmanaged(node, resource)

    def explain_value(
        node: Node, cib: Element, definition: effective.Resource, name: str, value: object
    ) -> Finding:
        """Explain a wrong agent, or a parameter that is wrong, misspelt or missing."""
        if value:
            has = f"the {name} `{value}`"
        elif similar := get_close_matches(name, definition.params, n=1):
            has = f"`{similar[0]}` in place of `{name}`"
        else:
            has = f"no `{name}`"
        hint = f"correct the {name} in the definition of {resource}"
        if cib.findall(f".//primitive[@id='{resource}']/instance_attributes/rule"):
            hint += ", where a rule chooses among its parameters"
        return Finding(
            f"On {node.name}, {resource} has {has}, but the task asks for `{want[name]}`.",
            hint,
            f"`crm --wait resource stop {resource}`, then `{define}`",
        )

    want = {**want, "watched": True, "managed": True}
    require_on_every_node(
        lab,
        found,
        want,
        expected=describe(want),
        command=f"crm configure show {resource}; crm_mon -1",
        says=explain,
    )


def _refusal(node: Node, resource: effective.Resource) -> str:
    """Why the agent of a resource does not work on a node; empty if it accepts its parameters."""
    standard, provider, agent = resource.agent.split(":")
    words = ["--class", standard, "--provider", provider, "--agent", agent]
    words += [f"{name}={value}" for name, value in resource.params.items()]
    command = "crm_resource --validate --output-as=xml" + " %s" * len(words)
    answer = node.run(command, *words)
    if answer.ok:
        return ""
    root = pacemaker.parse(answer.stdout, "pacemaker-result")
    status = root.find("./resource-agent-action/agent-status")
    reason = None if status is None else status.get("reason")
    return reason or root.findtext("./status/errors/error") or "it does not work"


def watched(
    resource: effective.Resource, rarest: int = RAREST, slowest: int = SLOWEST
) -> bool | str:
    """True if the cluster would soon notice that a running resource fails; otherwise why not.

    One monitor is enough that runs every `rarest` ms and takes `slowest` ms at most.
    """
    units = "`m` means minutes, and `s` or no unit means seconds"
    wrong, hint = [], "add an operation `monitor` with an `interval`, and no `enabled` or `role`"
    for monitor in resource.monitors:
        if monitor.interval > rarest:
            wrong.append(f"a monitor only every {monitor.interval / 1000:g} s")
            hint = f"shorten the monitor's `interval`: {units}"
        elif monitor.delay > rarest:
            wrong.append(f"a monitor only after a delay of {monitor.delay / 1000:g} s")
            hint = "remove the monitor's `start-delay`"
        elif monitor.timeout > slowest:
            wrong.append(f"a monitor that may take {monitor.timeout / 1000:g} s")
            hint = (
                f"give the monitor a shorter `timeout`, or it uses that of `op_defaults`: {units}"
            )
        else:
            return True
    return Problem(", ".join(wrong) or "no monitor while it runs", hint)


def same_address(lab: Lab) -> str:
    """A hint for an address on several nodes: another resource than ClusterIP has it, too."""
    node = lab.nodes[0]
    resources = effective.resources(node, pacemaker.cib(node), node.name)
    if "ClusterIP" not in resources:
        return ""  # the other resource is the only one, and must stay
    for name, resource in resources.items():
        if name != "ClusterIP" and resource.params.get("ip") == str(lab.virtual_ip):
            remedy = f"`crm --wait resource stop {name}`, then `crm configure delete {name}`"
            return f"the resource {name} has this address as well: {remedy}"
    return ""
