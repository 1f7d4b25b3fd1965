"""Which cells a run executes, and when it keeps the disks of a chapter that it did not grade."""

from types import SimpleNamespace

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook

from halab.core.errors import DeadlinePassed
from halab.course import chapters
from halab.grading.report import Check
from halab.lab.lab import Lab
from halabctl.editions import lessons, merging, student_edition
from halabctl.run import chain

NAME = "01-first"
REQUIRED = [record.name for record in chapters.list_manifests_up_to("07-fencing")]


@pytest.fixture
def play(about, settings, tmp_path, monkeypatch):
    """Run a chapter of these cells; a `*` marks a lesson. The cells `pass` and `fail` grade it."""
    monkeypatch.setattr(chapters, "NOTEBOOKS", tmp_path)
    monkeypatch.setattr(chain, "start_kernel", lambda *_, **__: None)

    def play(cells, *, reset=True, problem=None):
        notebook = new_notebook(cells=[new_markdown_cell("# A chapter")])
        for word in cells.split():
            tags = [lessons.SKIP_IN_RESET] * word.endswith("*")
            notebook.cells.append(new_code_cell(word.rstrip("*"), metadata={"tags": tags}))
        nbformat.write(notebook, tmp_path / f"{NAME}.ipynb")
        run = chain.Run(Lab(settings), [NAME], folder=tmp_path / "run")
        run.skips_lessons = reset
        done, lines = [], []

        def execute(given, *_, **__):
            given = nbformat.read(given, 4) if isinstance(given, str) else given
            done.extend(cell.source for cell in given.cells if cell.cell_type == "code")
            report = run.report
            for word in {"pass", "fail"} & set(done):
                check = Check(id="x", title="x", verdict=f"{word}ed", points=0, max_points=1)
                report.chapter(NAME).checks.append(check)
            report.save(run.path)

        def until_healthy(lab, chapter):
            done.append("health")
            if problem:
                raise problem

        monkeypatch.setattr(chain.papermill, "execute_notebook", execute)
        monkeypatch.setattr(chain.health, "wait_until_healthy", until_healthy)
        monkeypatch.setattr(chain.snapshots, "take", lambda *_: done.append("keep"))
        code = run.execute(lines.append)
        return SimpleNamespace(code=code, done=" ".join(done), said=lines[-1])

    return play


@pytest.mark.parametrize(
    ("cells", "done", "code"),
    [
        ("build drill* new pass*", "build new health keep", 0),
        ("build drill pass", "build drill pass keep", 0),
        ("build drill* pass", "build pass keep", 0),
        ("build drill* fail", "build fail", 1),
        ("build drill", "build drill", 1),
    ],
)
def test_a_reset_runs_each_cell_without_the_tag(play, cells, done, code):
    played = play(cells)
    assert (played.done, played.code) == (done, code)


def test_any_other_run_executes_every_cell(play):
    assert play("build drill* pass*", reset=False).done == "build drill pass keep"
    assert play("build drill*", reset=False).code == 1


def test_a_chapter_that_was_not_graded_claims_no_points(play):
    assert play("build pass*").said == f"{NAME}: built"


def test_the_disks_of_an_unhealthy_cluster_are_not_kept(play):
    played = play("build pass*", problem=DeadlinePassed("a healthy cluster", "WebSite failed"))
    assert (played.done, played.code) == ("build health", 3)
    assert "the lab failed (WebSite failed" in played.said


@pytest.mark.parametrize("name", REQUIRED)
def test_the_cells_of_a_reset_need_no_name_from_a_lesson(name):
    notebook = student_edition.read(name)
    cells = lessons.list_building_cells(notebook)
    assert "parameters" in cells[0].metadata.tags and any(map(lessons.is_lesson, notebook.cells))
    for end in range(1, len(cells) + 1):
        assert not merging.find_undefined_names(cell.source for cell in cells[:end]), cells[
            end - 1
        ].id


def test_a_reset_grades_the_first_chapter():
    """Its check runs `apt-get update` on every node, and an answer in the exam may rely on that."""
    last = lessons.list_building_cells(student_edition.read(REQUIRED[0]))[-1]
    assert last.source.startswith("halab.check(")


@pytest.mark.parametrize("name", REQUIRED)
def test_an_edition_is_the_same_with_and_without_the_tags(name):
    """So copies from before the tags merge as they did, and no hand-in has one."""
    marked, plain = student_edition.read(name), student_edition.read(name)
    tags = (lessons.SKIP_IN_RESET, lessons.FOR_SHOW)
    for cell in filter(lessons.is_lesson, plain.cells):
        cell.metadata.tags = [tag for tag in cell.metadata.tags if tag not in tags]
        if not cell.metadata.tags:
            del cell.metadata["tags"]
    made = student_edition.make_student_chapter(marked, name)
    assert made == student_edition.make_student_chapter(plain, name)
    assert not any(tag in nbformat.writes(made) for tag in tags)
