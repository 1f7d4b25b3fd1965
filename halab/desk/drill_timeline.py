"""Draw a drill's timeline: who held the address and served the page, and the outage's phases."""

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
from halab.desk.picture import RIGHT_MARGIN, Picture, make_plot_area, measure_text
from halab.drills.measure import SERVICE, explain
lazy from halab.drills.history import History
lazy from halab.lab.observations import Observation

#: The phases of an outage (`halab.drills.measure.Terms`) in order, and their colours.
TERM_COLOURS = {
    "detection": OFF,
    "consensus": SERIES[3],
    "decision": SERIES[2],
    "fencing": SERIES[5],
    "recovery": SERIES[4],
}
#: The colours of what the configuration predicts: of the token, and of the consensus after it.
PREDICTED_COLOURS = {"token": TERM_COLOURS["detection"], "consensus": TERM_COLOURS["consensus"]}
#: The events that are shown, the first of each kind, and their short names.
EVENT_LABELS = {
    "token lost": "token lost",
    "membership": "new membership",
    "quorum lost": "quorum lost",
    "transition": "transition",
    "fenced": "fenced",
    "starting": "start",
    "started": "started",
}
#: How the time without a page looks.
OUTAGE_STYLE: dict[str, Any] = {"color": BAD, "alpha": 0.2, "lw": 0}
#: The height of a node's lane and of a row with names of events, in pixels.
LANE_HEIGHT, ROW_HEIGHT = 26, 16
#: Each page that the client got is a short vertical line. Their least distance, in pixels.
MIN_PAGE_DISTANCE = 4


class Mark(NamedTuple):
    """A vertical line with a name: its time (s), its name, its colour, and its style."""

    at: float
    text: str
    colour: str
    style: str


def draw_timeline(history: History) -> Picture:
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
        first, last = history.holders[0], _describe_last_holder(history)
        together = "no two nodes held it at the same time"
        if history.doubles:
            together = f"several nodes held it at the same time for {history.double_seconds:.1f} s"
        parts.append(f"The address was on node {first} first and on {last} at the end; {together}.")
    elif history.servers:
        first, last = history.servers[0], history.servers[-1]
        origins = f"came from node {first}, the last one from node {last}"
        parts.append(f"The first {history.answer} {origins}.")
    if history.victim:
        terms = _format_seconds(explain(history).parts, 1)
        predicted = _format_seconds(_get_predicted_terms(history), 2)
        parts.append(f"From the fault to the page: {terms}; predicted: {predicted}.")
    return " ".join(parts)


def _describe_last_holder(history: History) -> str:
    """Say who held the address at the end. The last answer may be newer than any observation."""
    last_observation = history.observations[-1]
    if last_observation.holders or (history.samples and history.samples[-1].node):
        return f"node {history.holders[-1]}"
    return "no node that halab could observe" if last_observation.unknown else "no node"


def _format_seconds(lengths: dict[str, float], digits: int) -> str:
    """Return named lengths of time as text, such as "detection 1.0 s, fencing 3.2 s"."""
    return ", ".join(f"{name} {length:.{digits}f} s" for name, length in lengths.items()) or "none"


