"""An update of the course reaches a student's copy of a chapter, and loses none of the work."""

import json
import re

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_output

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.editions import student_edition
from halabctl.editions.merging import STUB
from halabctl.editions.work_copies import provide

NAME, SHELL, PYTHON = "01-environment", "01-11", "01-47a"


class Course:
    """The student's folder, and a chapter that the test changes as an update would."""

    def __init__(self, folder, monkeypatch):
        self.folder, self.copy = folder, folder / f"{NAME}.ipynb"
        self.chapter = nbformat.read(chapters.path(NAME), as_version=4)
        path = folder.parent / "chapter.ipynb"
        monkeypatch.setattr(chapters, "path", lambda n: nbformat.write(self.chapter, path) or path)

    def open(self, edition="student"):
        return provide(self.folder, NAME, "pacemaker", edition)

    def correct(self, name, old, new):
        assert old in cell(self.chapter, name).source
        cell(self.chapter, name).source = cell(self.chapter, name).source.replace(old, new)

    def edit(self, change, path=None):
        notebook = nbformat.read(path or self.copy, as_version=4)
        change(notebook)
        nbformat.write(notebook, path or self.copy)

    def answer(self, name, text, path=None):
        def change(notebook):
            cell(notebook, name).source = STUB.sub(text, cell(notebook, name).source)

        self.edit(change, path)

    def source(self, name, path=None):
        return cell(nbformat.read(path or self.copy, as_version=4), name).source


def cell(notebook, name):
    return next(one for one in notebook.cells if one.id == name)


@pytest.fixture
def course(tmp_path, monkeypatch):
    (tmp_path / "work").mkdir()
    made = Course(tmp_path / "work", monkeypatch)
    assert made.open() == ""
    return made


def test_without_an_update_no_byte_changes(course):
    course.answer(SHELL, "my rule")
    course.edit(lambda notebook: notebook.cells.pop(0))
    before = course.copy.read_bytes()
    assert (course.open(), course.open("solved")) == ("", "")
    assert course.copy.read_bytes() == before


def test_a_chapter_is_replaced_and_every_old_copy_with_work_stays(course):
    course.answer(SHELL, "my rule")
    for old, new in (("ip_forward=1", "one"), ("one", "two")):
        course.correct("01-09", old, new)
        assert "in it. Your old copy is" in course.open()
        assert new in course.source("01-09")
    assert len(list(course.folder.glob("0.*/*.ipynb"))) == 2
    assert course.open() == ""


def test_a_correction_that_the_student_has_made_already_needs_no_note_and_no_old_copy(course):
    course.answer(SHELL, "my rule")
    corrected = course.source("01-09").replace("-w", "--write")
    course.edit(lambda notebook: cell(notebook, "01-09").update(source=corrected))
    course.correct("01-09", "-w", "--write")
    assert course.open() == "" and not list(course.folder.glob("0.*"))
    assert course.source("01-09") == corrected and "my rule" in course.source(SHELL)


def test_answers_own_cells_edits_and_outputs_stay_in_their_places(course):
    def work(notebook):
        cell(notebook, "01-17").source += "  # why?"
        cell(notebook, "01-06").outputs = [new_output("stream", text="seen")]
        place = notebook.cells.index(cell(notebook, "01-09")) + 1
        notebook.cells[place:place] = [new_markdown_cell("note"), new_code_cell("mine = 1")]
        notebook.cells.insert(0, new_markdown_cell("my name"))

    course.answer(SHELL, "my rule")
    course.edit(work)
    course.correct(SHELL, "nft list table", "nft --handle list table")
    course.correct("01-09", "-w", "--write")
    assert "with your answers and your own cells" in course.open()
    new = nbformat.read(course.copy, as_version=4)
    sources = [one.source for one in new.cells]
    assert "my rule\nnft --handle list table" in cell(new, SHELL).source
    assert sources[sources.index("note") - 1 :][:3] == [course.source("01-09"), "note", "mine = 1"]
    assert sources[0] == "my name" and "--write" in course.source("01-09")
    assert cell(new, "01-17").source.endswith("why?")
    assert cell(new, "01-06").outputs[0].text == "seen"


def test_a_note_in_a_text_that_we_corrected_becomes_a_cell_of_its_own(course):
    course.edit(lambda notebook: notebook.cells[0].update(source="my words"))
    course.correct(course.chapter.cells[0].id, "# ", "# New ")
    course.open()
    first, second = nbformat.read(course.copy, as_version=4).cells[:2]
    assert first.source.startswith("# New") and second.source == "my words"


def remove_exercise(course):
    course.chapter.cells.remove(cell(course.chapter, "01-33"))


def change_language(course):
    course.correct(PYTHON, "guess = halab", "%%nodes\nguess = halab")


def remove_name(course):
    course.correct("01-03", "tools = ", "helpers = ")
    for one in course.chapter.cells:
        one.source = re.sub(r"(?<![.\w])tools\.", "helpers.", one.source)


@pytest.mark.parametrize("update", [remove_exercise, change_language, remove_name])
def test_work_without_a_place_stays_and_the_new_chapter_goes_beside_it(course, update):
    course.answer(PYTHON, "passed_on=bool(tools)")
    course.answer("01-33", "my hosts")
    course.answer(SHELL, "my rule")
    before, beside = course.copy.read_bytes(), course.folder / f"{NAME}-new.ipynb"
    update(course)
    assert f"({beside.name})" in course.open()
    assert course.copy.read_bytes() == before
    assert "my rule" in course.source(SHELL, beside)
    course.answer("01-31", "work in the new one", beside)
    course.correct("01-09", "-w", "--write")
    assert "stays as it is" in course.open()
    assert "work in the new one" in course.source("01-31", beside)
    assert "--write" in course.source("01-09", beside)


def test_a_copy_without_ids_stays(course):
    course.answer(SHELL, "my rule")
    bare = json.loads(course.copy.read_text()) | {"nbformat_minor": 0, "metadata": {}}
    for one in bare["cells"]:
        del one["id"]
    course.copy.write_text(json.dumps(bare))
    assert course.open() == ""
    course.correct("01-09", "-w", "--write")
    assert "lost their ids" in course.open()
    assert json.loads(course.copy.read_text()) == bare


def test_a_damaged_copy_is_named_and_stays(course):
    course.copy.write_text("{")
    assert "cannot read" in course.open()
    assert course.copy.read_text() == "{"


def test_an_edition_keeps_its_names_and_its_settings(course):
    variant = Variant.for_student("ada")
    made = student_edition.make_student_chapter(student_edition.read(NAME, variant.node_name), NAME)
    made.metadata["halab"] |= variant.model_dump()
    nbformat.write(made, course.copy)
    course.correct("01-09", "-w", "--write")
    course.open()
    assert "--write" in course.source("01-09") and variant.node_name in course.source("01-13")
    assert Variant.from_notebook(nbformat.read(course.copy, as_version=4)) == variant


@pytest.mark.parametrize(("written", "answer"), [(0, "older"), (999, "older"), (None, "newer")])
def test_a_save_that_was_cut_short_loses_no_earlier_answer(course, written, answer):
    course.answer(SHELL, "echo older")
    saved = course.copy.read_text()
    course.copy.with_name(f".~{course.copy.name}").write_text(saved)
    course.copy.write_text(saved.replace("echo older", "echo newer")[:written])
    assert course.open() == ""
    assert f"echo {answer}" in course.source(SHELL)
