"""The timeline of a debriefing as a picture: who served the page, and when the student checked."""

import re
from functools import partial

from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import FuncFormatter, MultipleLocator

from halab.desk.colours import BAD, INK, OFF, TEXT
from halab.desk.picture import Picture, plot_area, text_width

from ..common.lanes import GOOD_COLOUR, merge_events

EVENT = re.compile(r"^ *(\d{1,9}):(\d\d)  (.+)$", re.MULTILINE)
SERVES = " serves the page"
COLOURS = {"a client gets the page": GOOD_COLOUR, "no page": BAD, "not watched": OFF}
#: An event -> its marker.
MARKS = {"a check that failed": "X", "the check that passed": "o", "you gave up": "s"}
#: Seconds between two labels of the axis.
STEPS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600)


def events(timeline: str) -> list[tuple[float, str]]:
    """(seconds since the fault, what happened) for each line of a debriefing's timeline."""
    found = EVENT.findall(timeline)
    return [(60 * int(minutes) + int(seconds), what) for minutes, seconds, what in found]


def html(timeline: str) -> str:
    """The picture; empty for a text without events."""
    drawn = picture_of(timeline)
    return drawn._repr_html_() if drawn else ""


def picture_of(timeline: str) -> Picture | None:
    found = events(timeline)
    if not found:
        return None
    sentence = f"The timeline of the incident: {timeline.splitlines()[-1].strip()}."
    return Picture(sentence, partial(_draw, found))


def _draw(found: list[tuple[float, str]], width: int) -> Figure:
    end = max(1, *(at for at, _ in found))
    seen = [(at, what) for at, what in found if what == "no page" or what.endswith(SERVES)]
    bars = merge_events([(0, "not watched"), *seen, (end, "")])[:-1]
    bars = [(start, stop, what) for start, stop, what in bars if stop > start]
    states = [what if what in COLOURS else "a client gets the page" for _, _, what in bars]
    marks = {what: MARKS[what] for _, what in found if what in MARKS}
    key: dict = {state: Patch(color=COLOURS[state]) for state in COLOURS if state in states}
    key |= {what: _mark([], marker) for what, marker in marks.items()}
    figure, axes = plot_area(width, 64, 20, key)
    for (start, stop, what), state in zip(bars, states, strict=True):
        axes.barh(0.35, stop - start, 0.45, start, color=COLOURS[state], lw=0.5, ec=TEXT)
        label = what.removesuffix(SERVES)
        if text_width(label) + 8 < (stop - start) / end * (width - 50):
            axes.text((start + stop) / 2, 0.34, label, color=TEXT, ha="center", va="center")
    for what, marker in marks.items():
        axes.add_line(_mark([at for at, one in found if one == what], marker))
    least = end / (width // 80)
    step = next((one for one in STEPS if one >= least), 3600 * (least // 3600 + 1))
    axes.xaxis.set_major_locator(MultipleLocator(step))
    axes.xaxis.set_major_formatter(FuncFormatter(lambda at, _: f"{at // 60:.0f}:{at % 60:02.0f}"))
    axes.set(xlim=(0, end * 1.02), ylim=(0, 1), yticks=[])
    axes.set_xlabel("minutes and seconds since the fault")
    axes.spines["left"].set_visible(False)
    return figure


def _mark(times: list[float], marker: str) -> Line2D:
    return Line2D(times, [0.78] * len(times), marker=marker, color=INK, lw=0, clip_on=False)
