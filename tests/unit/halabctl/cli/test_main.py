import re
import signal
import subprocess
import sys
from pathlib import Path

import click
import pytest

from halab.core.errors import HalabError, LabError, MachineLacks, StudentError, UsageError
from halabctl.cli import lab_host_entry, machine_commands, main
from halabctl.root_side import ending
from tests.lengthy import lengthy_except
from tests.source import MODULES
from tests.unit.halabctl.cli.invoke import halab, started

COMMANDS = sorted(main.main.commands)


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_has_help_with_an_example(command: str) -> None:
    found = halab(command, "--help")
    assert found.exit_code == 0
    assert f"halab {command}" in " ".join(found.output.split("Example", 1)[1].split())


@pytest.mark.parametrize("command", COMMANDS)
def test_every_option_is_explained(command: str) -> None:
    options = [p for p in main.main.commands[command].params if isinstance(p, click.Option)]
    assert [p.name for p in options if not p.help] == []


@pytest.mark.parametrize(
    "argv", [["ssh"], ["exec"], ["doctor", "x"], ["lab", "--port", "0"], ["check", "--csv"]]
)
def test_wrong_use_exits_2_and_says_so(argv: list[str]) -> None:
    found = halab(*argv)
    assert found.exit_code == 2
    assert "Error:" in found.output


@pytest.mark.parametrize(
    ("name", "value"), [("HALAB_NODES", "200"), ("HALAB_ENGINE", "docker"), ("HALAB_COLOUR", "red")]
)
@pytest.mark.parametrize("command", ["doctor", "up", "status", "run", "down", "check"])
def test_wrong_settings_exit_2_before_anything_is_done(
    monkeypatch: pytest.MonkeyPatch, command: str, name: str, value: str
) -> None:
    monkeypatch.setenv(name, value)
    monkeypatch.setattr(lab_host_entry, "start", lambda *_: pytest.fail("started"))
    monkeypatch.setattr(ending, "remove", lambda *_: pytest.fail("removed"))
    assert halab(command).exit_code == 2


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (StudentError("x"), 1),
        (UsageError("x"), 2),
        (LabError("x"), 3),
        (MachineLacks("x"), 3),
        (HalabError("x"), 3),
    ],
)
def test_every_error_is_one_message_and_its_exit_code(
    monkeypatch: pytest.MonkeyPatch, error: HalabError, code: int
) -> None:
    def fail() -> None:
        raise error

    monkeypatch.setattr(machine_commands, "load", fail)
    found = halab("doctor")
    assert (found.exit_code, found.output) == (code, "halab: x\n")


def test_an_interrupted_command_exits_130_and_names_the_next_step(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def interrupt() -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(machine_commands, "load", interrupt)
    found = halab("doctor")
    assert found.exit_code == 130
    assert "halab status" in found.output


def test_an_interrupt_while_the_command_loads_its_modules_prints_no_traceback() -> None:
    """Python itself prints one if the signal arrives before it has loaded any module of halab."""
    command = [sys.executable, "-X", "importtime", "-m", "halab", "doctor", "--settings"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as it:
        assert it.stderr
        next(line for line in it.stderr if "halab.core" in line)
        it.send_signal(signal.SIGINT)
        left = it.stderr.read()
    assert it.returncode == -signal.SIGINT
    assert "Traceback" not in left


@pytest.mark.lengthy
def test_an_interrupt_after_the_command_prints_no_traceback() -> None:
    text = """
import atexit, os, signal, sys
atexit.register(os.kill, os.getpid(), signal.SIGINT)
sys.argv = ["halab", "--help"]
from halabctl.cli.main import main
main()
"""
    done = subprocess.run([sys.executable, "-c", text], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (-signal.SIGINT, "")


@pytest.mark.lengthy
def test_an_interrupt_in_code_from_a_string_exits_130_too(tmp_path: Path) -> None:
    """Python would end itself by SIGINT (`main._forget_interrupts`)."""
    (tmp_path / "interrupted.py").write_text(
        """
import click
from halabctl.cli.main import main

@main.command()
def interrupted():
    exec("import os, signal; os.kill(os.getpid(), signal.SIGINT)")

main()
"""
    )
    (tmp_path / "halab.toml").touch()
    command = [sys.executable, "-m", "interrupted", "interrupted"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 130
    assert "halab: interrupted" in done.stderr


@pytest.mark.lengthy
def test_a_locale_without_our_characters_does_no_harm(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}.items():
        monkeypatch.setenv(name, value)
    done = started("doctor", "--settings")
    assert (done.returncode, done.stderr) == (0, "")
    assert "│" in done.stdout


@pytest.mark.parametrize(
    "command",
    lengthy_except(
        [["-m", "halab"], ["-P", "-m", "halab"], [str(Path(sys.executable).parent / "halab")]],
        ["-m", "halab"],
    ),
)
def test_nothing_is_imported_from_the_working_directory(command: list[str], tmp_path: Path) -> None:
    for name in ("psutil", "click", "json", "pwd"):
        (tmp_path / f"{name}.py").write_text(
            f"open({str(tmp_path / 'executed')!r}, 'w')\nraise SystemExit(66)\n"
        )
    done = subprocess.run(
        [sys.executable, *command, "doctor", "--help"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert not (tmp_path / "executed").exists()


def test_every_python_process_starts_without_the_working_directory() -> None:
    started = re.compile(r'sys\.executable,\s*"-m"')
    found = {path.name for path in MODULES if started.search(path.read_text())}
    # These start a notebook's own kernel in the lab, which imports from its folder as usual.
    assert found == {"launcher.py", "lab_kernel.py"}


# -- names that do not exist ---------------------------------------------------------------------


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (
            ["upp"],
            'unknown command "upp"; did you mean "up"?\n  fix: run `halab --help` for the list',
        ),
        (["frobnicate"], 'unknown command "frobnicate"\n  fix: run `halab --help` for the list'),
        (
            ["up", "--emty"],
            'unknown option "--emty"; did you mean "--empty"?\n'
            "  fix: run `halab up --help` for the list",
        ),
        (
            ["lab", "--no-browse"],
            'unknown option "--no-browse"; did you mean "--no-browser"?\n'
            "  fix: run `halab lab --help` for the list",
        ),
        (
            ["--jsn", "status"],
            'unknown option "--jsn"\n  fix: run `halab --help` for the list',
        ),
    ],
)
def test_an_unknown_name_is_called_unknown_with_a_similar_one(
    argv: list[str], message: str
) -> None:
    result = halab(*argv)
    assert (result.exit_code, result.output) == (2, f"halab: {message}\n")


def test_a_bug_is_the_labs_failure_and_shows_a_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_commands, "load", lambda: 1 / 0)
    result = halab("doctor")
    assert result.exit_code == 3
    assert "ZeroDivisionError" in result.output


@pytest.mark.parametrize("path", ["hallab.toml", "."])
def test_a_mistyped_settings_file_is_refused(monkeypatch, path):
    monkeypatch.setenv("HALAB_CONFIG", path)
    done = halab("doctor", "--settings")
    assert done.exit_code == 2 and f"HALAB_CONFIG names {path}," in done.output
