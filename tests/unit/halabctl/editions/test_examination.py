"""A teacher's chapter on its way to students: slips, solutions, files and points."""

import json
import os
import shutil
import subprocess
import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace as Some
from unittest.mock import MagicMock

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell, new_output, new_raw_cell
from pydantic import TypeAdapter

from halab.core.errors import UsageError
from halab.course import chapters, exercises, notebook_file
from halab.course.exercises import BEGIN, END
from halab.desk import cell_errors
from halab.our_checks import trouble
from halabctl.checker import runner
from halabctl.classroom.gradebooks import tables
from halabctl.classroom.hand_ins import choosing, copies
from halabctl.classroom.hand_ins.hand_in import HandIn, HandInFile
from halabctl.editions import (
    answered_cells,
    cell_matching,
    examination,
    maximum_points,
    student_edition,
    work_copies,
)
from halabctl.jupyter import first_page
from halabctl.root_side.broker import verbs
from tests.lengthy import lengthy_except

pytestmark = pytest.mark.usefixtures("forked_checker")

TOY = Path(__file__).parents[3] / "toy"
MARKS_OF = cell_matching.list_texts_and_grade_ids
SOLVED = f"{BEGIN}\nSECRET\n{END}"
CASES = """import pytest
@pytest.mark.check(points=2)
@pytest.mark.parametrize("port", ["a b", 80])
def test_warning(port): assert __name__
def test_IPv6(): assert __name__
"""


def toy_chapter():
    notebook = nbformat.v4.to_notebook(json.loads((TOY / "50-motd.ipynb").read_bytes()))
    notebook.cells[4].source = SOLVED
    del notebook.cells[4].metadata["nbgrader"]
    return notebook


def read_with(*cells):
    """Read the toy chapter with these cells from the sixth on, in the test's working folder.

    Return index -> slip of the cells that `examination` refuses, and the text that students get.
    """
    notebook, path = toy_chapter(), Path("50-motd.ipynb")
    notebook.cells[5:5] = cells
    path.write_text(json.dumps(notebook))
    complete, slips = notebook_file.load(path)
    return slips, json.dumps(student_edition.make_student_chapter(complete, path.stem))


class Desk:
    """A teacher's folder with the toy chapter, whose fifth cell is its exercise."""

    def __init__(self, top):
        self.folder, self.out = shutil.copytree(TOY, top / "course"), top / "out"
        self.folder.chmod(0o755)
        self.path = self.folder / "50-motd.ipynb"
        self.notebook = toy_chapter()
        self.cell = self.notebook.cells[4]

    def save(self):
        self.path.write_text(json.dumps(self.notebook))

    def text(self):
        return "".join(path.read_text() for path in self.out.rglob("*") if path.is_file())

    def edition(self):
        self.save()
        student_edition.write_student(self.out, only=[self.path.stem])
        assert "SECRET" not in self.text()

    def refuses(self, message):
        with pytest.raises(UsageError, match=message):
            self.edition()
        assert not self.out.exists()
        self.open_lab()
        assert "SECRET" not in self.text()

    def open_lab(self):
        self.out.mkdir(exist_ok=True)
        return work_copies.provide(self.out, self.path.stem, "pacemaker", "student")


def forget_chapters():
    for module in (exercises, answered_cells, cell_matching):
        for function in vars(module).values():
            if hasattr(function, "cache_clear"):
                function.cache_clear()


def marks_of(chapter):
    """Let `forget_chapters` spare the marks of our own chapters, which take a second to find."""
    return MARKS_OF(chapter) if chapter < "50" else MARKS_OF.__wrapped__(chapter)


@pytest.fixture
def real(tmp_path, monkeypatch):
    desk = Desk(tmp_path)
    monkeypatch.setenv("HALAB_COURSE", str(desk.folder))
    monkeypatch.setattr(exercises.this_kernel, "chapter", "")
    monkeypatch.setattr(cell_matching, "list_texts_and_grade_ids", marks_of)
    forget_chapters()
    yield desk
    forget_chapters()


