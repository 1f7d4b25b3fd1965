"""Call the student's alert agents of chapter 10 with events that no drill causes.

The agents run as pacemaker runs them (Pacemaker Explained, Alerts), but they write into a scratch
file that hides the log: the student's log gets no invented event.
"""

from typing import NamedTuple

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.core.command import quote
from halab.core.timeouts import WAITS, seconds
from halab.lab.node import Node

from ..common.problem import Problem
from .chapter_10 import LOG

#: The variables of every event, without their prefix `CRM_alert_`.
COMMON = {
    "version": "3.0.0",
    "node_sequence": "1",
    "timestamp": "12:00:00.000000",
    "timestamp_epoch": "1800000000",
    "timestamp_usec": "000000",
}
RESOURCE = {"kind": "resource", "rsc": "Downloads", "interval": "0", "exec_time": "100"}
RESOURCE |= {"target_rc": "0", "status": "0"}
#: The control event. The drill `tour` has shown that a real start gets its line in the log. So if
#: our invented start gets none, the trial cannot see the agent's lines, and proves nothing.
KNOWN = "a start"
#: An event, in words -> its own variables.
EVENTS = {
    KNOWN: {**RESOURCE, "task": "start", "rc": "0", "desc": "OK"},
    "a failed stop": {**RESOURCE, "task": "stop", "rc": "1", "desc": "Error occurred"},
    "a lost node": {"kind": "node", "nodeid": "1", "desc": "lost"},
    "a fencing": {"kind": "fencing", "task": "st_notify_fence", "rc": "0", "desc": "reboot: OK"},
}
#: The kind of an event -> its filter.
FILTERS = {"resource": "select_resources", "node": "select_nodes", "fencing": "select_fencing"}
#: Hides the log behind a scratch file. The script runs in a mount namespace of its own.
PREPARE = f"""cd /; scratch=$(mktemp) && chown hacluster $scratch &&
mount --bind $scratch {LOG}; hidden=$?; rm -f $scratch; test $hidden = 0 || exit
"""
#: What precedes and what follows an agent's variables and path in the script.
#: `cat` waits for a line that the agent writes in the background.
CALL = "timeout %s setpriv --reuid hacluster --regid haclient --init-groups env"
CALLED = " 2>&1 < /dev/null | timeout %s cat > /dev/null\n"
#: Prints the number of lines in the scratch file, and empties it.
COUNT = f"grep -c . {LOG}; : > {LOG}\n"


class Call(NamedTuple):
    """What pacemaker runs for one recipient of one alert, and for which kinds of events."""

    path: str
    variables: dict[str, str]
    kinds: frozenset[str]


def list_calls(cib: Element) -> list[Call]:
    """Return a call for each enabled recipient of each enabled alert."""
    calls = []
    for alert in cib.iterfind("./configuration/alerts/alert"):
        filters = {element.tag for element in alert.iterfind("select/*")}
        kinds = frozenset(kind for kind, tag in FILTERS.items() if tag in filters or not filters)
        # An alert without recipients is called once, so it stands in for its own recipient.
        for recipient in alert.findall("recipient") or [alert]:
            if _is_enabled(alert) and _is_enabled(recipient):
                variables = _read_attributes(alert, "instance") | _read_attributes(
                    recipient, "instance"
                )
                if recipient is not alert:
                    variables["CRM_alert_recipient"] = recipient.get("value", "")
                calls.append(Call(alert.get("path", ""), variables, kinds))
    return calls


def _read_attributes(element: Element, which: str) -> dict[str, str]:
    """Return name -> value of an element's `instance` or `meta` attributes."""
    pairs = element.iterfind(f"{which}_attributes/nvpair[@name]")
    return {pair.get("name", ""): pair.get("value", "") for pair in pairs}


def _is_enabled(element: Element) -> bool:
    return pacemaker.parse_boolean(_read_attributes(element, "meta").get("enabled", "true"))


def list_unselected_kinds(calls: list[Call]) -> list[str]:
    """Return the kinds of events that no alert gets."""
    return [kind for kind in FILTERS if not any(kind in call.kinds for call in calls)]


def list_volatile_agents(node: Node, calls: list[Call]) -> list[str]:
    """Return the paths of the agents that lie in memory, and so are gone after a boot."""
    paths = sorted({call.path for call in calls})
    return [path for path in paths if node.run("stat -f -c %%T %s", path).stdout == "tmpfs\n"]


def build_script(name: str, calls: list[Call]) -> str:
    """Return a script that prints how many lines each of `EVENTS` gets on the node `name`."""
    text, limit = PREPARE, f"{seconds('resource'):g}"
    for event in EVENTS.values():
        variables = {f"CRM_alert_{key}": value for key, value in (COMMON | event).items()}
        variables["CRM_alert_node"] = name
        for call in calls:
            if event["kind"] in call.kinds:
                words = [f"{key}={value}" for key, value in (variables | call.variables).items()]
                words.append(call.path)
                text += quote(CALL + " %s" * len(words) + CALLED, limit, *words, limit)
        text += COUNT
    return text


def find_miscounted_events(node: Node, calls: list[Call]) -> str:
    """Say which events do not get exactly one line on this node; empty if all do."""
    limit = len(EVENTS) * (len(calls) + 1) * WAITS["resource"]
    answer = node.run("unshare --mount bash -c %s", build_script(node.name, calls), timeout=limit)
    return describe_wrong_counts(answer.stdout.split())


def describe_wrong_counts(counts: list[str]) -> str:
    """Say which events did not get exactly one line. `counts` is the output of the script."""
    lines = dict(zip(EVENTS, counts, strict=False))
    if lines.get(KNOWN, "0") == "0":
        return ""  # the lines take a way that the trial cannot see, such as syslog
    wrong = []
    for event, count in lines.items():
        if count == "0":
            wrong.append(f"no line for {event}")
        elif count != "1":
            wrong.append(f"{count} lines for {event}")
    hint = "let the agent write its line for every event, also if some variables are empty"
    return Problem(", ".join(wrong), hint if "0" in lines.values() else "")
