"""The picture of a drill: holders of the address, pages, events, and the terms of the gap."""

from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from halab.access.addresses import Sight
from halab.desk.colours import BAD, INK, OFF, PALE, SERIES, SHEET, TEXT
from halab.desk.picture import RIGHT, Picture, plot_area, text_width
from halab.drills.measure import SERVICE, explain
lazy from halab.drills.history import History
lazy from halab.lab.observations import Observation

#: The terms of a gap in order, and their colours.
TERMS = {
    "detection": OFF,
    "consensus": SERIES[3],
    "decision": SERIES[2],
    "fencing": SERIES[5],
    "recovery": SERIES[4],
}
#: The colours of what the configuration predicts: of the token, and of the consensus after it.
PREDICTED = {"token": TERMS["detection"], "consensus": TERMS["consensus"]}
#: The events that are shown, the first of each kind, and their short names.
EVENTS = {
    "token lost": "token lost",
    "membership": "new membership",
    "quorum lost": "quorum lost",
    "transition": "transition",
    "fenced": "fenced",
    "starting": "start",
    "started": "started",
}
#: How the time without a page looks.
GONE: dict[str, Any] = {"color": BAD, "alpha": 0.2, "lw": 0}
#: The height of a node's lane and of a row with names of events, in pixels.
LANE, ROW = 26, 16
#: Least distance between the lines of two pages, in pixels.
APART = 4


class Mark(NamedTuple):
    """A vertical line with a name: its time (s), its name, its colour, and its style."""

    at: float
    text: str
    colour: str
    style: str


def timeline(history: History) -> Picture:
    """Draw a lane for each node: when it served the page, and when it held the address.

    A history with the nodes' journals (`Probe.read_journals`) also shows their events, and the
    terms that explain the gap.
    """
    return Picture(describe(history), partial(_draw, history))


def describe(history: History) -> str:
    """Say what the timeline shows.

    Only numbers and the names of nodes differ between runs of a drill.
    """
    marks = [f"{text} at {at:.1f} s" for at, text in history.marks]
    parts = [
        f"A timeline of {history.end:.1f} s: {', '.join(marks) or 'nothing was done'}.",
        f"The longest time without the {history.answer} was {history.longest:.1f} s.",
    ]
    if history.watched and history.holders:
        first, last = history.holders[0], _last_holder(history)
        together = "no two nodes held it at the same time"
        if history.doubles:
            together = f"several nodes held it at the same time for {history.double_seconds:.1f} s"
        parts.append(f"The address was on node {first} first and on {last} at the end; {together}.")
    elif history.servers:
        first, last = history.servers[0], history.servers[-1]
        came = f"came from node {first}, the last one from node {last}"
        parts.append(f"The first {history.answer} {came}.")
    if history.victim:
        terms = _seconds(explain(history).parts, 1)
        predicted = _seconds(_predicted(history), 2)
        parts.append(f"From the fault to the page: {terms}; predicted: {predicted}.")
    return " ".join(parts)


def _last_holder(history: History) -> str:
    """Who held the address at the end. The last answer may be newer than the last observation."""
    seen = history.observations[-1]
    if seen.holders or (history.samples and history.samples[-1].node):
        return f"node {history.holders[-1]}"
    return "no node that halab could observe" if seen.unknown else "no node"


def _seconds(lengths: dict[str, float], digits: int) -> str:
    """Lengths in seconds by their names, as text."""
    return ", ".join(f"{name} {length:.{digits}f} s" for name, length in lengths.items()) or "none"