@pytest.fixture
def desk(real, monkeypatch):
    """Saves the start of pytest."""
    listed = maximum_points.Listing({"50-motd/warning": {"points": 3}}, [], {})
    monkeypatch.setattr(maximum_points, "list_checks", lambda modules: listed)
    return real


@pytest.mark.lengthy
def test_our_chapters_have_no_slip_and_need_no_tidying():
    examination.examine(chapters.names())
    for path in map(chapters.path, chapters.names()):
        assert notebook_file.load(path) == (nbformat.read(path, as_version=4), {})


@pytest.mark.parametrize(
    "form",
    [
        "### {} SOLUTION ",
        "#{}  solution\r",
        "####\u00a0{}\u00a0Solution ###",
        "# {}_SOLUTION\u200b",
    ],
)
def test_a_marker_with_one_meaning_gives_a_stub(desk, form):
    desk.cell.source = f"given\n{form.format('BEGIN')}\nSECRET\n{form.format('END')}\nshown"
    desk.edition()
    made = nbformat.read(desk.out / desk.path.name, as_version=4)
    assert made.cells[4].source == f"given\n{student_edition.STUB}\nshown"


@pytest.mark.parametrize("new", [new_code_cell, new_markdown_cell, new_raw_cell])
@pytest.mark.parametrize(
    "text",
    [
        f"{BEGIN}\nSECRET",
        f"SECRET\n{END}",
        f"{BEGIN}\n{SOLVED}\nSECRET\n{END}",
        f"{BEGIN} SECRET {END}",
        "### BEIGN SOLUTOIN\nSECRET\n### EDN SOLUTOIN",
        "# solution start\nSECRET\n# solution end",
        "### BEGIN HIDDEN TESTS\nSECRET",
        "### SOLUTION\nSECRET\n### END",
        "### BEGIN\nSECRET\n### END",
        "# <solution>\nSECRET\n# </solution>",
        "<!-- begin solution --> SECRET <!-- end solution -->",
        "%%nodes --exercise motd\nSECRET",
        "### BEGIN LÖSUNG\nSECRET\n### END LÖSUNG",
        "cat <<E\nE\nx = 1 << n\n## begin my way \nSECRET\n###END MY WAY",
    ],
)
def test_doubtful_markers_are_a_slip_in_any_cell(new, text):
    slips, shown = read_with(new(text))
    assert 5 in slips and "SECRET" not in shown


@pytest.mark.parametrize("new", [new_code_cell, new_markdown_cell, new_raw_cell])
def test_a_cell_with_a_slip_is_refused(desk, new):
    desk.notebook.cells.insert(5, new(f"{BEGIN}\nSECRET", id="slip"))
    desk.refuses(r"50-motd.ipynb, cell 6 \(id slip\)")


def test_a_solution_of_several_cells_is_refused(desk):
    desk.notebook.cells[5:5] = map(new_code_cell, [BEGIN, "SECRET", END])
    desk.refuses("cell 6")


@pytest.mark.parametrize(
    "text", ["SECRET", f"{BEGIN}\n{END}\nSECRET", f"%%nodes --exercise hosts\n{SOLVED}"]
)
def test_an_exercise_needs_its_markers_and_its_own_name(desk, text):
    desk.cell.source = text
    desk.refuses("cell 5")


@pytest.mark.parametrize(
    "change",
    [
        {"after": "nowhere"},
        {"after": "50-01"},
        {"checks": ["warnign"]},
        {"checks": ["01-environment/names"]},
        {"exercise": "a/b"},
        {"kind": "quiz"},
    ],
)
def test_a_wrong_description_is_refused(desk, change):
    desk.cell.metadata.halab.update(change)
    desk.refuses("cell 5")


@pytest.mark.parametrize(
    "metadata",
    [{"halab": {"excercise": "a"}}, {"hlab": {"exercise": "a", "checks": []}}, {"halab": "a"}, {}],
)
def test_an_exercise_that_its_metadata_miss_is_refused(desk, metadata):
    desk.cell.update(metadata=metadata, source="%%nodes --exercise a\nSECRET")
    desk.refuses("cell 5")


