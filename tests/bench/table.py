"""The table: each figure beside its floor, as medians of all runs."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

from tests.bench.measuring import Figures

HEAD = ["what", "median", "spread", "floor", "its median", "ratio"]


class Line(NamedTuple):
    """A line of the table.

    `figure` is the name of what is measured, `floor` that of its floor, or several names joined by
    " + ". `what` and `least` say the same for readers.
    """

    what: str
    figure: str
    least: str
    floor: str
    unit: str = "s"


class Row(NamedTuple):
    """A line with its values: medians, and the lowest and the highest value of the figure."""

    line: Line
    median: float
    low: float
    high: float
    floor: float

    @property
    def ratio(self) -> float:
        """How many times the floor the figure is."""
        return self.median / self.floor


#: The floors in words.
PLAIN = "as many plain nodes"
TYPED = "the same, typed over SSH"
EMPTY = "an empty test"
AGAIN = "plain nodes, and the cluster typed over SSH"
FORMED = "plain up 1 x 3 + typed membership + typed first DC"

LINES = [
    Line("`halab up`, 3 nodes", "up 1 x 3", PLAIN, "plain up 1 x 3"),
    Line("`halab up`, 5 nodes", "up 1 x 5", PLAIN, "plain up 1 x 5"),
    Line("`halab up`, 9 nodes", "up 1 x 9", PLAIN, "plain up 1 x 9"),
    Line("`halab up`, 16 nodes", "up 1 x 16", PLAIN, "plain up 1 x 16"),
    Line("`halab up`, 2 labs side by side", "up 2 x 3", PLAIN, "plain up 2 x 3"),
    Line("`halab up`, 3 labs side by side", "up 3 x 3", PLAIN, "plain up 3 x 3"),
    Line("`halab down`", "down 1 x 3", "kill the plain nodes", "plain down 1 x 3"),
    Line("idle lab, memory", "idle memory", PLAIN, "plain memory", "MiB"),
    Line("idle lab, processor time a minute", "idle work", "no lab", "no lab work"),
    Line("membership of three nodes", "membership", TYPED, "typed membership"),
    Line("first DC", "first DC", TYPED, "typed first DC"),
    Line("chapter 01 without waits", "work 01", TYPED, "typed work 01"),
    Line("chapter 02 without waits", "work 02", TYPED, "typed work 02"),
    Line("chapter 03 without waits", "work 03", TYPED, "typed work 03"),
    Line("chapter 04 without waits", "work 04", TYPED, "typed work 04"),
    Line("chapter 05 without waits", "work 05", TYPED, "typed work 05"),
    Line("waits of chapters 01 to 05", "waits", TYPED, "typed waits"),
    Line("chapters 01 to 05, whole run", "chain", TYPED, "typed chain"),
    Line("chapters 01 to 05, processor time", "chain work", TYPED, "typed chain work"),
    Line("lab after chapter 05, memory", "chain memory", PLAIN, "plain memory", "MiB"),
    Line("a chapter besides its cells", "notebook", "an empty notebook", "empty notebook"),
    Line("checks of chapter 01", "checks 01", EMPTY, "empty test"),
    Line("checks of chapter 02", "checks 02", EMPTY, "empty test"),
    Line("checks of chapter 03", "checks 03", EMPTY, "empty test"),
    Line("checks of chapter 04", "checks 04", EMPTY, "empty test"),
    Line("checks of chapter 05", "checks 05", EMPTY, "empty test"),
    Line("checks of chapter 04, one fails", "red verdict", "none fails", "checks 04"),
    Line("`halab reset 02`", "reset 02", PLAIN, "plain up 1 x 3"),
    Line("`halab reset 03`", "reset 03", AGAIN, "plain up 1 x 3 + typed membership"),
    Line("`halab reset 04`", "reset 04", AGAIN, FORMED),
    Line("`halab reset 05`", "reset 05", AGAIN, FORMED),
    Line("`halab reset 06`", "reset 06", AGAIN, FORMED),
    Line("`halab reset 07`", "reset 07", AGAIN, FORMED),
    Line("resume a lab after chapter 05", "resume", "`halab reset 06`", "reset 06"),
    Line("`halab drill power-cut`", "drill", "the failover alone", "typed failover"),
    Line("`halab image`", "image", "mmdebstrap, same packages", "plain image"),
]


def rows(figures: Figures) -> list[Row]:
    """The lines whose figure and floor were measured."""
    found = []
    for line in LINES:
        parts = line.floor.split(" + ")
        if all(figures.get(name) for name in (line.figure, *parts)):
            values = figures[line.figure]
            floor = sum(median(figures[name]) for name in parts)
            found.append(Row(line, median(values), min(values), max(values), floor))
    return found


def markdown(rows: Sequence[Row]) -> str:
    """The table as Markdown."""
    lines = [HEAD]
    for row in rows:
        cells = [
            row.line.what,
            f"{number(row.median)} {row.line.unit}",
            f"{number(row.low)} to {number(row.high)}",
            row.line.least,
            f"{number(row.floor)} {row.line.unit}",
            number(row.ratio),
        ]
        lines.append(cells)
    return grid(lines)


def grid(rows: Sequence[Sequence[object]]) -> str:
    """Any rows as a Markdown table. The first row is its head."""
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in rows]
    lines.insert(1, "|---" * len(rows[0]) + "|")
    return "\n".join(lines)


def number(value: float) -> str:
    """A number with at least two digits that count: 0.034, 0.52, 1.9, 14, 320."""
    if value >= 10:
        return f"{value:.0f}"
    return f"{value:.2g}" if value < 1 else f"{value:.1f}"
