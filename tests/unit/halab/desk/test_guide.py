"""A student stops, comes back and goes back. The cells are stand-ins with the chapters' ids."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest
from IPython.core.interactiveshell import InteractiveShell

from halab.core.errors import CommandFailed
from halab.course import begin, bookmarks, exercises, outlines, prerequisites, questions
from halab.course.bookmarks import Bookmark
from halab.course.whose_cluster import ClusterAssessment
from halab.desk import _directions, _guide, _variables, cell_errors
from halab.drills.prediction import Prediction
from halab.host import saved_clusters
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.run import chain

TWO, FOUR, FIVE = "02-corosync", "04-virtual-ip", "05-apache"


class Student:
    def __init__(self, lab):
        self.lab, self.paths = lab, lab.settings.paths
        self.cell, self.answer, self.asked, self.told = "", "", 0, ""

    def is_at(self, chapter, cell):
        bookmarks.write(self.paths, Bookmark(chapter=chapter, cell=cell))

    def opens(self, chapter):
        """Start a new kernel, and return what its first cell says."""
        exercises.this_kernel.chapter = chapter
        self.shell = InteractiveShell(user_ns={"lab": self.lab, "CommandFailed": CommandFailed})
        _guide.install(self.shell)
        cell_errors.install(self.shell)
        self.runs(outlines.read(chapter).first_cells[-1].cell, "'''\nlab = halab.begin()''';")
        return self.told

    def runs(self, cell, source="pass"):
        """Returns whether the cell has run to its end."""
        self.cell, self.told = cell, ""
        self.shell.run_cell(f"{source}\nran = True")
        return self.shell.user_ns.pop("ran", False)

    def reads(self, output, raw):
        self.told += output["text/plain"]

    def answers(self, question):
        self.asked += 1
        return self.answer


@pytest.fixture
def student(settings, monkeypatch):
    for folder in (settings.paths.progress, settings.paths.records):
        folder.mkdir(parents=True, exist_ok=True)
    one = Student(Lab(settings))
    monkeypatch.setattr(exercises.this_kernel, "chapter", "")
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    monkeypatch.setattr(questions, "get_running_cell_id", lambda: one.cell)
    monkeypatch.setattr(_directions, "display", one.reads)
    monkeypatch.setattr("builtins.input", one.answers)
    monkeypatch.setattr(Node, "state", "running")
    monkeypatch.setattr(Node, "has_address", True)
    monkeypatch.setattr(prerequisites, "explain_how_to_start", lambda *_: "")
    monkeypatch.setattr(prerequisites, "find_owning_chapter", lambda _: None)
    monkeypatch.setattr(prerequisites, "find_missing", lambda *_: {})
    monkeypatch.setattr(Node, "answers", True)
    monkeypatch.setattr(Node, "run", lambda _, test: SimpleNamespace(ok="stonith-enabled" in test))
    return one


def test_a_new_kernel_names_the_next_exercise(student):
    assert "is connected" in student.opens(FOUR)
    assert not begin._is_resuming(student.lab, FOUR)
    for cell in ("04-23", "04-28a", "04-07", "04-tidy"):  # the last two only look around
        student.runs(cell)
    assert begin._is_resuming(student.lab, FOUR) and not begin._is_resuming(student.lab, FIVE)
    assert 'Go on with the exercise "rejoin"' in student.opens(FOUR)


def test_a_boot_leads_back_to_the_cell_whose_fault_it_has_ended(student):
    student.is_at(FOUR, "04-29")
    saved_clusters.boot_mark(student.paths).write_text("tomorrow")
    cut = outlines.find(FOUR, "04-23")
    assert bookmarks.read(student.paths).find_next_step(student.paths) == cut
    for _ in range(2):
        assert f'Go on with the section "{cut.section}"' in student.opens(FOUR)
    assert "virsh" in cut.source and cut.section
    student.runs("04-23")
    assert "booted" not in student.opens(FOUR)
    assert bookmarks.read(student.paths).cell == "04-25"


@pytest.mark.parametrize("cell", ["02-18", "02-28"])
def test_going_back_asks_and_the_default_is_no(student, cell):
    student.is_at(FIVE, "05-17")
    student.opens(TWO)
    assert student.runs("02-42") and student.runs("own-cell") and not student.asked
    assert not student.runs(cell) and "moved on to chapter 05" in student.told
    student.answer = "yes"
    assert student.runs(cell) and student.runs("02-44") and student.asked == 2
    assert bookmarks.read(student.paths).cell == "05-17"


def test_a_cluster_without_a_bookmark_is_looked_at(student):
    saved_clusters.bookmark_file(student.paths).write_text("{damaged")
    student.opens(TWO)
    assert not student.runs("02-18") and "chapter 03" in student.told


def test_a_batch_run_is_not_asked(student, monkeypatch):
    student.is_at(FIVE, "05-17")
    monkeypatch.setattr(questions, "is_interactive", lambda: False)
    assert not student.opens(TWO)
    assert student.runs("02-18") and not student.asked


def test_a_correction_names_its_follow_ups_until_they_have_run(student):
    student.is_at(FIVE, "05-17")
    student.opens(TWO)
    student.answer = "y"
    student.runs("02-18")
    assert '"members"' in student.told and '"token"' not in student.told
    student.runs("02-31a")
    assert 'with it, run the exercise "key" in chapter 02.' in student.opens(FIVE)
    student.opens(TWO)
    assert student.runs("02-23") and student.asked == 1
    assert "with it, run" not in student.opens(FIVE)


def test_starting_over_has_only_its_own_question_and_moves_the_bookmark(student):
    student.is_at(FIVE, "05-17")
    student.opens(FOUR)
    assert student.runs("04-03b") and student.runs("04-13") and not student.asked


def test_an_old_demonstration_says_so(student, capsys):
    student.is_at(FIVE, "05-17")
    student.opens(TWO)
    cell_errors.install(student.shell)  # as `%load_ext` does after the kernel's start
    student.runs("02-26", "raise CommandFailed('no')")
    assert capsys.readouterr().out.count(_directions.OUTDATED) == 1


def test_a_prediction_and_the_outages_outlive_the_kernel(student):
    student.is_at(FOUR, "04-33a")
    student.opens(FOUR)
    guess, outages = Prediction(seconds=2, comes_back=False), _variables.Outages(standby=0.5)
    student.shell.user_ns.update(guess=guess, outages=outages)
    student.runs("04-33a")
    student.opens(FOUR)
    assert repr(student.shell.user_ns["guess"]) == repr(guess)
    assert student.runs("04-plot", "outages['standby']")
    assert not student.runs("04-plot", "outages['power cut']")
    assert "virsh destroy" in student.told and "you may skip it" in student.told


def test_a_lost_variable_leads_to_its_cell(student):
    student.is_at("06-drills", "06-27")
    student.opens("06-drills")
    student.runs("06-27", "expected")
    assert student.told.startswith('`expected` comes from the exercise "gap"')


def test_silent_nodes_are_a_reason_to_ask(student, monkeypatch):
    monkeypatch.setattr(Node, "answers", False)
    student.opens(TWO)
    assert not student.runs("02-18") and "cannot tell" in student.told


def test_no_chapter_begins_with_a_failed_cell_or_on_an_unready_cluster(student, monkeypatch):
    student.is_at(FOUR, "04-29")
    student.opens(FIVE)
    student.runs("05-07", "1 / 0")
    assert bookmarks.read(student.paths).cell == "04-29"
    monkeypatch.setattr(prerequisites, "find_missing", lambda *_: {"address": None})
    assert student.runs("05-03b") and student.runs("05-07")
    assert bookmarks.read(student.paths).cell == "04-29"


def test_follow_ups_outlive_a_failure_and_the_next_chapters_start(student):
    student.is_at(FOUR, "")
    student.opens(TWO)
    student.answer = "y"
    student.runs("02-18", "1 / 0")
    student.opens(FIVE)
    student.runs("05-03b")
    assert '"key"' in student.opens(FIVE)


def test_no_follow_up_wipes_a_database():
    def after(cell):
        return [one.cell for one in outlines.list_follow_ups(outlines.find("12-database", cell))]

    assert after("12-09") == [] and after("12-28") == ["12-power-back", "12-31", "12-33"]


def test_a_corrected_gap_is_predicted_again_before_its_power_cut(student):
    student.is_at("06-drills", "check-gap")
    student.opens("06-drills")
    student.runs("06-25")
    assert "with it, run the prediction" in student.told
    student.runs("06-27")
    assert "with it, run the cell `virsh destroy" in student.told


def test_a_diagnosis_that_halab_refuses_to_start_needs_no_end(student):
    student.is_at("07-fencing", "07-41")
    student.opens("07-fencing")
    student.runs("07-d1", "from halab.core.errors import StudentError; raise StudentError('no')")
    assert "with it, run" not in student.opens("07-fencing")


def test_a_repeated_diagnosis_asks_only_for_its_end(student):
    student.is_at("07-fencing", "07-41")
    student.opens("07-fencing")
    student.runs("07-d1")
    assert "tools.trouble.end" in student.told and "unfenced" not in student.told
    student.runs("07-d4")
    assert "with it, run" not in student.opens("07-fencing")


def test_an_open_notebook_changes_no_cluster_of_another_branch(student):
    student.is_at("11-load-balancing", "11-14")
    student.opens("11-load-balancing")
    student.is_at("12-database", "12-07")
    assert not student.runs("11-14") and not student.asked
    assert "your cluster of chapter 12-database. First run the cell that connects" in student.told
    assert not student.runs("11-15")
    assert student.runs("11-47") and bookmarks.read(student.paths).chapter == "12-database"


@pytest.mark.parametrize(
    "mark", [Bookmark(built=FOUR, made_for=FIVE), Bookmark(chapter="07-fencing", built="06-drills")]
)
def test_our_earlier_chapters_stay_ours_when_a_chapter_starts_over(student, mark):
    bookmarks.write(student.paths, mark)
    student.answer = "yes"
    student.opens(FIVE)
    assert student.runs(next(one.cell for one in outlines.read_steps(FIVE) if one.starts_over))
    assert ClusterAssessment(student.lab, outlines.read(FOUR)).is_solved_by_halab
    assert not ClusterAssessment(student.lab, outlines.read(FIVE)).is_solved_by_halab


def test_going_back_on_the_puzzles_cluster_names_no_chapter_that_the_student_skipped(student):
    bookmarks.write(student.paths, Bookmark(built=FIVE, made_for="16-placement"))
    student.opens("16-placement")
    student.runs("16-ranking")
    assert "your cluster of chapter 16" in student.opens(TWO)
    assert not student.runs("02-18") and "chapter 16" in student.told and "05" not in student.told


@pytest.mark.parametrize("chapter", [FIVE, "16-placement"])
@pytest.mark.parametrize("notebooks", [None, "work"])
def test_a_run_leaves_a_chapter_as_ours_only_with_our_notebooks(student, chapter, notebooks):
    bookmarks.write(student.paths, Bookmark(built=FOUR))
    with patch.object(chain.saved_clusters, "read_maker", return_value="a run"):
        chain.Run._write_bookmark(SimpleNamespace(lab=student.lab, notebooks=notebooks), chapter)
    assert ClusterAssessment(student.lab, outlines.read(FOUR)).is_solved_by_halab
    assert ClusterAssessment(student.lab, outlines.read(chapter)).is_solved_by_halab == (
        not notebooks
    )