def test_ordinary_text_is_no_marker(desk):
    text = (
        f"## The solution space\n## Name resolution\n# send answer\n# and solution\nSee `{BEGIN}`."
    )
    desk.notebook.cells[3].source = f"{text}\n## Hidden state\n## Solution steps\n# start solr"
    desk.edition()
    assert "Name resolution" in desk.text()


def test_no_fold_output_or_file_shows_a_solution(desk):
    desk.cell.source += f"\n{BEGIN}\ncrm node standby SECRET\n{END}"
    desk.cell.source += "\n### BEGIN HIDDEN TESTS\ncrm node online SECRET\n### END HIDDEN TESTS"
    desk.cell.outputs = [new_output("stream", text="SECRET")]
    desk.cell.metadata.halab["note"] = "SECRET"
    scheme = "=== BEGIN MARK SCHEME ===\n![](a.svg) ![](attachment:b)\n=== END MARK SCHEME ==="
    desk.notebook.cells[3].update(source=scheme, attachments={"b": {"image/png": "SECRET"}})
    for name in ("a.svg", "answers.py", "notes.toml"):
        (desk.folder / name).write_text("SECRET")
    (desk.folder / "helper.py").write_text("DATA = 'ports.json'")
    (desk.folder / "ports.json").write_text("[80]")
    code = "import answers\nimport helper\nA = 'SECRET'\ndef solutions(s): return {A: answers}"
    (desk.folder / "chapter_50.py").write_text(code)
    desk.edition()
    assert (desk.out / ".course/ports.json").exists()


def test_a_marked_solution_in_a_file_for_students_is_refused(desk):
    (desk.folder / "chapter_50.py").write_text(SOLVED)
    desk.refuses("chapter_50.py")


@pytest.mark.parametrize(
    "text",
    ['![a](i/a%20b.svg "t")', "<IMG width=3 src='./i/a b.svg'>", "![a][p]\n\n[p]: <i/a b.svg>"],
)
def test_pictures_go_with_each_copy(desk, text):
    desk.notebook.cells[3].source = f"{text}\n\n`![](no.png)` ![](https://example.org/a.png)"
    (desk.folder / "i").mkdir()
    (desk.folder / "i/a b.svg").write_text("<svg/>")
    for write in (desk.edition, desk.open_lab):
        write()
        assert (desk.out / "i/a b.svg").exists()
        shutil.rmtree(desk.out)


@pytest.mark.parametrize("target", ["link.svg", "50-motd.ipynb"])
def test_a_picture_that_cannot_go_along_is_refused(desk, target):
    (desk.folder.parent / "far.svg").write_text("SECRET")
    (desk.folder / "link.svg").symlink_to("../far.svg")
    desk.notebook.cells[3].source = f"![]({target})"
    desk.refuses("cell 4.*picture")


def test_the_editions_own_folder_gives_the_same_chapter_even_without_ids(desk, monkeypatch):
    desk.notebook.nbformat_minor = 4
    desk.cell.source = f"{BEGIN}\ncrm node standby SECRET\n{END}\nif 1:\n  {BEGIN}\n  1\n  {END}"
    for cell in desk.notebook.cells:
        del cell["id"]
    desk.edition()
    before = desk.text()
    monkeypatch.setenv("HALAB_COURSE", str(desk.out / ".course"))
    assert not desk.open_lab() and desk.text() == before
    assert "Only your teacher" in exercises.find("motd").solution
    assert chapters.read_stated_points("50-motd") == 3


def test_a_damaged_chapter_harms_neither_a_copy_nor_another_chapter(desk):
    desk.edition()
    before = desk.text()
    desk.path.write_text("{")
    assert "stays as it is" in desk.open_lab() and desk.text() == before
    assert exercises.find("hosts").chapter == "01-environment"


def test_two_chapters_may_name_an_exercise_alike(desk, settings):
    desk.cell.metadata.halab.update(exercise="hosts", checks="warning")
    desk.edition()
    assert exercises.find("hosts").chapter == "01-environment"
    assert exercises.find("hosts", "50-motd").checks == ("50-motd/warning",)
    settings.paths.progress.mkdir(parents=True)
    exercises.record_attempt("hosts", settings, "50-motd")
    assert exercises.has_attempt("hosts", settings, "50-motd") and not exercises.has_attempt(
        "hosts", settings
    )


