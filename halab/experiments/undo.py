"""Undo what an experiment or a practice has left, if the student has not.

A practice is an exercise without points. `halab.experiments.notes` has noted the cluster's state
before and after each such cell.

Only a node that was healthy before the cell is repaired. So what was wrong before stays wrong, and
halab does no graded work. The configuration comes back in one of two ways:

- Usually the student may have solved an exercise since the cell. So halab takes back only what the
  cell itself has changed, and leaves what somebody has edited since.
- A section without an exercise saves the configuration once, and halab restores it whole.
"""

from contextlib import suppress
from copy import deepcopy

from halab.cluster import cib_edits, pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import HalabError
from halab.course import exercises
from halab.drills import node_repair, recovery
from halab.drills.lab_lock import lock_lab
from halab.experiments import notes
from halab.experiments.experiment import announce, find_undo
from halab.experiments.notes import ExperimentNote
from halab.lab.lab import Lab
from halab.lab.node import Node

#: Removes the constraint with which a chapter brings its service to a node for a moment.
RELEASE = """cibadmin --delete --xml-text '<rsc_location id="halab-experiment"/>'"""
#: What systemctl(1) says about a unit -> the commands that bring this state back.
COMMANDS_FOR_UNIT_STATE = {
    "enabled": "unmask enable",
    "disabled": "unmask disable",
    "inactive": "stop",
}
#: An element of the configuration: its section, the id of its parent, and its own.
ElementKey = tuple[str, str, str]


def end_experiments(lab: Lab) -> None:
    """Undo what the chapter's experiments and practices have left, and say what that was.

    Raises DeadlinePassed if the cluster does not recover.
    """
    with lock_lab(lab, "the end of an experiment"):
        undo_experiments(lab, any_chapter=True)
    print("No experiment is left in your cluster.")


def undo_experiments(lab: Lab, *, any_chapter: bool = False) -> None:
    """Undo what experiments have left. Print nothing if there is none.

    Without `any_chapter`, it acts only if the kernel's chapter has left a note. In another chapter,
    the student may have stopped or removed a node on purpose.
    """
    # The notes lie on the nodes, so one must run. Switching them on does no graded work.
    if all(node.state == "shut off" for node in lab):
        lab.each(node_repair.bring_up)
        announce("switched all nodes on")
    # If a kernel has died while it moved the service, its temporary constraint is still there.
    if reachable := notes.list_reachable(lab):
        reachable[0].run(f"grep -qs halab-experiment {pacemaker.SAVED} && {RELEASE}")
    cell_notes = notes.read(lab)
    chapter = "" if any_chapter else exercises.this_kernel.chapter
    if not any(chapter in ("", note.chapter) for note in cell_notes):
        return
    oldest_note = cell_notes[0]  # it describes the cluster before any of these cells
    baseline = recovery.Baseline(
        reachable=oldest_note.healthy,
        members=oldest_note.healthy,
        online=oldest_note.ready,
        ready=oldest_note.ready,
        had_failures=oldest_note.had_failures,
    )
    try:
        recovery.recover(
            lab,
            baseline,
            undo_on_nodes=lambda: _undo_on_nodes(lab, cell_notes),
            undo_in_cluster=lambda: _undo_configuration(
                lab.node(oldest_note.healthy[0]), cell_notes
            ),
            announce=announce,
        )
    except HalabError:
        # Something else is broken, which must not block every later cell. But the notes may have
        # the only copy of a student's object, so they go only after that is back.
        if members := notes.list_healthy(lab):
            _undo_configuration(members[0], cell_notes)
            # After `end_experiments`, the cluster may only have been too slow. So the notes stay
            # for one more try, unless this was the second one already.
            gets_another_try = any_chapter and not oldest_note.undo_failed
            oldest_note.undo_failed = True
            notes.write(lab, cell_notes if gets_another_try else [])
        raise
    notes.write(lab, [])


def restore_saved_configuration(lab: Lab) -> None:
    """Load a saved configuration now, if one is due. Later, that would erase other work."""
    try:
        if not notes.is_restore_due(lab):
            return
    except HalabError:  # the notes are out of reach, and the exercise may be the repair
        return
    members = notes.list_healthy(lab)
    if not members:
        print("halab cannot put your configuration back yet, because no node runs pacemaker.")
        return
    _undo_configuration(members[0], notes.read(lab))
    with suppress(HalabError):  # the next command will say what is wrong
        recovery.wait_until_at_rest(members[0])


# -- the nodes -------------------------------------------------------------------------------------


