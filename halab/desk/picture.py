"""A drawing as a cell's output: SVG for wide and narrow columns, in light and dark, and a sentence.

JupyterLab, nbconvert, nbgrader and MyST-NB all prefer `text/html` to an image, and only HTML can
carry an alternative text. So the output is HTML with `<img>` elements, and the sentence is both
their alternative text and the cell's `text/plain`, which nbval compares.

- An `<img>` looks the same everywhere: the styles of a page do not apply inside it. JupyterLab
  shows it even in a notebook that it does not trust, where it would remove an inline `<svg>`.
- The SVG has two sets of colours. In an image, `prefers-color-scheme` follows the property
  `color-scheme` of the element around it (Media Queries 5). JupyterLab and the theme of the book
  set it. The SVG also has a background of its own, so that it can be read on any page.
- There are two drawings. A container query replaces the wide one by the narrow one if the column is
  narrow, even on a wide screen. GitHub removes styles, and old browsers know no `@scope`: they show
  the wide one only.
- The SVG stores text as text, which takes less than half the bytes of outlines. We measure the text
  in DejaVu Sans. Verdana is as wide, and the other fonts that a browser may use are narrower.
"""

import re
from collections.abc import Callable, Mapping
from html import escape
from io import BytesIO, StringIO
from typing import Any
from urllib.parse import quote

from matplotlib import rc_context
from matplotlib.artist import Artist
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties
from matplotlib.textpath import text_to_path

from halab.desk.colours import DARK, INK, SHEET

#: As in CSS.
PIXELS_PER_INCH = 96
#: The widths of the two drawings, in pixels.
WIDE, NARROW = 600, 340
#: A column of fewer pixels gets the narrow drawing. In a column of this width the wide one has
#: labels of 11 pixels.
MIN_WIDE_COLUMN = 550
#: The size of all text, in pixels, and in points.
FONT_PIXELS = 12
FONT_POINTS = FONT_PIXELS * 0.75
#: The room to the right of the axes, for half a label of the x axis, in pixels.
RIGHT_MARGIN = 16
#: What an entry of a legend needs beside its text, in pixels: its sample, and the spaces around it.
LEGEND_ENTRY_PADDING = 38
STYLE: Any = {
    "figure.dpi": PIXELS_PER_INCH,
    "figure.facecolor": SHEET,
    "axes.facecolor": SHEET,
    "axes.edgecolor": INK,
    "axes.labelcolor": INK,
    "axes.spines.top": False,
    "axes.spines.right": False,
    "text.color": INK,
    "text.parse_math": False,  # a name may have dollar signs
    "xtick.color": INK,
    "ytick.color": INK,
    "font.family": "DejaVu Sans",
    "font.size": FONT_POINTS,
    "axes.labelsize": FONT_POINTS,
    "xtick.labelsize": FONT_POINTS,
    "ytick.labelsize": FONT_POINTS,
    "legend.fontsize": FONT_POINTS,
    "legend.frameon": False,
    "legend.handlelength": 1.4,
    "legend.handletextpad": 0.5,
    "legend.columnspacing": 1.2,
    "svg.fonttype": "none",
    "svg.hashsalt": "halab",  # ids are random otherwise
}
#: Without these, matplotlib writes the date and its version into the file.
METADATA = dict.fromkeys(("Date", "Creator", "Format", "Type"))
#: Characters that need no escape in a `data:` address between double quotation marks.
URL_SAFE = " !$'()*+,/:;<=>?@"
FONTS = "DejaVu Sans, Verdana, sans-serif"
#: Concerns only the element that contains the style: `@scope` (CSS Cascading and Inheritance 6).
CSS = (
    "@scope{:scope{container-type:inline-size}"
    f"@container (max-width:{MIN_WIDE_COLUMN - 1}px)"
    '{img{max-width:460px!important;content:url("%s")}}}'
)
IMAGE_STYLE = "display:block;width:100%;max-width:760px;height:auto;padding:0;background:none"


class Picture:
    """What a function of `halab.desk.figures` returns: a drawing, and what it shows in words.

    Attributes:
        sentence: what the drawing shows, with its numbers.
        wide: the drawing for a column of a usual width.
        narrow: the drawing for a phone, or for a column beside another one.
    """

    def __init__(self, sentence: str, draw: Callable[[int], Figure]) -> None:
        """`draw` takes a width in pixels and returns the drawing."""
        self.sentence = sentence
        with rc_context(STYLE):
            self.wide = draw(WIDE)
            self.narrow = draw(NARROW)

    def __repr__(self) -> str:
        return self.sentence

    def _repr_html_(self) -> str:
        return make_html(self.sentence, make_data_url(self.wide), make_data_url(self.narrow))

    def _repr_png_(self) -> tuple[bytes, dict[str, str]]:
        """For programs that show no HTML, such as nbconvert on its way to LaTeX."""
        file = BytesIO()
        with rc_context(STYLE):
            self.wide.savefig(file, format="png", metadata={"Software": None})
        return file.getvalue(), {"alt": self.sentence}