def _draw(history: History, width: int) -> Figure:
    """Draw the timeline `width` pixels wide."""
    names = {sample.node for sample in history.samples if sample.node}
    if history.observations:
        names = set(history.observations[-1].seen)
    nodes = sorted(names, reverse=True)
    terms = explain(history).parts if history.victim else {}
    lanes = nodes + (["configured", "measured"] if terms else [])
    label_width = max(map(measure_text, lanes), default=0) + 14
    axes_width = width - label_width - RIGHT_MARGIN
    end = max([history.end, *(at for at, _ in history.marks)]) or 1.0
    marks = [_shorten_mark(mark, axes_width - 8) for mark in _list_marks(history) if mark.at <= end]
    rows = assign_rows(
        [(mark.at * axes_width / end, measure_text(mark.text) + 8) for mark in marks], axes_width
    )
    height = LANE_HEIGHT * (len(lanes) + 0.4) + ROW_HEIGHT * max(rows, default=0)
    figure, axes = make_plot_area(width, height, label_width, _make_legend(history, terms))
    # On the y axis, the middle of lane N is at N, and 0.6 more is free on each side.
    top = len(lanes) - 0.4
    axes.set(xlim=(0, end), ylim=(-0.6, height / LANE_HEIGHT - 0.6), xlabel="seconds")
    axes.set_yticks(range(len(lanes)), lanes)
    axes.spines.left.set_bounds(-0.6, top)
    axes.locator_params(axis="x", nbins=max(axes_width // 60, 1))
    for outage in history.outages:
        axes.fill_betweenx([-0.6, top], outage.start, outage.end, zorder=0, **OUTAGE_STYLE)
    scale = axes_width / end  # pixels per second
    _draw_lanes(axes, nodes, history, scale)
    if terms:
        _draw_terms(axes, len(nodes), _get_predicted_terms(history), history.fault_at, scale)
        _draw_terms(axes, len(nodes) + 1, terms, history.fault_at, scale)
    for mark, row in zip(marks, rows, strict=True):
        _draw_mark(axes, mark, top + 0.15 + (row - 0.5) * ROW_HEIGHT / LANE_HEIGHT, scale)
    return figure


def _get_predicted_terms(history: History) -> dict[str, float]:
    """Return the seconds that the configuration predicts for the token and the consensus."""
    return dict(zip(PREDICTED_COLOURS, history.timeouts, strict=False))


def _draw_lanes(axes: Axes, nodes: list[str], history: History, scale: float) -> None:
    """Draw when each node held the address, and its pages."""
    colour = TEXT if history.observations else SERIES[0]
    for lane, name in enumerate(nodes):
        _draw_holding(axes, lane, history.observations, name)
        answers = [sample.done for sample in history.samples if sample.node == name]
        _draw_pages(axes, lane, thin_out(answers, MIN_PAGE_DISTANCE / scale), colour)


def _make_legend(
    history: History, terms: dict[str, float]
) -> dict[str, Artist | tuple[Artist, ...]]:
    """Return the legend: each label -> its sample, or several samples on top of each other."""
    legend: dict[str, Artist | tuple[Artist, ...]] = {}
    holder_patch = Patch(color=SERIES[1])
    if history.watched:
        legend["holds the address"] = holder_patch
    page = Line2D([], [], color=TEXT if history.watched else SERIES[0], marker="|", ls="")
    legend[f"a {history.answer}"] = (holder_patch, page) if history.watched else page
    if history.outages:
        qualifier = "up to " if len(history.outages) > 1 else ""
        legend[f"no {history.answer} for {qualifier}{history.longest:.1f} s"] = Patch(
            **OUTAGE_STYLE
        )
    if history.watched and history.doubles:
        legend[f"two holders for {history.double_seconds:.1f} s"] = Patch(color=BAD)
    if any(observation.unknown for observation in history.observations):
        legend["not observed"] = Patch(fc=PALE, ec=OFF, hatch="///", lw=0)
    for name, length in terms.items():
        legend[f"{name} {length:.1f} s"] = Patch(color=TERM_COLOURS[name])
    return legend


def _draw_holding(axes: Axes, lane: int, observations: list[Observation], name: str) -> None:
    """Draw a bar while a node held the address.

    It is dark red while another node held the address too, and hatched while nobody could see the
    node.
    """
    for begin, end, sight, double in _split_into_stretches(observations, name):
        if sight is Sight.HELD:
            style: dict[str, Any] = {"color": BAD if double else SERIES[1]}
        elif sight is Sight.UNKNOWN:
            style = {"color": PALE, "edgecolor": OFF, "hatch": "///"}
        else:
            continue
        axes.barh(lane, end - begin, left=begin, height=0.5, lw=0, **style)


def _split_into_stretches(
    observations: list[Observation], name: str
) -> Iterator[tuple[float, float, Sight, bool]]:
    """Yield (begin, end, sight, is_shared) for each stretch in which a node's state is the same.

    `is_shared` says whether several nodes hold the address.
    """
    begin = 0.0
    state = None
    for observation in observations:
        new_state = (observation.seen[name], len(observation.holders) > 1)
        if state and new_state != state:
            yield begin, observation.at, *state
        if new_state != state:
            begin = observation.at
            state = new_state
    if state:
        yield begin, observations[-1].at, *state


def thin_out(times: list[float], min_gap: float) -> list[float]:
    """Sort the times, and drop each that is less than `min_gap` seconds after the last kept one."""
    kept: list[float] = []
    for at in sorted(times):
        if not kept or at - kept[-1] >= min_gap:
            kept.append(at)
    return kept


def _draw_pages(axes: Axes, lane: int, times: list[float], colour: str) -> None:
    """Draw a short line for each page. All lines are one path, which keeps the file small."""
    gap = float("nan")  # matplotlib lifts the pen at such a point
    x = [value for at in times for value in (at, at, gap)]
    axes.plot(x, [lane - 0.14, lane + 0.14, gap] * len(times), color=colour, lw=0.8)


def _draw_terms(axes: Axes, lane: int, lengths: dict[str, float], at: float, scale: float) -> None:
    """Draw terms one after another from the fault on, with their seconds where these fit.

    `lengths` is in seconds, `scale` in pixels per second.
    """
    for name, length in lengths.items():
        colour = TERM_COLOURS.get(name) or PREDICTED_COLOURS[name]
        axes.barh(lane, length, left=at, height=0.62, color=colour, lw=0)
        text = f"{length:.1f}"
        if length * scale > measure_text(text) + 4:
            axes.text(at + length / 2, lane, text, ha="center", va="center_baseline", color=TEXT)
        at += length


def _list_marks(history: History) -> list[Mark]:
    """Return a mark for each action of the drill and for the first event of each kind, in order."""
    first_times: dict[str, float] = {}
    fenced_at = min((event.at for event in history.events if event.kind == "fenced"), default=0)
    for event in history.events:
        # A fence device starts before the fencing, which would look like a takeover without one.
        if (
            event.kind in ("starting", "started")
            and event.at < fenced_at
            and event.about not in SERVICE
        ):
            continue
        # The terms are made of what the other nodes report; of the victim's events, only its
        # lost quorum is shown.
        if event.node != history.victim or event.kind == "quorum lost":
            first_times.setdefault(event.kind, event.at)
    marks = [Mark(at, text, INK, "--") for at, text in history.marks]
    marks += [
        Mark(first_times[kind], text, OFF, ":")
        for kind, text in EVENT_LABELS.items()
        if kind in first_times
    ]
    return sorted(marks)


def _shorten_mark(mark: Mark, width: float) -> Mark:
    """Return the mark with as many of its words as fit into `width` pixels."""
    words, text = mark.text.split(), mark.text
    while len(words) > 1 and measure_text(text) > width:
        words.pop()
        text = f"{' '.join(words)} …"
    return mark._replace(text=text)


def assign_rows(labels: list[tuple[float, float]], width: float) -> list[int]:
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


def _draw_mark(axes: Axes, mark: Mark, height: float, scale: float) -> None:
    """Draw a vertical line up to its name at this height; `scale` in pixels per second."""
    axes.plot([mark.at] * 2, [-0.6, height], color=mark.colour, lw=1, ls=mark.style, zorder=0.5)
    _, end = axes.get_xlim()
    room = measure_text(mark.text) + 8
    at = min(mark.at, end - room / scale)
    axes.text(
        at + 4 / scale,
        height,
        mark.text,
        va="center_baseline",
        color=mark.colour,
        bbox={"fc": SHEET, "lw": 0, "pad": 1.5},
    )
