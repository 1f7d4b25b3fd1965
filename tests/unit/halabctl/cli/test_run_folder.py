"""However a run ends, its folder shows no result of an earlier run."""

import sys
from xml.etree import ElementTree

import pytest

from halab.core.errors import LabError
from halab.grading.report import Report
from halabctl.cli import run_command, run_folder
from halabctl.run import folders, page
from tests.run_folder import NAMES, fill
from tests.unit.halabctl.cli.invoke import halab


@pytest.fixture
def earlier(tmp_path):
    folder = folders.create(run_folder.RUNS)
    fill(folder)
    page.write(folder, NAMES[:1], str)
    folders.point_latest(folder, run_folder.RUNS)
    (tmp_path / "report.md").write_text("all passed")
    return folder


def assert_red(folder, why):
    assert why in (folder / "index.html").read_text()
    assert why in ElementTree.parse(folder / "junit.xml").find(".//error").text
    assert not Report.load(folder / "report.json").chapters


@pytest.mark.parametrize("named", [False, True])
@pytest.mark.parametrize(
    ("end", "why"),
    [
        (LabError("no image"), "no image"),
        (OSError("disk full"), "disk full"),
        (KeyboardInterrupt(), "interrupted"),
        (None, "exit status 3"),
    ],
)
def test_a_run_that_ends_early_leaves_its_error(earlier, tmp_path, monkeypatch, named, end, why):
    folder = earlier if named else run_folder.RUNS / "latest"

    def outside(lab, request, names):
        assert run_folder.UNFINISHED in (folder / "index.html").read_text()  # as after a kill
        assert not (folder / "report.json").exists()
        if end:
            raise end
        return 3

    monkeypatch.setattr(run_command, "_run_from_machine", outside)
    assert halab("run", "--markdown", "report.md", *["--results", str(earlier)] * named).exit_code
    assert_red(folder, why)
    assert not (tmp_path / "report.md").exists()
    assert named or Report.load(earlier / "report.json").chapters


@pytest.mark.parametrize(
    ("argv", "nodes", "why"),
    [
        (["--to", "88"], "3", "88"),
        (["--notebooks", "gone"], "3", "gone"),
        ([], "many", "nodes"),
        (["--too", "05"], "3", "--too"),
        (["--labs", "0"], "3", "--labs"),
        (["--to"], "3", "--to"),
        (["05"], "3", "extra argument"),
    ],
)
def test_so_does_a_wrong_request(earlier, monkeypatch, argv, nodes, why):
    monkeypatch.setenv("HALAB_NODES", nodes)
    assert halab("run", *argv).exit_code == 2
    assert_red(run_folder.RUNS / "latest", why)


def test_a_mistyped_option_also_clears_the_named_results(earlier, tmp_path):
    refused = halab("run", "--too", "05", "--results", str(earlier), "--markdown", "report.md")
    assert refused.exit_code == 2
    assert 'did you mean "--to"' in refused.output
    assert_red(earlier, "--too")
    assert not (tmp_path / "report.md").exists()


def test_a_missing_file_of_settings_leaves_its_error(earlier, monkeypatch):
    monkeypatch.setenv("HALAB_CONFIG", "gone.toml")
    assert halab("run").exit_code == 2
    assert_red(run_folder.RUNS / "latest", "gone.toml")


def test_the_repeated_command_keeps_the_folder_and_its_error_wins(monkeypatch):
    def in_the_lab_host(lab, request, names):
        raise LabError("no nodes")

    def outside(lab, request, names):
        monkeypatch.setattr(run_command, "_run_from_machine", in_the_lab_host)
        return halab("run", *sys.argv[-2:]).exit_code

    monkeypatch.setattr(run_command, "_run_from_machine", outside)
    assert halab("run").exit_code == 3
    (folder,) = run_folder.RUNS.glob("2*")
    assert_red(folder, "no nodes")


def test_a_check_that_fails_early_leaves_no_earlier_report(tmp_path):
    (tmp_path / "report.json").write_text("all passed")
    assert halab("check", "88", "--json", "report.json").exit_code == 2
    assert not (tmp_path / "report.json").exists()
