"""Which cells of a hand-in a grading skips."""

from functools import cache

import nbformat
import pytest
from nbformat.v4 import new_code_cell

from halab.course import chapters
from halab.course.variant import Variant
from halabctl.classroom.hand_ins import copies
from halabctl.editions import demonstrations, lessons, merging, student_edition
from halabctl.editions.cell_matching import make_released_copy
from tests.lengthy import lengthy_except
from tests.live.hand_ins import blank, solved

FOUR, SIX = "04-virtual-ip", "06-drills"
WITH_TAGS = [
    name for name in chapters.names() if f'"{lessons.FOR_SHOW}"' in chapters.path(name).read_text()
]


def tagged(chapter):
    cells = student_edition.read(chapter).cells
    return [cell for cell in cells if lessons.FOR_SHOW in cell.metadata.get("tags", [])]


def graded(notebook):
    """The notebook as a grading runs it."""
    copy = copies.make_copy(nbformat.writes(notebook).encode())
    made = nbformat.reads(
        demonstrations.skip_ungraded_cells(nbformat.writes(copy.notebook), copy.chapter), 4
    )
    nbformat.validate(made)
    return made


@cache
def graded_blank(chapter):
    return graded(blank(chapter))


@cache
def graded_solved(chapter):
    return graded(solved(chapter))


def skipped(notebook, reason=demonstrations.SKIPPED):
    """The ids of the cells that a graded notebook skips for this reason."""
    return [cell.id for cell in notebook.cells if cell.source.startswith(reason)]


def cell(notebook, id):
    return next(one for one in notebook.cells if one.id == id)


def with_cell(chapter, below, source):
    notebook = solved(chapter)
    notebook.cells.insert(notebook.cells.index(cell(notebook, below)) + 1, new_code_cell(source))
    return notebook


@pytest.mark.parametrize("chapter", lengthy_except(WITH_TAGS, FOUR))
def test_a_solved_hand_in_with_names_of_its_own_skips_the_tagged_cells(chapter):
    notebook = graded(solved(chapter, Variant.for_student("alice")))
    assert skipped(notebook) == [one.id for one in tagged(chapter)]


@pytest.mark.parametrize("chapter", WITH_TAGS)
def test_a_blank_hand_in_skips_the_tagged_cells(chapter):
    assert skipped(graded_blank(chapter)) == [one.id for one in tagged(chapter)]


@pytest.mark.parametrize("chapter", WITH_TAGS)
def test_no_cell_that_runs_needs_a_name_from_a_skipped_one(chapter):
    code = [one.source for one in graded_solved(chapter).cells if one.cell_type == "code"]
    assert not merging._find_names_used_too_early(code)


def test_the_executed_notebook_shows_the_code_that_did_not_run():
    shown = cell(graded_solved(FOUR), "04-34")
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
    assert cell(graded_blank(chapter), needed).cell_type == "code"


@pytest.mark.parametrize("source", ["print(outages)", "x = 1", "!ls", "%%time\nprobe.longest"])
def test_added_python_may_need_any_cell(source):
    assert demonstrations._may_need_any_cell(source, given_text="")


def test_added_python_skips_nothing():
    assert not skipped(graded(with_cell(FOUR, "04-35", "print(outages)")))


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
def test_an_edited_given_cell_or_an_answer_with_other_python_may_need_any_cell(chapter, id, source):
    given = cell(make_released_copy(chapter, Variant().node_name), id).source.strip()
    assert demonstrations._may_need_any_cell(source, given)


def test_an_emptied_given_cell_skips_nothing():
    notebook = solved(FOUR)
    cell(notebook, "04-34").source = ""
    assert not skipped(graded(notebook))


def test_a_calculation_and_an_empty_cell_change_nothing():
    notebook = with_cell(SIX, "06-15", "")
    cell(notebook, "06-25").source = "token = 1.65\nexpected = round(2.2 * token) + 4"
    assert skipped(graded(notebook)) == skipped(graded_solved(SIX))


def test_from_the_section_of_an_added_shell_cell_on_everything_runs():
    notebook = with_cell(FOUR, "04-34", "%%node pacemaker02\ncrm status")
    ids = skipped(graded_solved(FOUR))
    assert skipped(graded(notebook)) == ids[: ids.index("04-34")]


def test_a_student_cannot_tag_a_cell():
    notebook = solved(FOUR)
    cell(notebook, "04-21").metadata.tags.append(lessons.FOR_SHOW)
    assert skipped(graded(notebook)) == skipped(graded_solved(FOUR))


def skipped_diagnosis(notebook):
    return skipped(notebook, demonstrations.SKIPPED_DIAGNOSIS)


def test_an_optional_diagnosis_is_skipped_whole_even_beside_added_python():
    notebook = graded(with_cell(FOUR, "check-nowhere", "print(lab)"))
    assert skipped_diagnosis(notebook) == ["04-d1", "04-d3", "check-nowhere-added-1", "04-d4"]
    assert skipped(notebook) == skipped(graded_solved(FOUR))


def test_a_cell_below_the_end_of_a_diagnosis_runs():
    notebook = graded(with_cell(FOUR, "04-d4", "print(lab)"))
    assert skipped_diagnosis(notebook) == ["04-d1", "04-d3", "04-d4"]


def test_the_diagnosis_with_points_runs():
    assert not skipped_diagnosis(graded_solved("03-pacemaker"))


def test_a_diagnosis_whose_fault_we_cannot_find_runs():
    release = blank(FOUR)
    cell(release, "04-d1").source = "tools.break_something(lab)"
    assert not demonstrations._find_optional_diagnoses(release.cells, FOUR)
