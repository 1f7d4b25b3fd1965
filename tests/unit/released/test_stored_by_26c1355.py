"""Chapters 06 and 07 of 0.6.0, which had more experiments, in an update and in a hand-in."""

import nbformat
import pytest

from halabctl.classroom.hand_ins import copies
from halabctl.editions import cell_matching, merging, work_copies
from tests.lengthy import lengthy_except
from tests.released import unpack
from tests.unit.released.test_stored_by_b62ba21 import LOSSES, assert_merged, read, saved, see

pytestmark = pytest.mark.parametrize(
    "chapter", lengthy_except(["06-drills", "07-fencing"], "07-fencing")
)


@pytest.fixture(scope="module")
def work(tmp_path_factory):
    return unpack("work-26c1355", tmp_path_factory.mktemp("work"))


def test_an_update_leaves_only_removed_predictions_in_the_old_copy(work, tmp_path, chapter):
    old = read(work, chapter)
    nbformat.write(old, tmp_path / f"{chapter}.ipynb")
    note = work_copies.provide(tmp_path, chapter, "pacemaker", "student")
    new = {cell.id: cell.source for cell in read(tmp_path, chapter).cells}
    fresh = [cell.id for cell in cell_matching.make_released_copy(chapter, "pacemaker").cells]
    assert new.pop("a1b2c3d4") == "A note of my own." and list(new) == fresh
    answers = [cell for cell in old.cells if cell_matching.is_exercise(cell)]
    gone = [cell for cell in answers if cell.id not in new]
    assert gone and all("prediction" in cell.metadata.halab for cell in gone)
    assert "was updated" in note and all(cell.id in note for cell in gone)
    assert all(new[cell.id] == cell.source for cell in answers if cell not in gone)
    assert not any(merging.STUB.search(source) for source in new.values())
    assert read(tmp_path / "0.6", chapter).cells == old.cells


@pytest.mark.parametrize("lost", LOSSES)
def test_a_hand_in_runs_its_answers_and_no_old_given_cell(work, chapter, lost):
    old = read(work, chapter)
    copy, seen = copies.make_copy(saved(old, lost)), see(saved(old, lost))
    assert (copy.chapter, copy.withheld) == (chapter, "")
    assert_merged(old, copy)
    assert (seen.unanswered, seen.shortcuts, seen.left_out) == ((), (), ())


@pytest.mark.parametrize("lost", LOSSES)
def test_old_given_cells_are_no_work_of_the_student(work, chapter, lost):
    old = read(work, chapter)
    for cell in old.cells:
        cell.source = old.metadata.halab.stamp.stubs.get(cell.id, cell.source)
    seen = see(saved(old, lost))
    assert (seen.answered, seen.begun) == (0, False)


@pytest.mark.lengthy
@pytest.mark.parametrize(
    ("own", "graded"),
    [
        ("tools.{tool}(lab)", False),
        ('%%node pacemaker01 --watch "{label}"\ntrue', False),
        ("from halab.probe import Probe", False),
        ("halab.draw.cluster(lab)", False),
        ("tools.{tool}x(lab)", True),
        ("import halab.prboe", True),
        ("print(lba)  # not tools.{tool}", True),
    ],
)
def test_a_name_that_is_gone_withholds_the_grade_but_a_typo_does_not(work, chapter, own, graded):
    tool, label = ("heir", "bad network") if chapter == "06-drills" else ("timed_boot", "duel")
    old, today = (
        read(work, chapter),
        merging.add_stamp(cell_matching.make_released_copy(chapter, "pacemaker")),
    )
    for notebook in (old, today):
        notebook.cells.append(nbformat.v4.new_code_cell(own.format(tool=tool, label=label)))
    assert bool(see(saved(old)).withheld) != graded
    assert not see(saved(today)).withheld
