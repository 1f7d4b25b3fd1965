"""What a run leaves for people and for CI. `tests/browser/test_run_page.py` looks at the page."""

from types import SimpleNamespace
from xml.etree import ElementTree

import nbformat
import pytest
from lxml import html

from halab.core.errors import LabError
from halab.grading.report import Report
from halab.host import saved_clusters
from halabctl.cli import run_command
from halabctl.run import page
from tests.run_folder import NAMES, fill, watched


@pytest.fixture
def run(tmp_path):
    folder = tmp_path / "run"
    folder.mkdir()
    fill(folder)
    report = Report.load(folder / "report.json")
    return SimpleNamespace(
        folder=folder, names=NAMES, report=report, sections={}, execute=lambda line: 1
    )


@pytest.fixture
def finish(run, settings):
    host = SimpleNamespace(paths=settings.paths, inside=True)
    return lambda: run_command._execute_and_report(run, host, as_json=False)


def test_a_run_ends_with_its_total_and_its_page(run, finish, capsys):
    assert finish() == 1
    assert "".join(capsys.readouterr()).splitlines()[-2:] == [
        "total: 4 of 7 points, in 2 of 3 chapters",
        f"results: {run.folder}/index.html",
    ]
    assert sorted(path.stem for path in run.folder.glob("0*.html")) == NAMES[:2]
    suites = ElementTree.parse(run.folder / "junit.xml").findall("testsuite")
    counts = [[int(one.get(key)) for key in ("failures", "errors", "skipped")] for one in suites]
    assert counts == [[0, 0, 0], [1, 1, 0], [0, 0, 1]]


def test_a_lab_that_fails_between_chapters_leaves_a_page(run, finish):
    def fail(line):
        raise LabError("no reset")

    run.execute = fail
    with pytest.raises(LabError):
        finish()
    assert "did not pass" in (run.folder / "index.html").read_text()


def test_a_fault_of_the_page_changes_no_exit_status(run, finish, capsys):
    run.execute = lambda line: 0
    (run.folder / "index.html").mkdir()
    assert finish() == 0
    assert "could not write" in "".join(capsys.readouterr())


def test_grading_a_hand_in_converts_nothing(run, finish, settings):
    mark = saved_clusters.grading_lab_mark(settings.paths)
    mark.parent.mkdir(parents=True, exist_ok=True)
    mark.touch()
    assert finish() == 1 and not list(run.folder.glob("*.html"))


def test_nothing_is_read_or_written_through_a_link(run, tmp_path):
    private = tmp_path / "private"
    text = nbformat.writes(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell("s3cret")]))
    private.write_text(text)
    for name in ("index.html", "junit.xml", "05-apache.html", "06-drills.error", "06-drills.ipynb"):
        (run.folder / name).unlink(missing_ok=True)
        (run.folder / name).symlink_to(private)
    page.write(run.folder, NAMES, print)
    assert private.read_text() == text
    assert ["s3cret" in path.read_text() for path in run.folder.glob("*ml")] == [False] * 3


def test_the_report_in_a_notebook_gives_no_points(run):
    run.report.chapters[1].checks[1].points = 3
    path = run.folder / "05-apache.ipynb"
    notebook = nbformat.read(path, 4)
    notebook.cells[0].outputs[0].metadata.halab = {"report": run.report.model_dump(), "watch": 1}
    nbformat.write(notebook, path)
    page.write(run.folder, NAMES, print)
    assert "Total: 4 of 7 points" in (run.folder / "index.html").read_text()


@pytest.mark.parametrize("names", [NAMES[:1], NAMES[::2]])
def test_a_run_that_fails_outside_its_chapters_is_red_for_ci(run, finish, names):
    run.names, run.execute = names, lambda line: 3
    assert finish() == 3
    suites = ElementTree.parse(run.folder / "junit.xml").findall("testsuite")
    assert suites[-1].get("errors") == "1"
    assert "did not pass" in (run.folder / "index.html").read_text()


@pytest.mark.parametrize(("kind", "is_repeated"), [("FellShort", False), ("KeyError", True)])
def test_an_exercises_check_does_not_repeat_the_verdicts(run, kind, is_repeated):
    cell = nbformat.v4.new_code_cell(metadata={"papermill": {"exception": True}})
    cell.outputs = [nbformat.v4.new_output("error", ename=kind, evalue="", traceback=[])]
    nbformat.write(nbformat.v4.new_notebook(cells=[cell]), run.folder / f"{NAMES[1]}.ipynb")
    (run.folder / f"{NAMES[1]}.error").write_text("the first line\nthe details\n")
    page.write(run.folder, NAMES, print)
    text = (run.folder / "index.html").read_text()
    assert "the first line" in text
    assert ("the details" in text) == is_repeated


@pytest.mark.parametrize(
    "differs, words",
    [
        ({}, "a → b 0.2 s"),
        ({"split_brain": True}, "split brain 0.2 s"),
        ({"after": "a"}, "stayed on a 0.2 s"),
        ({"after": None}, "did not come back at least 0.2 s"),
    ],
)
def test_the_page_has_every_measured_outage(run, differs, words):
    path = run.folder / "05-apache.ipynb"
    seen = {"label": "my cut", "before": "a", "after": "b", "outage": 0.2} | differs
    output = nbformat.v4.new_output(
        "display_data", {"text/plain": ""}, metadata={"halab": {"watch": seen}}
    )
    cell = nbformat.v4.new_code_cell(outputs=[output])
    nbformat.write(nbformat.v4.new_notebook(cells=[cell]), path)
    page.write(run.folder, NAMES, print)
    text = html.fromstring((run.folder / "index.html").read_text()).text_content()
    assert f"my cut {words}" in " ".join(text.split())


@pytest.mark.parametrize(
    "servers, words",
    [
        ([None, None, None, "b"], "came back on b at least 2.5 s"),
        (["a", None, None, None, "a", None], "did not come back at least 1.0 s"),
    ],
)
def test_the_page_has_the_seconds_that_the_cell_has_printed(run, servers, words):
    output = watched("my cut", *servers)
    cell = nbformat.v4.new_code_cell(outputs=[output])
    nbformat.write(nbformat.v4.new_notebook(cells=[cell]), run.folder / "05-apache.ipynb")
    page.write(run.folder, NAMES, print)
    text = html.fromstring((run.folder / "index.html").read_text()).text_content()
    assert f"my cut {words}" in " ".join(text.split())
    assert f" {words.split()[-2]} s" in output.data["text/plain"]
