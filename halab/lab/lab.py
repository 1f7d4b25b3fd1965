"""The lab: its nodes and its network, and what an observer outside the nodes sees of them.

`Lab(settings)` touches nothing. `up` and `down` concern the nodes and their network; the lab host
is started and ended apart from them (`halab.host.lab_host`).
"""

import json
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from ipaddress import IPv4Address

from halab.access import arp, network_guard
from halab.access.addresses import Sight
from halab.access.hypervisor import Hypervisor
from halab.access.keys import Keys
from halab.cluster import pacemaker
from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, UsageError, make_unknown_name_error
from halab.core.settings import Settings, load
from halab.host import saved_clusters
from halab.host.broker import Client
from halab.host.lab_host import Host
from halab.host.network import LabNetwork, Network
from halab.lab import mutual_ssh
from halab.lab.engines.base import Engine
from halab.lab.engines.brokered import Brokered
from halab.lab.engines.ssh import ExistingMachines, ReadOnlyNetwork
from halab.lab.node import Node


def _discard(text: str) -> None:
    """Discard a progress message."""


class Lab:
    """A cluster with everything that runs it: its nodes, its network and its lab host."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.host = Host(settings)
        self.nodes = tuple(Node(self, identity) for identity in settings.identities)
        owns_network = settings.capabilities.owns_network
        self.network: LabNetwork = (
            Network(self.host) if owns_network else ReadOnlyNetwork(self.host)
        )

    def __repr__(self) -> str:
        settings = self.settings
        return (
            f"<lab {settings.name}: {settings.nodes} nodes, "
            f"engine {settings.engine}, {settings.release}>"
        )

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes)

    def __getitem__(self, which: int | str) -> Node:
        return self.node(which)

    @cached_property
    def engine(self) -> Engine:
        """What the nodes are. Those that the lab made are reached through its broker."""
        makes_nodes = self.settings.capabilities.makes_nodes
        return Brokered(self.host) if makes_nodes else ExistingMachines(self.host)

    @property
    def hypervisor(self) -> Hypervisor:
        """The libvirt connection of the nodes. Raises UsageError where there is none."""
        return self.engine.hypervisor

    @cached_property
    def keys(self) -> Keys:
        """The SSH keys of the lab."""
        return Keys(self.settings.paths.keys)

    @property
    def virtual_ip(self) -> IPv4Address:
        """The address that the cluster carries."""
        return self.settings.virtual_ip

    def node(self, which: int | str) -> Node:
        """Return the node of that number (from 1) or name. Raises UsageError."""
        for node in self.nodes:
            if which in (node.number, node.name):
                return node
        raise make_unknown_name_error("node", which, [node.name for node in self.nodes])

    def each[T](
        self, do: Callable[[Node], T], nodes: tuple[Node, ...] | None = None
    ) -> dict[str, T]:
        """Call `do(node)` for all nodes in parallel, and return name -> result.

        Raises the first error, after all calls have ended."""
        nodes = self.nodes if nodes is None else nodes
        with ThreadPoolExecutor(max(len(nodes), 1)) as pool:
            futures = {node.name: pool.submit(do, node) for node in nodes}
        return {name: future.result() for name, future in futures.items()}

    # -- nodes and network ----------------------------------------------------------------------

    def up(self, line: Callable[[str], None] = _discard) -> None:
        """Bring the lab to the end of chapter 01: all nodes run and answer SSH.

        What exists is kept: a defined node has a whole disk and is only started. `line` gets each
        step. Raises DeadlinePassed, LabError."""
        network_guard.require_lab_host(self.settings)
        if self.settings.capabilities.makes_nodes:
            # A stopped cluster must boot from its own disks first, or its nodes would get new ones.
            if saved_clusters.stopped_mark(self.settings.paths).exists():
                Client(self.settings.paths.broker).ask("resume_cluster", dict)
            line("setting up the network")
            self.network.up()
            self.keys.user  # noqa: B018  (made here once, before the threads)
        self.keys.known_hosts(self.settings.identities)
        self.each(lambda node: self._bring_up(node, line))
        if self.settings.capabilities.makes_nodes:
            mutual_ssh.allow(self)

    def _bring_up(self, node: Node, line: Callable[[str], None]) -> None:
        """Bring one node up, and wait until it answers SSH."""
        if self.settings.capabilities.makes_nodes:
            self._make_or_resume(node)
        node.start()
        self.network.plug(node.name)
        node.wait_for_ssh()
        line(f"{node.name} answers")

    def _make_or_resume(self, node: Node) -> None:
        """Make a node that does not exist yet, or resume one that is paused."""
        state = node.state
        if state == NodeState.ABSENT:
            node.make_disk(configured=True)
            node.define()
        elif state == NodeState.PAUSED:
            node.resume()

    def down(self, line: Callable[[str], None] = _discard) -> None:
        """Remove the nodes, their disks and their network; the lab host stays.

        Safe when there is nothing. `line` gets each step. Raises UsageError where the lab did not
        make the nodes."""
        if not self.settings.capabilities.makes_nodes:
            raise UsageError(
                "the lab cannot remove its nodes: "
                "they are machines of an inventory, which it has not made",
                fix="begin with chapter 02",
            )
        self.engine.remove_others()

        def remove(node: Node) -> None:
            node.remove()
            line(f"{node.name} removed")

        self.each(remove)
        self.network.down()

    def close(self) -> None:
        """Close the SSH connections of all nodes."""
        self.each(lambda node: node.close())

    # -- observed from outside ------------------------------------------------------------------

    def holders(self, address: object = None) -> dict[str, Sight]:
        """Tell who holds an address (default: the virtual IP), observed from outside the nodes.

        Return node name -> Sight."""
        return self.each(lambda node: self.sight(node, address))

    def sight(self, node: Node, address: object = None) -> Sight:
        """Tell whether a node holds an address (default: the virtual IP), observed from outside."""
        try:
            addresses = node.seen_addresses
        except HalabError:
            addresses = None
        if addresses is None:
            return Sight.UNKNOWN
        return Sight.HELD if str(address or self.virtual_ip) in addresses else Sight.NOT_HELD

    def list_extra_addresses(self, node: Node) -> tuple[str, ...]:
        """Return a node's addresses besides its own and the virtual IP, seen from outside."""
        try:
            addresses = node.seen_addresses or {}
        except HalabError:
            return ()
        usual = (str(node.address), str(self.virtual_ip))
        return tuple(
            sorted(ip for ip in addresses if ip not in usual and not ip.startswith("127."))
        )

    def holder(self, address: object = None) -> str | None:
        """Return the name of the one node that holds an address (default: the virtual IP).

        None: no node or several hold it, or a node cannot be observed."""
        sights = self.holders(address)
        if Sight.UNKNOWN in sights.values():
            return None
        names = [name for name, sight in sights.items() if sight is Sight.HELD]
        return names[0] if len(names) == 1 else None

    def where(self, resource: str) -> str | None:
        """Return the name of the one node where pacemaker says that a resource runs.

        None: it runs on no node or on several. The first node that runs is asked. Raises
        StudentError when pacemaker does not answer there."""
        for node in self.nodes:
            if node.state == NodeState.RUNNING:
                places = pacemaker.status(node).resources.get(resource, ())
                return places[0] if len(places) == 1 else None
        return None

    def arp(self, address: object = None) -> set[str]:
        """Return the hardware addresses that answer for an address on the bridge (arping(8)).

        The default is the virtual IP. Empty: nobody answers. The lab host's own neighbour table
        stays as it was: a client outside the cluster goes on with the machine that it knew."""
        address, interface = address or self.virtual_ip, self.network.interface
        if not self.settings.capabilities.owns_network:
            return arp.find_answering_macs(self.host.run, interface, address)
        output = self.host.run("ip -json neigh show to %s dev %s", address, interface).stdout
        neighbours = json.loads(output or "[]")
        try:
            return arp.find_answering_macs(self.host.run, interface, address)
        finally:
            for entry in neighbours:
                is_permanent = "PERMANENT" in entry["state"]  # no answer changes such an entry
                if "lladdr" in entry and not is_permanent:
                    put_back = "ip neigh replace %s lladdr %s dev %s nud stale"
                    self.host.run(put_back, address, entry["lladdr"], interface)

    def status(self) -> dict:
        """Return the lab's actual state, for a person and for a program."""
        outdated = self.host.outdated
        running = outdated or self.host.running
        record = self.host.record if running and not outdated else None
        return {
            "name": self.settings.name,
            "engine": self.settings.engine,
            "release": self.settings.release,
            "running": running,
            "outdated": outdated,
            "instance": record and record.instance,
            "start": record and record.start,
            "image_digest": record and record.image_digest,
            "nodes": [_describe_node(node) for node in self.nodes] if record else [],
        }


