"""Undo what an experiment or a practice has left, if the student has not.

The rule: a node that was healthy before the cell is repaired, and what the cell itself changed is
taken back unless somebody has changed it since. So what was wrong before stays wrong, and halab
does no graded work. The notes lie on the nodes' disks, where they outlive the kernel, and follow
the cluster through a reset and a restore.
"""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from copy import deepcopy

from lxml import etree
from pydantic import BaseModel, ValidationError

from halab.cluster import _configuration, pacemaker
from halab.core import _course
from halab.core.errors import HalabError, StudentError
from halab.core.timeouts import eventually
from halab.course import exercises
from halab.drills import _standby, node_repair
from halab.drills._experiment import Experiment, until_at_rest
from halab.lab.lab import Lab
from halab.lab.node import Node

NOTES = "/var/lib/halab-experiments"
#: Removes the constraint with which a chapter brings its service to a node for a moment.
RELEASE = """cibadmin --delete --xml-text '<rsc_location id="halab-experiment"/>'"""
UNITS = ("corosync", "pacemaker")
#: What systemctl(1) says about a unit -> the commands that bring this state back.
BACK_TO = {"enabled": "unmask enable", "disabled": "unmask disable", "inactive": "stop"}


class Settings(BaseModel):
    """What a cell can change for good. `units` has node -> `QUESTION UNIT` -> systemd's answer."""

    configuration: str
    units: dict[str, dict[str, str]] = {}


class Note(BaseModel):
    """The cluster before one cell, and its settings after it."""

    chapter: str
    label: str
    healthy: list[str]
    ready: tuple[str, ...]
    had_failures: bool
    before: Settings
    after: Settings | None = None
    undo_failed: bool = False
    #: Between two tries, the student may have repaired the cluster and gone on working.
    undo_tries: int = 0


class Copy(BaseModel):
    """The notes on one node. `written` is by halab's clock, since those of the nodes may differ."""

    written: float
    notes: list[Note]


def experiment(chapter: str, label: str) -> Experiment | None:
    """The experiment that a chapter has under this label."""
    record = _course.records().get(chapter)
    if not record or not record.code.exists():
        return None
    return getattr(_course.code(record.code), "EXPERIMENTS", {}).get(label)


def changed(what: str) -> None:
    """Tell the student what halab has done to the cluster, such as "switched pacemaker01 on"."""
    print(f"halab has {what}.")


@contextmanager
def noted(lab: Lab, chapter: str, label: str, one: Experiment) -> Iterator[None]:
    """Keep a note about the block, for `undo`."""
    notes, healthy = _read(lab), _healthy(lab)
    if not healthy:  # there is no cluster to bring back
        yield
        return
    status = pacemaker.status(healthy[0])
    note = Note(
        chapter=chapter,
        label=label,
        healthy=[node.name for node in healthy],
        ready=status.ready,
        had_failures=bool(status.failures),
        before=_settings(lab, healthy[0], one),
    )
    _write(lab, [*notes, note])
    try:
        yield
    finally:
        with suppress(HalabError):
            note.after = _settings(lab, (_healthy(lab) or healthy)[0], one)
            _write(lab, [*notes, note])


def end_experiments(lab: Lab) -> None:
    """Undo what the chapter's experiments and practices have left, and say what that was.

    Raises DeadlinePassed if the cluster does not recover.
    """
    undo(lab, any_chapter=True)
    print("No experiment is left in your cluster.")


def undo(lab: Lab, *, any_chapter: bool = False) -> None:
    """The same, but silent if nothing was left.

    Without `any_chapter`, it acts only if the kernel's chapter has left a note. In another chapter,
    the student may have stopped or removed a node on purpose.
    """
    # Without a node, the notes are out of reach. No exercise is graded on this state.
    if all(node.state == "shut off" for node in lab):
        lab.each(node_repair.bring_up)
        changed("switched all nodes on")
    for node in _running(lab)[:1]:  # a kernel that died in that moment has left it
        node.run(f"grep -qs halab-experiment {pacemaker.SAVED} && {RELEASE}")
    notes = _read(lab)
    chapter = "" if any_chapter else exercises._kernel.chapter
    if not any(chapter in ("", note.chapter) for note in notes):
        return
    notes[0].undo_tries += 1
    with suppress(HalabError):  # the experiment may have left a node unable to write
        _write(lab, notes)
    try:
        for what in _undo(lab, notes):
            changed(what)
    except HalabError:
        # Something else is broken, which must not block every later cell. But the notes may have
        # the only copy of a student's object, so they go only after that is back.
        for member in _healthy(lab)[:1]:
            for what in _take_back(member, notes):
                changed(what)
            # The cell that tidies may only have been too slow, so the next one tries once more.
            if any_chapter and not notes[0].undo_failed:
                notes[0].undo_failed = True
                _mark_taken_back(lab, notes)
            else:
                _forget(lab)
        raise
    _forget(lab)


