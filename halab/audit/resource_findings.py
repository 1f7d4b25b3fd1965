"""Compare each resource with what its agent needs: parameters and monitors."""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from itertools import count

from halab.audit import configuration, repairs
from halab.audit.agents import Metadata
from halab.audit.findings import Finding
from halab.audit.repairs import Repair
from halab.cluster.effective import Resource
from halab.cluster.pacemaker import Element, parse_duration
from halab.core.command import quote

#: Parameters that pacemaker or the agents' shell library reads, and that no agent lists; then
#: those that nfsserver lists only on Red Hat's systems.
GENERAL_PARAMETER = re.compile(
    r"pcmk_\w+|trace_(ra|file|dir)|OCF_CHECK_LEVEL|nfsd_args|(lockd|statd|mountd|rquotad)\w*_port"
)
#: Those of a fence device that the fencer reads or fills in.
FENCER_PARAMETER = re.compile(r"pcmk_\w+|provides|priority|stonith-timeout|action|port|plug")
#: Pacemaker can monitor every service of these classes.
SERVICE_CLASSES = ("systemd", "service", "lsb")


def check_parameters(
    primitive: Element, resource: Resource, metadata: Metadata
) -> Iterator[Finding]:
    """Yield the parameters that the agent does not have, and those that it needs and lacks."""
    name, own = primitive.get("id", ""), configuration.get_pairs(primitive, "instance_attributes")
    is_device = resource.agent.startswith("stonith:")
    exempt = FENCER_PARAMETER if is_device else GENERAL_PARAMETER
    for parameter in sorted(metadata.required - resource.params.keys()):
        if not exempt.fullmatch(parameter):
            yield Finding(
                "missing-parameter",
                name,
                f"{name} lacks the parameter {parameter}, which {resource.agent} requires",
                "Without it, the agent does not start on any node.",
                repairs.set_parameter(name, parameter, "VALUE", is_device=is_device),
            )
    for parameter in sorted(resource.params.keys() - metadata.parameters):
        if exempt.fullmatch(parameter):
            continue
        consequence = "The agent ignores it, unless yours is another version than the image's."
        for similar in get_close_matches(
            parameter, metadata.parameters - resource.params.keys(), 1
        ):
            consequence += f" If you meant {similar}, set that first."
        repair = repairs.delete_parameter(name, parameter, is_device=is_device)
        if parameter not in own:
            consequence, repair = (
                f"{consequence} It comes from a template or a shared set.",
                Repair(),
            )
        yield Finding(
            "unknown-parameter",
            name,
            f"{name} has the parameter {parameter}, which {resource.agent} does not have",
            consequence,
            repair,
        )


def check_monitors(
    primitive: Element, resource: Resource, metadata: Metadata | None, promoted_role: str
) -> Iterator[Finding]:
    """Yield the roles of a resource in which no monitor runs."""
    name = primitive.get("id", "")
    is_device = resource.agent.startswith("stonith:")
    is_promotable = configuration.is_promotable(primitive)
    promoted_monitors = [
        monitor
        for monitor in configuration.list_monitors(primitive)
        if monitor.get("role") in configuration.PROMOTED and configuration.is_enabled(monitor)
    ]
    if is_promotable and not promoted_monitors:
        yield Finding(
            "no-promoted-monitor",
            name,
            f"{name} has no monitor for its promoted role",
            "The cluster does not notice when the primary fails. A monitor without a role watches "
            "only the other instances.",
            _add_monitor(primitive, metadata, promoted_role),
        )
    if resource.monitors or resource.agent.endswith("fence_watchdog"):
        return
    problem = f"{name} has no monitor" + (" for its unpromoted role" if is_promotable else "")
    if is_device:
        consequence = "The cluster notices a broken device only when it must fence."
        repair = _add_monitor(primitive, metadata)
        yield Finding("no-monitor", name, problem, consequence, repair, is_fault=False)
    elif metadata or is_promotable or resource.agent.startswith(SERVICE_CLASSES):
        consequence = "The cluster then does not notice when it fails."
        yield Finding("no-monitor", name, problem, consequence, _add_monitor(primitive, metadata))
    else:
        consequence = (
            "halab does not know its agent. Some must not be monitored, so see its manual."
        )
        yield Finding("no-monitor", name, problem, consequence, is_fault=False)


def _add_monitor(primitive: Element, metadata: Metadata | None, role: str = "") -> Repair:
    """Add a monitor with an interval that no other has, not even a disabled one."""
    name, monitors = primitive.get("id", ""), configuration.list_monitors(primitive)
    taken = {parse_duration(monitor.get("interval", "")) for monitor in monitors}
    # The two roles count from different numbers, so that both repairs can be applied.
    seconds = next(number for number in count(29 if role else 30, 2) if number * 1000 not in taken)
    timeouts = [monitor.get("timeout", "") for monitor in monitors]
    timeout = next(filter(None, [*timeouts, metadata.monitor_timeout if metadata else ""]), "")

    target = f"{name}:{role}" if role else name
    crm = quote("crm configure monitor %s %s", target, f"{seconds}s:{timeout}".rstrip(":"))
    settings = [f"interval={seconds}s"]
    settings += [f"timeout={timeout}"] if timeout else []
    settings += [f"role={role}"] if role else []
    if configuration.get_agent(primitive).startswith("stonith:"):
        pcs = "pcs stonith update %s op monitor" + " %s" * len(settings)
    else:  # pcs takes a second monitor only by force
        pcs = "pcs resource op add %s monitor" + " %s" * len(settings)
        pcs += " --force" if monitors else ""
    return Repair((crm,), (quote(pcs, name, *settings),))
