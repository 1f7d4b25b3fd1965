"""Questions that the checks of several chapters ask a node.

The first half is about systemd: what starts at boot, and what keeps a unit from starting. The
second half is about a resource: its definition, its agent and its monitors.
"""

import json
import re
from collections.abc import Mapping
from difflib import get_close_matches
from functools import cache
from pathlib import Path

from halab.cluster import effective, pacemaker, trial_start
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError, add_closest_match
from halab.grading.expect import Finding, describe, require_on_every_node
from halab.lab.lab import Lab
from halab.lab.node import Node

from . import definition_findings
from .problem import Problem

#: The program that a node runs to find what it does at boot. A regrade finds the recorded answer by
#: a hash of this text, so any edit of that file, even of a comment, loses those answers.
AT_BOOT = Path(__file__).with_name("at_boot.py").read_bytes()
#: What starts Apache, in a unit or in a script. `configtest` and `-t` only read its configuration.
STARTS_APACHE = (
    r"^ExecStart\w*=\S*/(apache2|apache2?ctl|httpd)\b(?!\s+(configtest|-[tSvVlLM]))"
    r"|\b(apache2|apache2?ctl|httpd)\b.*\b(re)?start\b"
    r"|\b(re)?start\b.*\bapache2\b"
)
#: A command that starts a unit. `%s` takes the units' names, joined by `|`.
STARTS_UNITS = (
    r"\b(systemctl|service|invoke-rc\.d)\b(?=.*\s(re)?start\b).*\b(%s)(\.service)?(?![\w.-])"
)
#: A command that starts corosync or pacemaker.
STARTS_CLUSTER = STARTS_UNITS % "corosync|pacemaker" + r"|\b(crm|pcs)\b.*\bcluster +start\b"
#: The properties that name the units which start a unit (systemd.unit(5)).
STARTED_BY = "WantedBy,RequiredBy,BoundBy,UpheldBy,OnSuccessOf,TriggeredBy"
#: A timer that ends less than six minutes after the boot, as systemctl shows it.
EARLY_TIMER = r"On(Boot|Startup|Active)USec=([1-5]min )?([\d.]+m?s? )*;"
#: Prints the properties of a unit; after an empty line, the boot's target and what starts the unit.
SHOW_BOOT = """systemctl show -p LoadState,Requires,Requisite,BindsTo,RuntimeMaxUSec,ConflictedBy %s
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
#: The longest interval and the longest timeout of a monitor, in ms: five minutes and one hour.
LONGEST_INTERVAL, LONGEST_TIMEOUT = 300_000, 3_600_000


def read_service_state(node: Node, unit: str) -> str:
    """Return what `systemctl is-active` prints for a unit: active, inactive, failed, …"""
    return node.run("systemctl is-active %s", unit).stdout.strip()


def find_boot_problem(node: Node, unit: str) -> str:
    """Return what keeps a unit from running after the next boot; empty if nothing does."""
    output, _, rest = node.run(SHOW_BOOT, unit, unit).stdout.partition("\n\n")
    properties = dict(line.partition("=")[::2] for line in output.splitlines())
    target, *starters = rest.split()  # the boot's target, then every unit that pulls this one in
    name = unit.removesuffix(".service")

    def report_not_running(
        observed: str, hint: str, command: str = f"systemctl cat {name}"
    ) -> Problem:
        sentence = f"On {node.name}, {name} would not be running after the next boot: {observed}."
        return Problem(observed, hint, command=command, sentence=sentence)

    def report_masked(observed: str, masked_unit: str) -> Problem:
        hint = f"run `systemctl unmask {masked_unit}` there"
        return report_not_running(observed, hint, f"systemctl is-enabled {masked_unit}")

    if properties["LoadState"] == "masked":
        return report_masked(f"{unit} is masked", unit)
    if target not in starters and not _is_started_indirectly(node, unit, target):
        return Problem(
            f"nothing starts {unit}",
            "enable the service with `systemctl`",
            f"`systemctl enable {name}` on {node.name}",
            sentence=f"On {node.name}, {name} is not enabled, so the next boot would not start it.",
        )
    needed = f"{properties['Requires']} {properties['Requisite']} {properties['BindsTo']}".split()
    for dependency, state in _read_load_states(node, needed).items():
        observed = (
            f"{unit} requires {dependency}, which is {state.replace('not-found', 'not installed')}"
        )
        if state == "masked":
            return report_masked(observed, dependency)
        if state != "loaded":
            return report_not_running(observed, EDIT_THE_UNIT)
    if properties["RuntimeMaxUSec"] != "infinity":
        observed = f"systemd ends {unit} after {properties['RuntimeMaxUSec']}"
        sentence = f"On {node.name}, {observed}, because the unit has `RuntimeMaxSec`."
        return Problem(observed, EDIT_THE_UNIT, command=f"systemctl cat {name}", sentence=sentence)
    rivals = set(properties["ConflictedBy"].split()) - {"shutdown.target"}
    if rivals:
        at_boot = node.run("systemctl list-dependencies --plain --all %s", target).stdout.split()
        for rival in sorted(rivals.intersection(at_boot)):
            observed = f"{rival} starts too, and conflicts with {unit}"
            return report_not_running(observed, f"disable {rival} there", f"systemctl cat {rival}")
    if node.run(AS_PACKAGED, unit).ok:
        return ""
    try:
        environment = trial_start.prepare(node, unit)
    except StudentError as error:
        return report_not_running(describe(error.seen).rstrip("."), EDIT_THE_UNIT)
    state = environment.get(START_STATE, "online")
    return "" if state in ("default", "online") else _report_start_state(node, name, state)


def _report_start_state(node: Node, name: str, state: str) -> Problem:
    """Return the problem of a node that joins in a state such as `standby`."""
    setting = f"{START_STATE}={state}"
    return Problem(
        setting,
        f"remove that setting from /etc/default/{name}, or from the unit",
        command=f"grep -rs {START_STATE} /etc/default /etc/systemd/system",
        sentence=f"On {node.name}, `{setting}` keeps the node from running resources after its "
        "next boot.",
    )


def find_starting_units(node: Node, unit: str, *, besides: str = "") -> set[str]:
    """Return every unit whose own start leads to the start of this one, directly or not.

    A socket waits for a client, and a timer counts only if it waits a few minutes at most.
    """

    def acts_at_once(name: str) -> bool:
        if name.endswith(".timer"):
            times = node.run("systemctl show -P TimersMonotonic %s", name).stdout
            return bool(re.search(EARLY_TIMER, times))
        return name != besides and not name.endswith(".socket")

    units: set[str] = set()
    newly_found = {unit}
    while newly_found:
        units |= newly_found
        show = f"systemctl show -P {STARTED_BY} --" + " %s" * len(newly_found)
        starters = set(node.run(show, *sorted(newly_found)).stdout.split())
        newly_found = {name for name in starters - units if acts_at_once(name)}
    return units - {unit}


def _is_started_indirectly(node: Node, unit: str, target: str) -> bool:
    """Tell whether a boot starts the unit by a timer, through another unit, or by a script."""
    units = {unit, *find_starting_units(node, unit)}
    names = "|".join(re.escape(name.removesuffix(".service")) for name in sorted(units))
    command = STARTS_UNITS % names
    if "pacemaker.service" in units:
        command += r"|\bcluster +start\b"

    def runs_during_boot(name: str) -> bool:
        """Tell whether this runs at boot, and not when cron or a timer starts it later."""
        if name.endswith(".service"):
            return target in find_starting_units(node, name)
        return "cron" not in name or name in search_boot_scripts(node, f"^@reboot .*({command})")

    return target in units or any(map(runs_during_boot, search_boot_scripts(node, command)))


def _read_load_states(node: Node, units: list[str]) -> dict[str, str]:
    """Return unit -> its `LoadState`, which is `loaded` if systemd can start it."""
    show = "systemctl show -P LoadState --" + " %s" * len(units)
    return dict(zip(units, node.run(show, *units).stdout.split(), strict=True))


def check_root_only(node: Node, path: str) -> bool | str:
    """Return True if only root can read a file; otherwise `MODE OWNER` or "no such file"."""
    mode = node.run("stat -L -c '%%a %%U' %s", path).stdout.strip()
    if mode in ("400 root", "600 root"):
        return True
    return mode or "no such file"


@cache
def _read_boot_texts(node: Node) -> dict[str, str]:
    """Return name -> text of everything that the node starts at boot (`at_boot.py`)."""
    # It asks systemd many times, and a busy one may still reload after a `systemctl enable`.
    return json.loads(node.check_output("python3 -", input=AT_BOOT, timeout=180))


def search_boot_scripts(node: Node, *patterns: str) -> list[str]:
    """Return the names of the units and scripts of a boot that match all these patterns."""
    names = []
    for name, text in _read_boot_texts(node).items():
        if all(re.search(pattern, text, re.MULTILINE) for pattern in patterns):
            names.append(name)
    return names


def require_managed(
    lab: Lab, resource: str, want: Mapping[str, object], *, validate: bool = False, define: str = ""
) -> None:
    """Raise Mismatch unless the cluster manages and monitors a resource as `want` defines it.

    `want` has the key `agent`, and one for each parameter. With `validate`, the agent must accept
    the parameters on every node. `define` is the command that replaces the resource by the right
    one.
    """

    def observe(node: Node) -> dict[str, object] | str:
        """Return the resource's values under the keys of `want`, or why there are none."""
        resources = effective.resources(node, pacemaker.cib(node), node.name)
        definition = resources.get(resource)
        if definition is None:
            return f"no resource {add_closest_match(resource, resources)}"
        if f"{resource}:0" in pacemaker.status(node).resources:
            return "a unique clone"
        refusal = (
            _validate(node, definition) if validate and definition.agent == want["agent"] else ""
        )
        return {
            "agent": f"{definition.agent} ({refusal})" if refusal else definition.agent,
            **{name: definition.params.get(name) for name in want if name != "agent"},
            "watched": check_monitors(definition),
            "managed": resource not in pacemaker.status(node).unmanaged,
        }

    def explain(node: Node, observed: dict[str, object] | str) -> Finding:
        cib = pacemaker.cib(node)
        resources = effective.resources(node, cib, node.name)
        if isinstance(observed, str) or resource not in resources:
            return definition_findings.explain_missing(resource, want["agent"], resources, define)
        definition = resources[resource]
        for name, value in {**observed, "agent": definition.agent}.items():
            if name not in ("watched", "managed") and value != want[name]:
                return explain_value(node, cib, definition, name, value)
        if observed["agent"] != definition.agent:  # `observe` has appended the agent's refusal
            return definition_findings.explain_refusal(
                node, resource, definition, _validate(node, definition)
            )
        if isinstance(problem := observed["watched"], Problem):
            return Finding(
                f"{resource} has {problem}, so the cluster would not soon notice a failure.",
                problem.finding.hint,
                f"`crm configure edit {resource}` opens the definition",
            )
        return definition_findings.explain_unmanaged(node, resource)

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
        observe,
        want,
        expected=describe(want),
        command=f"crm configure show {resource}; crm_mon -1",
        says=explain,
    )


