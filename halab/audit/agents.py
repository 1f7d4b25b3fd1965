"""Read the metadata of the agents that a shell has (the OCF Resource Agent API)."""

import re
from dataclasses import dataclass

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.core.shell import Shell

#: The Debian packages with the agents, for a shell in which they are not installed.
PACKAGES = ("resource-agents", "pacemaker-resource-agents", "fence-virt")
#: A name from a CIB selects an installed agent, and can reach no other file.
OCF_AGENT = re.compile(r"ocf:(\w[\w-]*):(\w[\w.-]*)", re.ASCII)
FENCE_AGENT = re.compile(r"stonith:(fence_\w+)", re.ASCII)
BORDER = "<!-- next agent -->"


@dataclass(frozen=True)
class Metadata:
    """What an agent says of itself. `monitor_timeout` is the one that it suggests, or ""."""

    parameters: frozenset[str]
    required: frozenset[str]
    has_roles: bool
    monitor_timeout: str


def read_metadata(shell: Shell, agents: set[str]) -> dict[str, Metadata]:
    """Return agent -> its metadata, for those of the agents that the shell has."""
    commands = {}
    for agent in sorted(agents):
        if ocf := OCF_AGENT.fullmatch(agent):
            commands[agent] = f"$OCF_ROOT/resource.d/{ocf[1]}/{ocf[2]} meta-data"
        elif fence := FENCE_AGENT.fullmatch(agent):
            commands[agent] = f"{fence[1]} -o metadata"
    script = "export OCF_ROOT=${OCF_ROOT:-/usr/lib/ocf}\n"
    for command in commands.values():
        script += f"timeout 20 {command} </dev/null; echo '{BORDER}'\n"
    answers = shell.run("sh -c %s", script, timeout=120).stdout.split(BORDER)
    metadata = {}
    for agent, answer in zip(commands, answers, strict=False):
        try:
            metadata[agent] = parse_metadata(pacemaker.parse(answer.strip(), "resource-agent"))
        except StudentError:
            continue  # it is not installed, or needs a library that the image lacks
    return metadata


def parse_metadata(root: Element) -> Metadata:
    names, required = set(), set()
    for parameter in root.iterfind("parameters/parameter"):
        names.add(parameter.get("name", ""))
        has_default = parameter.xpath("content[@default != '']")
        if parameter.get("required") == "1" and not has_default:
            required.add(parameter.get("name", ""))
    monitor = root.find("actions/action[@name='monitor']")
    return Metadata(
        frozenset(names),
        frozenset(required),
        has_roles=root.find("actions/action[@name='promote']") is not None,
        monitor_timeout="" if monitor is None else monitor.get("timeout", ""),
    )
