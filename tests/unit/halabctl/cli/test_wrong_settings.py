"""A missing course blocks no command that shows or ends a lab, and `doctor` names a setting."""

import pytest

from halabctl.cli import lab_commands, lab_host_entry
from tests.unit.halabctl.cli.invoke import halab


@pytest.fixture
def missing_course(monkeypatch, tmp_path):
    monkeypatch.setenv("HALAB_COURSE", str(tmp_path / "gone"))
    monkeypatch.setenv("HALAB_NAME", "wrong-settings")
    for module in (lab_commands, lab_host_entry):
        monkeypatch.setattr(module, "become_root", lambda: None)


@pytest.mark.parametrize(
    ("command", "code", "says"),
    [("status", 3, "not running"), ("stop", 0, "no nodes to keep"), ("down", 0, "has ended")],
)
def test_a_missing_course_does_not_keep_a_lab_from_ending(missing_course, command, code, says):
    done = halab(command)
    assert done.exit_code == code
    assert says in done.output


@pytest.mark.parametrize("command", ["up", "doctor", "check"])
def test_a_command_that_needs_the_course_names_it(missing_course, command):
    done = halab(command)
    assert done.exit_code == 2
    assert "gone is not the absolute path of a folder" in done.output


@pytest.mark.parametrize(("name", "says"), [("NODES", "nodes"), ("NODS", '"HALAB_NODS"')])
def test_doctor_lists_the_settings_and_names_the_invalid_one(monkeypatch, name, says):
    monkeypatch.setenv(f"HALAB_{name}", "99")
    done = halab("doctor", "--settings")
    assert done.exit_code == 2
    assert "HALAB_ENGINE" in done.stdout
    assert says in done.stderr and "correct or remove it" in done.stderr
    assert "doctor --settings" not in done.stderr
