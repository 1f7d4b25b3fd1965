"""An update drops nothing of a student's, and adds nothing that neither side wrote."""

import json
from copy import deepcopy

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook, new_output, new_raw_cell

from halabctl.editions import student_edition
from halabctl.editions.merging import add_stamp
from halabctl.editions.upgrade import upgrade

PICTURE = {"mine.png": {"image/png": "bWluZQ=="}}
EXERCISE = "a = 1\n### BEGIN SOLUTION\nb = 2\n### END SOLUTION\nprint(a)"


class Update:
    """`old` is the student's copy, and `complete` our chapter. A test changes both."""

    def __init__(self, folder):
        self.path = folder / "01-toy.ipynb"
        graded = {"nbgrader": {"solution": True, "grade_id": "b"}, "tags": ["waits"]}
        cells = [
            new_markdown_cell("Our text", id="01-text"),
            new_code_cell("import halab", id="01-setup"),
            new_code_cell(EXERCISE, id="01-exercise", metadata=graded),
            new_markdown_cell("The end", id="01-end"),
        ]
        self.complete = new_notebook(cells=cells)
        self.give_out()

    def give_out(self):
        self.old = add_stamp(student_edition.remove_solutions(self.complete))

    def mine(self, name):
        return cell(self.old, name)

    def ours(self, name):
        return cell(self.complete, name)

    def run(self):
        """Return the copy after the update."""
        self.path.write_text(json.dumps(self.old))
        self.ours("01-end").source = "The new end"
        self.kept = "Your old copy is" in upgrade(
            self.path, student_edition.remove_solutions(self.complete), self.complete
        )
        new = nbformat.read(self.path, as_version=4)
        nbformat.validate(new)
        return new


def cell(notebook, name):
    return next(one for one in notebook.cells if one.id == name)


def sources(notebook):
    return [one.source for one in notebook.cells]


@pytest.fixture
def update(tmp_path):
    return Update(tmp_path)


# -- names ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "setup", ["probe = halab.Probe()", "from halab import probe\nprobe = probe.Probe()"]
)
def test_a_lost_variable_does_not_become_a_module(update, setup):
    update.ours("01-setup").source = setup
    update.give_out()
    update.old.cells.append(new_code_cell("probe.outages"))
    update.ours("01-setup").source = "watch = halab.Probe()"
    assert update.run() == update.old
    assert "import probe" not in update.path.with_stem("01-toy-new").read_text()


def test_a_name_that_never_existed_gets_no_import(update):
    update.old.cells.append(new_code_cell("probe.outages"))
    assert sources(update.run())[-2:] == ["The new end", "probe.outages"]


@pytest.mark.parametrize(
    ("line", "name", "kept"),
    [
        ("from halab import journal, probe", "probe", "from halab import probe"),
        ("from halab.cluster import corosync", "corosync", "from halab.cluster import corosync"),
        ("import os, time as clock", "clock", "import time as clock"),
    ],
)
def test_an_import_that_we_removed_stays_for_the_student_as_it_was(update, line, name, kept):
    update.ours("01-setup").source = line
    update.give_out()
    update.old.cells += [new_code_cell(f"{name}.first"), new_code_cell(f"{name}.second")]
    update.ours("01-setup").source = "import halab"
    assert sources(update.run())[-2:] == [f"{kept}\n{name}.first", f"{name}.second"]


def test_no_line_of_the_frame_doubles_around_an_empty_answer(update):
    update.mine("01-exercise").source = "a = 1\nprint(a)"
    update.ours("01-exercise").source = EXERCISE.replace("a = 1", "a = 3")
    assert cell(update.run(), "01-exercise").source == "a = 1\nprint(a)"


# -- pictures -------------------------------------------------------------------------------------


@pytest.mark.parametrize("has_stamp", [True, False])
@pytest.mark.parametrize("our_text", ["Our text", "Our better text", None])
def test_a_picture_in_our_text_stays(update, our_text, has_stamp):
    text = "Our text ![](attachment:mine.png)"
    update.mine("01-text").update(source=text, attachments=PICTURE)
    if not has_stamp:
        del update.old.metadata["halab"]
    if our_text:
        update.ours("01-text").source = our_text
    else:
        del update.complete.cells[0]
    new = update.run()
    assert update.kept
    assert [one.get("attachments") for one in new.cells if one.source == text] == [PICTURE]


def test_a_teachers_corrected_picture_arrives_beside_the_students(update):
    update.ours("01-text").attachments = {"ours.png": {"image/png": "b2xk"}}
    update.give_out()
    update.mine("01-text").attachments |= PICTURE
    update.ours("01-text").attachments = corrected = {"ours.png": {"image/png": "bmV3"}}
    assert cell(update.run(), "01-text").attachments == PICTURE | corrected


