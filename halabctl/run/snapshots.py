"""Snapshots: copies of the nodes' disks from the end of a chapter, so that a reset is quick.

They lie in the lab's folder. If nobody has entered the lab, they move on to the cache, where they
serve other labs, too (`halabctl.root_side.broker.snapshot_cache`).

halab suspends virtual machines while it copies their disks. QEMU then writes its cached data to the
disks, and the clocks of the nodes stand still, so no node misses another one. Containers keep
running: their clocks would go on during a pause, and the members of the cluster would lose each
other.
"""

import secrets
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from halab.cluster import corosync, fencing, pacemaker
from halab.core import manifests, progress_events
from halab.core.errors import HalabError, LabError
from halab.core.timeouts import eventually
from halab.course import chapters
from halab.drills import until
from halab.host.broker import Client
from halab.lab.fence_device import FenceDevice
from halabctl import course_digest
from halabctl.run import booting, health
lazy from halab.host.lab_host import Host
lazy from halab.lab.lab import Lab
lazy from halabctl.root_side.broker.verbs import MIN_FREE_BYTES

#: A virtual machine without this file unpacks its keys again
#: (`halabctl.root_side.images.machine_disk`).
UNPACKED = "/etc/.identity"
#: Prints dc-deadtime, shortens it and starts the cluster, unless the node has started it already.
_START_NOW = f"""set -e; test "$(systemctl is-active corosync)" = inactive
export CIB_file={pacemaker.SAVED}
crm_attribute --name dc-deadtime --query --quiet
{booting.SHORT_ELECTION}
systemctl start --job-mode=ignore-dependencies corosync
systemctl start --job-mode=ignore-dependencies pacemaker"""
_AUTHKEY = "/etc/corosync/authkey"
#: Restarts corosync if it runs. A controller that is stopped while it still starts dumps core,
#: which would fail the check `no_cores`, so this removes core files too.
_RESTART_IF_RUNNING = """! pidof corosync ||
{ systemctl restart corosync && rm -f /var/lib/pacemaker/cores/core*; }"""


def take(lab: Lab, done: list[Path], line: Callable[[str], None]) -> None:
    """Take a snapshot at the end of the last of these chapters, which are given as notebooks.

    If there is no room for it, `line` is called with a sentence that says so.
    """
    if not lab.settings.capabilities.keeps_disks:
        return
    if not lab.settings.capabilities.boots_kernel:
        _copy(lab, make_name(done), line)
        return
    lab.each(lambda node: node.check_output("rm -f %s && sync", UNPACKED))
    try:
        lab.each(lambda node: node.suspend())
        _copy(lab, make_name(done), line)
    finally:
        lab.each(lambda node: node.resume())
    # The nodes' clocks stood still while they were suspended.
    set_clock = "date --utc --set=@%s && touch %s"
    lab.each(lambda node: node.check_output(set_clock, f"{time.time():.3f}", UNPACKED))


def has_room(host: Host) -> bool:
    """Tell whether the disk has enough free space for the broker to take a snapshot."""
    return shutil.disk_usage(host.settings.state).free >= MIN_FREE_BYTES


def _copy(lab: Lab, name: str, line: Callable[[str], None]) -> None:
    try:
        lab.engine.keep_disks(name)
    except LabError as error:
        line(f"a reset will run this chapter again: {error.one_line}")


def count_covered_chapters(lab: Lab, before: list[Path]) -> int:
    """Return how many of these chapters the newest snapshot holds; 0 for none."""
    if not lab.settings.capabilities.keeps_disks:
        return 0
    available = lab.engine.kept_disks() + _list_cached(lab)
    for count in range(len(before), 0, -1):
        if make_name(before[:count]) in available:
            return count
    return 0