def make_html(sentence: str, wide: str, narrow: str) -> str:
    """Return the HTML of a picture, from its sentence and the URLs of its two drawings.

    The image has the class `dark-light`, or else the theme of the book would change its colours.
    """
    style = CSS % narrow.replace("<", "%3C")  # so no tag can end the style
    return (
        f'<div class="halab-picture"><style>{style}</style><img class="dark-light" '
        f'style="{IMAGE_STYLE}" alt="{escape(sentence)}" src="{wide}"></div>'
    )


def make_data_url(figure: Figure) -> str:
    """Return a `data:` URL that contains the drawing."""
    return "data:image/svg+xml," + quote(make_svg(figure), safe=URL_SAFE)


def make_svg(figure: Figure) -> str:
    """Return a drawing as SVG. The same drawing always gives the same text."""
    file = StringIO()
    with rc_context(STYLE):
        figure.savefig(file, format="svg", metadata=METADATA)
    text = file.getvalue()
    text = text[text.index("<svg") :].replace("'DejaVu Sans'", FONTS)
    text = re.sub(r"\s*\n\s*", " ", text).replace("> <", "><")
    # A quotation mark takes three bytes in an address, an apostrophe one.
    text = re.sub(r"<[^>]+>", lambda tag: tag[0].replace('"', "'"), text)
    # One decimal is enough for a coordinate. IP addresses never have four digits after a point.
    text = re.sub(r"(\.\d)\d{3,}", r"\1", text)
    light, dark = "", ""
    for number, (colour, dark_colour) in enumerate(DARK.items()):
        text = text.replace(colour, f"var(--c{number})")
        light += f"--c{number}:{colour};"
        dark += f"--c{number}:{dark_colour};"
    style = f"<style>svg{{{light}}}@media (prefers-color-scheme:dark){{svg{{{dark}}}}}</style>"
    return text.replace("<defs>", f"{style}<defs>", 1)


def measure_text(text: str, weight: str = "normal") -> float:
    """Return the width of a text in pixels."""
    font = FontProperties(family="DejaVu Sans", size=FONT_POINTS, weight=weight)
    width, _, _ = text_to_path.get_text_width_height_descent(text, font, ismath=False)
    return width * FONT_PIXELS / FONT_POINTS


#: A drawing's legend, also called its key: text -> a sample, or several on top of each other.
Key = Mapping[str, Artist | tuple[Artist, ...]]


def make_plot_area(width: int, height: float, left: float, key: Key) -> tuple[Figure, Axes]:
    """Return a new drawing and its axes, with a key below them; all lengths in pixels.

    Args:
        width: the width of the drawing.
        height: the height of the axes.
        left: the room for the labels of the y axis.
        key: the entries of the key, which has as many columns as fit.
    """
    below = 42  # the labels of the x axis and its title
    figure = Figure(figsize=(width / PIXELS_PER_INCH, 1))
    legend = figure.legend(
        handles=list(key.values()),
        labels=list(key),
        loc="lower left",
        ncols=count_legend_columns(
            [measure_text(text) + LEGEND_ENTRY_PADDING for text in key], width
        ),
        borderaxespad=0,
    )
    box = legend.get_window_extent()
    total = height + below + box.height + 6
    figure.set_size_inches(width / PIXELS_PER_INCH, total / PIXELS_PER_INCH)
    axes = figure.add_axes(
        (
            left / width,
            (box.height + below) / total,
            (width - left - RIGHT_MARGIN) / width,
            height / total,
        )
    )
    return figure, axes


def count_legend_columns(widths: list[float], room: float) -> int:
    """Return how many columns of a key fit into this room, for entries of these widths.

    A legend fills one column after the other. If the columns cannot be equally long, the first ones
    have one more entry.
    """
    for count in range(len(widths), 1, -1):
        rows, longer_columns = divmod(len(widths), count)
        total, begin = 0.0, 0
        for column in range(count):
            end = begin + (rows + 1 if column < longer_columns else rows)
            total += max(widths[begin:end])
            begin = end
        if total <= room:
            return count
    return 1
