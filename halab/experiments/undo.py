"""Undo what an experiment or a practice has left, if the student has not.

A node that was healthy before the cell is repaired. So what was wrong before stays wrong, and halab
does no graded work. The configuration comes back in one of two ways:

- Where an exercise may lie between, halab takes back only what the cell itself has changed, and
  leaves what somebody has edited since.
- A section without an exercise saves the configuration once, and halab restores it whole.
"""

from contextlib import suppress
from copy import deepcopy

from halab.cluster import cib_edits, pacemaker
from halab.cluster.pacemaker import Element
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.course import exercises
from halab.drills import end_standby, node_repair
from halab.drills.lab_lock import lock_lab
from halab.experiments import notes
from halab.experiments.experiment import announce, find_undo
from halab.experiments.notes import ExperimentNote
from halab.experiments.watch import wait_until_at_rest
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
    """The same, but silent if nothing was left.

    Without `any_chapter`, it acts only if the kernel's chapter has left a note. In another chapter,
    the student may have stopped or removed a node on purpose.
    """
    # Without a node, the notes are out of reach. No exercise is graded on this state.
    if all(node.state == "shut off" for node in lab):
        lab.each(node_repair.bring_up)
        announce("switched all nodes on")
    for node in notes.reachable(lab)[:1]:  # a kernel that died in that moment has left it
        node.run(f"grep -qs halab-experiment {pacemaker.SAVED} && {RELEASE}")
    left = notes.read(lab)
    chapter = "" if any_chapter else exercises.this_kernel.chapter
    if not any(chapter in ("", note.chapter) for note in left):
        return
    try:
        member = _repair_nodes(lab, left)
        _undo_configuration(member, left)
        _end_standby_and_failures(member, left[0])
    except HalabError:
        # Something else is broken, which must not block every later cell. But the notes may have
        # the only copy of a student's object, so they go only after that is back.
        for member in notes.healthy(lab)[:1]:
            _undo_configuration(member, left)
            # The cell that tidies may only have been too slow, so the next one tries once more.
            again = any_chapter and not left[0].undo_failed
            left[0].undo_failed = True
            notes.write(lab, left if again else [])
        raise
    notes.write(lab, [])


def restore_saved_configuration(lab: Lab) -> None:
    """Put a saved configuration back now, if there is one: later, that would erase other work."""
    try:
        if not notes.is_restore_due(lab):
            return
    except HalabError:  # the notes are out of reach, and the exercise may be the repair
        return
    members = notes.healthy(lab)
    if not members:
        print("halab cannot put your configuration back yet, because no node runs pacemaker.")
        return
    _undo_configuration(members[0], notes.read(lab))
    with suppress(HalabError):  # the next command will say what is wrong
        wait_until_at_rest(members[0])


# -- the nodes -------------------------------------------------------------------------------------


def _repair_nodes(lab: Lab, left: list[ExperimentNote]) -> Node:
    """Bring back the nodes that were healthy before the first of these cells, and return one."""
    nodes = tuple(lab.node(name) for name in left[0].healthy)
    off = tuple(node for node in nodes if node.state != "running")
    lab.each(node_repair.bring_up, off)
    for node in off:
        announce(f"switched {node.name} on again")
    for note in reversed(left):
        if (own_undo := find_undo(note.chapter, note.label)) and (what := own_undo(lab)):
            announce(what)
        _restore_units(lab, note)
    healthy = notes.healthy(lab)
    broken = tuple(node for node in nodes if node not in healthy)
    lab.each(node_repair.repair, broken)
    for node in broken:
        if node not in off:
            announce(f"brought {node.name} back into the cluster")
    eventually(
        lambda: pacemaker.status(nodes[0]),
        lambda seen: seen.dc and set(left[0].ready) <= set(seen.online),
        within="election",
        what="the nodes are online again after the last experiment",
        retry=(StudentError,),
    )
    return nodes[0]


