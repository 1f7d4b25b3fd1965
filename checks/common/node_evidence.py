"""Causes that a failed check looks for in the nodes' files and journals."""

from halab.grading import invisible
from halab.grading.expect import Finding
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The messages of a unit since its last start, if it is still active.
JOURNAL = (
    "systemctl -q is-active %s && journalctl --quiet --output=cat "
    "_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID %s)"
)
#: What corosync logs only as a warning, although it keeps a node out of the membership.
KEEPS_OUT = "rejected|unable to form|Invalid packet|bad magic|Unsupported version|MTU"


def explain_invisible_character(lab: Lab, path: str) -> Finding | None:
    """Explain a character in a file that looks like a space, or like nothing."""
    for node in lab:
        if finding := invisible.explain_in_file(node.name, path, node.run("cat %s", path).stdout):
            return finding
    return None


def read_corosync_error(node: Node) -> str:
    """Return what the running corosync complains about now; empty if nothing.

    It repeats a complaint for each packet or client, so the last seconds of its journal suffice.
    """
    for options in ("--priority=err", f"--priority=warning --grep='{KEEPS_OUT}'"):
        lines = _read_journal(node, "corosync", f"--since=-15s {options}")
        if lines:
            # Take the first by the alphabet, so that the result does not depend on when we ask.
            return min(lines)
    return ""


def _read_journal(node: Node, unit: str, options: str) -> list[str]:
    lines = node.run(f"{JOURNAL} {options}", unit, unit).stdout.splitlines()
    return [line.strip() for line in lines]
