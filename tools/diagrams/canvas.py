"""Boxes, arrows and text as SVG, in the colours of the course, for a light and a dark page."""

import re
from html import escape
from math import atan2, degrees, dist

from halab.desk import colours

#: What each colour means, as in the live picture and the timelines. A diagram uses only these.
MEANINGS = {
    "ink": colours.INK,  # words, and things without a colour of their own
    "sheet": colours.SHEET,
    "text": colours.TEXT,  # words on a filled box
    "node": colours.PALE,
    "resource": colours.RESOURCE,
    "address": colours.ADDRESS,
    "dc": colours.DC,
    "corosync": colours.COROSYNC,
    "fencing": colours.FENCING,
    "good": colours.GOOD,
    "bad": colours.BAD,
    "off": colours.OFF,
}
#: In pixels. The width fits a notebook beside the live picture, on a screen of 1366 x 768.
WIDTH, SIZE, LINE = 600, 13, 17
#: Leave room for DejaVu Sans. Verdana is as wide, and other fonts are narrower.
FONTS = "DejaVu Sans,Verdana,sans-serif"

Point = tuple[float, float]


class Canvas:
    """A drawing. `words` say what it shows, for a screen reader. Colours are keys of MEANINGS."""

    def __init__(self, height: int, words: str) -> None:
        self.height = height
        self.words = words
        self._parts: list[str] = []
        self._add("rect", width=WIDTH, height=height, rx=8, fill="sheet")

    def text(
        self, x: float, y: float, text: str, colour: str = "ink", anchor: str = "middle"
    ) -> None:
        """Write lines of text; `y` is the middle of the first one. `*stars*` make words bold."""
        for row, line in enumerate(text.split("\n")):
            content = re.sub(r"\*(.+?)\*", r'<tspan font-weight="bold">\1</tspan>', escape(line))
            baseline = y + row * LINE + SIZE * 0.35
            self._add("text", content, x=x, y=baseline, fill=colour, text_anchor=anchor)

    def node(self, x: float, y: float, width: float, height: float, title: str = "") -> None:
        """Draw a machine, with its name at the top. `x` and `y` are its upper left corner."""
        self._add("rect", x=x, y=y, width=width, height=height, rx=8, fill="node")
        if title:
            self.text(x + width / 2, y + 16, title)

    def box(
        self,
        x: float,
        y: float,
        width: float,
        text: str,
        colour: str = "ink",
        *,
        filled: bool = False,
    ) -> None:
        """Draw a box around lines of text. `x` and `y` are its centre."""
        rows = text.count("\n")
        height = 28 + rows * LINE
        fill = colour if filled else "sheet"
        self.frame(x - width / 2, y - height / 2, width, height, colour, fill=fill)
        self.text(x, y - rows * LINE / 2, text, "text" if filled else colour)

    def frame(
        self, x: float, y: float, width: float, height: float, colour: str, fill: str = "sheet"
    ) -> None:
        """Draw an outline. `x` and `y` are its upper left corner."""
        self._add("rect", x=x, y=y, width=width, height=height, rx=6, fill=fill, stroke=colour)

    def disc(self, x: float, y: float, text: str, colour: str = "node", radius: float = 17) -> None:
        """Draw a circle with a letter or a number: a node, or a step."""
        self._add("circle", cx=x, cy=y, r=radius, fill=colour)
        if text:
            self.text(x, y, f"*{text}*", "ink" if colour == "node" else "text")

    def line(self, *points: Point, colour: str = "ink", dashed: bool = False) -> None:
        """Join the points."""
        path = "M" + "L".join(f"{_number(x)} {_number(y)}" for x, y in points)
        dashes = {"stroke_dasharray": "4 4"} if dashed else {}
        self._add("path", "", d=path, stroke=colour, **dashes)

    def arrow(self, *points: Point, colour: str = "ink", dashed: bool = False) -> None:
        """Join the points, with a head at the last one."""
        before, tip = points[-2:]
        # A line that reached the tip would make it blunt.
        self.line(*points[:-1], towards(tip, before, 6), colour=colour, dashed=dashed)
        angle = degrees(atan2(tip[1] - before[1], tip[0] - before[0]))
        place = f"translate({_number(tip[0])} {_number(tip[1])})rotate({_number(angle)})"
        self._add("path", d="M0 0L-9 4.5V-4.5Z", fill=colour, transform=place)

    def cross(self, x: float, y: float) -> None:
        """Mark the place where something has failed."""
        self.disc(x, y, "", "bad", 9)
        self.line((x - 3.5, y - 3.5), (x + 3.5, y + 3.5), colour="text")
        self.line((x - 3.5, y + 3.5), (x + 3.5, y - 3.5), colour="text")

    def svg(self) -> str:
        """Return the drawing. It follows the page's theme as `halab.desk.picture` explains."""
        light, dark = "", ""
        for name, colour in MEANINGS.items():
            light += f"--{name}:{colour};"
            dark += f"--{name}:{colours.DARK[colour]};"
        style = f"svg{{{light}font:{SIZE}px {FONTS}}}"
        style += f"@media (prefers-color-scheme:dark){{svg{{{dark}}}}}"
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{self.height}" '
            f'viewBox="0 0 {WIDTH} {self.height}" fill="none" stroke-width="1.6" '
            f'stroke-linejoin="round"><style>{style}</style>{"".join(self._parts)}</svg>'
        )

    def _add(self, tag: str, content: str = "", **attributes: str | float) -> None:
        """Add an element. An underscore in the name of an attribute stands for a hyphen."""
        written = ""
        for name, value in attributes.items():
            if name in ("fill", "stroke"):
                if value not in MEANINGS:
                    raise ValueError(f'unknown colour "{value}"; take one of {", ".join(MEANINGS)}')
                value = f"var(--{value})"
            text = value if isinstance(value, str) else _number(value)
            written += f' {name.replace("_", "-")}="{text}"'
        self._parts.append(
            f"<{tag}{written}>{content}</{tag}>" if content else f"<{tag}{written}/>"
        )


def towards(start: Point, goal: Point, length: float) -> Point:
    """Return the point that lies `length` pixels from `start`, on the way to `goal`."""
    share = length / dist(start, goal)
    return start[0] + (goal[0] - start[0]) * share, start[1] + (goal[1] - start[1]) * share


def _number(value: float) -> str:
    """One decimal is enough, and it is the same on every machine."""
    return f"{round(value, 1) + 0:g}"