def _restore_units(lab: Lab, note: ExperimentNote) -> None:
    for name, answers in (note.after.units if note.after else {}).items():
        node = lab.node(name)
        for question, after in answers.items():
            before, unit = note.before.units.get(name, {}).get(question, after), question.split()[1]
            if (
                before != after
                and before in COMMANDS_FOR_UNIT_STATE
                and notes.ask_systemd(node, question) == after
            ):
                for command in COMMANDS_FOR_UNIT_STATE[before].split():
                    node.run("systemctl %s %s", command, unit)
                announce(f"made the unit {unit} {before} again on {name}")


def _end_standby_and_failures(member: Node, first: ExperimentNote) -> None:
    status = pacemaker.status(member)
    for state, names in (("standby", status.standby), ("maintenance", status.maintenance)):
        for name in sorted(set(names) & set(first.ready)):
            end_standby.end(member, name, state)
            announce(f"ended the {state} of {name}")
    wait_until_at_rest(member)
    if not first.had_failures and pacemaker.status(member).failures:
        member.run("crm_resource --cleanup")
        wait_until_at_rest(member)
        announce("cleaned up the failures of the last experiment")


# -- the configuration -----------------------------------------------------------------------------


def _undo_configuration(member: Node, left: list[ExperimentNote]) -> None:
    """Bring the configuration back, once. If that fails, the next try is the same operation."""
    saved = next((number for number, note in enumerate(left) if note.restores), len(left))
    if left[saved:]:
        _restore_whole(member, left[saved].before.xml)
    _take_back_changes(member, left[:saved])
    notes.drop_configurations(member.lab, left)


def _restore_whole(member: Node, saved: Element) -> None:
    """Put a configuration back whole. The student may have changed the present one, so keep it."""
    present = cib_edits.read(member)
    if _index_elements(present) == _index_elements(saved):
        return
    copy, known = cib_edits.keep(member, present), cib_edits.objects(saved)
    known |= cib_edits.objects(present)
    names = dict.fromkeys(
        "the fencing topology" if known[key].tag == "fencing-level" else known[key].get("name", key)
        for key in cib_edits.changed(saved, present)
    )
    cib_edits.write(member, saved)
    announce("put your configuration back as it was before the experiment")
    undone = f"This has taken back {', '.join(names)}. " if names else ""
    print(f"{undone}If you have changed something meanwhile, you find it in {copy}.")


def _take_back_changes(member: Node, cells: list[ExperimentNote]) -> None:
    """Take back what these cells have changed, the last one first, and name what has to stay."""
    present = cib_edits.read(member)
    wanted, stays = deepcopy(present), []
    for note in reversed(cells):
        if note.after:
            before, after = note.before.xml, note.after.xml
            cib_edits.take_back(wanted, before, after)
            stays += _list_remaining_changes(wanted, before, after)
    if names := cib_edits.changed(present, wanted):
        cib_edits.write(member, wanted)
        announce(f"undone these changes of the last experiment or practice: {', '.join(names)}")
    if stays:
        print(f"halab could not take back these changes, so they stay: {', '.join(stays)}.")


def _list_remaining_changes(configuration: Element, before: Element, after: Element) -> list[str]:
    """The parts that are still as the cell left them. A node's standby ends in another way."""
    old, new, now = _index_elements(before), _index_elements(after), _index_elements(configuration)
    found = []
    for key in old | new:
        section, _, name = key
        if section != "nodes" and old.get(key) != new.get(key) == now.get(key):
            value = old.get(key, {}).get("value")
            found.append(f"{name} (it was {value})" if value else name)
    return found


def _index_elements(configuration: Element) -> dict[ElementKey, dict[str, str]]:
    """The attributes of each element, without what pacemaker and the tools leave by themselves."""
    found = {}
    for section in configuration:
        for one in section.iterfind(".//*[@id]"):
            parent, name = next(one.iterancestors()), one.get("name")
            attributes = {str(key): str(value) for key, value in one.items()}
            is_set = one.tag.endswith(("_attributes", "property_set")) and len(attributes) == 1
            is_started = (name, one.get("value")) == ("target-role", "Started")
            if is_set or is_started or name in cib_edits.AUTOMATIC:
                continue
            if parent.tag in ("group", "resource_set"):  # here the order has a meaning
                attributes["place"] = str(parent.findall(one.tag).index(one))
            found[section.tag, parent.get("id", ""), attributes["id"]] = attributes
    return found
