"""Faults of a service's own processes: kill them, or freeze them as a deadlock would."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

from halab.cluster import pacemaker, resource_tree
from halab.core.errors import HalabError, UsageError
from halab.core.plain_values import listed
from halab.drills.drill_notes import undone_by
lazy from halab.drills.service import Service
lazy from halab.lab.node import Node

#: The usual agents of resource-agents -> the programs that they start, as ps(1) names them.
PROGRAMS = {
    "apache": ("apache2", "httpd"),
    "dnsmasq": ("dnsmasq",),
    "mariadb": ("mariadbd", "mysqld"),
    "mysql": ("mariadbd", "mysqld"),
    "named": ("named",),
    "nginx": ("nginx",),
    "pgsql": ("postgres",),
    "pgsqlms": ("postgres",),
    "rabbitmq-cluster": ("beam.smp",),
    "redis": ("redis-server", "valkey-server"),
    "slapd": ("slapd",),
    "Squid": ("squid",),
    "tomcat": ("java",),
    "varnish": ("varnishd", "cache-main"),
}
#: The kernel keeps only this many characters of a program's name (proc_pid_comm(5)).
NAME_LENGTH = 15
LIST_PROCESSES = "ps -ww -e -o pid= -o ppid= -o stat= -o unit:200= -o comm="
NAME_THEM = "name them with `--process`: the name of a program, or the path of a pid file"


class Process(NamedTuple):
    """One line of LIST_PROCESSES. The `state` of a frozen process begins with T."""

    pid: str
    parent: str
    state: str
    unit: str
    program: str


@contextmanager
def service_killed(node: Node, service: Service) -> Iterator[None]:
    """Kill the service's processes on a node with SIGKILL. Starting them is the cluster's job."""
    node.run(f"kill -KILL {_join_pids(require_processes(node, service))}")
    yield


@contextmanager
def service_frozen(node: Node, service: Service) -> Iterator[None]:
    """Stop the service's processes on a node with SIGSTOP, until the end of the block."""
    pids = _join_pids(require_processes(node, service))
    with undone_by(node, f"kill -CONT {pids}"):
        node.run(f"kill -STOP {pids}")
        yield


def describe_frozen(node: Node, service: Service) -> str:
    """Say that a process of the service is still frozen on a node; empty if none is."""
    with suppress(HalabError):  # the node may have been fenced
        for process in _find_processes(node, service):
            if process.state.startswith("T"):
                return (
                    f"{process.program} stayed frozen on {node.name}; the cluster needs a monitor "
                    "that uses the service, and a stop that ends a process which hangs"
                )
    return ""


def require_processes(node: Node, service: Service) -> list[Process]:
    """Return the service's processes on a node. Raises UsageError if halab cannot tell them."""
    if not service.processes:
        _refuse_namesakes(node, service)
    processes = _find_processes(node, service)
    if processes:
        return processes
    if service.processes:
        raise UsageError(f"{listed(service.processes)} does not run on {node.name}", fix=NAME_THEM)
    message = f"halab cannot tell which processes belong to {listed(service.resources)}"
    raise UsageError(message, fix=NAME_THEM)


def parse_processes(text: str) -> list[Process]:
    """Parse the output of LIST_PROCESSES, and leave out the zombies."""
    processes = []
    for line in text.splitlines():
        fields = line.split(maxsplit=4)
        if len(fields) == len(Process._fields) and not fields[2].startswith("Z"):
            processes.append(Process(*fields))
    return processes


def select_by_agent(processes: list[Process], agent: str) -> list[Process]:
    """Return the processes that a resource with this agent (`class:provider:type`) has started.

    Those of a systemd resource are in its unit. For an OCF agent we go by the names in `PROGRAMS`,
    but skip a process that another unit than pacemaker's has started.
    """
    standard, *_, name = agent.split(":")
    if standard in ("systemd", "service"):
        return [process for process in processes if process.unit in (name, f"{name}.service")]
    selected = []
    for process in processes:
        has_own_unit = process.unit.endswith(".service") and process.unit != "pacemaker.service"
        if process.program in PROGRAMS.get(name, ()) and not has_own_unit:
            selected.append(process)
    return selected


def select_family(processes: list[Process], pid: str) -> list[Process]:
    """Return the process with this id, and all its descendants."""
    family = [process for process in processes if process.pid == pid]
    for member in family:  # the loop also visits the children that it appends
        family += [process for process in processes if process.parent == member.pid]
    return family


def _find_processes(node: Node, service: Service) -> list[Process]:
    processes = parse_processes(node.check_output(LIST_PROCESSES, timeout=10))
    selected = []
    for name in service.processes:
        if name.startswith("/"):
            selected += select_family(processes, node.run("head -n 1 %s", name).stdout.strip())
        else:
            selected += [process for process in processes if process.program == name[:NAME_LENGTH]]
    if not service.processes:
        for resource in service.resources:
            selected += select_by_agent(processes, service.definitions[resource].agent)
    return selected


def _refuse_namesakes(node: Node, service: Service) -> None:
    """Raise UsageError if another resource on the node starts programs of the same names."""
    agents = {service.definitions[resource].agent for resource in service.resources}
    status = pacemaker.status(node)
    for name, other in service.definitions.items():
        is_namesake = other.agent in agents and other.agent.split(":")[-1] in PROGRAMS
        is_there = node.name in resource_tree.list_active_nodes(status, name)
        if is_namesake and is_there and name not in service.resources:
            message = f"halab cannot tell the service's processes from those of {name}"
            raise UsageError(message, fix="name the service's pid file with `--process`")


def _join_pids(processes: list[Process]) -> str:
    return " ".join(process.pid for process in processes)
