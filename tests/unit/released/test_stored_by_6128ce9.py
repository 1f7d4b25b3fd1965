"""The notebooks of 0.7.0 in an update and in a hand-in, and the grades that it has stored."""

import nbformat
import pytest

from halab.course import chapters
from halabctl.classroom.graders import grade_one, pool
from halabctl.classroom.hand_ins import copies
from halabctl.editions import cell_matching, student_edition, work_copies
from halabctl.migrations import notebooks
from tests.lengthy import lengthy_except
from tests.released import unpack
from tests.unit.halabctl.classroom.hand_ins.test_intake import teacher  # noqa: F401
from tests.unit.released.test_stored_by_b62ba21 import LOSSES, assert_merged, read, saved


@pytest.fixture(scope="module")
def work(tmp_path_factory):
    return unpack("work-6128ce9", tmp_path_factory.mktemp("work"))


@pytest.mark.parametrize("chapter", lengthy_except(chapters.names(), "02-corosync"))
def test_every_answer_stays_in_an_update_and_runs_in_a_hand_in(work, tmp_path, chapter):
    old = read(work, chapter)
    nbformat.write(old, tmp_path / f"{chapter}.ipynb")
    assert "stays as it is" not in work_copies.provide(tmp_path, chapter, "pacemaker", "student")
    answers = {cell.source for cell in old.cells if cell_matching.is_exercise(cell)}
    assert {*answers, "A note of my own."} <= {one.source for one in read(tmp_path, chapter).cells}
    copy = copies.make_copy(saved(old))
    assert (copy.withheld, copy.notes) == ("", ())
    assert_merged(old, copy)


@pytest.mark.parametrize("lost", LOSSES)
def test_a_hand_in_of_chapter_17_gets_the_new_given_cell(work, lost):
    old = read(work, "17-monitoring")
    copy = copies.make_copy(saved(old, lost))
    assert "17-bound" in {cell.id for cell in copy.notebook.cells} - {cell.id for cell in old.cells}
    assert_merged(old, copy)


@pytest.mark.parametrize("lost", LOSSES)
def test_an_own_cell_keeps_the_name_that_the_first_cell_gave_a_node(work, lost):
    old = read(work, "06-drills")
    old.cells.insert(20, nbformat.v4.new_code_cell("%%node {old.name}\nhostname"))
    copy = copies.make_copy(saved(old, lost))
    assert not copy.withheld and "first = old = lab.nodes[0]" in copy.code_texts[2]


@pytest.mark.lengthy
@pytest.mark.parametrize(
    "own",
    [
        ["%node {old.name} hostname"],
        ["for k in 1, 2:\n    !ssh {old.name} uptime | awk '{print $1}'"],
        ["seen = !ping -c 1 $old.name"],
        ["%%time\nold.run('true')"],
        ["old.run('true')", "old = lab.nodes[1]"],
    ],
)
def test_that_name_stays_however_the_own_cells_use_it(work, own):
    old = read(work, "06-drills")
    old.cells[20:20] = map(nbformat.v4.new_code_cell, own)
    copy = copies.make_copy(saved(old))
    assert not copy.withheld and "first = old = lab.nodes[0]" in copy.code_texts[2]


@pytest.mark.parametrize("line", ["drills.probe import ask", "drills import fence_drill"])
def test_an_import_that_worked_in_0_7_gives_no_grade(work, line):
    old = read(work, "06-drills")
    old.cells.insert(20, nbformat.v4.new_code_cell(f"from halab.{line}"))
    assert "which halab no longer has" in copies.make_copy(saved(old)).withheld


def test_without_ids_an_own_cell_in_the_place_of_a_deleted_check_runs(work):
    old = read(work, "06-drills")
    place = next(n for n, cell in enumerate(old.cells) if cell.id.startswith("check-"))
    old.cells[place] = nbformat.v4.new_code_cell("mine = 1")
    copy = copies.make_copy(saved(old, "ids and metadata"))
    assert not copy.withheld and "mine = 1" in copy.code_texts


def test_the_release_before_this_one_has_its_digests():
    major, minor = student_edition.SERIES.split(".")
    assert f"{major}.{int(minor) - 1}" in notebooks._read_released_cells()["01-environment"]


@pytest.fixture
def grade(teacher, monkeypatch):  # noqa: F811
    """Grade Ada's files. Only a withheld job reaches the real grader, as it needs no lab."""

    def grade_all(jobs, submit):
        for one in jobs:
            (teacher.folder / "job.json").write_text(one.model_dump_json())
            if one.withheld:
                yield pool.Graded(grade_one.grade(teacher.folder), b"")
            else:
                yield from teacher.grade_all([one], submit)

    def run(notebook, *options):
        teacher.write("in/ada/chapter.ipynb", notebook)
        done = teacher.run([str(teacher.folder / "in")], None, *options)
        return done.output, None if options == ("--dry-run",) else teacher.table("class.csv")[0]

    monkeypatch.setattr(pool, "grade_all", grade_all)
    return run


def test_a_copy_without_a_place_gets_a_note_and_neither_a_lab_nor_zero(grade, teacher, tmp_path):  # noqa: F811
    old = (unpack("work-0.2", tmp_path / "work") / "02-corosync.ipynb").read_bytes()
    assert "halab 0.7.0 can grade it" in grade(old, "--dry-run")[0]
    said, row = grade(old)
    assert "halab 0.7.0 can grade it" in said and not teacher.jobs
    assert (row["02-corosync"], row["points"]) == ("", "")


@pytest.mark.lengthy
def test_a_stored_grade_stays_when_its_copy_would_get_none(grade, teacher, work, monkeypatch):  # noqa: F811
    old = read(work, "01-environment")
    old.metadata.halab.version = "0.6"
    old.cells.append(nbformat.v4.new_code_cell("tools.ask_outside(lab)"))
    old.cells = [cell for cell in old.cells if cell.id != "01-09"]
    with monkeypatch.context() as earlier:
        earlier.setattr(notebooks, "list_gone_names", lambda chapter: set())
        earlier.setattr(copies, "_insert_student_code", lambda release, own, added: release)
        total = grade(saved(old))[1]["points"]
    said, row = grade(saved(old) + b"\n")  # saved again, so its bytes are new
    assert total and row["points"] == total and "no grade" not in said
    monkeypatch.setattr("halabctl.classroom.job.digest_course", lambda: "newer")
    said, row = grade(saved(old), "--again")
    assert row["points"] == total and "no grade" in said and teacher.jobs == ["ada"]
