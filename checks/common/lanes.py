"""Draw the states of several things over one time axis, each in a lane of its own.

The later chapters show the results of their drills with these pictures.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial

from matplotlib.figure import Figure
from matplotlib.patches import Patch

from halab.core.errors import StudentError
from halab.desk.colours import BAD, INK, SERIES
from halab.desk.picture import Picture, make_plot_area

#: The height of a lane with its title, in pixels.
HEIGHT = 52
#: The colour of the good state. Many people cannot tell green from the red of a bad one.
GOOD_COLOUR = SERIES[0]


@dataclass(frozen=True)
class Lane:
    """One row of the picture.

    `events` are (seconds since the fault, state). A state lasts until the next event.
    """

    title: str
    events: list[tuple[float, str]]


def shift_to_zero(zero: float, events: Iterable[tuple[float, str]]) -> list[tuple[float, str]]:
    """Return the events with their times as seconds since `zero`."""
    return [(at - zero, state) for at, state in events]


def draw_lanes(sentence: str, lanes: list[Lane], colours: dict[str, str], fault: str) -> Picture:
    """Draw the lanes. `colours` has every state, and `fault` names what happened at 0 s."""
    if not lanes:
        raise StudentError("the result of a drill to draw", "none", "run the drill above")
    return Picture(sentence, partial(_draw, lanes, colours, fault))


def _draw(lanes: list[Lane], colours: dict[str, str], fault: str, width: int) -> Figure:
    states = {state for lane in lanes for _, state in lane.events}
    legend = {state: Patch(color=colour) for state, colour in colours.items() if state in states}
    figure, axes = make_plot_area(width, HEIGHT * len(lanes), 10, legend)
    # A lane is one unit high. Its title ends at 0.33, and its bar is centred at 0.65.
    for row, lane in enumerate(lanes):
        for start, end, state in merge_events(lane.events):
            colour = colours[state]
            (bar,) = axes.barh(row + 0.65, end - start, 0.45, start, color=colour, lw=0)
            if colour == BAD:  # one failed request is thinner than a pixel
                bar.set(edgecolor=BAD, linewidth=0.75, zorder=1.5)
        axes.plot([0, 0], [row + 0.38, row + 0.92], color=INK, lw=1.5)
        axes.text(0, row + 0.33, lane.title, transform=axes.get_yaxis_transform())
    axes.set(ylim=(len(lanes), 0), yticks=[], xlabel=f"seconds since {fault}")
    axes.spines["left"].set_visible(False)
    return figure


def merge_events(events: list[tuple[float, str]]) -> list[tuple[float, float, str]]:
    """Return (start, end, state) for each run of equal states."""
    runs: list[tuple[float, float, str]] = []
    for index, (start, state) in enumerate(events):
        end, _ = events[min(index + 1, len(events) - 1)]  # the last state ends where it begins
        if runs and runs[-1][2] == state:
            start, _, _ = runs.pop()  # the same state goes on, so extend its stretch
        runs.append((start, end, state))
    return runs
