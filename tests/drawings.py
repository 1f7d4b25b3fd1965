"""What a drawing shows, measured with matplotlib's renderer."""

import re
from itertools import combinations

from matplotlib.figure import Figure
from matplotlib.text import Text
from matplotlib.transforms import Bbox

from halab.desk.picture import make_svg


def labels(figure: Figure) -> list[Text]:
    """Every text that is drawn: of the axes, their ticks and their titles, and of the key."""
    figure.draw_without_rendering()
    found = [text for legend in figure.legends for text in legend.get_texts()]
    for axes in figure.axes:
        found += axes.texts
        if axes.axison:
            found += [axes.xaxis.label, axes.yaxis.label]
            for axis in (axes.xaxis, axes.yaxis):
                low, high = sorted(axis.get_view_interval())
                ticks = zip(axis.get_ticklocs(), axis.get_ticklabels(), strict=True)
                found += [label for at, label in ticks if low <= at <= high]
    return [text for text in found if text.get_text()]


def words(figure: Figure) -> set[str]:
    """The texts of a drawing."""
    return {text.get_text() for text in labels(figure)}


def faults(figure: Figure) -> list[str]:
    """Say which texts overlap, leave the drawing, or are smaller than 11 pixels.

    Also name the colours that a dark theme does not change.
    """
    found = []
    boxes = [(text.get_text(), text.get_window_extent()) for text in labels(figure)]
    for (one, box), (other, place) in combinations(boxes, 2):
        if Bbox.intersection(box.padded(-0.5), place.padded(-0.5)):
            found.append(f"{one!r} overlaps {other!r}")
    for text, box in boxes:
        if box.x0 < 0 or box.y0 < 0 or box.x1 > figure.bbox.x1 or box.y1 > figure.bbox.y1:
            found.append(f"{text!r} leaves the drawing")
    for label in labels(figure):
        if float(label.get_fontsize()) * figure.dpi / 72 < 11:
            found.append(f"{label.get_text()!r} is too small")
    body = re.sub(r"<style>.*?</style>", "", make_svg(figure))
    found += [f"{colour} stays in a dark theme" for colour in re.findall(r"#[0-9a-f]{6}\b", body)]
    return found
