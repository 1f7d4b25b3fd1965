"""Outside the student's side, halab follows no link that a notebook could have made."""

import os

import pytest
from click.testing import CliRunner

from halab.core.errors import UsageError
from halab.core.process import Process
from halab.core.records import write_record
from halabctl.cli import course_commands
from halabctl.root_side import lent_folders


@pytest.fixture
def work(tmp_path, settings, monkeypatch):
    """A lent folder, in which the link `out` leads to the user's `home`."""
    for name in ("work/run", "home"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "work/out").symlink_to(tmp_path / "home")
    (tmp_path / "work/latest").symlink_to("run")
    (tmp_path / "own-link").symlink_to("work")
    settings.paths.records.mkdir(parents=True)
    write_record(settings.paths.process_record, Process.from_pid(os.getpid()))
    lent_folders.record_lent(settings.paths, [tmp_path / "work"])
    monkeypatch.setattr(lent_folders, "load", lambda: settings)
    return tmp_path / "work"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("own-link/latest/x", "work/run/x"), ("work/../home/x", "home/x"), ("work/run/..", "work")],
)
def test_the_users_own_links_and_those_that_stay_inside_are_resolved(work, typed, meant):
    assert lent_folders.resolve(work.parent / typed) == work.parent / meant


@pytest.mark.parametrize("typed", ["work/out/x", "own-link/out/x", "home/../work/out/a/b"])
def test_a_link_out_of_a_lent_folder_is_refused(work, typed):
    with pytest.raises(UsageError, match="is a link out of"):
        lent_folders.resolve(work.parent / typed)


@pytest.mark.parametrize("name", ["out", "out/new"])
def test_a_link_that_comes_later_is_not_followed(work, name):
    with pytest.raises(NotADirectoryError), lent_folders.open_folder(work / name, make=True):
        pass
    assert not list((work.parent / "home").iterdir())


def test_a_pinned_folder_stays_the_same_when_a_link_takes_its_name(work):
    with lent_folders.pin_folder(work / "run") as folder:
        (work / "run").rename(work / "moved")
        (work / "out").rename(work / "run")
        (folder / "report").touch()
    assert (work / "moved/report").exists() and not list((work.parent / "home").iterdir())


def test_a_stopped_lab_has_no_folders(work, settings):
    assert lent_folders.list_lent() == [work]
    settings.paths.process_record.unlink()
    assert lent_folders.list_lent() == []


def test_a_report_replaces_a_link_to_a_device(work):
    (work / "report.json").symlink_to("/dev/null")
    course_commands._write_report(work / "report.json", "verdicts")
    assert (work / "report.json").read_text() == "verdicts"


@pytest.mark.parametrize("folder", ["work", "own-link/run"])
def test_root_runs_no_checks_that_a_notebook_could_change(work, folder):
    done = CliRunner().invoke(course_commands.check, ["--checks", str(work.parent / folder)])
    assert "root would run its code" in str(done.exception)
