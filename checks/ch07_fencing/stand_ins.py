"""Let given cells name the device `Fencing` and write a topology, whatever the student has."""

from lxml import etree

from halab.cluster import _configuration, pacemaker, stonith
from halab.core.errors import StudentError
from halab.course import _leftovers
from halab.course._leftovers import changed
from halab.drills import until
from halab.drills._experiment import Experiment
from halab.lab.lab import Lab

from .fencing_setup import NAME, PRIMITIVE, host_map

#: The devices that the chapter's cells add, and the agent of the second.
OURS, LIAR = ("Typo", "Liar"), "/usr/sbin/fence_liar"
#: The experiments whose `undo` calls `end`.
LABELS = ("two levels", "one of two")
#: Exists on the first node from `begin` to `end`, and holds the student's topology, if any.
SAVED = "/var/lib/halab-topology.xml"
NO_TOPOLOGY = "cibadmin --delete-all --force --xpath //fencing-topology"


def begin(lab: Lab, label: str) -> bool:
    """Leave one device and no topology, and return whether that device is our stand-in.

    `label` is one of LABELS.
    """
    first = lab.node(1)
    if first.run("test -e %s", SAVED).ok:
        if any(note.label in LABELS for note in _leftovers._read(lab)):
            return False
        # An undo that failed has left the file. A topology that the student has now is newer.
        if not _has_own_topology(_configuration.read(first)) and (ended := end(lab)):
            changed(ended)
    theirs = [name for name in stonith.devices(first) if name not in OURS]
    if not theirs:
        raise StudentError(
            "this experiment needs a fence device, but your cluster has none",
            fix='finish the exercise "device", and run this cell again',
        )
    topology = _configuration.read(first).find("fencing-topology[fencing-level]")
    # The note makes halab call `end`, and then bring the student's devices back.
    with _leftovers.noted(lab, "07-fencing", label, Experiment()):
        first.put(b"" if topology is None else etree.tostring(topology), SAVED)
        first.run(NO_TOPOLOGY)
        if topology is not None:
            changed("set your fencing topology aside until this experiment is over")
        if theirs == [NAME]:
            return False
        key = stonith.key_file(first)
        _configuration.forget(first, *theirs)
    # In a note of its own, the stand-in counts as added. So it goes even if somebody edits it,
    # and makes room for a device of the student's that has the same name.
    with _leftovers.noted(lab, "07-fencing", "stand-in", Experiment()):
        first.check_output(PRIMITIVE, NAME, key, host_map(lab))
    until.runs(lab, NAME)
    changed(f"replaced {', '.join(theirs)} by one device, {NAME}, for this experiment")
    return True


def under_way(lab: Lab) -> bool:
    """Whether what the devices have now is the experiment's. After a failed undo, it may not be."""
    notes = _leftovers._read(lab)
    return any(note.label in LABELS for note in notes) and notes[0].undo_tries <= 1


def _has_own_topology(configuration: pacemaker.Element) -> bool:
    levels = [level.get("devices", "").split(",") for level in configuration.iter("fencing-level")]
    return bool(levels) and not any(name in OURS for level in levels for name in level)


def end(lab: Lab) -> str:
    """Remove what the cells have added, and say what was still there."""
    first = lab.node(1)
    saved = first.run("cat %s", SAVED)
    if not saved.ok:
        return ""
    # After the lie, the first node is no member.
    member = next((node for node in lab if node.run("cibadmin --query").ok), first)
    configuration = _configuration.read(member)
    if _has_own_topology(configuration) and not under_way(lab):  # it is newer than the saved one
        left, topology = _remove_ours(configuration), ""
    else:
        left, topology = restore(configuration, saved.stdout), saved.stdout
    if left or topology:
        _configuration.write(member, configuration)
    if any(lab.each(lambda node: node.answers and node.run("rm %s", LIAR).ok).values()):
        left.append(LIAR)
    first.run("rm %s", SAVED)  # before the wait, which may fail
    if left or topology:
        until.idle(member)
    done = [f"removed {' and '.join(left)}"] if left else []
    if topology:
        done.append("put your own fencing topology back")
    return ", and ".join(done)


def restore(configuration: pacemaker.Element, saved: str) -> list[str]:
    """Take our devices and topology out, and the saved one in. Returns what was taken out."""
    left = _remove_ours(configuration)
    for topology in configuration.findall("fencing-topology"):
        configuration.remove(topology)
        left.append("the experiment's fencing topology")
    if saved:
        configuration.append(pacemaker.parse(saved, "fencing-topology"))
    return left


def _remove_ours(configuration: pacemaker.Element) -> list[str]:
    left = [name for name in OURS if name in _configuration.objects(configuration)]
    _configuration.remove(configuration, left)
    return left
