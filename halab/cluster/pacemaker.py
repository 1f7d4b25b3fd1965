"""Query pacemaker on one node, through the XML of `crm_mon`, `crmadmin` and `cibadmin`.

    >>> status(lab.node("pacemaker01")).quorum
    True

Quorum and membership are views: ask every node. `crm_mon` says where the cluster believes that a
resource runs. That is no evidence of where an address is: `Lab.holders` observes addresses from
outside.
"""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from lxml import etree

from halab.cluster.errors import Unobserved
from halab.core.command import Result
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.fact_cache import FACT_CACHE
from halab.core.plain_values import listed
from halab.core.shell import Shell

Element = etree._Element

#: Where a node saves the CIB (pacemaker-based(7)).
SAVED = "/var/lib/pacemaker/cib/cib.xml"
#: Where crm_shadow(8) keeps root's shadow CIBs.
SHADOW = "/var/lib/pacemaker/cib/shadow.{}"
#: What to run when pacemaker does not answer on a node.
SERVICE = "systemctl status pacemaker"
#: RESOURCE_TASK_INTERVAL. Only the tasks of a migration have an underscore in their names.
OPERATION_KEY = re.compile(r"(.+?)_(migrate_to|migrate_from|[^_]+)_[^_]+")


class Failure(str):
    """The text of a failed operation or of a fail count, with its fields.

    `key` is pacemaker's RESOURCE_TASK_INTERVAL, and `result` is its word for the exit status. A
    fail count has the resource's id as its key, "fail count N" as its result, and no `task`.

    >>> failure = Failure("my_ip_start_0", "node01", "error")
    >>> failure, failure.resource, failure.task
    ('my_ip_start_0 on node01: error', 'my_ip', 'start')
    """

    key: str
    node: str
    result: str
    resource: str
    task: str

    def __new__(cls, key: str, node: str, result: str, is_count: bool = False) -> Failure:
        failure = super().__new__(cls, f"{key} on {node}: {result}")
        failure.key, failure.node, failure.result = key, node, result
        failure.resource, failure.task = key, ""
        if not is_count and (parts := OPERATION_KEY.fullmatch(key)):
            failure.resource, failure.task = parts.groups()
        return failure

    def __reduce__(self) -> tuple[type, tuple]:  # for copy and pickle
        return Failure, (self.key, self.node, self.result, not self.task)


def merge_failures(failures: Iterable[Failure]) -> tuple[str, ...]:
    """Describe failures, and name those that differ only in their node once.

    >>> merge_failures([Failure("A", "n1", "error"), Failure("A", "n2", "error")])
    ('A on n1 and n2: error',)
    """
    nodes_by_failure: dict[tuple[str, str], list[str]] = {}
    for failure in dict.fromkeys(failures):
        nodes_by_failure.setdefault((failure.key, failure.result), []).append(failure.node)
    return tuple(
        f"{key} on {listed(nodes)}: {result}" for (key, result), nodes in nodes_by_failure.items()
    )


