"""What papermill, nbval and an editor get from a chapter. The verdicts are invented."""

import os
import re
import subprocess
import sys
from unittest.mock import patch

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook, new_output

from halab.core.errors import UsageError
from halab.core.paths import ROOT
from halab.course import _batch, checking, exercises, questions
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
    monkeypatch.setattr(questions, "_interactive", lambda: person)
    with pytest.raises(checking.FellShort) as caught:
        checking.check("06-drills")
    (text,) = caught.value._render_traceback_()
    assert ("table above" in text) == person
    assert (f"2 of 5 points\n  ✘ It moves (b)\n    {MARKUP}\n" in text) != person


def test_the_manuals_script_reads_a_score_which_no_recorded_chapter_has(outputs, tmp_path):
    script = re.search(r"(?s)```python\n(.*?)```", (ROOT / "docs/batch-runs.md").read_text())[1]

    def score(notebook):
        nbformat.write(notebook, tmp_path / "out.ipynb")
        command = [sys.executable, "-c", script, tmp_path / "out.ipynb"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout

    checking.points("06-drills")
    assert Report.model_validate(outputs[0].metadata.halab.report).is_copy
    notebook = new_notebook(cells=[new_code_cell(outputs=outputs)])
    assert score(notebook) == (1, "2 of 5 points\n")
    assert score(clean(notebook)) == (1, "")


def test_only_the_reports_of_batch_runs_end_with_their_lab(outputs, monkeypatch):
    for name in ("01", "02"):
        checking._own_report(name).touch()
    monkeypatch.setattr(questions, "_interactive", lambda: True)
    folder = checking._own_report("02").parent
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
    monkeypatch.setenv(_batch.RELAYED, _batch.PARALLEL)
    monkeypatch.setattr("IPython.get_ipython", lambda: None)
    with pytest.raises(UsageError, match="without -n"):
        _batch.refuse(UsageError("another notebook is open", fix="shut its kernel down"))


def test_a_cell_of_vs_code_is_known_by_its_metadata_or_its_text(monkeypatch):
    def running(code, **metadata):
        metadata["cellId"] = "vscode-notebook-cell:/work/06-drills.ipynb#W1sZmlsZQ%3D%3D"
        request = {"content": {"code": code}, "metadata": metadata}
        monkeypatch.setattr(questions, "_request", lambda: request)
        return questions.running_cell()

    monkeypatch.setattr(exercises._kernel, "chapter", "06-drills")
    cell = next(one for one in questions._notebooks()["06-drills"].cells if one.id == "06-27")
    assert running("my answer", **cell.metadata) == running(cell.source) == cell.id
    assert running("halab.predict(mine=1)") == ""
