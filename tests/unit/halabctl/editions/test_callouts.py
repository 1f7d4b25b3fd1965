import nbformat
import pytest

from halab.course import chapters
from halabctl.editions.callouts import add_boxes, put_in_boxes

BOX = "<div style="


@pytest.mark.parametrize(
    "marked",
    [
        "**Exercise: nat.** Add a rule.",
        "**Predict:** how many?",
        "**Roads not taken.** A second link.",
    ],
)
def test_a_marked_paragraph_gets_a_box_and_its_neighbours_do_not(marked: str) -> None:
    before, box, inside, end, after = put_in_boxes(f"Before.\n\n{marked}\n\nAfter.").split("\n\n")
    assert (before, inside, end, after) == ("Before.", marked, "</div>", "After.")
    assert box.startswith(BOX)


def test_a_deliberate_failure_and_the_prediction_in_it_get_a_box_each() -> None:
    text = "## Break it: no rule\n\nWe remove the rule. **Predict** what happens.\n\nLook:"
    heading, *boxes, after = put_in_boxes(text).split("\n\n")
    assert (heading, after) == ("## Break it: no rule", "Look:")
    assert boxes[1::3] == ["We remove the rule.", "**Predict** what happens."]
    assert boxes[0] != boxes[3], "the boxes have different colours"


def test_other_text_stays_as_it_is() -> None:
    text = "# A title\n\n**Goal.** Three machines.\n\n```\n\ncode\n```"
    assert put_in_boxes(text) == text


@pytest.mark.parametrize("name", chapters.names())
def test_every_exercise_of_a_chapter_is_in_a_box(name: str) -> None:
    notebook = nbformat.read(chapters.path(name), as_version=4)
    exercises = sum("exercise" in cell.metadata.get("halab", {}) for cell in notebook.cells)
    add_boxes(notebook)
    text = "\n".join(cell.source for cell in notebook.cells)
    assert text.count(BOX) == text.count("</div>") >= exercises
    assert text.count(">\n\n**Exercise: ") == exercises
