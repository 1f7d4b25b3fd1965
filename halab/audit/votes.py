"""Count corosync's votes, which no CIB has (votequorum(5), and corosync's exec/votequorum.c)."""

from dataclasses import dataclass

from halab.audit.starting_point import StartingPoint
from halab.audit.wording import escape_controls
from halab.cluster import corosync
from halab.core.errors import UsageError

ASSUMED = "A CIB does not have corosync's votes. We assumed one vote for each cluster node, {}."


@dataclass(frozen=True)
class Votes:
    """The votes of a cluster. `note` says where they come from.

    Of two equal halves, the one with the node `tie_breaker` has quorum.
    """

    of_nodes: dict[str, int]
    expected: int
    note: str
    of_device: int = 0
    is_two_node: bool = False
    tie_breaker: str = ""

    def has_majority(self, nodes: list[str]) -> bool:
        """Tell whether these nodes have a quorum that the other nodes cannot have as well."""
        votes = sum(self.of_nodes.get(node, 0) for node in nodes) + self.of_device
        is_tie_won = 2 * votes == self.expected and self.tie_breaker in nodes
        return bool(nodes) and (2 * votes > self.expected or is_tie_won)

    def has_quorum(self, nodes: list[str]) -> bool:
        """Tell whether corosync gives these nodes quorum."""
        return self.has_majority(nodes) or (self.is_two_node and bool(nodes))


def assume_votes(cluster: StartingPoint, *, has_quorum_device: bool = False) -> Votes:
    """Return the votes that pcs and crmsh give a new cluster of these nodes."""
    members = cluster.members
    of_nodes = dict.fromkeys(members, 1)
    if has_quorum_device:
        note = ASSUMED.format("and one for the quorum device")
        return Votes(of_nodes, len(members) + 1, note, of_device=1)
    if cluster.cib.xpath("//nvpair[@name='cluster-infrastructure'][contains(@value, 'openais')]"):
        return Votes(of_nodes, len(members), ASSUMED.format("as openais has no two_node"))
    note = ASSUMED.format("no quorum device, and two_node for a pair")
    return Votes(of_nodes, len(members), note, is_two_node=len(members) == 2)


def parse_conf(text: str, name: str) -> dict[str, str]:
    """Return the options of the corosync.conf `name`. Raises UsageError if it sets no quorum."""
    options = corosync.parse_conf_as_cmap(text)
    fix = "copy /etc/corosync/corosync.conf from a node of that cluster"
    if options.get("quorum.provider") != "corosync_votequorum":
        raise UsageError(f"{name} has no `provider: corosync_votequorum` under `quorum`", fix=fix)
    for key, value in options.items():
        if key.endswith(("votes", "nodeid")) and not (value.isascii() and value.isdigit()):
            raise UsageError(f"{escape_controls(key)} in {name} is no number", fix=fix)
    return options


def count_votes(options: dict[str, str], cluster: StartingPoint) -> Votes:
    """Return the votes that the options of a corosync.conf give a cluster.

    Raises UsageError if its node list lacks a node that is online.
    """
    entries = sorted({key.rpartition(".")[0] for key in options if key.startswith("nodelist.node")})
    online = cluster.list_survivors(lost="")
    of_nodes, node_ids = {}, {}
    for node in cluster.at_rest.status.iterfind("nodes/node[@type='member']"):
        name, node_id = node.get("name", ""), node.get("id", "")
        entry = _find_entry(options, entries, name, node_id)
        if entry or not entries:  # with multicast, corosync needs no node list
            of_nodes[name] = int(options.get(f"{entry}.quorum_votes", 1))
            node_ids[name] = options.get(f"{entry}.nodeid", node_id)
        elif name in online:
            problem = f"the corosync.conf has no node {escape_controls(name)}, but the CIB has"
            raise UsageError(problem, fix="take both files from the same cluster")

    in_list = [int(options.get(f"{entry}.quorum_votes", 1)) for entry in entries]
    node_count = len(entries) or len(of_nodes)
    of_device = 0
    if "quorum.device.model" in options:
        of_device = int(options.get("quorum.device.votes", node_count - 1))
    present = sum(of_nodes[name] for name in online) + of_device
    expected = int(options.get("quorum.expected_votes", sum(in_list) + of_device))
    if options.get("quorum.last_man_standing") == "1" or present > expected:
        expected = present

    has_tie_breaker = options.get("quorum.auto_tie_breaker") == "1"
    wants_two_node = options.get("quorum.two_node") == "1"
    return Votes(
        of_nodes,
        expected,
        "The votes are those of your corosync.conf"
        + (", and we assumed that its quorum device answers." if of_device else "."),
        of_device,
        is_two_node=wants_two_node and node_count <= 2 and not (has_tie_breaker or of_device),
        tie_breaker=_choose_tie_breaker(options, node_ids, online) if has_tie_breaker else "",
    )


def _find_entry(options: dict[str, str], entries: list[str], name: str, node_id: str) -> str:
    """Return the entry of the node list for a node of the CIB, or ""."""
    for entry in entries:
        if name.lower() == options.get(f"{entry}.name", options.get(f"{entry}.ring0_addr")):
            return entry
    for entry in entries:
        entry_name = options.get(f"{entry}.name", name)
        if entry_name.lower() == name.lower() and options.get(f"{entry}.nodeid") == node_id:
            return entry
    return ""


def _choose_tie_breaker(
    options: dict[str, str], node_ids: dict[str, str], online: list[str]
) -> str:
    """Return the online node whose half wins a tie, or ""."""
    by_id = {node_ids[name]: name for name in online}
    wanted = options.get("quorum.auto_tie_breaker_node", "lowest").split()
    if wanted in (["lowest"], ["highest"]):
        ascending = sorted(by_id, key=lambda node_id: node_id.zfill(10))
        wanted = ascending if wanted == ["lowest"] else ascending[::-1]
    return next((by_id[node_id] for node_id in wanted if node_id in by_id), "")