def _describe_node(node: Node) -> dict:
    state = node.state
    return {
        "name": node.name,
        "address": str(node.address),
        "state": state,
        "ssh": state == NodeState.RUNNING and node.answers,
    }


def get_current_lab(
    name: str | None = None, *, engine: str | None = None, nodes: int | None = None
) -> Lab:
    """Return the lab that this process is in, with the settings it was started with.

    Outside a lab host it is the configured lab. Arguments that are given must agree with it. Raises
    UsageError; HostDown in a notebook outside the lab host."""
    settings = load()
    host = Host(settings)
    if host.inside:
        host.refuse_outdated()  # its JupyterLab starts kernels with today's code
        settings = host.record.load_settings()
    elif name is not None:
        raise network_guard.make_outside_error()
    elif _is_in_kernel():  # before a cell changes the lab, and then finds that it cannot reach it
        network_guard.require_lab_host(settings)
    for key, wanted in {"name": name, "engine": engine, "nodes": nodes}.items():
        actual = getattr(settings, key)
        if wanted is not None and wanted != actual:
            overrides = {"NAME": f"{key}-{wanted}", key.upper(): wanted}
            variables = " ".join(
                f"HALAB_{variable}={value}" for variable, value in overrides.items()
            )
            raise UsageError(
                f"the lab has {key}={actual}, but the notebook asks for {key}={wanted}",
                fix=f"change the parameter in the notebook, or open it with {variables} halab lab",
            )
    return Lab(settings)


def _is_in_kernel() -> bool:
    """Tell whether this process runs the cells of a notebook."""
    module = sys.modules.get("ipykernel.kernelapp")
    return module is not None and module.IPKernelApp.initialized()