def _undo_on_nodes(lab: Lab, cell_notes: list[ExperimentNote]) -> None:
    """Run each experiment's own undo, and restore its units. The last cell comes first."""
    for note in reversed(cell_notes):
        undo = find_undo(note.chapter, note.label)
        if undo and (action := undo(lab)):
            announce(action)
        _restore_units(lab, note)


def _restore_units(lab: Lab, note: ExperimentNote) -> None:
    """Give each unit its state from before the cell, unless somebody has changed it since."""
    if not note.after:
        return
    for name, states_after in note.after.units.items():
        node, states_before = lab.node(name), note.before.units.get(name, {})
        for query, state_after in states_after.items():
            state_before = states_before.get(query, state_after)
            if state_before == state_after or state_before not in COMMANDS_FOR_UNIT_STATE:
                continue
            if notes.ask_systemd(node, query) == state_after:
                unit = query.split()[1]
                for command in COMMANDS_FOR_UNIT_STATE[state_before].split():
                    node.run("systemctl %s %s", command, unit)
                announce(f"made the unit {unit} {state_before} again on {name}")


# -- the configuration -----------------------------------------------------------------------------


def _undo_configuration(member: Node, cell_notes: list[ExperimentNote]) -> None:
    """Undo what these cells have changed in the CIB. It is safe to repeat after a failure."""
    to_take_back = []
    for note in cell_notes:
        if note.restores:  # the saved configuration undoes this cell and all later ones
            _restore_whole(member, note.before.xml)
            break
        to_take_back.append(note)
    _take_back_changes(member, to_take_back)
    notes.drop_configurations(member.lab, cell_notes)


def _restore_whole(member: Node, saved: Element) -> None:
    """Load a saved configuration. The present one goes into a file, as it may be the student's."""
    present = cib_edits.read(member)
    if _index_elements(present) == _index_elements(saved):
        return
    backup = cib_edits.save_backup(member, present)
    objects = cib_edits.index_objects(saved) | cib_edits.index_objects(present)
    names = []
    for key in cib_edits.list_changed(saved, present):
        is_level = objects[key].tag == "fencing-level"
        name = "the fencing topology" if is_level else objects[key].get("name", key)
        if name not in names:
            names.append(name)
    cib_edits.write(member, saved)
    announce("put your configuration back as it was before the experiment")
    undone = f"This has taken back {', '.join(names)}. " if names else ""
    print(f"{undone}If you have changed something meanwhile, you find it in {backup}.")


def _take_back_changes(member: Node, cell_notes: list[ExperimentNote]) -> None:
    """Take back what these cells have changed, the last one first, and name what has to stay."""
    present = cib_edits.read(member)
    wanted, remaining = deepcopy(present), []
    for note in reversed(cell_notes):
        if note.after:
            before, after = note.before.xml, note.after.xml
            cib_edits.undo_change(wanted, before, after)
            remaining += _list_remaining_changes(wanted, before, after)
    if names := cib_edits.list_changed(present, wanted):
        cib_edits.write(member, wanted)
        announce(f"undone these changes of the last experiment or practice: {', '.join(names)}")
    if remaining:
        print(f"halab could not take back these changes, so they stay: {', '.join(remaining)}.")


def _list_remaining_changes(configuration: Element, before: Element, after: Element) -> list[str]:
    """Name the elements that a cell has changed, and that are still as it left them.

    It skips the section `nodes`, because `recovery.recover` ends a node's standby.
    """
    old, new, now = _index_elements(before), _index_elements(after), _index_elements(configuration)
    names = []
    for key in old | new:
        section, _, name = key
        if section != "nodes" and old.get(key) != new.get(key) == now.get(key):
            value = old.get(key, {}).get("value")
            names.append(f"{name} (it was {value})" if value else name)
    return names


def _index_elements(configuration: Element) -> dict[ElementKey, dict[str, str]]:
    """Return the key of each element of a configuration -> its attributes.

    It leaves out what pacemaker and its tools add by themselves, such as bare sets of attributes.
    """
    index = {}
    for section in configuration:
        for element in section.iterfind(".//*[@id]"):
            parent, name = next(element.iterancestors()), element.get("name")
            attributes = {str(key): str(value) for key, value in element.items()}
            is_bare_set = (
                element.tag.endswith(("_attributes", "property_set")) and len(attributes) == 1
            )
            is_started = (name, element.get("value")) == ("target-role", "Started")
            if is_bare_set or is_started or name in cib_edits.AUTOMATIC:
                continue
            if parent.tag in ("group", "resource_set"):  # here the order has a meaning
                attributes["place"] = str(parent.findall(element.tag).index(element))
            index[section.tag, parent.get("id", ""), attributes["id"]] = attributes
    return index
