"""Grade a puzzle by its effect: the real scheduler plays its events on the student's answer."""

import re
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from typing import NamedTuple

from lxml import etree

from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.core.shell import Shell
from halab.grading._parts import Evidence
from halab.grading.expect import Finding, Mismatch
from halab.lab.lab import Lab

from .puzzle import NODES, SHADOW, Event, Puzzle, compare
from .puzzles import PUZZLES
from .simulation import SIMULATE, Outcome, Refused, simulate

#: The scheduler breaks a tie by the order of the nodes' names, which this swap reverses.
SWAP = {NODES[0]: NODES[-1], NODES[-1]: NODES[0]}


class Row(NamedTuple):
    event: Event
    holds: bool
    should: str
    happens: str


def require_solved(lab: Lab, name: str) -> None:
    """Raise StudentError unless the shadow CIB of this name solves its puzzle."""
    saved = lab[1].run("cat %s", SHADOW.format(name))
    if not saved.ok:
        raise StudentError(f"{lab[1].name} has no shadow CIB {name}", fix="run the puzzle's cell")
    judge(scheduler.trusted or lab[1], name, pacemaker.parse(saved.stdout, "cib"))


def judge(shell: Shell, name: str, answer: Element) -> None:
    """Raise StudentError unless this CIB solves the puzzle. Its status section does not count."""
    puzzle, cib = PUZZLES[name], deepcopy(answer)
    given = puzzle.cib()
    for path in ("configuration/resources//primitive", "configuration/nodes/node"):
        if gone := _names(given, path) - _names(cib, path):
            lost = ", ".join(sorted(gone))
            raise StudentError(f"the customer still needs {lost}", fix="do not delete or rename it")
    cib[:] = [*cib.findall("configuration"), *given.findall("status")]
    cib.set("have-quorum", "1")
    try:
        with ThreadPoolExecutor(2) as pool:
            rows, swapped = pool.map(lambda swap: _play(shell, puzzle, cib, swap), ({}, SWAP))
    except Refused as refusal:
        fix = f"`crm_verify -V -x {SHADOW.format(name)}` shows why"
        raise StudentError(f"pacemaker refuses your answer: {refusal.expected}", fix=fix) from None
    for played in (rows, swapped):
        if not all(row.holds for row in played):
            raise _verdict(name, played, is_tie=played is swapped)


def _names(cib: Element, path: str) -> set[str]:
    return {one.get("uname", one.get("id", "")) for one in cib.iterfind(path)}


def _play(shell: Shell, puzzle: Puzzle, cib: Element, swap: dict[str, str]) -> list[Row]:
    """Play the events up to the first that goes wrong. Only the scheduler sees swapped names."""

    def renamed(text: str) -> str:
        return re.sub(r"\w+", lambda word: swap.get(word[0].lower(), word[0]), text)

    def renamed_xml(xml: Element) -> Element:
        return pacemaker.parse(renamed(etree.tostring(xml).decode()), xml.tag)

    rows, cib = [], renamed_xml(cib)
    resources = sorted(_names(puzzle.cib(), ".//primitive"))
    for step in puzzle.steps:
        outcome = simulate(shell, cib, renamed(step.event.options), renamed(step.event.change))
        cib = outcome.cib
        outcome = Outcome(renamed_xml(outcome.status), renamed_xml(outcome.graph), cib)
        for name in sorted(_names(outcome.status, "resources//resource[@managed='false']")):
            rows.append(
                Row(step.event, False, f"the cluster manages {name}", f"{name} is unmanaged")
            )
        for node in outcome.nodes("standby"):
            name = node.get("name", "")
            rows.append(Row(step.event, False, f"{name} stays in use", f"{name} is in standby"))
        rows += [Row(step.event, *row) for row in compare(step, outcome, resources)]
        if not all(row.holds for row in rows):
            break
    return rows


def _verdict(name: str, rows: list[Row], *, is_tie: bool) -> Mismatch:
    wrong = next(row for row in rows if not row.holds)
    table = [["event", "what should happen", "what happens"]]
    commands = [f"cp {SHADOW.format(name)} /tmp/try.xml", "( export CIB_file=/tmp/try.xml"]
    last = None
    for row in rows:
        is_new, last = row.event is not last, row.event
        mark = "✔" if row.holds else "✘"
        table.append([last.words * is_new, row.should, f"{mark} {row.happens}"])
        if is_new:
            end = "--show-scores )" if last is wrong.event else "--quiet"
            commands += filter(
                None, [last.change, " ".join(f"{SIMULATE} {last.options} {end}".split())]
            )
    sentence = f"After “{wrong.event.words}”, {wrong.happens}. The customer wants: {wrong.should}."
    found = Finding(sentence)
    if is_tie:
        found = Finding(
            f"Your answer is right only by the order of the nodes' names. With other names, "
            f"{wrong.happens} after “{wrong.event.words}”.",
            "look for equal scores; between those, the scheduler takes the first name",
        )
    names = ", with the names as they are" if is_tie else ""
    mismatch = Mismatch(wrong.should, wrong.happens)._explain(lambda: found)
    mismatch._evidence = (
        Evidence(title="The events, in their order:", table=table),
        Evidence(
            title=f"On the node of the puzzle's cell, this shows the scores{names}:", lines=commands
        ),
    )
    return mismatch
