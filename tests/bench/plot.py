"""The plot: a bar for each line of the table, as long as its ratio to the floor."""

from collections.abc import Sequence

from matplotlib import rc_context
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch
from matplotlib.ticker import FixedLocator, NullLocator

from halab.desk.colours import INK, SERIES
from halab.desk.picture import STYLE, plot_area, text_width
from tests.bench.table import Row, number

#: The height of a bar with the space below it, in pixels.
HEIGHT = 18
KEY = {
    "median": Patch(color=SERIES[0]),
    "lowest to highest value": Line2D([], [], color=INK, lw=1),
}
TICKS = (0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000)


def draw(rows: Sequence[Row], width: int = 700) -> Figure:
    """Draw the ratios, on a logarithmic scale."""
    names = [row.line.what.replace("`", "") for row in rows]
    places = range(len(rows))
    with rc_context(STYLE):
        left = max(map(text_width, names)) + 12
        figure, axes = plot_area(width, HEIGHT * len(rows), left, KEY)
        axes.set_xscale("log")
        axes.barh(places, [row.ratio - 1 for row in rows], left=1, height=0.6, color=SERIES[0])
        for place, row in enumerate(rows):
            low, high = row.low / row.floor, row.high / row.floor
            axes.plot([low, high], [place, place], color=INK, lw=1)
            axes.annotate(
                number(row.ratio),
                (max(high, row.ratio, 1), place),
                xytext=(4, 0),
                textcoords="offset points",
                va="center",
            )
        axes.axvline(1, color=INK)
        axes.set_yticks(places, names)
        axes.set_ylim(len(rows) - 0.4, -0.6)
        axes.tick_params(axis="y", length=0)
        least = min(row.low / row.floor for row in rows)
        most = max(row.high / row.floor for row in rows)
        axes.set_xlim(min(least, 1) / 1.1, most * max(1.6, most**0.07))  # room for a label
        axes.xaxis.set_major_locator(FixedLocator(TICKS))
        axes.xaxis.set_minor_locator(NullLocator())
        axes.xaxis.set_major_formatter("{x:g}")
        axes.set_xlabel("times the floor")
    return figure


def sentence(rows: Sequence[Row]) -> str:
    """What the plot shows, for those who cannot see it; the table has all numbers."""
    ordered = sorted(rows, key=lambda row: row.ratio)
    ends = [f"{number(row.ratio)} ({row.line.what.replace('`', '')})" for row in ordered]
    return f"The ratios of the table as {len(rows)} bars, from {ends[0]} to {ends[-1]}."
