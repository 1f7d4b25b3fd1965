"""The exercises of the chapters, and the editions that are made of them."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections import Counter
from functools import cache
from itertools import pairwise
from pathlib import Path

import nbformat
import pytest

from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halab.course import exercises
from halab.experiments.experiment import find
from halabctl.checker import runner
from halabctl.editions import student_edition
from tests import listing


@cache
def read(path: Path) -> nbformat.NotebookNode:
    return nbformat.v4.to_notebook(json.loads(path.read_bytes()))


CHAPTERS = sorted(NOTEBOOKS.glob("[0-9]*.ipynb"))
EXERCISES = [e for path in CHAPTERS for e in exercises.parse_exercises(read(path), path.stem)]
CHECKED = [e for e in EXERCISES if e.checks and e.kind != "incident"]
INCIDENTS = [e for e in EXERCISES if e.kind == "incident"]
PRACTICES = [e for e in EXERCISES if e.kind == "practice"]
each_checked = pytest.mark.parametrize("one", CHECKED, ids=lambda e: e.name)


def label(source: str) -> str:
    """The label of a cell's watch; empty without one."""
    words = shlex.split(source.partition("\n")[0]) if source.startswith("%%") else []
    return words[words.index("--watch") + 1] if "--watch" in words else ""


def cells(path: Path) -> list[nbformat.NotebookNode]:
    return read(path).cells


@cache
def check_ids() -> set[str]:
    return set(listing.ids())


@cache
def checks_of(chapter: str) -> dict[str, tuple[str, dict]]:
    return listing.checks(listing.modules()[chapter])


@pytest.fixture(params=CHAPTERS, ids=lambda p: p.stem)
def path(request: pytest.FixtureRequest) -> Path:
    return request.param


@pytest.fixture(params=EXERCISES, ids=lambda e: e.name)
def one(request: pytest.FixtureRequest) -> exercises.Exercise:
    return request.param


