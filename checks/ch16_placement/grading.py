"""Grade a puzzle by its effect: the real scheduler plays its events on the student's answer."""

import re
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from typing import NamedTuple

from lxml import etree

from halab.audit.simulation import SIMULATE, Outcome, Refused, simulate, simulate_scores
from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError
from halab.core.shell import Shell
from halab.grading.expect import Finding, Mismatch
from halab.grading.finding import explain_safely
from halab.grading.verdict_parts import Evidence
from halab.lab.lab import Lab

from .puzzle import NODES, SHADOW, Demand, Event, Puzzle, compare
from .puzzles import PUZZLES

#: The scheduler breaks a tie by the order of the nodes' names, which this swap reverses.
SWAP = {NODES[0]: NODES[-1], NODES[-1]: NODES[0]}
MORE = "open the hints above the cell; each run begins anew, so it needs your whole answer"


class Row(NamedTuple):
    """A judged demand, with the event after which it applies and the CIB `before` that event."""

    event: Event
    demand: Demand
    before: Element


def require_solved(lab: Lab, name: str) -> None:
    """Raise StudentError unless the shadow CIB of this name solves its puzzle."""
    saved = lab[1].run("cat %s", SHADOW.format(name))
    if not saved.ok:
        raise StudentError(
            f"You have not tried this puzzle: {lab[1].name} has no shadow CIB {name}."
        )
    judge(scheduler.trusted or lab[1], name, pacemaker.parse(saved.stdout, "cib"))


def judge(shell: Shell, name: str, answer: Element) -> None:
    """Raise StudentError unless this CIB solves the puzzle. Its status section does not count.

    We play the puzzle twice, the second time with two nodes' names swapped. So an answer fails if
    it is right only because the scheduler breaks a tie by the names.
    """
    puzzle, cib = PUZZLES[name], deepcopy(answer)
    given = puzzle.cib()
    for path in ("configuration/resources//primitive", "configuration/nodes/node"):
        if gone := _collect_names(given, path) - _collect_names(cib, path):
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
        if not all(row.demand.holds for row in played):
            raise _build_mismatch(shell, name, played, rows)


def _collect_names(cib: Element, path: str) -> set[str]:
    """Return the names of the nodes, or the ids of the resources, that a path selects."""
    return {element.get("uname", element.get("id", "")) for element in cib.iterfind(path)}


def _play(shell: Shell, puzzle: Puzzle, cib: Element, swap: dict[str, str]) -> list[Row]:
    """Play the events up to the first that goes wrong, and return each judged demand.

    The scheduler gets the nodes' names as `swap` changes them, and the result has the real ones.
    """

    def swap_names(text: str) -> str:
        return re.sub(r"\w+", lambda word: swap.get(word[0].lower(), word[0]), text)

    def swap_names_in_xml(xml: Element) -> Element:
        return pacemaker.parse(swap_names(etree.tostring(xml).decode()), xml.tag)

    rows, cib = [], swap_names_in_xml(cib)
    resources = sorted(_collect_names(puzzle.cib(), ".//primitive"))
    for step in puzzle.steps:
        outcome = simulate(
            shell, cib, swap_names(step.event.options), swap_names(step.event.change)
        )
        before, cib = cib, outcome.cib
        outcome = Outcome(swap_names_in_xml(outcome.status), swap_names_in_xml(outcome.graph), cib)
        demands = []
        for name in sorted(_collect_names(outcome.status, "resources//resource[@managed='false']")):
            demands.append(Demand(False, f"the cluster manages {name}", f"{name} is unmanaged"))
        for node in outcome.nodes("standby"):
            name = node.get("name", "")
            demands.append(Demand(False, f"{name} stays in use", f"{name} is in standby"))
        demands += compare(step, outcome, resources)
        rows += [Row(step.event, demand, before) for demand in demands]
        if not all(row.demand.holds for row in rows):
            break
    return rows


def _build_mismatch(shell: Shell, name: str, rows: list[Row], unswapped: list[Row]) -> Mismatch:
    """Return the mismatch for the first demand in `rows` that does not hold.

    If `rows` are not the `unswapped` ones, the answer was right only by the order of the names.
    """
    wrong = next(row for row in rows if not row.demand.holds)
    event, should, happens = wrong.event, wrong.demand.should, wrong.demand.happens
    if rows is unswapped:
        finding = Finding(
            f"After “{event.words}”, {happens}. The customer wants: {should}.",
            "find the constraint or the setting that leads to this, or the one that is missing",
            MORE,
        )
    else:
        finding = Finding(
            f"Your answer is right only by the order of the nodes' names. With other names, "
            f"{happens} after “{event.words}”. The customer wants: {should}.",
            "look for equal scores; between those, the scheduler takes the first name",
        )
    evidence = []

    def show_scores() -> None:
        if same := next((row for row in unswapped if row.event is event), None):
            evidence.extend(_tabulate_scores(shell, same))

    if wrong.demand.is_about_place:
        explain_safely(show_scores)
    if others := [row for row in rows if row is not wrong]:
        evidence.append(_tabulate_demands(others))
    evidence.append(_list_commands(name, rows, event))
    mismatch = Mismatch(should, happens).explain(lambda: finding)
    mismatch.further_evidence = tuple(evidence)
    return mismatch


def _tabulate_demands(rows: list[Row]) -> Evidence:
    table = [["event", "what should happen", "what happens"]]
    for row in rows:
        mark = "✔" if row.demand.holds else "✘"
        table.append([row.event.words, row.demand.should, f"{mark} {row.demand.happens}"])
    return Evidence(title="The customer's other wishes up to then:", table=table)


def _list_commands(name: str, rows: list[Row], failed: Event) -> Evidence:
    """Return the commands that repeat the events of `rows`, and show the scores at `failed`."""
    commands = [f"cp {SHADOW.format(name)} /tmp/try.xml", "( export CIB_file=/tmp/try.xml"]
    previous = None
    for row in rows:
        event = row.event
        if event is previous:
            continue
        previous = event
        if event.change:
            commands.append(event.change)
        end = "--show-scores )" if event is failed else "--quiet"
        commands.append(" ".join(f"{SIMULATE} {event.options} {end}".split()))
    title = "To repeat these events, run this on the node of the puzzle's cell:"
    return Evidence(title=title, lines=commands)


def _tabulate_scores(shell: Shell, row: Row) -> list[Evidence]:
    """Return a table of the scores at a row's event, in a list that is empty without scores."""
    table = [["resource", *NODES]]
    for name, by_node in simulate_scores(
        shell, row.before, row.event.options, row.event.change
    ).items():
        table.append([name, *(by_node.get(node, "") for node in NODES)])
    title = "The scores after that event, of which the highest wins unless it is below 0:"
    return [Evidence(title=title, table=table)] if len(table) > 1 else []
