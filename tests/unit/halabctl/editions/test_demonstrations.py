"""Which cells of a hand-in a grading skips."""

import nbformat
import pytest
from nbformat.v4 import new_code_cell

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.classroom.hand_ins import copies
from halabctl.editions import demonstrations, lessons, merging, student_edition
from tests.live.hand_ins import blank, solved

FOUR, SIX = "04-virtual-ip", "06-drills"


def tagged(chapter):
    cells = student_edition.read(chapter).cells
    return [cell for cell in cells if lessons.FOR_SHOW in cell.metadata.get("tags", [])]


def graded(notebook):
    """The notebook as a grading runs it."""
    copy = copies.copy_of(nbformat.writes(notebook).encode())
    made = nbformat.reads(demonstrations.skipped(nbformat.writes(copy.notebook), copy.chapter), 4)
    nbformat.validate(made)
    return made


def skipped(notebook):
    return [c.id for c in graded(notebook).cells if c.source.startswith(demonstrations.SKIPPED)]


def cell(notebook, id):
    return next(one for one in notebook.cells if one.id == id)


def with_cell(chapter, below, source):
    notebook = solved(chapter)
    notebook.cells.insert(notebook.cells.index(cell(notebook, below)) + 1, new_code_cell(source))
    return notebook


@pytest.mark.parametrize("chapter", [name for name in chapters.names() if tagged(name)])
def test_a_solved_and_a_blank_hand_in_skip_the_tagged_cells(chapter):
    ids = [one.id for one in tagged(chapter)]
    assert skipped(solved(chapter, Variant.of("alice"))) == skipped(blank(chapter)) == ids


@pytest.mark.parametrize("chapter", [name for name in chapters.names() if tagged(name)])
def test_no_cell_that_runs_needs_a_name_from_a_skipped_one(chapter):
    code = [one.source for one in graded(solved(chapter)).cells if one.cell_type == "code"]
    assert not merging._too_early(code)


def test_the_executed_notebook_shows_the_code_that_did_not_run():
    shown = cell(graded(solved(FOUR)), "04-34")
    assert shown.cell_type == "markdown" and "crm node standby pacemaker01" in shown.source


@pytest.mark.parametrize(
    ("chapter", "needed"),
    [
        ("02-corosync", "02-44"),  # consensus
        ("03-pacemaker", "03-28c"),  # forgotten
        (FOUR, "04-21"),  # favourite
        (FOUR, "04-23"),  # rejoin
        ("05-apache", "05-28a"),  # clear
        (SIX, "06-28"),  # gap
        (SIX, "06-38"),  # reunite
        (SIX, "06-long-token"),  # token
    ],
)
def test_the_cell_that_an_exercise_repairs_runs(chapter, needed):
    assert cell(graded(blank(chapter)), needed).cell_type == "code"


@pytest.mark.parametrize("source", ["print(outages)", "x = 1", "!ls", "%%time\nprobe.longest"])
def test_added_python_skips_nothing(source):
    assert not skipped(with_cell(FOUR, "04-35", source))


@pytest.mark.parametrize(
    ("chapter", "id", "source"),
    [
        (FOUR, "04-18", "%%nodes\nip addr"),
        (FOUR, "04-34", ""),
        (FOUR, "04-29", "lab.node(1).start()"),
        (FOUR, "04-33a", 'guess = halab.predict(seconds=outages["power cut"])'),
        (SIX, "06-25", "expected = probe.longest + 4"),
    ],
)
def test_an_edited_given_cell_or_an_answer_with_other_python_skips_nothing(chapter, id, source):
    notebook = solved(chapter)
    cell(notebook, id).source = source
    assert not skipped(notebook)


def test_a_calculation_and_an_empty_cell_change_nothing():
    notebook = with_cell(SIX, "06-15", "")
    cell(notebook, "06-25").source = "token = 1.65\nexpected = round(2.2 * token) + 4"
    assert skipped(notebook) == skipped(solved(SIX))


def test_from_the_section_of_an_added_shell_cell_on_everything_runs():
    notebook = with_cell(FOUR, "04-34", "%%node pacemaker02\ncrm status")
    ids = skipped(solved(FOUR))
    assert skipped(notebook) == ids[: ids.index("04-34")]


def test_a_student_cannot_tag_a_cell():
    notebook = solved(FOUR)
    cell(notebook, "04-21").metadata.tags.append(lessons.FOR_SHOW)
    assert skipped(notebook) == skipped(solved(FOUR))


def skipped_diagnosis(notebook):
    reason = demonstrations.SKIPPED_DIAGNOSIS
    return [cell.id for cell in graded(notebook).cells if cell.source.startswith(reason)]


def test_an_optional_diagnosis_is_skipped_whole_even_beside_added_python():
    notebook = with_cell(FOUR, "check-nowhere", "print(lab)")
    assert skipped_diagnosis(notebook) == ["04-d1", "04-d3", "check-nowhere-added-1", "04-d4"]
    assert skipped(notebook) == skipped(solved(FOUR))


def test_a_cell_below_the_end_of_a_diagnosis_runs():
    assert skipped_diagnosis(with_cell(FOUR, "04-d4", "print(lab)")) == ["04-d1", "04-d3", "04-d4"]


def test_the_diagnosis_with_points_runs():
    assert not skipped_diagnosis(solved("03-pacemaker"))


def test_a_diagnosis_whose_fault_we_cannot_find_runs():
    release = blank(FOUR)
    cell(release, "04-d1").source = "tools.break_something(lab)"
    assert not demonstrations._find_optional_diagnoses(release.cells, FOUR)
