"""The notebooks of 0.5.0, whose experiments were Python, in an update and in a hand-in."""

import json
from pathlib import PurePosixPath

import nbformat
import pytest

from halab.course import chapters
from halabctl.classroom.hand_ins import choosing, copies
from halabctl.classroom.hand_ins.hand_in import HandInFile
from halabctl.editions import cell_matching, merging, work_copies
from tests import older_hand_ins
from tests.lengthy import lengthy_except
from tests.released import unpack, without_our_lines

SOLVED = chapters.names()[:7]
LOSSES = ["nothing", "the stamp", "ids and metadata"]


@pytest.fixture(scope="module")
def work(tmp_path_factory):
    return unpack("work-b62ba21", tmp_path_factory.mktemp("work"))


@pytest.fixture(scope="module")
def hand_ins(tmp_path_factory):
    return older_hand_ins.write(tmp_path_factory.mktemp("hand-ins"))


def read(folder, chapter):
    return nbformat.v4.reads((folder / f"{chapter}.ipynb").read_text())


def saved(notebook, lost="nothing"):
    made = json.loads(json.dumps(notebook))
    if lost != "nothing":
        del made["metadata"]["halab"]
    if lost == "ids and metadata":
        for cell in made["cells"]:
            cell["metadata"] = {}
            del cell["id"]
    return json.dumps(made).encode()


def code(notebook):
    cells = [cell for cell in notebook.cells if cell.cell_type == "code"]
    return [cell.source.strip() for cell in cells if not cell_matching.is_locked(cell)]


def assert_merged(old, copy):
    """The grader runs each answer that gives points, and of the given cells only today's."""
    today = code(cell_matching.make_released_copy(copy.chapter, "pacemaker"))
    for cell in old.cells:
        if not cell_matching.is_exercise(cell):
            assert cell.source.strip() in today or cell.source.strip() not in copy.code_texts
        elif not merging._gives_no_points(cell):
            assert without_our_lines(cell.source).strip() in "\n".join(copy.code_texts)


def see(data):
    return choosing.summarize(HandInFile(PurePosixPath("mine.ipynb"), lambda: data))


@pytest.mark.parametrize("chapter", lengthy_except(SOLVED, "04-virtual-ip"))
def test_an_update_keeps_every_answer_under_the_new_first_line(work, tmp_path, chapter):
    old = read(work, chapter)
    nbformat.write(old, tmp_path / f"{chapter}.ipynb")
    assert "stays as it is" not in work_copies.provide(tmp_path, chapter, "pacemaker", "student")
    new = {cell.id: cell.source for cell in read(tmp_path, chapter).cells}
    fresh = {
        cell.id: cell.source
        for cell in cell_matching.make_released_copy(chapter, "pacemaker").cells
    }
    for cell in filter(cell_matching.is_exercise, old.cells):
        if "prediction" in cell.metadata.halab and cell.id not in fresh:
            continue  # it stays in the old copy
        before, after = merging.STUB.split(old.metadata.halab.stamp.stubs[cell.id])
        assert cell.source.removeprefix(before).removesuffix(after) in new[cell.id]
        if before.startswith("%%"):
            assert new[cell.id].splitlines()[0] == fresh[cell.id].splitlines()[0]
    assert "A note of my own." in new.values()
    assert see(saved(read(tmp_path, chapter))).unanswered == ()


@pytest.mark.lengthy
def test_the_answer_to_rejoin_stays_python_and_waits_for_the_node(hand_ins):
    ran = copies.make_copy(saved(read(hand_ins / "merged", "04-virtual-ip"))).code_texts
    assert "home.start()\nhome.wait_for_ssh()" + merging.WAIT_CODE in ran
    assert "home, survivor = lab.nodes[0]" in ran[2]


@pytest.mark.parametrize("lost", LOSSES)
@pytest.mark.parametrize("chapter", lengthy_except(SOLVED, "04-virtual-ip"))
def test_a_hand_in_runs_its_answers_and_no_old_given_cell(work, chapter, lost):
    old = read(work, chapter)
    copy, seen = copies.make_copy(saved(old, lost)), see(saved(old, lost))
    assert (copy.chapter, copy.withheld) == (chapter, "")
    assert_merged(old, copy)
    assert (seen.unanswered, seen.shortcuts, seen.left_out) == ((), (), ())
    nbformat.validate(copy.notebook)


@pytest.mark.lengthy
@pytest.mark.parametrize("chapter", older_hand_ins.PRINTING)
def test_the_update_and_the_grader_merge_alike(hand_ins, chapter):
    copied = [saved(read(hand_ins / student, chapter)) for student in older_hand_ins.STUDENTS]
    deleted, merged, unmerged = (copies.make_copy(data).code_texts for data in copied)
    assert deleted == merged == unmerged


@pytest.mark.parametrize("lost", LOSSES)
@pytest.mark.parametrize("chapter", lengthy_except(chapters.names()[:15], "01-environment"))
def test_old_given_cells_are_no_work_of_the_student(work, chapter, lost):
    """Or an untouched copy could replace an answered attempt."""
    old = read(work, chapter)
    for cell in old.cells:
        cell.source = old.metadata.halab.stamp.stubs.get(cell.id, cell.source)
    seen = see(saved(old, lost))
    assert (seen.answered, seen.begun, seen.shortcuts) == (0, False, ())
