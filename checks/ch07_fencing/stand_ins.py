"""Replace the student's fence devices for the last experiments of chapter 07.

Their cells expect one device called `Fencing`, and no topology, whatever the student has
configured. halab restores the student's configuration afterwards.
"""

from halab.cluster import cib_edits
from halab.core.errors import StudentError
from halab.drills import until
from halab.experiments import notes, undo
from halab.experiments.experiment import announce
from halab.lab.lab import Lab

from ..common import stonith
from .fencing_setup import NAME, PRIMITIVE, build_host_map

#: The agent that a cell writes.
LIAR = "/usr/sbin/fence_liar"
#: A file on the first node, in which halab 0.6.0 saved the student's devices or topology.
ASIDE = "/var/lib/halab-topology.xml"
NO_TOPOLOGY = "cibadmin --delete-all --force --xpath //fencing-topology"


def set_aside(lab: Lab) -> None:
    """Save the student's configuration, and leave only one device and no topology.

    Does nothing if an earlier cell of the section has done so.
    """
    if notes.is_restore_due(lab) or lab.node(1).run("test -e %s", ASIDE).ok:
        return
    # Take any healthy node: the experiment with the lying agent leaves the first one outside.
    member = next(iter(notes.list_healthy(lab)), lab.node(1))
    student_devices = list(stonith.read_devices(member))
    if not student_devices:
        raise StudentError(
            "this experiment needs a fence device, but your cluster has none",
            fix='finish the exercise "device", and run this cell again',
        )
    with notes.record_cell(lab, "07-fencing", "set aside", restores=True):
        if cib_edits.read(member).find("fencing-topology/fencing-level") is not None:
            member.check_output(NO_TOPOLOGY)
            announce("set your fencing topology aside until this experiment is over")
        if student_devices == [NAME]:
            return
        key = stonith.find_key_file(member)
        cib_edits.remove_from_cluster(member, *student_devices)
        member.check_output(PRIMITIVE, NAME, key, build_host_map(lab))
        announce(
            f"replaced {', '.join(student_devices)} by one device, {NAME}, for this experiment"
        )
    until.runs(lab, NAME)


def remove_the_liar(lab: Lab) -> str:
    """Remove the agent that lies, and return what was done, as an experiment's `undo`.

    Its device goes first, because that would fail without its agent.
    """
    undo.restore_saved_configuration(lab)
    removed = lab.each(lambda node: node.run("rm %s", LIAR).ok, notes.list_reachable(lab))
    return f"removed {LIAR}" if any(removed.values()) else ""