# -- cells ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "changed",
    [
        new_markdown_cell("I skip this", id="01-setup"),
        new_raw_cell("import halab", id="01-setup"),
        new_code_cell("1 + 1", id="01-text", outputs=[new_output("stream", text="2")]),
    ],
    ids=["code to text", "code switched off", "text to code"],
)
def test_a_cell_keeps_the_type_that_the_student_gave_it(update, changed):
    update.old.cells[update.old.cells.index(update.mine(changed.id))] = deepcopy(changed)
    assert cell(update.run(), changed.id) == changed


def test_an_exercise_that_became_a_note_is_no_second_exercise(update):
    note = new_markdown_cell("too hard", id="01-exercise")
    note.metadata = update.mine("01-exercise").metadata
    update.old.cells[2] = note
    update.ours("01-exercise").source += "\nprint(b)"
    exercise, note = update.run().cells[2:4]
    assert "nbgrader" in exercise.metadata and (note.source, note.metadata) == ("too hard", {})


def test_two_cells_that_the_student_has_joined_do_not_run_twice(update):
    update.mine("01-setup").source += "\na = 1\nb = 2\nprint(a)"
    del update.old.cells[2]
    assert sources(update.run()) == [*sources(update.old)[:2], "The new end"]


def test_a_deleted_cell_comes_back_if_we_have_changed_it(update):
    del update.old.cells[-1]
    assert sources(update.run())[-1] == "The new end"


def test_outputs_stay_if_an_editor_has_added_white_space(update):
    outputs = [new_output("stream", text="seen")]
    update.mine("01-setup").update(source="import halab\n", outputs=outputs, execution_count=7)
    setup = cell(update.run(), "01-setup")
    assert (setup.outputs, setup.execution_count) == (outputs, 7)


def test_half_a_character_in_an_output_stays(update):
    update.mine("01-setup").outputs = [new_output("stream", text="ü\ud83d")]
    assert cell(update.run(), "01-setup").outputs[0].text == "ü\ud83d"


# -- metadata -------------------------------------------------------------------------------------


def test_the_students_tags_and_folds_stay_and_our_metadata_is_new(update):
    update.mine("01-exercise").metadata.update(tags=["waits", "ask-in-class"], scrolled=True)
    update.ours("01-exercise").metadata = {"tags": ["parameters"], "halab": {"exercise": "b"}}
    assert cell(update.run(), "01-exercise").metadata == {
        "tags": ["parameters", "ask-in-class"],
        "halab": {"exercise": "b"},
        "scrolled": True,
    }


def test_the_notebook_keeps_its_author(update):
    update.old.metadata.update(authors=[{"name": "student"}], title="old")
    update.complete.metadata.title = "new"
    metadata = update.run().metadata
    assert (metadata.get("authors"), metadata.title) == ([{"name": "student"}], "new")


def with_first_lines(update, was, now):
    solution = "### BEGIN SOLUTION\nours\n### END SOLUTION\nshow"
    update.ours("01-exercise").source = f"{was}\n{solution}"
    update.give_out()
    update.ours("01-exercise").source = f"{now}\n{solution}"


@pytest.mark.parametrize(
    ("own", "node"), [("{old.name}", "one"), ("{other.name}", "one"), ("two", "two")]
)
def test_an_answer_with_an_edited_frame_gets_the_new_watch(update, own, node):
    was, now = "%%node {old.name} --exercise b", '%%node one --watch "a b" --exercise b'
    with_first_lines(update, was, now)
    update.mine("01-exercise").source = f"%%node {own} --exercise b\nmine"
    assert f'%%node {node} --watch "a b" --exercise b\nmine' in sources(update.run())


def test_a_copy_stays_if_an_own_magic_needs_a_variable_that_is_gone(update):
    update.ours("01-setup").source = "old = 1"
    update.give_out()
    update.ours("01-setup").source = "new = 1"
    update.old.cells.append(new_code_cell("%%node {old.name}\nmine"))
    assert "old = 1" in sources(update.run())


def test_a_folded_cell_stays_folded_beside_the_students_own_folds(update):
    update.mine("01-setup").metadata["jupyter"] = {"outputs_hidden": True}
    update.ours("01-setup").metadata.update(tags=["hide-input"], jupyter={"source_hidden": True})
    folds = cell(update.run(), "01-setup").metadata.jupyter
    assert folds == {"outputs_hidden": True, "source_hidden": True}


def test_the_answer_to_an_optional_exercise_that_is_gone_blocks_no_update(update):
    update.ours("01-exercise").metadata.halab = {"exercise": "extra", "optional": True}
    update.give_out()
    update.mine("01-exercise").source = "b = 3"
    update.complete.cells.remove(update.ours("01-exercise"))
    assert cell(update.run(), "01-end").source == "The new end"