@dataclass(frozen=True)
class Status:
    """The cluster as `crm_mon` on one node describes it.

    `dc`: name of the designated controller, or None.
    `quorum`: does the partition of this node have quorum?
    `online`, `standby`, `maintenance`: names of the nodes in that state, sorted. A node that still
    joins is not online yet.
    `resources`: resource id -> names of the nodes where it is active.
    `unmanaged`: ids of the resources that the cluster does not manage: unmanaged, in maintenance or
    blocked.
    `orphans`: ids of the resources that run and are not in the configuration.
    `failures`: one text for each failed operation in the history; without one, for each fail count.
    `devices`: ids of the resources that are fence devices.
    `known`: names of all nodes in the configuration, online or not.
    `unclean`: names of the nodes that may still run resources, as far as the cluster knows.
    `promoted`: (resource id, node) for each instance of a clone that has the promoted role.
    `promotable`: ids of the resources whose instances have such roles.
    """

    dc: str | None
    quorum: bool
    online: tuple[str, ...]
    standby: tuple[str, ...]
    maintenance: tuple[str, ...]
    resources: dict[str, tuple[str, ...]]
    unmanaged: tuple[str, ...]
    orphans: tuple[str, ...]
    failures: tuple[Failure, ...]
    devices: tuple[str, ...] = ()
    known: tuple[str, ...] = ()
    unclean: tuple[str, ...] = ()
    promoted: tuple[tuple[str, str], ...] = ()
    promotable: tuple[str, ...] = ()
    #: For pictures: the id of each instance that is not active. A clone's id may repeat.
    inactive: tuple[str, ...] = field(default=(), repr=False, compare=False)

    def format_label(self, resource: str, node: str) -> str:
        """Return a resource's label in a picture, with its role on this node if it has one."""
        if resource not in self.promotable:
            return resource
        return f"{resource} ({'promoted' if (resource, node) in self.promoted else 'unpromoted'})"

    def describe_stopped(self) -> dict[str, str]:
        """Return resource id -> a picture's label, for each resource with stopped instances."""
        labels = {}
        for name, nodes in sorted(self.resources.items()):
            count = self.inactive.count(name)
            if not nodes:
                labels[name] = "stopped"
            elif count:
                labels[name] = f"{count} of {count + len(nodes)} stopped"
        return labels

    @property
    def ready(self) -> tuple[str, ...]:
        """Nodes that can run resources: online, neither in standby nor in maintenance."""
        excluded = self.standby + self.maintenance
        return tuple(name for name in self.online if name not in excluded)

    @property
    def places(self) -> dict[str, str | None]:
        """resource id -> the first node where it is active, or None."""
        return {name: where[0] if where else None for name, where in self.resources.items()}


# -- XML -------------------------------------------------------------------------------------------


def parse(text: str | bytes, root: str) -> Element:
    """Parse an XML document whose root element is called `root`.

    Raises StudentError for anything else.
    """
    content = text.encode(errors="replace") if isinstance(text, str) else text
    parser = etree.XMLParser(resolve_entities=False, remove_comments=True, remove_pis=True)
    try:
        element = etree.fromstring(content, parser)
    except etree.XMLSyntaxError as error:
        raise StudentError("an XML answer of pacemaker", error.msg) from None
    if element.tag != root:
        raise StudentError("an XML answer of pacemaker", f"a document <{element.tag}>")
    return element


def parse_result(text: str) -> Element:
    """Parse what pacemaker's tools print with `--output-as=xml`.

    Raises StudentError when it is no such document, or when the tool reports an error in it.
    """
    root = parse(text, "pacemaker-result")
    code = root.find("status")
    if code is not None and code.get("code") != "0":
        raise StudentError("pacemaker answers", code.get("message", ""))
    return root


def _select_texts(root: Element, path: str) -> tuple[str, ...]:
    """Return the distinct texts that an XPath expression selects, sorted."""
    texts: Any = root.xpath(path, smart_strings=False)
    return tuple(sorted(set(texts)))


def _list_node_names(root: Element, predicate: str = "") -> tuple[str, ...]:
    """Return the sorted names of the nodes that match an XPath predicate, with duplicates."""
    nodes: Any = root.xpath(f"./nodes/node{predicate}")
    return tuple(sorted(node.get("name", "") for node in nodes))


def _get_pairs(element: Element, path: str) -> dict[str, str]:
    """Return name -> value for the nvpairs at `path` below an element."""
    values = {}
    for pair in element.iterfind(path):
        name = pair.get("name", "")
        values[name] = pair.get("value", "")
    return values


# -- crm_mon and crmadmin --------------------------------------------------------------------------


def parse_status(text: str) -> Status:
    """Parse the output of `crm_mon --output-as=xml`.

    Raises StudentError when it is no such document or reports an error.
    """
    root = parse_result(text)
    dc = root.find("./summary/current_dc")
    failures = [
        Failure(failure.get("op_key", ""), failure.get("node", ""), failure.get("exitstatus", ""))
        for failure in root.iterfind("./failures/failure")
    ]
    if not failures:
        failures = _list_fail_counts(root)
    unmanaged = "@managed='false' or @maintenance='true' or @blocked='true'"
    removed = "@removed='true' or @orphaned='true'"  # pacemaker 3.0.2 deprecates the second name
    return Status(
        dc=dc.get("name") if dc is not None else None,
        quorum=dc is not None and dc.get("with_quorum") == "true",
        online=_list_node_names(root, "[@online='true' and not(@pending='true')]"),
        standby=_list_node_names(root, "[@standby='true']"),
        maintenance=_list_node_names(root, "[@maintenance='true']"),
        resources=_find_active_nodes(root),
        unmanaged=_select_texts(root, f".//resource[{unmanaged}]/@id"),
        orphans=_select_texts(root, f".//resource[({removed}) and @active='true']/@id"),
        failures=tuple(failures),
        devices=_select_texts(root, ".//resource[starts-with(@resource_agent, 'stonith:')]/@id"),
        known=_list_node_names(root),
        unclean=_list_node_names(root, "[@unclean='true']"),
        promoted=_list_promoted(root),
        promotable=_select_texts(root, ".//clone[@multi_state='true']//resource/@id"),
        inactive=tuple(
            resource.get("id", "") for resource in root.iterfind(".//resource[@active='false']")
        ),
    )


