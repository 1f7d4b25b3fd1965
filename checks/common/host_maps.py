"""Explain a fence device whose `pcmk_host_map` or `pcmk_host_list` has the wrong form."""

import re
from collections.abc import Iterable

from halab.grading.expect import Finding

from .stonith import Device


def has_commas(device: Device) -> bool:
    """Tell whether commas join the pairs of the device's map."""
    return any("," in name for name in device.aliases)


def explain_commas(device: Device) -> Finding:
    """Explain a map whose pairs are joined by commas."""
    return Finding(
        f"The fencer ignores the pairs that commas join in `pcmk_host_map` of {device.name}.",
        "separate the pairs of `pcmk_host_map` with `;`, not with commas, and put it in quotes",
        command=f"crm configure show {device.name}",
    )


def explain_wrong_form(devices: Iterable[Device], target: str) -> Finding | None:
    """Explain a map or a list that has the target's name, but not in a form that the fencer reads.

    Such a student has named the node, so the advice must show the form.
    """
    for device in devices:
        in_map = device.params.get("pcmk_host_map", "")
        in_list = device.params.get("pcmk_host_list", "")
        show = f"crm configure show {device.name}"
        if has_commas(device):
            return explain_commas(device)
        if _mentions(in_map, target) and not device.aliases.get(target.lower()):
            return Finding(
                f"`pcmk_host_map` of {device.name} has {target}, but not as a pair "
                "`NODE:MACHINE`, so the fencer ignores it.",
                "write `NODE:MACHINE;NODE:MACHINE`, in quotes and without spaces; "
                "plain names belong in `pcmk_host_list`",
                f"the pair for this node is `{target}:{target}`",
                show,
            )
        if _mentions(in_list, target) and target.lower() not in device.hosts:
            return Finding(
                f"`pcmk_host_list` of {device.name} has {target}, but not as a plain name, so the "
                "fencer ignores it.",
                "write `NODE NODE`, in quotes; pairs `NODE:MACHINE` belong in `pcmk_host_map`",
                command=show,
            )
    return None


def _mentions(value: str, node: str) -> bool:
    """Tell whether the node's name is in the value, other than as another node's machine."""
    return bool(re.search(rf"(?i)(?<![\w:=]){re.escape(node)}(?![\w.])", value))