def restore(lab: Lab, done: list[Path], line: Callable[[str], None]) -> None:
    """Start nodes with the disks that were kept at the end of the last of these chapters.

    The lab must have no nodes. Raises DeadlinePassed when the lab does not get the results of these
    chapters back.
    """
    name = make_name(done)
    progress_events.report_step("copying the nodes' disks")
    if name in lab.engine.kept_disks():
        lab.engine.restore_disks(name)
    else:
        _take_from_cache(lab, name)
    lab.each(lambda node: node.define())
    progress_events.report_step("booting the nodes")
    lab.up(line)
    chapter_manifests = chapters.list_manifests_up_to(done[-1].stem)
    # The chapter's own code may have the hooks `booted` and `restored`.
    code_file = chapter_manifests[-1].code
    code = manifests.import_course_module(code_file) if code_file.exists() else None
    if fence_key := _renew_key(lab, fencing.KEY):
        progress_events.report_step("starting the fence device and the cluster")
        FenceDevice(lab).start(fence_key)
        # A new key can split a running cluster for a moment, and this one would then fence a node.
        # Its nodes wait after a boot, so corosync has seldom started yet.
        _renew_key(lab, _AUTHKEY)
        lab.each(lambda node: node.check_output(_RESTART_IF_RUNNING))
        getattr(code, "booted", _start_at_once)(lab)
    progress_events.report_step(f"waiting until all is as at the end of {done[-1].stem}")
    eventually(
        lambda: not health.list_missing_results(lab, done[-1].stem),
        within="election",
        retry=(HalabError,),
        what=f"the lab is at the end of {done[-1].stem} again",
    )
    getattr(code, "restored", lambda lab: None)(lab)  # a boot may start more than the chapter had
    daemons = {daemon for manifest in chapter_manifests for daemon in manifest.daemons}
    if "pacemaker" in daemons:  # before that, its first election would only cost time
        booting.wait_until_settled(lab)
    if (
        "corosync" in daemons
        and not fence_key
        and _renew_key(lab, corosync.find_key_path(lab.nodes[0]))
    ):
        lab.nodes[0].check_output("corosync-cfgtool -R")  # all nodes read the key again


def _start_at_once(lab: Lab) -> None:
    """Spare a cluster with fencing the half minute that it waits for slow nodes after a boot.

    Each node starts its cluster with a short dc-deadtime, and prints the old value; a node whose
    cluster already runs prints nothing. Once all nodes are ready, we put the old value back.
    """
    deadtimes = lab.each(lambda node: node.run(_START_NOW).stdout.strip())
    if deadtime := max(deadtimes.values()):
        until.all_ready(lab)
        lab.nodes[0].check_output(booting.RESTORE_ELECTION, deadtime)


def _list_cached(lab: Lab) -> list[str]:
    """Return the names of the snapshots in the machine's cache."""
    return Client(lab.settings.paths.broker).ask("reference_disks", list[str])


def _take_from_cache(lab: Lab, name: str) -> None:
    """Give the nodes the disks of the cache, with the SSH keys of this lab."""
    Client(lab.settings.paths.broker).ask(
        "take_reference_disks",
        name=name,
        host_keys={node.name: lab.keys.host(node.identity) for node in lab},
        user_key=lab.keys.user_public(),
    )


def _renew_key(lab: Lab, path: str) -> bytes:
    """Replace a key that all nodes share, and return the new one; empty if there is no such key.

    Other labs may have started from the same snapshot, and so know the old key.
    """
    length = lab.nodes[0].run("stat --format=%%s %s", path).stdout
    key = secrets.token_bytes(int(length or 0))
    if key:
        write = "if test -e %s; then cat > %s; else cat > /dev/null; fi"  # not all are members
        lab.each(lambda node: node.check_output(write, path, path, input=key))
    return key


def make_name(done: list[Path]) -> str:
    """Return the name of the snapshot at the end of the last of these chapters.

    It has a digest of the course and the code, so that an outdated snapshot is not found.
    """
    return f"{done[-1].stem}-{course_digest.digest_snapshot_inputs(done)}"
