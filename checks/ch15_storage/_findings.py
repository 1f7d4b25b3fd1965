"""Explain why a check of chapter 15 has failed. `test_15_storage.py` calls these functions."""

import re
from collections.abc import Mapping

from halab.cluster import pacemaker
from halab.cluster.pacemaker import Element
from halab.grading.expect import Finding, listed
from halab.grading.finding import add_cause
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import stonith
from ..common.pair import members
from ..common.problem import Cause, explain_on_node
from ..trouble import is_diagnosis_running
from . import drbd, sbd, shop

DUMP = "drbdadm dump all"


def explain_unequal_copies(node: Node, problem: str) -> Finding | None:
    """Explain copies that are not equal. During the diagnosis, name only the symptom."""
    if is_diagnosis_running(node.lab):
        sentence = "The two nodes do not keep equal copies, so the secondary could not take over."
        return Finding(sentence, "ask DRBD itself, on both nodes")
    return explain_on_node(node, problem)


def explain_mounts(sources: Mapping[str, str]) -> Finding | None:
    """Explain a wrong or missing mount. `sources` has node -> what is mounted on the folder."""
    for name, source in sources.items():
        if source not in (drbd.DEVICE, "nothing"):
            return Finding(
                f"On {name}, another file system is mounted on {drbd.FOLDER} (source `{source}`).",
                f"unmount it; only the primary mounts there, and only {drbd.DEVICE}",
            )
    if drbd.DEVICE in sources.values():
        return None
    return Finding(f"Neither node has mounted {drbd.DEVICE} on {drbd.FOLDER}.")


def _list_handler_constraints(cib: Element) -> list[str]:
    """Return the ids of the constraints that DRBD's fence handler has left."""
    ids = [constraint["id"] for constraint in pacemaker.list_constraints(cib)]
    return [name for name in ids if name.startswith("drbd-fence-by-handler")]


def explain_barred_spare(spare: Node) -> Finding:
    """Explain a secondary that the cluster would not promote, even before the drill."""
    leftovers = _list_handler_constraints(pacemaker.cib(spare))
    sentence = f"Even before the drill, the cluster would not promote {spare.name}."
    if not leftovers:
        return Finding(sentence, "`crm_simulate -sL` shows its promotion score")
    return Finding(
        add_cause(sentence, f"the constraint `{leftovers[0]}` is left from earlier"),
        "delete it while both disks are UpToDate",
    )


def _find_handler_flaw(lab: Lab, script: str, *events: str) -> Cause | None:
    """Return why DRBD would not run this script at one of these events; None if it would."""
    for node in members(lab):
        pattern = rf'(?m)^\s*(?:{"|".join(events)})\s+"?([^\s";]+)'
        programs = re.findall(pattern, node.run(DUMP).stdout)
        if not programs:
            clause = f"DRBD has no handler `{events[0]}` on {node.name}"
            return Cause(clause, f"add one that runs {script}")
        if not any(script in program for program in programs):
            clause = f"`{events[0]}` runs {programs[-1]} on {node.name}"
            return Cause(clause, f"let it run {script}")
        if not node.run("test -x %s", programs[-1]).ok:
            clause = f"the handler {programs[-1]} is missing or not executable on {node.name}"
            return Cause(clause, "restore it, or correct its path")
    return None


def explain_stale_copy(lab: Lab, problem: str) -> Finding:
    """Explain what went wrong when the drill cut replication, by the policy or the handler."""
    sentence = f"When the drill cut replication, {problem}."
    for node in members(lab):
        if (policy := drbd.read_options(node).get("fencing")) != "resource-and-stonith":
            setting = f"`fencing {policy}`" if policy else "no fencing policy"
            return Finding(
                add_cause(sentence, f"DRBD runs with {setting} on {node.name}"),
                f"choose the policy that holds writes back until the handler ends; {drbd.ADJUST}",
                "write `fencing resource-and-stonith;` in the section `disk`",
                "drbdsetup show --show-defaults data | grep fencing",
            )
    if flaw := _find_handler_flaw(lab, "crm-fence-peer.sh", "fence-peer"):
        return flaw.explain(sentence, command=DUMP)
    return Finding(sentence, command=DUMP)


