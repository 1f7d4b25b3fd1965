"""An answer is text that the student wrote."""

import pytest

from halab.course import chapters, exercises
from halab.course.own_answers import compute_fingerprint, is_answer
from halab.course.variant import Variant, rename_nodes
from halabctl.editions import answered_cells
from tests.live.hand_ins import blank, solved


@pytest.mark.parametrize("chapter", chapters.names())
def test_each_solution_is_an_answer_and_nothing_that_we_hand_out(chapter):
    cells = {cell.id: cell.source for cell in blank(chapter, Variant(node_name="web")).cells}
    for one in exercises.list_in_chapter(chapter):
        assert is_answer(one.solution, one)
        for text in (chapters.MISSING, "", "# later"):
            assert not is_answer(cells[one.cell].replace(chapters.MISSING, text), one, "web")
        assert is_answer(cells[one.cell].replace(chapters.MISSING, "true"), one, "web")


@pytest.mark.parametrize(("added", "blanks"), [("", ["link"]), ("\n # x", ["link"]), ("x", [])])
def test_a_fetched_file_is_an_answer_once_it_is_changed(added, blanks):
    chapter, variant = "13-membership", Variant(node_name="web")
    text = rename_nodes("node {\n  name: pacemaker01\n}\n", "web")
    head = (
        f"%%node web01 --file /etc/x --exercise link --fetched {compute_fingerprint(text, 'web')}"
    )
    notebook = solved(chapter, variant, link=f"{head}\n{text}{added}")
    assert answered_cells.find_answers(notebook, chapter, variant).blank == blanks


def test_our_given_line_does_not_begin_a_chapter():
    notebook = blank("04-virtual-ip")
    for cell in notebook.cells:
        if cell.id == exercises.find("favourite").cell:
            cell.source = cell.source.replace(chapters.MISSING, "")
    answers = answered_cells.find_answers(notebook, "04-virtual-ip", Variant())
    assert not answers.answered and not answers.own


def test_new_indentation_changes_a_fetched_file():
    digest = compute_fingerprint("a: 1\nb: 2", "pacemaker")
    head = f"%%node a --file /etc/x --fetched {digest}"
    assert not is_answer(f"{head}\na: 1\nb: 2 ", None)
    assert is_answer(f"{head}\na: 1\n  b: 2", None)
