"""Causes that a check looks for after a finding. Each hint is empty unless its cause is there."""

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


def invisible_character(lab: Lab, path: str) -> Finding | None:
    """Explain a character in a file that looks like a space, or like nothing."""
    for node in lab:
        if found := invisible.in_file(node.name, path, node.run("cat %s", path).stdout):
            return found
    return None


def corosync_error(node: Node) -> str:
    """What the running corosync complains about now. It repeats that for each packet or client."""
    for options in ("--priority=err", f"--priority=warning --grep='{KEEPS_OUT}'"):
        lines = _journal(node, "corosync", f"--since=-15s {options}")
        if lines:
            return min(lines)  # the same line, wherever these seconds begin
    return ""


def _journal(node: Node, unit: str, options: str) -> list[str]:
    lines = node.run(f"{JOURNAL} {options}", unit, unit).stdout.splitlines()
    return [line.strip() for line in lines]
