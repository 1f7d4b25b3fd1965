"""Engine ssh: a node is a machine that exists already, named in the inventory.

The lab makes nothing and removes nothing (`halab.core.inventory`). A fence agent cuts the power of
a machine, where the inventory names one. A machine without a fence agent is hard-rebooted. Nobody
sees into a machine from outside: who holds an address is asked over SSH, on a connection apart from
the node's own, and ARP is asked on the machines' network. A silent machine is *unknown*, unless its
fence agent says that it is off.
"""

import json
from collections.abc import Callable, Iterable
from contextlib import suppress

from halab.access import arp
from halab.access.addresses import Place, parse_addresses
from halab.access.http import is_listening
from halab.access.keys import Keys
from halab.core.capabilities import NodeState
from halab.core.errors import DeadlinePassed, HalabError, LabError, Unreachable
from halab.core.timeouts import eventually, seconds
from halab.host.network import LabNetwork
from halab.lab.engines.base import Engine
lazy from halab.access.ssh import Ssh
lazy from halab.core.command import Result
lazy from halab.core.settings import Identity
lazy from halab.host.lab_host import Host

#: The exit status of a fence agent's `status` for a machine that is off (FenceAgentAPI, "Agent
#: Operations and Return Values").
OFF = 2
#: Reboot at once: twice --force neither ends services nor unmounts (systemctl(1)). It happens a
#: moment later, so that the command's answer still gets out.
CRASH = "setsid sh -c 'sleep 0.2; systemctl reboot --force --force' < /dev/null > /dev/null 2>&1 &"


class ExistingMachines(Engine):
    """Nodes that are machines of an inventory."""

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self._connections: dict[str, Ssh] = {}

    # -- power ----------------------------------------------------------------------------------

    def state(self, node: Identity) -> NodeState:
        """Return `running` when the machine answers ARP, `shut off` when its fence agent says so.

        Everything else is `unknown`. SSH is not asked: sshd delays and refuses clients that connect
        often (sshd_config(5), PerSourcePenalties)."""
        if self._answers_arp(node):
            return NodeState.RUNNING
        return NodeState.SHUT_OFF if self._is_off(node) else NodeState.UNKNOWN

    def start(self, node: Identity) -> None:
        """Switch a machine on that has a fence agent and does not run."""
        if _get_power_command(node) and self.state(node) is not NodeState.RUNNING:
            self._switch(node, "on")

    def power_off(self, node: Identity) -> None:
        """Switch the machine off by its fence agent; without one, reboot it at once."""
        if _get_power_command(node):
            self._switch(node, "off")
        else:
            print(
                f"{node.name} has no fence agent in the inventory: it reboots at once, without "
                "notice to the cluster."
            )
            with suppress(HalabError):  # the machine may go down before it answers
                self._get_connection(node).run(CRASH, seconds(5))
            eventually(
                lambda: not is_listening(node.address, 22),
                within="daemon",
                every=0.02,
                what=f"{node.name} is silent",
            )
        self._disconnect(node)

    def _switch(self, node: Identity, action: str) -> None:
        """Switch a machine `on` or `off`. A fence agent returns when that is done."""
        result = run_fence_agent(self.host.run, node, action)
        if not result.ok:
            reason, fix = explain_agent_failure(node, result)
            raise LabError(f"could not switch {node.name} {action}: {reason}", fix=fix)

    def _is_off(self, node: Identity) -> bool:
        """Tell whether the machine has a fence agent that reports it as off."""
        if not _get_power_command(node):
            return False
        return run_fence_agent(self.host.run, node, "status").status == OFF

    # -- observe --------------------------------------------------------------------------------

    def addresses(self, node: Identity) -> dict[str, Place] | None:
        """Ask the machine itself.

        A silent machine holds nothing when its fence agent says that it is off, or when nobody
        answers ARP for its own address: then no kernel of it is on the network."""
        try:
            result = self._get_connection(node).run("ip -j -4 addr", seconds(5))
        except Unreachable, DeadlinePassed:
            self._disconnect(node)
            is_gone = self._is_off(node) or self._answers_arp(node) is False
            return {} if is_gone else None
        return parse_addresses(result.stdout) if result.ok else None

    def runs(self, node: Identity, program: str) -> bool | None:
        """Return False for a machine that is off, else None: its processes are not seen."""
        return False if self._is_off(node) else None

    def _answers_arp(self, node: Identity) -> bool | None:
        """Tell whether the machine's kernel answers ARP; None if we could not ask."""
        try:
            interface = ReadOnlyNetwork(self.host).interface
            return bool(arp.find_answering_macs(self.host.run, interface, node.address, first=True))
        except HalabError:
            return None

    def _get_connection(self, node: Identity) -> Ssh:
        """Return the SSH connection for observations, which is separate from the node's own."""
        if node.name not in self._connections:
            keys = Keys(self.host.settings.paths.keys)
            known_hosts = keys.known_hosts(self.host.settings.identities)
            self._connections[node.name] = Ssh(node, keys.private_key(node), known_hosts)
        return self._connections[node.name]

    def _disconnect(self, node: Identity) -> None:
        link = self._connections.pop(node.name, None)
        if link:
            link.close()


class ReadOnlyNetwork(LabNetwork):
    """The network that the machines are on already. It is read and never changed."""

    @property
    def interface(self) -> str:
        """The name of this machine's interface towards the nodes (ip-route(8))."""
        first = self.host.settings.identities[0].address
        routes = json.loads(self.host.check_output("ip -j route get %s", first))
        return routes[0]["dev"]

    def plug(self, node: str) -> None:
        """Do nothing: the machines' cables are not the lab's."""

    def faults(self, nodes: Iterable[str]) -> dict[str, str]:
        """Return nothing: the lab cannot see the machines' cables."""
        return {}


def run_fence_agent(run: Callable[[str], Result], node: Identity, action: str) -> Result:
    """Run the node's fence agent with an action: `on`, `off` or `status`.

    `run` runs a shell command. Raises DeadlinePassed, whose message leaves the agent's command out:
    it may hold a password."""
    try:
        return run(f"{_get_power_command(node)} --action {action}")
    except DeadlinePassed:
        raise DeadlinePassed(
            f"the fence agent of {node.name} did not end in time",
            fix="correct `power` in halab.toml",
        ) from None


def explain_agent_failure(node: Identity, result: Result) -> tuple[str, str]:
    """Return a description of a fence agent's failure, and advice. Both omit its options."""
    program = _get_power_command(node).split()[0]
    reason = f"{program} ended with status {result.status}: {result.stderr.strip()[-300:]}"
    return reason, f"see {program}(8), and `power` in halab.toml"


def _get_power_command(node: Identity) -> str:
    """Return the fence agent's command line, or "" if the machine has none."""
    return node.machine.power if node.machine else ""