@pytest.fixture(scope="module")
def edition(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The student's edition, as written."""
    folder = tmp_path_factory.mktemp("edition") / "new"
    student_edition.write_student(folder)
    return folder


def test_each_chapter_has_three_to_nine_exercises() -> None:
    assert {
        name: 3 <= count <= 9
        for name, count in Counter(e.chapter for e in CHECKED + INCIDENTS).items()
    } == dict.fromkeys(runner.list_chapters(), True) | {"09-exam": False, "16-placement": False}


def test_names_are_unique_over_all_chapters() -> None:
    assert len({e.name for e in EXERCISES}) == len(EXERCISES)


@each_checked
def test_its_checks_are_checks_of_its_chapter(one: exercises.Exercise) -> None:
    assert {check.split("/")[0] for check in one.checks} == {one.chapter}
    assert set(one.checks) <= check_ids()


def test_each_of_its_checks_has_a_hint(one: exercises.Exercise) -> None:
    for check in one.checks:
        chapter, name = check.split("/")
        assert checks_of(chapter)[name][1]["hint"], check


def test_its_task_stands_right_above_it(one: exercises.Exercise) -> None:
    all_cells = cells(NOTEBOOKS / f"{one.chapter}.ipynb")
    above = all_cells[[c.id for c in all_cells].index(one.cell) - 1]
    assert f"**Exercise: {one.name}.**" in above.source


def test_its_checks_run_no_earlier_than_itself(one: exercises.Exercise) -> None:
    ids = [c.id for c in cells(NOTEBOOKS / f"{one.chapter}.ipynb")]
    assert ids.index(one.after) >= ids.index(one.cell)


def test_its_check_follows_within_three_cells(one):
    ids = [c.id for c in cells(NOTEBOOKS / f"{one.chapter}.ipynb")]
    assert ids.index(one.after) - ids.index(one.cell) <= 3


def test_its_task_has_hints_and_its_cell_names_it_and_cleans_nothing_up(one):
    all_cells = cells(NOTEBOOKS / f"{one.chapter}.ipynb")
    above = all_cells[[c.id for c in all_cells].index(one.cell) - 1]
    assert ("<summary>Hint 1</summary>" in above.source) == (one.kind != "exam")
    given = one.text.partition(exercises.BEGIN)[0].splitlines()
    assert not given or (len(given) == 1 and given[0].endswith(f" --exercise {one.name}"))


def test_few_exercises_can_be_copied_and_each_chapter_from_02_on_has_a_diagnosis():
    kinds = Counter(e.kind for e in EXERCISES)
    assert "" not in kinds and kinds["copy"] <= len(CHECKED) / 4
    without = ("08-incidents", "09-exam", "16-placement", "17-monitoring")
    lessons = [name for name in runner.list_chapters()[1:] if name not in without]
    assert [e.chapter for e in EXERCISES if e.kind == "diagnose"] == lessons


@each_checked
def test_an_optional_diagnosis_is_repaired_by_a_cell_that_a_hand_in_runs(one, edition):
    all_cells = cells(edition / f"{one.chapter}.ipynb")
    after = all_cells[[c.id for c in all_cells].index(f"check-{one.name}") + 1]
    assert (after.source == "tools.trouble.end(lab)") == (one.optional and one.kind == "diagnose")
    assert not (one.optional and "nbgrader" in after.metadata)


def test_each_solution_is_between_markers_in_a_cell_that_nbgrader_knows(path: Path) -> None:
    for cell in cells(path):
        about, mine = cell.metadata.get("halab", {}), cell.metadata.get("nbgrader", {})
        solved = exercises.BEGIN in cell.source
        assert (
            solved == bool(mine.get("solution")) == ("exercise" in about or "prediction" in about)
        ), cell.id
        assert cell.source.count(exercises.BEGIN) == cell.source.count(exercises.END) == solved, (
            cell.id
        )


def test_each_prediction_is_compared_later(path: Path) -> None:
    sources = [c.source for c in cells(path) if c.cell_type == "code"]
    predicted = [k for k, source in enumerate(sources) if "halab.predict(" in source]
    assert predicted or path.stem == "09-exam", "a chapter asks for a prediction"
    assert not any("guess.against(" in source for source in sources[: min(predicted, default=None)])
    for begin, end in pairwise([*predicted, len(sources)]):
        before_the_next = sources[begin:end]
        in_python = sum("guess.against(" in text or "(guess, " in text for text in before_the_next)
        watches = [find(path.stem, name) for name in set(map(label, before_the_next))]
        by_a_watch = any(one and one.facts for one in watches)
        assert in_python == 1 or (by_a_watch and not in_python), sources[begin]


def test_each_label_of_a_watch_is_an_experiment_of_its_chapter(path: Path) -> None:
    labels = {label(cell.source) for cell in cells(path)} - {""}
    assert not [name for name in labels if not find(path.stem, name)]


@pytest.mark.parametrize("one", PRACTICES, ids=lambda e: e.name)
def test_a_practice_has_a_goal_instead_of_checks_and_is_undone(one, edition):
    experiment = find(one.chapter, label(one.text))
    assert experiment.goal and experiment.noted and not one.checks
    complete = {c.id: c for c in cells(NOTEBOOKS / f"{one.chapter}.ipynb")}
    assert "skip-in-reset" in complete[one.cell].metadata.tags
    given = cells(edition / f"{one.chapter}.ipynb")
    ids = [c.id for c in given]
    assert f"check-{one.name}" not in ids
    later = [c for c in given[ids.index(one.cell) :] if "nbgrader" not in c.metadata]
    assert any("halab.end_experiments(lab)" in c.source for c in later)


def test_folded_cells_are_folded_in_the_edition(path: Path, edition: Path) -> None:
    tagged = {c.id for c in cells(path) if "hide-input" in c.metadata.get("tags", [])}
    given = cells(edition / path.name)
    assert tagged <= {c.id for c in given if c.metadata.get("jupyter", {}).get("source_hidden")}


def test_grade_ids_are_unique_in_a_chapter(path: Path) -> None:
    ids = [c.metadata.nbgrader.grade_id for c in cells(path) if "nbgrader" in c.metadata]
    assert len(set(ids)) == len(ids)


def test_the_last_cell_is_worth_what_the_checks_give(path: Path) -> None:
    last = [c for c in cells(path) if c.cell_type == "code"][-1]
    told = re.search(r"(\d+) of (\d+) points", last.outputs[0].data["text/plain"])
    assert told
    assert last.metadata.nbgrader.points == int(told[2]) == int(told[1])


# -- the student's edition ------------------------------------------------------------------------


def test_the_edition_holds_no_solution_and_no_output(edition: Path) -> None:
    text = "".join(path.read_text() for path in edition.glob("*.ipynb"))
    assert "SOLUTION" not in text
    for path in edition.glob("*.ipynb"):
        assert not [c.id for c in cells(path) if c.get("outputs") or c.get("execution_count")]


def test_a_solution_does_not_stand_above_its_exercise(
    one: exercises.Exercise, edition: Path
) -> None:
    """A solution does not stand above its exercise, where it would give it away."""
    solved = one.text.split(exercises.BEGIN)[1].split(exercises.END)[0].strip()
    all_cells = cells(edition / f"{one.chapter}.ipynb")
    above = "\n".join(c.source for c in all_cells[: [c.id for c in all_cells].index(one.cell) + 1])
    assert solved not in above


def test_a_blank_cell_keeps_its_first_line_and_says_what_is_missing(
    one: exercises.Exercise, edition: Path
) -> None:
    (blank,) = [c for c in cells(edition / f"{one.chapter}.ipynb") if c.id == one.cell]
    assert "your_answer_is_missing" in blank.source
    assert blank.source.startswith("%%") == one.text.startswith("%%")


@each_checked
def test_a_locked_cell_checks_each_exercise(one: exercises.Exercise, edition: Path) -> None:
    all_cells = {c.id: c for c in cells(edition / f"{one.chapter}.ipynb")}
    check = all_cells[f"check-{one.name}"]
    assert check.source == f'halab.check("{one.chapter}", only="{one.name}")'
    assert (check.metadata.deletable, check.metadata.editable, check.metadata.nbgrader.locked) == (
        False,
        False,
        True,
    )


@pytest.mark.parametrize("one", INCIDENTS, ids=lambda e: e.name)
def test_an_incident_has_one_cell_that_checks_it(one: exercises.Exercise, edition: Path) -> None:
    all_cells = cells(edition / f"{one.chapter}.ipynb")
    below = [c.source for c in all_cells[[c.id for c in all_cells].index(one.cell) + 1 :]]
    assert below[:2] == ["halab.incident.check()", "tools.debrief(lab)"]


def test_the_last_cell_gives_points_as_a_number(path: Path, edition: Path) -> None:
    last = [c for c in cells(edition / path.name) if c.cell_type == "code"][-1]
    assert last.source == f'halab.points("{path.stem}")'
    assert (last.metadata.deletable, last.metadata.editable) == (False, False)


def test_everything_that_the_edition_links_to_is_there(edition: Path) -> None:
    text = "\n".join(path.read_text() for path in edition.iterdir())
    assert not [
        name
        for name in re.findall(r"\]\(([\w-]+\.(?:ipynb|md))\)", text)
        if not (edition / name).exists()
    ]


def test_a_students_work_is_not_overwritten(edition: Path) -> None:
    with pytest.raises(UsageError, match="is not empty"):
        student_edition.write_student(edition)


def test_the_stub_fails_clearly_in_python_and_in_a_shell() -> None:
    for argv in ([sys.executable, "-c"], ["bash", "-c"]):
        done = subprocess.run(
            [*argv, student_edition.STUB], capture_output=True, text=True, check=False
        )
        assert done.returncode != 0
        assert "your_answer_is_missing" in done.stderr


# -- nbgrader's own tools, as far as they need no lab ---------------------------------------------


@pytest.fixture(scope="module")
def course(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A course in which nbgrader has generated every assignment."""
    folder = tmp_path_factory.mktemp("course") / "new"
    student_edition.write_course(folder)
    argv = [sys.executable, "-m", "nbgrader", "generate_assignment", "*"]
    env = os.environ | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    }  # it calls alembic by name
    done = subprocess.run(argv, cwd=folder, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return folder


@pytest.mark.lengthy
def test_nbgrader_releases_what_we_give_to_students(
    path: Path, course: Path, edition: Path
) -> None:
    """`generate_assignment` accepts the metadata, and releases the same sources as we do."""
    released = cells(course / "release" / path.stem / path.name)
    assert [c.source for c in released] == [c.source for c in cells(edition / path.name)]
    locked = {c.id for c in released if c.metadata.get("editable") is False}
    assert locked == {
        c.id for c in cells(edition / path.name) if c.metadata.get("editable") is False
    }
    assert json.dumps(released).count("checksum")


# -- the pages beside the chapters ----------------------------------------------------------------


def test_the_map_names_each_chapter_and_each_exercise() -> None:
    text = (NOTEBOOKS / "map.md").read_text()
    rows = {
        path.stem: row for path in CHAPTERS for row in text.splitlines() if f"({path.name})" in row
    }
    assert sorted(rows) == [path.stem for path in CHAPTERS]
    assert {
        e.name: e.name in re.split(r"[,|] ?| (?=\|)", rows[e.chapter]) for e in EXERCISES
    } == dict.fromkeys((e.name for e in EXERCISES), True)


def test_each_term_of_the_glossary_occurs_in_the_chapter_that_introduces_it():
    rows = re.findall(r"(?m)^\| (.+?) \| (\d+) \|", (NOTEBOOKS / "glossary.md").read_text())
    texts = ["\n".join(c.source for c in cells(path)).lower() for path in CHAPTERS]
    assert len(rows) > 20
    for terms, chapter in rows:
        for term in terms.lower().split(", "):
            assert term in texts[int(chapter) - 1], (term, chapter)


def test_the_glossary_is_sorted_and_each_word_has_its_source() -> None:
    rows = [
        [part.strip() for part in row.split("|")[1:-1]]
        for row in (NOTEBOOKS / "glossary.md").read_text().splitlines()[7:]
    ]
    words = [row[0].lower() for row in rows]
    assert words == sorted(words)
    assert all(row[3] for row in rows)
