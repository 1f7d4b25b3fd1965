"""What papermill, nbval and an editor get from a chapter. The verdicts are invented."""

import os
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from nbformat.v4 import new_code_cell, new_notebook, new_output

from halab.core.errors import UsageError
from halab.course import batch_runs, checking, exercises, questions
from halab.grading.report import Report
from halabctl.jupyter.kernel import papermill_arguments
from halabctl.run import batch_reports
from tests.run_folder import MARKUP, fill
from tools.record_outputs import clean


@pytest.fixture
def outputs(tmp_path, monkeypatch):
    """What the checks of a failing chapter 06 display."""
    shown = []

    def display(table, metadata):
        shown.append(new_output("display_data", {"text/plain": str(table)}, metadata=metadata))

    fill(tmp_path)
    report = Report.load(tmp_path / "report.json")
    monkeypatch.setattr(checking.client, "grade", lambda *_, only: report)
    monkeypatch.setattr(checking, "display", display)
    for module in (checking, batch_reports):
        monkeypatch.setattr(module, "RUNS", tmp_path / "runs")
    return shown


@pytest.mark.parametrize("person", [True, False])
def test_only_in_a_log_does_the_error_repeat_the_table(outputs, monkeypatch, person):
    monkeypatch.setattr(questions, "is_interactive", lambda: person)
    with pytest.raises(checking.FellShort) as caught:
        checking.check("06-drills")
    (text,) = caught.value._render_traceback_()
    assert ("table above" in text) == person
    assert (f"2 of 5 points\n  ✘ It moves (b)\n    {MARKUP}\n" in text) != person


@pytest.mark.parametrize("client", ["papermill", "nbgrader", "person"])
def test_lost_points_fail_a_batch_run_after_the_score(outputs, monkeypatch, client):
    monkeypatch.setattr(checking, "get_ipython", lambda: SimpleNamespace(starting_dir="."))
    monkeypatch.setattr(questions, "is_interactive", lambda: client == "person")
    if client == "nbgrader":
        monkeypatch.setenv("NBGRADER_EXECUTION", "autograde")
    if client == "papermill":
        with pytest.raises(checking.FellShort, match="2 of 5 points"):
            checking.points("06-drills")
    else:
        assert repr(checking.points("06-drills")) == "2.0"
    report = Report.model_validate(outputs[0].metadata.halab.report)
    assert report.is_copy and report.chapters[0].points == 2
    notebook = clean(new_notebook(cells=[new_code_cell(outputs=outputs)]))
    assert "report" not in str(notebook)  # a recorded chapter has no score


def test_only_the_reports_of_batch_runs_end_with_their_lab(outputs, monkeypatch):
    for name in ("01", "02"):
        checking.prepare_report_path(name).touch()
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    folder = checking.prepare_report_path("02").parent
    folder.with_name("link").symlink_to(folder)
    batch_reports.remove("link")
    assert (folder / "01.json").exists()
    batch_reports.remove(folder.name)
    assert os.listdir(folder) == ["02.json"]


@pytest.mark.parametrize("absolute", [True, False])
def test_a_file_of_parameters_is_found_where_papermill_began(tmp_path, monkeypatch, absolute):
    folder = tmp_path / "notebooks"
    folder.mkdir()
    (tmp_path / "four.yaml").write_text("nodes: 4")
    (folder / "four.yaml").write_text("nodes: 5")
    monkeypatch.chdir(folder)
    command = ["papermill", "a", "b", "--cwd", str(folder) if absolute else folder.name, "-f"]
    with patch.dict(os.environ, PWD=str(tmp_path) if absolute else "/"):
        papermill_arguments.choose_lab([*command, "four.yaml"], running=True)
        assert os.environ["HALAB_NODES"] == "4"
        with pytest.raises(UsageError, match="full path"):
            papermill_arguments.choose_lab([*command, "other.yaml"], running=True)


def test_a_refusal_under_xdist_names_its_cause(monkeypatch):
    monkeypatch.setenv(batch_runs.RELAYED, batch_runs.PARALLEL)
    monkeypatch.setattr("IPython.get_ipython", lambda: None)
    with pytest.raises(UsageError, match="without -n"):
        batch_runs.refuse(UsageError("another notebook is open", fix="shut its kernel down"))


def test_a_cell_of_vs_code_is_known_by_its_metadata_or_its_text(monkeypatch):
    def running(code, **metadata):
        metadata["cellId"] = "vscode-notebook-cell:/work/06-drills.ipynb#W1sZmlsZQ%3D%3D"
        request = {"content": {"code": code}, "metadata": metadata}
        monkeypatch.setattr(questions, "get_execute_request", lambda: request)
        return questions.get_running_cell_id()

    monkeypatch.setattr(exercises.this_kernel, "chapter", "06-drills")
    cell = next(one for one in questions._read_notebooks()["06-drills"].cells if one.id == "06-27")
    assert running("my answer", **cell.metadata) == running(cell.source) == cell.id
    assert running("halab.predict(mine=1)") == ""