def test_names_may_have_digits_capitals_and_underscores_and_each_case_counts(real):
    name = "51-IPv6_a-b"
    shutil.copy(real.path, real.folder / f"{name}.ipynb")
    (real.folder / "test_51_IPv6_a_b.py").write_text(CASES)
    assert name in runner.list_chapters() and maximum_points.compute_for_chapter(name) == 5
    TypeAdapter(list[verbs.CheckName]).validate_python(list(maximum_points.collect_checks([name])))
    TypeAdapter(verbs.ChapterName).validate_python(name)
    TypeAdapter(verbs.SnapshotName).validate_python(f"{name}-{'0' * 12}")
    TypeAdapter(verbs.Reason).validate_python(f"halab reset {name}")


@pytest.mark.lengthy
def test_the_name_of_a_parametrised_check_selects_its_cases(write, path):
    write(CASES)
    report = runner.run(["02-corosync"], path, only=["02-corosync/warning"])
    assert report.chapter("02-corosync").points == 4


@pytest.mark.parametrize(
    ("code", "message"),
    lengthy_except(
        [
            ("\nimport nothing_such", "line 2: ModuleNotFoundError"),
            ("def (", "SyntaxError"),
            (CASES.replace("points=2", "needs=['gone']"), 'needs "gone"'),
            (None, "is missing"),
        ],
        ("def (", "SyntaxError"),
        (None, "is missing"),
    ),
)
def test_faulty_checks_are_refused(real, code, message):
    (real.folder / "test_50_motd.py").unlink()
    if code:
        (real.folder / "test_50_motd.py").write_text(code)
    real.refuses(f"course/test_50_motd.py.*{message}")


@pytest.mark.lengthy
def test_a_chapter_that_nobody_has_handed_in_counts_in_the_maximum(real):

    nobody = Some(outcome=Some(chapters=[]), entry=Some(due=["50-motd"]))
    assert tables.find_max_points([nobody]) == {"50-motd": 3}


@pytest.mark.lengthy
def test_the_first_page_takes_the_maximum_from_the_checks(real, settings):
    (real.folder / "test_50_motd.py").write_text(CASES)
    with ThreadPoolExecutor() as pool:  # as in Jupyter's server
        overview = pool.submit(first_page.Overview, settings, real.out).result()
    assert overview.rows["50-motd"].worth == 5


@pytest.mark.parametrize(
    "change",
    [
        {"created": "SECRET"},
        {"checks": ["50-motd/warning", "01-environment/names"]},
        {"checks": ["50-motd/warning", "50-motd/gone"]},
    ],
)
def test_a_harmless_slip_gives_only_a_warning(desk, change, capsys):
    desk.cell.metadata.halab.update(change)
    desk.edition()
    assert f"warning: {desk.path}, cell 5" in capsys.readouterr().err


@pytest.mark.parametrize("target", ["../far.svg", "none.svg", "/files/a.svg"])
def test_a_picture_that_is_not_in_the_folder_stays_behind(desk, target, capsys):
    (desk.folder.parent / "far.svg").write_text("SECRET")
    desk.notebook.cells[3].source = f"![]({target})"
    desk.edition()
    assert f"the picture {target}" in capsys.readouterr().err


def test_the_tag_of_a_solution_may_have_capitals(desk):
    desk.notebook.cells.insert(5, new_code_cell("SECRET", metadata={"tags": ["Solution"]}))
    desk.refuses("cell 6")


@pytest.mark.lengthy
def test_a_damaged_chapter_or_cell_hides_no_name_of_the_others(desk):
    desk.notebook.cells += map(new_code_cell, ["crm status now", "greeting_50 = 1"])
    desk.save()
    (desk.folder / "51-damaged.ipynb").write_text("{")
    assert {"lab", "greeting_50"} <= cell_errors._collect_course_names.__wrapped__()