def explain_no_secondary(lab: Lab, problem: str) -> Finding:
    """Explain why the other node is no working secondary after a drill."""
    sentence = f"The drill did not end with a working secondary: {problem}."
    if all(drbd.list_mounts(node) for node in members(lab)):
        return Finding(
            add_cause(sentence, "both nodes have mounted the data"),
            "only the cluster may mount the data, and never the disk below DRBD; remove that mount "
            "from /etc/fstab or the units of the node that has booted",
            command="findmnt; cat /etc/fstab",
        )
    leftovers = _list_handler_constraints(pacemaker.cib(lab[1]))
    flaw = _find_handler_flaw(lab, "crm-unfence-peer.sh", "after-resync-target", "unfence-peer")
    if not leftovers or not flaw:
        return Finding(sentence)
    sentence = add_cause(sentence, flaw.clause)
    hint = f"{flaw.step}. Then delete the constraint `{leftovers[0]}` while both disks are UpToDate"
    return Finding(sentence, hint, command=f"pcs constraint --full; {DUMP}")


def explain_failed_takeover(lab: Lab, cut: shop.PowerCut) -> Finding | None:
    """Explain lost orders or a failed fencing after the power cut."""
    first = lab[1]
    if cut.has_lost_orders:
        unit = first.run("systemctl cat orders").stdout
        commands = listed(f"`{line}`" for line in re.findall(r"(?m)^Exec.*", unit))
        return Finding(
            f"After the power cut, the other node lacked orders ({cut.during}).",
            f"the shop must sync each order to {drbd.FOLDER}/orders, and nothing may empty that "
            f"file; its unit has {commands}",
            command="systemctl cat orders; cat /usr/local/bin/orders",
        )
    if not cut.is_unfenced:
        return None
    options = pacemaker.get_nvpairs(pacemaker.cib(first), "crm_config")
    for device in stonith.read_devices(first).values():
        options |= device.params
    symptom = "After the power cut, the other node did not take over"
    hint = "each timeout of a fencing must outlast sbd's `msgwait`"
    command = "pcs stonith history; journalctl -t pacemaker-fenced -n 20"
    dump = first.run("sbd -d %s dump", sbd.SHARED).stdout
    msgwait = re.search(r"\(msgwait\)\s*: (\d+)", dump)
    if msgwait and (too_short := _list_short_timeouts(options, int(msgwait[1]))):
        cause = f"its fencing gave up before `msgwait` ({msgwait[1]} s), at {listed(too_short)}"
        return Finding(add_cause(symptom, cause), f"raise that timeout: {hint}", command=command)
    timeouts = listed(f"`{key}={value}`" for key, value in options.items() if "timeout" in key)
    sentence = add_cause(symptom, "its fencing kept failing")
    return Finding(sentence, f"{hint}; you have set {timeouts}", command=command)


def _list_short_timeouts(options: Mapping[str, str], msgwait: int) -> list[str]:
    """Quote the cluster options and device parameters that end a fencing within `msgwait` s."""
    names = ["pcmk_reboot_timeout"]
    if "pcmk_reboot_timeout" not in options:  # the device's own timeout replaces the cluster's
        names = ["stonith-timeout", "fencing-timeout"]
    # Under pacemaker, a fence agent ignores its own timeouts by default (fence_sbd(8)).
    if not pacemaker.parse_boolean(options.get("disable_timeout", "true")):
        names.append("power_timeout")
    return [
        f"`{name}={options[name]}`"
        for name in names
        if 0 < pacemaker.parse_duration(options.get(name, "0")) < 1000 * msgwait
    ]
