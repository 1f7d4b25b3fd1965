"""Draw the timeline of a debriefing: which node served the page, and when the student checked.

`halab.course.text_layout` shows this picture in a notebook.
"""

from functools import partial

from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import FuncFormatter, MultipleLocator

from halab.desk.colours import BAD, INK, OFF, TEXT
from halab.desk.picture import Picture, make_plot_area, measure_text
from halab.lab.incident_results import (
    FAILED_CHECK,
    GAVE_UP,
    NO_PAGE,
    PASSED_CHECK,
    SERVES_PAGE,
    Event,
    Timeline,
)

from ..common.lanes import GOOD_COLOUR, merge_events

HAS_PAGE, NOT_WATCHED = "a client gets the page", "not watched"
#: The state of the page -> the colour of its bars.
COLOURS = {HAS_PAGE: GOOD_COLOUR, NO_PAGE: BAD, NOT_WATCHED: OFF}
#: The kind of an event -> matplotlib's marker for it.
MARKERS = {FAILED_CHECK: "X", PASSED_CHECK: "o", GAVE_UP: "s"}
#: The possible seconds between two labels of the axis.
TICK_STEPS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600)
#: Pixels for each label of the axis, beside the axis, and around the label of a bar.
TICK_WIDTH, MARGIN, PADDING = 80, 50, 8


def draw(timeline: Timeline) -> Picture:
    """Return the picture of a timeline that has at least one event."""
    description = f"The timeline of the incident: {timeline.totals}."
    return Picture(description, partial(_make_figure, timeline.events))


def _make_figure(events: list[Event], width: int) -> Figure:
    """Draw a bar for each state of the page, and a marker for each check. `width` is in pixels."""
    duration = max(1, *(event.seconds for event in events))
    bars = _list_bars(events, duration)
    states = [label if label in COLOURS else HAS_PAGE for _, _, label in bars]
    markers = {event.kind: MARKERS[event.kind] for event in events if event.kind in MARKERS}
    legend: dict = {state: Patch(color=COLOURS[state]) for state in COLOURS if state in states}
    legend |= {kind: _make_markers([], marker) for kind, marker in markers.items()}
    figure, axes = make_plot_area(width, 64, 20, legend)
    for (start, stop, label), state in zip(bars, states, strict=True):
        axes.barh(
            0.35, stop - start, height=0.45, left=start, color=COLOURS[state], lw=0.5, ec=TEXT
        )
        bar_width = (stop - start) / duration * (width - MARGIN)
        if measure_text(label) + PADDING < bar_width:
            axes.text((start + stop) / 2, 0.34, label, color=TEXT, ha="center", va="center")
    for kind, marker in markers.items():
        times = [event.seconds for event in events if event.kind == kind]
        axes.add_line(_make_markers(times, marker))
    axes.xaxis.set_major_locator(MultipleLocator(_choose_tick_step(duration, width)))
    axes.xaxis.set_major_formatter(FuncFormatter(lambda at, _: f"{at // 60:.0f}:{at % 60:02.0f}"))
    axes.set(xlim=(0, duration * 1.02), ylim=(0, 1), yticks=[])
    axes.set_xlabel("minutes and seconds since the fault")
    axes.spines["left"].set_visible(False)
    return figure


def _list_bars(events: list[Event], duration: int) -> list[tuple[float, float, str]]:
    """Return (start, stop, label) of each bar. The label is the serving node, or else the state."""
    changes: list[tuple[float, str]] = [(0, NOT_WATCHED)]
    for event in events:
        if event.kind in (SERVES_PAGE, NO_PAGE):
            changes.append((event.seconds, event.node or NO_PAGE))
    bars = merge_events([*changes, (duration, "")])[:-1]  # the last change only ends the last bar
    return [(start, stop, label) for start, stop, label in bars if stop > start]


def _choose_tick_step(duration: int, width: int) -> float:
    """Return the fewest seconds between two labels of the axis that leave room for each."""
    smallest = duration / (width // TICK_WIDTH)
    whole_hours = 3600 * (smallest // 3600 + 1)
    return next((step for step in TICK_STEPS if step >= smallest), whole_hours)


def _make_markers(times: list[int], marker: str) -> Line2D:
    """Return a row of markers above the bars."""
    return Line2D(times, [0.78] * len(times), marker=marker, color=INK, lw=0, clip_on=False)
