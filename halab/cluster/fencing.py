"""Query the fencing history, and whether the cluster would fence a node.

The agent is fence_xvm of Debian's fence-virt, and `halab.lab.fence_device` is the device that
answers it. Chapter 07 switches fencing on. We read what has happened from pacemaker's fencer on
each node (stonith_admin(8), `--history`).
"""

from dataclasses import dataclass, fields
from datetime import datetime

from halab.cluster import pacemaker, scheduler
from halab.cluster.errors import Unobserved
from halab.core.errors import StudentError
from halab.core.shell import Shell

#: Where fence_xvm(8) reads its key.
KEY = "/etc/cluster/fence_xvm.key"


@dataclass(frozen=True)
class Event:
    """One entry of the fencing history.

    `action`: `reboot`, `off` or `on`.  `target`: the node that was fenced.
    `origin`: the node that asked for it.  `client`: the program that asked, with its process id.
    `delegate`: the node that carried it out.  `status`: `success`, `failed` or `pending`.
    `completed`: when it ended, as pacemaker writes it; empty while it has not ended.
    """

    action: str
    target: str
    origin: str
    client: str
    delegate: str
    status: str
    completed: str = ""

    @property
    def at(self) -> float:
        """When it ended, in s since 1970; infinite while it has not.

        Raises StudentError if `completed` is not a valid time.
        """
        if not self.completed:
            return float("inf")
        # pacemaker 2.1 puts a space before the time zone
        text = self.completed.replace(" +", "+").replace(" -", "-")
        try:
            return datetime.fromisoformat(text).timestamp()
        except ValueError, OverflowError, OSError:
            raise StudentError("the time when fencing ended", repr(self.completed)) from None

    def __str__(self) -> str:
        origin = self.origin or "nobody"
        delegate = self.delegate or "nobody"
        return (
            f"{self.action} of {self.target}, asked for by {origin}, "
            f"done by {delegate}: {self.status}"
        )


def parse_history(text: str) -> tuple[Event, ...]:
    """Return the events in the XML output of `stonith_admin --history`, newest first.

    Raises StudentError when it is no such document.
    """
    events = []
    for element in pacemaker.parse_result(text).iterfind("./list/fence_event"):
        values = [element.get(field.name, "") for field in fields(Event)]
        events.append(Event(*values))
    return tuple(events)


def read_clock(node: Shell) -> float:
    """Return the node's time in seconds since 1970. Raises StudentError for any other answer."""
    text = node.check_output("date +%s.%N", timeout=10)
    try:
        return float(text)
    except ValueError:
        raise StudentError(f"the time of {node.name} in seconds", repr(text)) from None


def read_history(node: Shell, since: float = 0) -> tuple[Event, ...]:
    """Return the events that this node's fencer remembers, newest first.

    Events that ended before `since`, a time from `read_clock`, are left out. A fencer that starts
    gets the history from the others. Raises StudentError if the fencer does not answer.
    """
    # Without --verbose stonith_admin 3.0 prints one event, and not the newest.
    answer = node.run("stonith_admin --history '*' --verbose --output-as=xml", timeout=20)
    try:
        return tuple(event for event in parse_history(answer.stdout) if event.at >= since)
    except StudentError as error:
        reason = answer.stderr.strip() or error.seen
        raise Unobserved(f"the fencer answers on {node.name}", reason, pacemaker.SERVICE) from None


def predict_action(node: Shell, lost: str) -> str:
    """Return how the cluster would fence the node `lost`: `reboot`, `off`, or "" for not at all.

    We assume that the other nodes have quorum. Raises as `scheduler.compute_graph` does.
    """
    simulated = scheduler.compute_graph(
        node, pacemaker.cib(node), "--quorum", "true", "--node-fail", lost
    )
    for event in simulated.iterfind("./synapse/action_set/crm_event[@operation='stonith']"):
        attributes = event.find("attributes")
        if event.get("on_node") == lost and attributes is not None:
            return attributes.get("CRM_meta_stonith_action", "reboot")
    return ""


def is_enabled(node: Shell) -> bool:
    """Tell whether the cluster would fence a node that stops answering."""
    names = [member.get("uname", "") for member in pacemaker.cib(node).iterfind(".//nodes/node")]
    return bool(names) and bool(predict_action(node, names[-1]))


def compute_boot_delay(token: int, consensus: int) -> int:
    """Return how many seconds a booting node should wait before it starts corosync.

    The arguments are corosync's timeouts in ms. The delay is longer than the other nodes need to
    notice that this one was gone.
    """
    return (token + consensus) // 1000 + 2