def _list_promoted(root: Element) -> tuple[tuple[str, str], ...]:
    """Return (resource id, node) for each promoted instance, sorted."""
    instances = []
    for resource in root.iterfind(".//resource[@role='Promoted']"):
        for node in resource.iterfind("node"):
            instances.append((resource.get("id", ""), node.get("name", "")))
    return tuple(sorted(instances))


def _list_fail_counts(root: Element) -> list[Failure]:
    """Return each fail count. One can remain after its failure has left the history."""
    counts = []
    for node in root.iterfind("./node_history/node"):
        for resource in node.iterfind("resource_history[@fail-count]"):
            count = f"fail count {resource.get('fail-count')}"
            counts.append(
                Failure(resource.get("id", ""), node.get("name", ""), count, is_count=True)
            )
    return counts


def _find_active_nodes(root: Element) -> dict[str, tuple[str, ...]]:
    """Return resource id -> the names of the nodes where it is active.

    The instances of an anonymous clone share one id. Those of a unique clone are `ID:0`, `ID:1`, …
    """
    active_nodes: dict[str, tuple[str, ...]] = {}
    for resource in root.iterfind(".//resource"):
        name = resource.get("id", "")
        active_nodes.setdefault(name, ())
        if resource.get("active") == "true":
            nodes = [node.get("name", "") for node in resource.iterfind("node")]
            active_nodes[name] += tuple(node for node in nodes if node not in active_nodes[name])
    return active_nodes


def ask(node: Shell, command: str) -> Result:
    """Run a tool that asks pacemaker. Raises Unobserved if it hangs on a node that works."""
    try:
        return node.run(FACT_CACHE.declare(command), timeout=20)
    except DeadlinePassed:
        node.run("true", timeout=1)  # if the whole node is slow, the error remains the lab's
        raise Unobserved(f"pacemaker answers on {node.name}", "it hangs", SERVICE) from None


def status(node: Shell) -> Status:
    """Return the cluster's status as this node sees it.

    Raises StudentError when pacemaker does not answer there.
    """
    # With the operations, crm_mon leaves out the fail counts of a node that has only been probed.
    answer = ask(node, "crm_mon -1 --output-as=xml --exclude=operations")
    try:
        return parse_status(answer.stdout)
    except StudentError as error:
        reason = answer.stderr.strip() or error.seen
        raise Unobserved(f"pacemaker runs on {node.name}", reason, SERVICE) from None


def read_controller_state(node: Shell, known_status: Status | None = None) -> str:
    """Return the state of the DC's controller, such as S_IDLE (crmadmin(8)); "" without a DC.

    A caller that has just read this node's status can pass it as `known_status`, which saves a
    query.
    """
    if known_status is None:
        known_status = status(node)
    state = _read_controller_of(node, known_status.dc or "")
    # After a partition, the old DC may write its id into the CIB later than the new one does.
    if state == "S_NOT_DC" and (dc := _find_elected_dc(node)):
        return _read_controller_of(node, dc)
    return state


def _read_controller_of(node: Shell, name: str) -> str:
    """Ask `node` for the state of the controller on the node called `name`."""
    answer = node.run("crmadmin --output-as=xml --status %s", name, timeout=20)
    crmd = parse_result(answer.stdout).find("crmd")
    return "" if crmd is None else crmd.get("state", "")


def _find_elected_dc(node: Shell) -> str:
    """Return the DC that the controllers know; "" during an election, when nobody answers."""
    with suppress(StudentError):
        answer = node.run("timeout 5 crmadmin --output-as=xml --dc_lookup", timeout=20)
        return "".join(_select_texts(parse_result(answer.stdout), "dc/@node_name"))
    return ""