def _draw(history: History, width: int) -> Figure:
    """Draw the timeline `width` pixels wide."""
    names = {sample.node for sample in history.samples if sample.node}
    if history.observations:
        names = set(history.observations[-1].seen)
    nodes = sorted(names, reverse=True)
    terms = explain(history).parts if history.victim else {}
    lanes = nodes + (["configured", "measured"] if terms else [])
    left = max(map(text_width, lanes), default=0) + 14
    inner = width - left - RIGHT
    end = max([history.end, *(at for at, _ in history.marks)]) or 1.0
    marks = [_fitted(mark, inner - 8) for mark in _marks(history) if mark.at <= end]
    rows = stack([(mark.at * inner / end, text_width(mark.text) + 8) for mark in marks], inner)
    height = LANE * (len(lanes) + 0.4) + ROW * max(rows, default=0)
    figure, axes = plot_area(width, height, left, _key(history, terms))
    # On the y axis, the middle of lane N is at N, and 0.6 more is free on each side.
    top = len(lanes) - 0.4
    axes.set(xlim=(0, end), ylim=(-0.6, height / LANE - 0.6), xlabel="seconds")
    axes.set_yticks(range(len(lanes)), lanes)
    axes.spines.left.set_bounds(-0.6, top)
    axes.locator_params(axis="x", nbins=max(inner // 60, 1))
    for outage in history.outages:
        axes.fill_betweenx([-0.6, top], outage.start, outage.end, zorder=0, **GONE)
    scale = inner / end  # pixels per second
    _lanes(axes, nodes, history, scale)
    if terms:
        _bars(axes, len(nodes), _predicted(history), history.fault_at, scale)
        _bars(axes, len(nodes) + 1, terms, history.fault_at, scale)
    for mark, row in zip(marks, rows, strict=True):
        _event(axes, mark, top + 0.15 + (row - 0.5) * ROW / LANE, scale)
    return figure


def _predicted(history: History) -> dict[str, float]:
    """What the configuration predicts: the seconds of the token and of the consensus."""
    return dict(zip(PREDICTED, history.timeouts, strict=False))


def _lanes(axes: Axes, nodes: list[str], history: History, scale: float) -> None:
    """Draw when each node held the address, and its pages."""
    colour = TEXT if history.observations else SERIES[0]
    for lane, name in enumerate(nodes):
        _holding(axes, lane, history.observations, name)
        answers = [sample.done for sample in history.samples if sample.node == name]
        _pages(axes, lane, spaced(answers, APART / scale), colour)


def _key(history: History, terms: dict[str, float]) -> dict[str, Artist | tuple[Artist, ...]]:
    """What the colours in this picture mean."""
    key: dict[str, Artist | tuple[Artist, ...]] = {}
    holds = Patch(color=SERIES[1])
    if history.watched:
        key["holds the address"] = holds
    page = Line2D([], [], color=TEXT if history.watched else SERIES[0], marker="|", ls="")
    key[f"a {history.answer}"] = (holds, page) if history.watched else page
    if history.outages:
        most = "up to " if len(history.outages) > 1 else ""
        key[f"no {history.answer} for {most}{history.longest:.1f} s"] = Patch(**GONE)
    if history.watched and history.doubles:
        key[f"two holders for {history.double_seconds:.1f} s"] = Patch(color=BAD)
    if any(one.unknown for one in history.observations):
        key["not observed"] = Patch(fc=PALE, ec=OFF, hatch="///", lw=0)
    for name, length in terms.items():
        key[f"{name} {length:.1f} s"] = Patch(color=TERMS[name])
    return key


def _holding(axes: Axes, lane: int, observations: list[Observation], name: str) -> None:
    """Draw a bar while a node held the address.

    It is dark red while another node held the address too, and hatched while nobody could see the
    node.
    """
    for begin, end, sight, double in _stretches(observations, name):
        if sight is Sight.HELD:
            style: dict[str, Any] = {"color": BAD if double else SERIES[1]}
        elif sight is Sight.UNKNOWN:
            style = {"color": PALE, "edgecolor": OFF, "hatch": "///"}
        else:
            continue
        axes.barh(lane, end - begin, left=begin, height=0.5, lw=0, **style)


def _stretches(
    observations: list[Observation], name: str
) -> Iterator[tuple[float, float, Sight, bool]]:
    """Yield (begin, end, sight of the node, has the address several holders) for each stretch."""
    begin = 0.0
    state = None
    for one in observations:
        now = (one.seen[name], len(one.holders) > 1)
        if state and now != state:
            yield begin, one.at, *state
        if now != state:
            begin = one.at
            state = now
    if state:
        yield begin, observations[-1].at, *state


def spaced(times: list[float], least: float) -> list[float]:
    """Sort the times, and leave out each that is less than `least` seconds after the one before."""
    found: list[float] = []
    for at in sorted(times):
        if not found or at - found[-1] >= least:
            found.append(at)
    return found


def _pages(axes: Axes, lane: int, times: list[float], colour: str) -> None:
    """Draw a short line for each page. All lines are one path, which keeps the file small."""
    gap = float("nan")
    x = [value for at in times for value in (at, at, gap)]
    axes.plot(x, [lane - 0.14, lane + 0.14, gap] * len(times), color=colour, lw=0.8)


def _bars(axes: Axes, lane: int, lengths: dict[str, float], at: float, scale: float) -> None:
    """Draw terms one after another from the fault on, with their seconds where these fit.

    `lengths` is in seconds, `scale` in pixels per second.
    """
    for name, length in lengths.items():
        colour = TERMS.get(name) or PREDICTED[name]
        axes.barh(lane, length, left=at, height=0.62, color=colour, lw=0)
        text = f"{length:.1f}"
        if length * scale > text_width(text) + 4:
            axes.text(at + length / 2, lane, text, ha="center", va="center_baseline", color=TEXT)
        at += length


def _marks(history: History) -> list[Mark]:
    """What was done, and the first event of each kind, in order."""
    first: dict[str, float] = {}
    fenced = min((event.at for event in history.events if event.kind == "fenced"), default=0)
    for event in history.events:
        # A fence device starts before the fencing, which would look like a takeover without one.
        if (
            event.kind in ("starting", "started")
            and event.at < fenced
            and event.about not in SERVICE
        ):
            continue
        # The terms are made of what the other nodes report; of the victim's events, only its
        # lost quorum is shown.
        if event.node != history.victim or event.kind == "quorum lost":
            first.setdefault(event.kind, event.at)
    marks = [Mark(at, text, INK, "--") for at, text in history.marks]
    marks += [Mark(first[kind], text, OFF, ":") for kind, text in EVENTS.items() if kind in first]
    return sorted(marks)


def _fitted(mark: Mark, width: float) -> Mark:
    """The mark with as many of its words as fit into `width` pixels."""
    words, text = mark.text.split(), mark.text
    while len(words) > 1 and text_width(text) > width:
        words.pop()
        text = f"{' '.join(words)} …"
    return mark._replace(text=text)


def stack(labels: list[tuple[float, float]], width: float) -> list[int]:
    """Return a row, from 1 at the bottom, for each label, so that none covers another.

    A label is (the position of its line, its width), in pixels. The labels are sorted by position.
    A label begins at its line, or further left if it would not fit into `width` there. It stands
    above the labels to its right that it would touch, so that their lines end below it.
    """
    rows: list[int] = []
    placed: list[tuple[float, int]] = []  # where each label to the right begins, and its row
    for at, length in reversed(labels):
        begin = min(at, width - length)
        row = 1 + max((row for start, row in placed if start < begin + length), default=0)
        placed.append((begin, row))
        rows.insert(0, row)
    return rows


def _event(axes: Axes, mark: Mark, height: float, scale: float) -> None:
    """Draw a vertical line up to its name at this height; `scale` in pixels per second."""
    axes.plot([mark.at] * 2, [-0.6, height], color=mark.colour, lw=1, ls=mark.style, zorder=0.5)
    _, end = axes.get_xlim()
    room = text_width(mark.text) + 8
    at = min(mark.at, end - room / scale)
    axes.text(
        at + 4 / scale,
        height,
        mark.text,
        va="center_baseline",
        color=mark.colour,
        bbox={"fc": SHEET, "lw": 0, "pad": 1.5},
    )
