"""What all drills measured: the table, the parts of the gaps, and what must not happen.

The data of the committed run are in `notebooks/measured.json`: `about` describes the labs (release,
engine, versions, cores, date), and `measurements` are `halab.drills.measure.Measurement` records.
"""

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from statistics import median, quantiles

from halab.core.paths import NOTEBOOKS
from halab.core.template import render
from halab.drills.faults.catalogue import FAULTS
from halab.drills.measure import Measurement

DATA = NOTEBOOKS / "measured.json"
#: The page of the book.
PAGE = NOTEBOOKS.parent / "docs" / "measured.md"
#: Seconds by which a gap may exceed its terms. The controller sleeps for one second before it asks
#: for a plan while changes of the CIB are under way, which the loss of a node causes once or twice
#: (do_pe_invoke_callback in daemons/controld/controld_schedulerd.c).
SLACK = 2.0
#: Seconds that cannot be resolved: the client sends a request every 50 ms, and timers are late by
#: some ms.
RESOLUTION = 0.2
TERMS = ("detection", "consensus", "decision", "fencing", "recovery")
#: The faults that give the address to a second node by hand: fencing cannot prevent that.
BY_HAND = ("address-added",)
#: The condition that matters most for the table; it stands right above it.
TOKEN = """\
**The drills use the course's token timeout of 1000 ms,** a third of corosync's default.
With the default, a power cut costs about ten seconds, as
[chapter 06](../notebooks/06-drills.ipynb) measures."""

#: (fault, with fencing) -> its measurements
Groups = dict[tuple[str, bool], list[Measurement]]


def read(path: Path = DATA) -> list[Measurement]:
    """The measurements in a file that `write` wrote."""
    records = json.loads(path.read_text())["measurements"]
    return [Measurement.load(record) for record in records]


def p90(values: Sequence[float]) -> float:
    """The 90th percentile, interpolated between the values (`statistics.quantiles`, inclusive)."""
    if len(values) == 1:
        return values[0]
    return quantiles(values, n=10, method="inclusive")[-1]


def surplus(one: Measurement) -> float:
    """By how many seconds the gap exceeded token + consensus, fencing and recovery."""
    detection = one.predicted or 0
    fencing = one.terms.fencing or 0
    recovery = one.terms.recovery or 0
    return one.gap - detection - fencing - recovery


def broken(measured: Iterable[Measurement]) -> list[str]:
    """What must not happen and did, one text each.

    That is: two holders although fencing was on; a lost node's gap (p90) that is longer than
    predicted."""
    found = []
    for (fault, fencing), group in _groups(measured).items():
        drills = f"{fault} {'with' if fencing else 'without'} fencing"
        doubled = [one for one in group if _doubled(one)]
        if doubled and fencing and fault not in BY_HAND:
            found.append(f"{drills}: two holders in {len(doubled)} of {len(group)} drills")
        if group[0].predicted is None:
            continue
        excess = p90([surplus(one) for one in group])
        if excess > SLACK + RESOLUTION:
            found.append(
                f"{drills}: the gap is {excess:.2f} s longer than its terms (p90), "
                f"more than {SLACK:g} s"
            )
    return found


def _doubled(one: Measurement) -> bool:
    """Whether at least one observation saw several holders, however short the time."""
    return any(" and " in names for names in one.holders)


def table(measured: Iterable[Measurement]) -> str:
    """A Markdown table of all faults: gap (median, p90), two holders, lost requests (medians)."""
    groups = _groups(measured)
    rows = [
        "| fault | predicted | without fencing: page gone | two holders | lost "
        "| with fencing: page gone | two holders | lost |",
        "|---|---|---|---|---|---|---|---|",
    ]
    for fault, entry in FAULTS.items():
        without = groups.get((fault, False), [])
        with_fencing = groups.get((fault, True), [])
        either = without or with_fencing
        if either:
            predicted = either[0].predicted
            rows.append(
                _row(
                    entry.about,
                    f"{predicted:.1f} s" if predicted else "",
                    *_cells(without),
                    *_cells(with_fencing),
                )
            )
    return "\n".join(rows)


def _row(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


def _cells(group: list[Measurement]) -> tuple[str, str, str]:
    """Gap, two holders and lost requests of one fault, as cells of the table."""
    if not group:
        return "", "", ""
    # Some faults cost the page only in some drills. The median of all would hide those.
    outages = [one for one in group if one.gap]
    gaps = [one.gap for one in outages]
    gap = f"{median(gaps):.1f} s ({p90(gaps):.1f})" if gaps else "never"
    if 0 < len(outages) < len(group):
        gap += f", {len(outages)} of {len(group)}"
    doubled = [one.double for one in group if one.double]
    of_all = f"{len(doubled)} of {len(group)}"
    if sum(one.doubled_to_the_end for one in group) * 2 > len(group):
        held = f"until repaired, {of_all}"
    elif doubled:
        held = f"{median(doubled):.1f} s, {of_all}"
    else:
        held = "never"
    return gap, held, f"{median(one.lost for one in outages or group):.0f}"


def _groups(measured: Iterable[Measurement]) -> Groups:
    found: Groups = {}
    for one in measured:
        found.setdefault((one.fault, one.fencing), []).append(one)
    return found


def parts(measured: Iterable[Measurement]) -> str:
    """A Markdown table of a lost node's gap with fencing: its parts (medians), and the rest."""
    rows = [
        "| fault | detection | consensus | decision | fencing | recovery | beyond (p90) |",
        "|---|---|---|---|---|---|---|",
    ]
    groups = _groups(measured)
    for fault, entry in FAULTS.items():
        group = groups.get((fault, True), [])
        if group and group[0].predicted is not None:
            terms = [_median_term(group, name) for name in TERMS]
            rows.append(_row(entry.about, *terms, f"{p90([surplus(one) for one in group]):+.1f} s"))
    return "\n".join(rows)


def _median_term(group: list[Measurement], name: str) -> str:
    lengths = []
    for one in group:
        length = getattr(one.terms, name)
        if length is not None:
            lengths.append(length)
    return f"{median(lengths):.1f} s" if lengths else ""


def page(measured: Sequence[Measurement], about: dict) -> str:
    """The page of the book: the tables, and how to read them."""
    versions = [f"{name} {about['versions'][name]}" for name in ("corosync", "pacemaker")]
    longest_pause = max(one.pause for one in measured)
    return render(
        "measured.md.j2",
        drills=len(measured),
        about=about,
        versions=" and ".join(versions),
        observations=sum(one.looks for one in measured),
        pause=f"{longest_pause:.1f}",
        unknown=sum(one.unknown for one in measured),
        table=f"{TOKEN}\n\n{table(measured)}",
        parts=parts(measured),
        slack=f"{SLACK:g}",
        resolution=f"{RESOLUTION:g}",
    )


def write(measured: Sequence[Measurement], about: dict) -> None:
    """Write the data, and the page of the book."""
    order = list(FAULTS)
    measured = sorted(measured, key=lambda one: (order.index(one.fault), one.fencing))
    lines = ",\n".join(json.dumps(one.json) for one in measured)
    DATA.write_text(f'{{"about": {json.dumps(about)},\n"measurements": [\n{lines}\n]}}\n')
    PAGE.write_text(page(measured, about))
