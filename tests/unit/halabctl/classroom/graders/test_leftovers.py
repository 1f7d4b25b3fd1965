"""Labs of graders that were killed."""

import subprocess
import sys
from pathlib import Path

import pytest

from halabctl.classroom.graders import leftovers
from halabctl.run import other_labs


def test_only_labs_without_a_grader_are_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    gone = subprocess.Popen([sys.executable, "-c", ""])
    gone.wait()
    ended = tmp_path / "ended"
    script = f"import os; open({str(ended)!r}, 'a').write(os.environ['HALAB_NAME'] + '\\n')"
    monkeypatch.setattr(
        other_labs, "build_python_command", lambda *argv: [sys.executable, "-c", script]
    )
    with subprocess.Popen(["sh", "-c", "read halab"], stdin=subprocess.PIPE) as grader:
        mine = f"{gone.pid}"  # a teacher's lab, named after a year
        for name in (f"aaaaaa-{gone.pid}", f"bbbbbb-{grader.pid}", mine, "without"):
            (tmp_path / "state" / f"grade-{name}").mkdir(parents=True)
        assert leftovers.remove() == [f"grade-aaaaaa-{gone.pid}"]
        grader.communicate()
    assert ended.read_text().split() == [f"grade-aaaaaa-{gone.pid}"]


def test_only_the_folders_of_graders_that_ended_are_removed(tmp_path: Path) -> None:
    gone = subprocess.Popen([sys.executable, "-c", ""])
    gone.wait()
    with subprocess.Popen(["sh", "-c", "read halab"], stdin=subprocess.PIPE) as grader:
        names = [f"halab-grade-{pid}-x" for pid in (gone.pid, grader.pid)]
        for name in (*names, "halab-grade-notes", "other"):
            (tmp_path / name).mkdir()
        (tmp_path / names[0] / "log").touch()
        leftovers.remove()
        grader.communicate()
    assert sorted(path.name for path in tmp_path.iterdir()) == sorted(
        [names[1], "halab-grade-notes", "other"]
    )
