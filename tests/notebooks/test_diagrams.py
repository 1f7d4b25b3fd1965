"""The diagrams: current in the chapters, readable, and present wherever a chapter goes."""

import re
from base64 import b64decode
from copy import deepcopy
from xml.etree import ElementTree

import nbformat
import pytest
from nbformat.v4 import new_markdown_cell, new_notebook

from halab.core.errors import UsageError
from halab.course import chapters
from halab.course.variant import rename_nodes_in_notebook
from halabctl.editions import student_edition
from halabctl.editions.merging import add_stamp
from halabctl.editions.upgrade import upgrade
from tests.chromium import chromium
from tools.diagrams import DIAGRAMS, cells
from tools.diagrams.canvas import WIDTH, Canvas

#: The box of each line of text in an SVG.
BOXES = """[...document.querySelectorAll("text")].map(text => {
    const box = text.getBBox();
    return [text.textContent, box.x, box.y, box.x + box.width, box.y + box.height];
})"""


def read(name):
    return nbformat.read(chapters.path(name), as_version=4)


def image(source):
    return b64decode(re.search(r'base64,([^"]+)', source)[1]).decode()


@pytest.fixture
def chapter():
    """Chapter 02, with the diagram of the token as its second cell."""
    notebook = read("02-corosync")
    cells.place(notebook, "02", "token", after=notebook.cells[0].id)
    return notebook


@pytest.mark.parametrize("name", chapters.names())
def test_the_diagrams_of_a_chapter_are_current(name):
    assert cells.refresh(read(name)) == [], "run `python -m tools.diagrams`"


@pytest.mark.parametrize("name", chapters.names())
def test_a_chapter_has_no_image_without_a_source(name):
    pictured = [c.id for c in read(name).cells if "data:image" in c.source or c.get("attachments")]
    assert [cell for cell in pictured if not cells.ID.fullmatch(cell)] == []


def test_each_diagram_is_in_one_chapter():
    found = [cells.ID.fullmatch(cell.id) for name in chapters.names() for cell in read(name).cells]
    assert sorted(one[1] for one in found if one) == sorted(DIAGRAMS)


@pytest.mark.parametrize("name", DIAGRAMS)
def test_a_diagram_has_words_and_fits_every_edition(name):
    source = cells.source(name)
    assert len(re.search(r'alt="([^"]*)"', source)[1].split()) >= 30
    drawn = " ".join(ElementTree.fromstring(image(source)).itertext())
    assert not re.search(r"pacemaker0|192\.168", drawn + DIAGRAMS[name]().words)


@pytest.mark.lengthy
def test_no_text_is_cut_off_or_covers_another():
    wrong = []
    with chromium() as browser:
        page = browser.new_page()
        for name, draw in DIAGRAMS.items():
            canvas = draw()
            page.set_content(canvas.svg())
            boxes = page.evaluate(BOXES)
            assert boxes
            for k, (text, left, top, right, bottom) in enumerate(boxes):
                if left < 0 or top < 0 or right > WIDTH or bottom > canvas.height:
                    wrong.append((name, text))
                for other, x1, y1, x2, y2 in boxes[:k]:
                    if left < x2 and x1 < right and top < y2 and y1 < bottom:
                        wrong.append((name, text, other))
    assert wrong == []


def test_a_colour_without_a_meaning_is_refused():
    with pytest.raises(ValueError, match='unknown colour "#ff0000"'):
        Canvas(100, "words").text(10, 10, "red", "#ff0000")


def test_a_stale_diagram_is_drawn_again(chapter):
    current = chapter.cells[1].source
    chapter.cells[1].source = cells.source("quorum")
    assert "02-diagram-token" in cells.refresh(chapter)
    assert chapter.cells[1].source == current


def test_a_diagram_that_is_placed_again_moves():
    notebook = new_notebook(cells=[new_markdown_cell(id="a"), new_markdown_cell(id="b")])
    cells.place(notebook, "02", "token", after="a")
    cells.place(notebook, "02", "token", after="b")
    assert [cell.id for cell in notebook.cells] == ["a", "b", "02-diagram-token"]


def test_an_unknown_diagram_or_cell_changes_nothing(chapter):
    before = deepcopy(chapter)
    with pytest.raises(UsageError, match='unknown diagram "tokn"'):
        cells.place(chapter, "02", "tokn", after=chapter.cells[0].id)
    with pytest.raises(UsageError, match='no cell "nowhere"'):
        cells.place(chapter, "02", "token", after="nowhere")
    assert chapter == before


def test_an_edition_with_other_names_has_the_same_diagram(chapter):
    made = student_edition.make_student_chapter(
        rename_nodes_in_notebook(chapter, "vega"), "02-corosync"
    )
    assert made.cells[1].source == cells.source("token")


@pytest.mark.parametrize("before", ["none", "stale"])
def test_an_update_brings_the_diagram_and_keeps_the_answer(chapter, tmp_path, before):
    fresh = student_edition.make_student_chapter(chapter, "02-corosync")
    old = deepcopy(fresh)
    if before == "none":
        del old.cells[1]
    else:
        old.cells[1].source = cells.source("quorum")
    old = add_stamp(old)
    answer = next(cell for cell in old.cells if chapters.MISSING in cell.source)
    answer.source = answer.source.replace(chapters.MISSING, "needed=2,")
    copy = tmp_path / "02-corosync.ipynb"
    nbformat.write(old, copy)

    assert "was updated" in upgrade(copy, fresh, chapter)
    now = {cell.id: cell.source for cell in nbformat.read(copy, as_version=4).cells}
    assert list(now) == [cell.id for cell in fresh.cells]
    assert now["02-diagram-token"] == cells.source("token")
    assert now[answer.id] == answer.source