def _validate(node: Node, resource: effective.Resource) -> str:
    """Return why a resource's agent does not work on a node; empty if it validates."""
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


def check_monitors(
    resource: effective.Resource, rarest: int = LONGEST_INTERVAL, slowest: int = LONGEST_TIMEOUT
) -> bool | str:
    """Return True if the cluster would soon notice that a resource fails; otherwise why not.

    One monitor is enough that runs every `rarest` ms and takes `slowest` ms at most.
    """
    units = "`m` means minutes, and `s` or no unit means seconds"
    flaws, hint = [], "add an operation `monitor` with an `interval`, and no `enabled` or `role`"
    for monitor in resource.monitors:
        if monitor.interval > rarest:
            flaws.append(f"a monitor only every {monitor.interval / 1000:g} s")
            hint = f"shorten the monitor's `interval`: {units}"
        elif monitor.delay > rarest:
            flaws.append(f"a monitor only after a delay of {monitor.delay / 1000:g} s")
            hint = "remove the monitor's `start-delay`"
        elif monitor.timeout > slowest:
            flaws.append(f"a monitor that may take {monitor.timeout / 1000:g} s")
            hint = (
                f"give the monitor a shorter `timeout`, or it uses that of `op_defaults`: {units}"
            )
        else:
            return True
    return Problem(", ".join(flaws) or "no monitor while it runs", hint)


def hint_at_second_resource(lab: Lab) -> str:
    """Return a hint if another resource than ClusterIP has the virtual IP, too; empty otherwise."""
    node = lab.nodes[0]
    resources = effective.resources(node, pacemaker.cib(node), node.name)
    if "ClusterIP" not in resources:
        return ""  # the other resource is the only one, and must stay
    for name, resource in resources.items():
        if name != "ClusterIP" and resource.params.get("ip") == str(lab.virtual_ip):
            remedy = f"`crm --wait resource stop {name}`, then `crm configure delete {name}`"
            return f"the resource {name} has this address as well: {remedy}"
    return ""
