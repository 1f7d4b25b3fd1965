"""Undo what the last experiments of halab 0.6 have left on a cluster.

They kept the student's devices, delays and corosync.conf in files on the nodes, and those may be
the only copies. Each file goes only after its content is back.
"""

from halab.cluster import cib_edits, pacemaker
from halab.drills import until
from halab.drills.node_repair import CONF
from halab.experiments import notes
from halab.experiments.experiment import announce
from halab.lab.lab import Lab

from ..common import partition
from ..common.experiments import remove_cores
from . import stand_ins
from .stand_ins import ASIDE

#: The devices that the chapter's cells added.
OURS = {"Typo", "Liar"}
#: While two nodes form a cluster of their own, they keep the file for all nodes here.
ALL = f"{CONF}.all"
#: On the first node: the student's dc-deadtime, and a script that sets their fencing delays.
DEADTIME, DELAYS = "/var/lib/pacemaker/dc-deadtime.all", "/var/lib/pacemaker/delays.all"
PUT_BACK = f"""set -e
test ! -e {DEADTIME} || crm_attribute --name dc-deadtime --update "$(cat {DEADTIME})"
rm -f {DEADTIME}
test ! -e {DELAYS} || {{ sh {DELAYS} || true; rm {DELAYS}; }}"""


def _end_the_pair(lab: Lab) -> str:
    """Undo the experiment in which two nodes formed a cluster of their own."""
    if lab.node(1).run("test -e %s -o -e %s -o -e %s", ALL, DEADTIME, DELAYS).ok:
        lab.each(lambda node: node.wait_for_ssh())
        _keep_newer_delays(lab)
        _join(lab)
        lab.node(1).check_output(PUT_BACK)
        until.runs(lab, "WebSite")
        announce("restarted the cluster with all nodes and your corosync.conf")
        # The loser's controller can crash if it is stopped while it still starts.
        if removed := remove_cores(lab):
            announce(removed)
    return _remove_our_devices(lab)


def _join(lab: Lab) -> None:
    """Start the cluster of all nodes. Safe to repeat."""
    if parted := [node for node in lab if node.run("test -e %s", ALL).ok]:
        lab.each(lambda node: node.check_output("systemctl stop pacemaker corosync", timeout=120))
        for node in parted:
            node.check_output("mv %s %s", ALL, CONF)
    lab.each(lambda node: node.check_output("systemctl start corosync", timeout=90))
    for node in lab:  # a DC that has not seen a node would fence it (startup-fencing)
        until.members(node, *(other.number for other in lab))
    lab.each(lambda node: node.check_output("systemctl start pacemaker"))
    until.all_ready(lab)


def _keep_newer_delays(lab: Lab) -> None:
    """Drop the saved fencing delays if the student has chosen others since the experiment."""
    first = lab.node(1)
    # The delays, in seconds, that the old experiment itself may have set for the first node.
    head_starts = (15, max(15, 6 * lab.settings.token // 1000))
    of_experiment = {f"{first.name}:{time}s" for time in head_starts}
    cib = pacemaker.parse(first.check_output("cat %s", pacemaker.SAVED), "cib")  # it may be down
    delays = [pair for pair in cib.iter("nvpair") if pair.get("name", "").startswith("pcmk_delay")]
    if {pair.get("value") for pair in delays} - of_experiment and first.run("rm %s", DELAYS).ok:
        announce("kept your present fencing delays, in place of those from before the experiment")


def _remove_our_devices(lab: Lab) -> str:
    """Remove the devices and the topology that the old cells have added.

    Those cells left no note for them. Other notes bring the student's own objects back.
    """
    first = lab.node(1)
    if not first.run("test -e %s", ASIDE).ok:
        return ""
    # Take any healthy node: the experiment with the lying agent leaves the first one outside.
    member = next(iter(notes.list_healthy(lab)), first)
    configuration = cib_edits.read(member)
    removed = sorted(OURS & cib_edits.index_objects(configuration).keys())
    for topology in configuration.findall("fencing-topology"):
        if any(OURS.intersection(level.get("devices", "").split(",")) for level in topology):
            configuration.remove(topology)
            removed.append("the experiment's fencing topology")
    if removed:
        cib_edits.remove(configuration, OURS)
        cib_edits.write(member, configuration)
        until.idle(member)
    if message := stand_ins.remove_the_liar(lab):
        announce(message)
    first.run("rm %s", ASIDE)
    return f"removed {' and '.join(removed)}" if removed else ""


#: The label in a stored note -> what undoes that cell.
UNDO = {"two levels": _remove_our_devices, "one of two": _end_the_pair, "duel": partition.undo}
