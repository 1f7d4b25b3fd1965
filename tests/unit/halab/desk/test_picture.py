"""A picture as a cell's output: its sentence, its two drawings, its colours."""

import re
from collections.abc import Callable
from html import escape
from urllib.parse import unquote
from xml.etree import ElementTree

import pytest
from IPython.core.formatters import DisplayFormatter
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from halab.desk import colours
from halab.desk.picture import (
    NARROW,
    WIDE,
    Picture,
    make_plot_area,
    make_svg,
)
from tests.drawings import faults

SENTENCE = 'The gap of "a" & b was 2.5 s.'


def draw(width: int) -> Figure:
    key = {
        "an address 192.168.100.100": Line2D([], [], color=colours.INK),
        "$a$": Line2D([], [], color=colours.BAD),
    }
    figure, axes = make_plot_area(width, 100, 40, key)
    axes.plot([0, 1 / 3], [0, 1], color=colours.BAD)
    return figure


@pytest.fixture
def picture() -> Picture:
    return Picture(SENTENCE, draw)


def test_a_cell_gets_the_sentence_html_and_a_png(picture: Picture) -> None:
    data, _ = DisplayFormatter().format(picture)
    assert data["text/plain"] == SENTENCE
    assert data["text/html"].count(f'alt="{escape(SENTENCE)}"') == 1
    assert data["image/png"].startswith(b"\x89PNG")


def test_the_html_has_a_drawing_for_each_width(picture: Picture) -> None:
    narrow, wide = re.findall(r'"data:image/svg\+xml,([^"]*)"', picture._repr_html_())
    widths = []
    for source in (wide, narrow):
        root = ElementTree.fromstring(unquote(source))
        widths.append(float(root.attrib["width"].removesuffix("pt")) * 96 / 72)
    assert widths == [WIDE, NARROW]


def test_the_same_drawing_is_the_same_text_without_a_date(picture: Picture) -> None:
    assert (
        make_svg(picture.wide) == make_svg(picture.wide) == make_svg(Picture(SENTENCE, draw).wide)
    )
    assert not re.search(r"\b20\d\d-", make_svg(picture.wide))


def test_numbers_are_shortened_but_no_address(picture: Picture) -> None:
    text = make_svg(picture.wide)
    assert "192.168.100.100" in text
    assert "$a$" in text
    assert not re.search(r"\d\.\d{4}", text)


def test_every_colour_changes_in_a_dark_theme(picture: Picture) -> None:
    text = make_svg(picture.wide)
    _, dark = text.split("@media (prefers-color-scheme:dark)")
    for number, colour in enumerate(colours.DARK.values()):
        assert f"--c{number}:{colour};" in dark
    assert f"stroke: {colours.BAD}" not in dark
    assert not faults(picture.wide)


def luminance(colour: str) -> float:
    """WCAG 2.2, relative luminance."""
    total = 0.0
    for part, weight in ((colour[1:3], 0.2126), (colour[3:5], 0.7152), (colour[5:7], 0.0722)):
        value = int(part, 16) / 255
        total += weight * (value / 12.92 if value <= 0.04045 else ((value + 0.055) / 1.055) ** 2.4)
    return total


def contrast(one: str, other: str) -> float:
    dark, light = sorted((luminance(one), luminance(other)))
    return (light + 0.05) / (dark + 0.05)


@pytest.mark.parametrize("theme", [lambda colour: colour, colours.DARK.__getitem__])
def test_texts_have_enough_contrast_in_both_themes(theme: Callable[[str], str]) -> None:
    for colour in (colours.INK, colours.GOOD, colours.OFF):
        assert contrast(theme(colour), theme(colours.SHEET)) >= 4.5
    for colour in (colours.OFF, *colours.SERIES):
        assert contrast(theme(colour), theme(colours.TEXT)) >= 4.5
    assert contrast(theme(colours.OFF), theme(colours.PALE)) >= 4.5