def idle(node: Shell) -> bool:
    """Tell whether the DC has nothing left to do."""
    return read_controller_state(node) == "S_IDLE"


# -- the CIB ---------------------------------------------------------------------------------------


def cib(node: Shell) -> Element:
    """Return the cluster's configuration and state: the `cib` element of `cibadmin --query`."""
    answer = ask(node, "cibadmin --query")
    try:
        return parse(answer.stdout, "cib")
    except StudentError:
        reason = answer.stderr.strip()
        raise Unobserved(f"the CIB can be read on {node.name}", reason, SERVICE) from None


def read_digest(node: Shell, *, saved: bool = False) -> str:
    """Return a short digest of this node's configuration, or with `saved` of that on its disk.

    Raises StudentError when it cannot be read.
    """
    command = "set -o pipefail; cibadmin --query --scope configuration | sha256sum"
    if saved:
        command = f"export CIB_file={SAVED}; {command}"
    answer = ask(node, command)
    if not answer.ok:
        reason = answer.stderr.strip()
        raise StudentError(f"the CIB can be read on {node.name}", reason, SERVICE)
    return answer.stdout[:12]


def get_nvpairs(cib: Element, section: str) -> dict[str, str]:
    """Return name -> value for a section: `crm_config`, `rsc_defaults` or `op_defaults`."""
    return _get_pairs(cib, f"./configuration/{section}//nvpair")


def list_constraints(cib: Element) -> list[dict[str, str]]:
    """Return each constraint's attributes, with its tag (such as `rsc_order`) as `type`."""
    all_attributes = []
    for constraint in cib.iterfind("./configuration/constraints/*"):
        attributes = {"type": constraint.tag}
        for key, value in constraint.items():
            attributes[str(key)] = str(value)
        all_attributes.append(attributes)
    return all_attributes


# -- values ----------------------------------------------------------------------------------------


def parse_boolean(text: str) -> bool:
    """Parse a boolean of the CIB, in upper or lower case (Pacemaker Explained, "Boolean")."""
    return text.lower() in ("true", "yes", "on", "y", "1")


def parse_score(text: str | None) -> float:
    """Parse a score. From a million on, it is infinite (Pacemaker Explained, "Score")."""
    try:
        value = float(text or 0)
    except ValueError:
        return 0
    return value if abs(value) < 1_000_000 else value * float("inf")


#: Units of a time in the CIB, in ms (Pacemaker Explained, "Duration"); without a unit: seconds.
UNITS = {
    "": 1000,
    "s": 1000,
    "sec": 1000,
    "ms": 1,
    "msec": 1,
    "us": 0.001,
    "usec": 0.001,
    "m": 60_000,
    "min": 60_000,
    "h": 3_600_000,
    "hr": 3_600_000,
}
#: More digits do not fit into the 64-bit integers that pacemaker computes with.
NUMBER = "([0-9]{1,18})"
#: A duration such as `240s` or `1.5 min`. Its groups are the whole number and the unit.
TIME = re.compile(rf"\+?{NUMBER}(?:\.[0-9]*)?\s*([a-z]*)")
#: A duration in ISO 8601, with days at most: PT4M, P1DT12H.
ISO = re.compile(rf"P(?:{NUMBER}D)?(?:T(?:{NUMBER}H)?(?:{NUMBER}M)?(?:{NUMBER}S)?)?")


def parse_duration(text: str) -> int:
    """Convert a CIB duration (`240s`, `4min`, `240`, `PT4M`) to ms; 0 if it is invalid."""
    iso = ISO.fullmatch(text.strip())
    if iso:
        days, hours, minutes, seconds = (int(part or 0) for part in iso.groups())
        hours += 24 * days
        minutes += 60 * hours
        seconds += 60 * minutes
        return seconds * 1000

    plain = TIME.fullmatch(text.strip().lower())
    if not plain:
        return 0
    number, unit = plain.groups()
    # crm_get_msec() drops a fraction, and reads only the first letters of the unit: `20seconds`.
    unit = unit[:2] if unit[:2] in UNITS else unit[:1]
    return int(int(number) * UNITS.get(unit, 0))
