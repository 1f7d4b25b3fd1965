"""Let given cells name the device `Fencing` and write a topology, whatever the student has."""

from halab.cluster import cib_edits
from halab.core.errors import StudentError
from halab.drills import until
from halab.experiments import notes, undo
from halab.experiments.experiment import announce
from halab.lab.lab import Lab

from ..common import stonith
from .fencing_setup import NAME, PRIMITIVE, host_map

#: The agent that a cell writes.
LIAR = "/usr/sbin/fence_liar"
#: Exists on the first node while 0.6.0 has the student's devices or topology aside.
ASIDE = "/var/lib/halab-topology.xml"
NO_TOPOLOGY = "cibadmin --delete-all --force --xpath //fencing-topology"


def set_aside(lab: Lab) -> None:
    """Save the configuration, unless this section has done so; leave one device and no topology."""
    if notes.is_restore_due(lab) or lab.node(1).run("test -e %s", ASIDE).ok:
        return
    member = next(iter(notes.healthy(lab)), lab.node(1))  # after the lie, the first is no member
    theirs = list(stonith.read_devices(member))
    if not theirs:
        raise StudentError(
            "this experiment needs a fence device, but your cluster has none",
            fix='finish the exercise "device", and run this cell again',
        )
    with notes.record_cell(lab, "07-fencing", "set aside", restores=True):
        if cib_edits.read(member).find("fencing-topology/fencing-level") is not None:
            member.check_output(NO_TOPOLOGY)
            announce("set your fencing topology aside until this experiment is over")
        if theirs == [NAME]:
            return
        key = stonith.find_key_file(member)
        cib_edits.forget(member, *theirs)
        member.check_output(PRIMITIVE, NAME, key, host_map(lab))
        announce(f"replaced {', '.join(theirs)} by one device, {NAME}, for this experiment")
    until.runs(lab, NAME)


def remove_the_liar(lab: Lab) -> str:
    """An `undo`. The device goes first, because it would fail without its agent."""
    undo.restore_saved_configuration(lab)
    found = lab.each(lambda node: node.run("rm %s", LIAR).ok, notes.reachable(lab))
    return f"removed {LIAR}" if any(found.values()) else ""
