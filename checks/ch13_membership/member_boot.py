"""What a member would have after a boot: its second address, corosync's settings, its services.

The drill boots only one of the members, so the checks ask this of both.
"""

import re

from halab.cluster import corosync, trial_start
from halab.grading.expect import describe
from halab.lab.node import Node

from ..common.facts import find_boot_problem, search_boot_scripts
from ..common.problem import Problem
from .quorum_device import CLIENT


def second_address(node: Node) -> str:
    """The address that the chapter gives a node for its second link."""
    return f"10.0.1.{node.address.packed[-1]}"


def parse_settings(answer: str) -> dict[str, str]:
    """`corosync.parse_settings`, and the options of the quorum device."""
    found = corosync.parse_settings(answer)
    for key, value in corosync.parse_cmap(answer).items():
        if key.startswith("quorum.device."):
            found[key] = value
    return found


def not_in_force(node: Node) -> dict[str, str]:
    """As `corosync.find_pending_changes`, with the options of the quorum device."""
    running = corosync.ask(node, corosync.SETTINGS_COMMAND)
    started = trial_start.run(node, "corosync.service", corosync.SETTINGS_COMMAND)
    return corosync.compare_settings(parse_settings(started), parse_settings(running))


def shared(node: Node) -> str:
    """What a starting corosync must have in common with the running one (corosync.conf(5))."""
    options = corosync.cmap(node)
    digest = node.run("sha256sum %s", corosync.find_key_path(node)).stdout[:12]
    named = "a key in corosync.conf" if "totem.key" in options else f"key {digest or 'missing'}"
    return f"{named}, config_version {options.get('totem.config_version', 'not set')}"


def next_boot_problem(node: Node) -> str:
    """What would be different after a boot; empty if nothing."""
    for unit in ("pacemaker", CLIENT):
        if problem := find_boot_problem(node, f"{unit}.service"):
            return problem
    if problem := _address_problem(node):
        return problem
    if differences := not_in_force(node):
        return Problem(
            f"corosync.conf differs from what runs ({describe(differences)})",
            "take that change back in the file, or let both members load it",
            command="cat /etc/corosync/corosync.conf; corosync-cmapctl",
        )
    return ""


def _address_problem(node: Node) -> str:
    address = second_address(node)
    # A script may compute the last number.
    setters = search_boot_scripts(node, rf"{re.escape(address)}\b|10\.0\.1\.\$")
    if not setters:
        return Problem(
            f"nothing sets the address {address} at boot",
            "/etc/network/interfaces needs both `auto eth0:1` and the `iface` with that address",
            command="ifquery --list; cat /etc/network/interfaces",
        )
    alone = search_boot_scripts(node, rf"{re.escape(address)}(/32|\nnetmask: 255\.255\.255\.255)")
    if setters == alone and not search_boot_scripts(node, r"route .*10\.0\.1\."):
        return f"at boot, {address} gets the prefix /32, and so no route to the other member"
    return ""