def test_a_diagnosis_with_the_name_of_ours_belongs_to_its_own_chapter(desk, monkeypatch):
    desk.cell.metadata.halab.exercise = "forgotten"
    desk.save()
    exercises.this_kernel.chapter = "50-motd"
    monkeypatch.setattr(trouble.answers.recording, "check", "")
    monkeypatch.setattr(trouble, "undo_experiments", lambda lab: None)
    node = MagicMock(state="running")
    lab = Some(nodes=[node])
    trouble.Trouble("forgotten", lambda lab: {}, MagicMock(), MagicMock()).start(lab)
    node.run.return_value.stdout = node.put.call_args.args[1]
    for check, planted in (("50-motd/warning", True), ("03-pacemaker/unhindered", False)):
        trouble.answers.recording.check = check
        assert trouble.is_diagnosis_running(lab) is planted


@pytest.mark.lengthy
def test_nbgrader_releases_the_chapter(desk):
    desk.notebook.cells[3].source = f"![](a.svg) Write `{BEGIN}`.\n{SOLVED}"
    desk.cell.source += "\n# begin hidden tests\nSECRET\n# end hidden tests"
    (desk.folder / "a.svg").write_text("<svg/>")
    desk.save()
    student_edition.write_course(desk.out, ["50-motd"])
    argv = [sys.executable, "-m", "nbgrader", "generate_assignment", "50-motd"]
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"  # it calls alembic by name
    subprocess.run(argv, cwd=desk.out, env=os.environ | {"PATH": path}, check=True)
    desk.out /= "release/50-motd"
    assert "SECRET" not in desk.text()
    assert (desk.out / "a.svg").exists()
    steps = (desk.out / "README.md").read_text().split("```")[1].removeprefix("sh")
    home = desk.folder.parent
    subprocess.run(["sh", "-ec", 2 * steps.replace("FOLDER", str(desk.out))], cwd=home, check=True)
    course = Path(tomllib.loads((home / "halab.toml").read_text())["course"])
    assert {path.name for path in TOY.glob("*.*")} < {path.name for path in course.iterdir()}
    last = nbformat.read(desk.out / "50-motd.ipynb", as_version=4).cells[-1]
    assert last.metadata.nbgrader.points == 3


@pytest.mark.parametrize(
    "text",
    [
        "### BEGIN INIT INFO\n# Provides: shown\n### END INIT INFO",
        "# BEGIN ANSIBLE MANAGED BLOCK\nshown\n# END ANSIBLE MANAGED BLOCK",
        "cat <<-'EOF' >a\n### BEGIN HOSTS\nshown\n### END HOSTS\n\tEOF",
        f"{BEGIN}\n### BEGIN HOSTS\nSECRET\n### END HOSTS\n{END}\nshown",
    ],
)
def test_the_markers_of_other_programs_are_accepted(desk, text):
    desk.notebook.cells.insert(5, new_code_cell(text))
    desk.edition()


def test_jupyterlabs_duplicate_of_a_chapter_is_no_chapter(desk):
    before = chapters.names()
    duplicate = shutil.copy(desk.path, desk.folder / "50-motd-Copy1.ipynb")
    assert chapters.names() == before
    desk.path.unlink()
    assert duplicate.stem in chapters.names()


def test_a_students_file_with_the_name_of_a_picture_is_kept_once(desk):
    desk.notebook.cells[3].source = "![](plan.svg)"
    (desk.folder / "plan.svg").write_text("<svg/>")
    desk.edition()
    (desk.out / "plan.svg").write_text("MY DRAWING")
    desk.open_lab()
    desk.open_lab()
    assert sorted(path.read_text() for path in desk.out.glob("*.svg")) == ["<svg/>", "MY DRAWING"]


def hand_in(desk):
    data = (desk.out / desk.path.name).read_bytes()
    return HandIn("ada", [HandInFile(Path(desk.path.name), lambda: data)])


def test_a_damaged_chapter_changes_no_graded_code(desk):
    desk.edition()
    data = (desk.out / desk.path.name).read_bytes()
    before = copies.make_copy(data).code_texts
    desk.path.write_text("{")
    forget_chapters()
    assert copies.make_copy(data).code_texts == before
    assert "50-motd" in choosing.choose(hand_in(desk), ["50-motd"]).chosen


