"""Read the sections of a corosync.conf on a node's disk."""

from halab.cluster import corosync
from halab.lab.node import Node


def parse_section(text: str, section: str) -> list[tuple[str, str]]:
    """Return (option, value) for each line in a section, such as `nodelist.node`."""
    options = []
    for path, line in corosync.walk_conf(text):
        option, colon, value = line.partition(":")
        if colon and not line.endswith("{") and ".".join(path) == section:
            options.append((option.strip(), value.strip()))
    return options


def read_section(node: Node, section: str) -> list[tuple[str, str]]:
    """Return (option, value) for each line in a section of a node's corosync.conf."""
    return parse_section(node.run("cat %s", corosync.find_config_path(node)).stdout, section)
