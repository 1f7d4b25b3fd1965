"""Work out what a member would have after a boot: its second address, settings and services.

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
    """Return the address that the chapter gives a node for its second link."""
    return f"10.0.1.{node.address.packed[-1]}"


def parse_settings(answer: str) -> dict[str, str]:
    """Parse the output of `corosync.SETTINGS_COMMAND`, including the device's settings."""
    settings = corosync.parse_settings(answer)
    for key, value in corosync.parse_cmap(answer).items():
        if key.startswith("quorum.device."):
            settings[key] = value
    return settings


def _find_unloaded_settings(node: Node) -> dict[str, corosync.PendingChange]:
    """Return the settings that would differ after a start of corosync, also the device's."""
    running = corosync.ask(node, corosync.SETTINGS_COMMAND)
    started = trial_start.run(node, "corosync.service", corosync.SETTINGS_COMMAND)
    return corosync.compare_settings(parse_settings(started), parse_settings(running))


def describe_shared_settings(node: Node) -> str:
    """Name the key and the config_version, which all members must share (corosync.conf(5))."""
    options = corosync.cmap(node)
    digest = node.run("sha256sum %s", corosync.find_key_path(node)).stdout[:12]
    key = "a key in corosync.conf" if "totem.key" in options else f"key {digest or 'missing'}"
    return f"{key}, config_version {options.get('totem.config_version', 'not set')}"


def find_next_boot_problem(node: Node) -> str:
    """Say what would be different after a boot; empty if nothing."""
    for unit in ("pacemaker", CLIENT):
        if problem := find_boot_problem(node, f"{unit}.service"):
            return problem
    if problem := _find_address_problem(node):
        return problem
    if differences := _find_unloaded_settings(node):
        return Problem(
            f"corosync.conf differs from what runs ({describe(differences)})",
            "take that change back in the file, or let both members load it",
            command="cat /etc/corosync/corosync.conf; corosync-cmapctl",
        )
    return ""


def _find_address_problem(node: Node) -> str:
    """Say why a boot would not bring the second address with its route; empty if it would."""
    address = second_address(node)
    # A script may compute the last number.
    setters = search_boot_scripts(node, rf"{re.escape(address)}\b|10\.0\.1\.\$")
    if not setters:
        return Problem(
            f"nothing sets the address {address} at boot",
            "/etc/network/interfaces needs both `auto eth0:1` and the `iface` with that address",
            command="ifquery --list; cat /etc/network/interfaces",
        )
    without_route = search_boot_scripts(
        node, rf"{re.escape(address)}(/32|\nnetmask: 255\.255\.255\.255)"
    )
    if setters == without_route and not search_boot_scripts(node, r"route .*10\.0\.1\."):
        return f"at boot, {address} gets the prefix /32, and so no route to the other member"
    return ""