def test_a_teachers_change_to_given_cells_changes_no_graded_code(desk):
    desk.notebook.cells.insert(1, nbformat.v4.new_code_cell("older = 1", id="50-given"))
    desk.edition()
    data = (desk.out / desk.path.name).read_bytes()
    before = copies.make_copy(data).code_texts
    desk.notebook.cells[1].source = "newer = 1"
    desk.notebook.cells.insert(2, nbformat.v4.new_code_cell("print(newer)", id="50-added"))
    desk.save()
    forget_chapters()
    for text in (data, data.replace(b'"stamp"', b'"lost"')):
        copy = copies.make_copy(text)
        assert (copy.code_texts, copy.withheld) == (before, "") and "older = 1" in before


def test_a_copy_of_a_teachers_rearranged_chapter_runs_in_its_own_order(desk):
    cells, new = desk.notebook.cells, nbformat.v4.new_code_cell
    cells[1:1] = [new("port = 80", id="50-one"), new("print(port)", id="50-two")]
    desk.edition()
    data = (desk.out / desk.path.name).read_bytes()
    before = copies.make_copy(data).code_texts
    cells[1:3] = [new("print(80)", id="50-two"), new("port = 80", id="50-one")]
    desk.save()
    forget_chapters()
    for text in (data, data.replace(b'"stamp"', b'"lost"')):
        assert copies.make_copy(text).code_texts == before


def test_an_exercise_with_an_invalid_name_stops_no_hand_in(desk):
    desk.cell.metadata.halab.exercise = "a.b"
    desk.save()
    desk.open_lab()
    copy = desk.out / desk.path.name
    copy.write_text(copy.read_text().replace(chapters.MISSING, "mine()"))
    assert choosing.choose(hand_in(desk), ["50-motd"]).chosen["50-motd"].summary.answered == 1


def test_a_new_cell_in_a_chapter_without_ids_changes_no_graded_code(desk):
    desk.notebook.nbformat_minor = 4
    for cell in desk.notebook.cells:
        del cell["id"]
    desk.edition()
    data = (desk.out / desk.path.name).read_bytes()
    before = copies.make_copy(data).code_texts
    desk.notebook.cells.insert(1, {"cell_type": "markdown", "metadata": {}, "source": "New."})
    desk.save()
    forget_chapters()
    assert copies.make_copy(data).code_texts == before


@pytest.mark.parametrize(
    "fill", ["A.update(a='SECRET')", "A |= {'a': 'SECRET'}", "if True:\n  A['a'] = 'SECRET'"]
)
def test_solutions_that_a_module_collects_in_steps_stay_behind(desk, fill):
    code = f"import sys\nsys.path.append('kept')\nA = {{}}\n{fill}\ndef solutions(s): return sys, A"
    (desk.folder / "chapter_50.py").write_text(code)
    desk.edition()
    assert "kept" in (desk.out / ".course/chapter_50.py").read_text()


@pytest.mark.parametrize(
    "block", ["try:\n  {}\nexcept OSError: pass", "with open(__file__):\n  {}"]
)
def test_solutions_in_a_block_stay_behind(desk, block):
    (desk.folder / "chapter_50.py").write_text(block.format("def solutions(s): return 'SECRET'"))
    desk.edition()
    assert "SECRET" not in (desk.out / ".course/chapter_50.py").read_text()


@pytest.mark.parametrize(
    "begin, end",
    [
        ("# BEGIN LÖSUNG", "# END LÖSUNG"),
        ("# Beginn Musterlösung", "# Ende Musterlösung"),
        ("#begin réponse 2", "#end réponse 2"),
        ("<!-- DÉBUT SOLUTION -->", "<!-- FIN SOLUTION -->"),
    ],
)
def test_a_translated_marker_with_a_single_sign_is_a_slip(begin, end):
    slips, shown = read_with(new_code_cell(f"{begin}\nSECRET\n{end}"))
    assert "looks like a marker" in slips[5] and "SECRET" not in shown