def _mark_taken_back(lab: Lab, notes: list[Note]) -> None:
    """Taken back twice, a change could undo the student's next answer."""
    for note in notes:
        if note.after:
            note.after.configuration = note.before.configuration
    _write(lab, notes)


def _forget(lab: Lab) -> None:
    _write(lab, [])  # without a newer copy, that of a silent node would count when it returns


def _undo(lab: Lab, notes: list[Note]) -> Iterator[str]:
    """Undo these cells, the last one first, and yield each change."""
    first = notes[0]
    nodes = tuple(lab.node(name) for name in first.healthy)
    off = tuple(node for node in nodes if node.state != "running")
    lab.each(node_repair.bring_up, off)
    yield from (f"switched {node.name} on again" for node in off)
    for note in reversed(notes):
        one = experiment(note.chapter, note.label)
        if one and one.undo and (what := one.undo(lab)):
            yield what
        yield from _put_units_back(lab, note)
    healthy = _healthy(lab)
    broken = tuple(node for node in nodes if node not in healthy)
    lab.each(node_repair.repair, broken)
    yield from (f"brought {node.name} back into the cluster" for node in broken if node not in off)
    status = eventually(
        lambda: pacemaker.status(nodes[0]),
        lambda seen: seen.dc and set(first.ready) <= set(seen.online),
        within="election",
        what="the nodes are online again after the last experiment",
        retry=(StudentError,),
    )
    yield from _take_back(nodes[0], notes)
    _mark_taken_back(lab, notes)  # the student may interrupt the waits below
    for state, names in (("standby", status.standby), ("maintenance", status.maintenance)):
        for name in sorted(set(names) & set(first.ready)):
            _standby.end(nodes[0], name, state)
            yield f"ended the {state} of {name}"
    until_at_rest(nodes[0])
    if not first.had_failures and pacemaker.status(nodes[0]).failures:
        nodes[0].run("crm_resource --cleanup")
        until_at_rest(nodes[0])
        yield "cleaned up the failures of the last experiment"


def _take_back(node: Node, notes: list[Note]) -> Iterator[str]:
    present = _configuration.read(node)
    wanted = deepcopy(present)
    for note in reversed(notes):
        if note.after:
            texts = (note.before.configuration, note.after.configuration)
            before, after = (pacemaker.parse(text, "configuration") for text in texts)
            _configuration.take_back(wanted, before, after)
    if names := _configuration.changed(present, wanted):
        _configuration.write(node, wanted)
        yield f"undone these changes of the last experiment or practice: {', '.join(names)}"


def _put_units_back(lab: Lab, note: Note) -> Iterator[str]:
    for name, answers in (note.after.units if note.after else {}).items():
        node = lab.node(name)
        for question, after in answers.items():
            before, unit = note.before.units.get(name, {}).get(question, after), question.split()[1]
            if before != after and before in BACK_TO and _systemd(node, question) == after:
                for command in BACK_TO[before].split():
                    node.run("systemctl %s %s", command, unit)
                yield f"made the unit {unit} {before} again on {name}"


def _settings(lab: Lab, member: Node, one: Experiment) -> Settings:
    found = Settings(configuration=etree.tostring(_configuration.read(member)).decode())
    if one.goal:  # only a student's own commands touch units
        asked = [f"is-enabled {unit}" for unit in (*UNITS, *one.units)]
        asked += [f"is-active {unit}" for unit in one.units]
        found.units = lab.each(lambda n: {key: _systemd(n, key) for key in asked}, _running(lab))
    return found


def _systemd(node: Node, question: str) -> str:
    return node.run("systemctl %s %s", *question.split()).stdout.strip()


def _running(lab: Lab) -> tuple[Node, ...]:
    answers = lab.each(lambda node: node.state == "running" and node.placed and node.answers)
    return tuple(node for node in lab if answers[node.name])


def _healthy(lab: Lab) -> list[Node]:
    """The nodes on which all daemons of the cluster run, and none is paused."""

    def is_healthy(node: Node) -> bool:
        with suppress(HalabError):
            if node.state == "running" and not node_repair.missing_daemons(node):
                return not node.run("pgrep --runstates T 'corosync|pacemaker'").ok
        return False

    found = lab.each(is_healthy)
    return [node for node in lab if found[node.name]]


def _read(lab: Lab) -> list[Note]:
    """The notes of the newest copy: a node that was off or silent has missed the later ones."""
    copies = [Copy(written=0, notes=[])]
    for text in lab.each(lambda node: node.run(f"cat {NOTES}").stdout, _running(lab)).values():
        with suppress(ValidationError):
            copies.append(Copy.model_validate_json(text))
    return max(copies, key=lambda copy: copy.written).notes


def _write(lab: Lab, notes: list[Note]) -> None:
    text = Copy(written=time.time(), notes=notes).model_dump_json().encode()
    lab.each(lambda node: node.put(text, NOTES, mode=0o600), _running(lab))
