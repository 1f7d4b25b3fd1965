"""Scripts rely on the commands, options and exit codes of a release. We may add, but not remove.

`commands-VERSION.txt` is what `forms` gives for the command `halab` of that version.
"""

from pathlib import Path

import click
import pytest

from halab.core import errors
from halabctl.cli import machine_commands
from halabctl.cli.main import main
from tests.unit.halabctl.cli.invoke import halab

HERE = Path(__file__).parent
#: Command -> the parameters that it has always required.
REQUIRED = {
    "console": ["NODE"],
    "exec": ["COMMAND"],
    "grade": ["--out"],
    "reset": ["CHAPTER"],
    "ssh": ["NODE"],
    "student": ["FOLDER"],
}
EXIT_CODES = {
    1: "StudentError CommandFailed",
    2: "UsageError",
    3: "HalabError LabError MachineLacks ImageError DiskFull HostDown Unreachable HostKeyRefused "
    "DeadlinePassed",
}


def forms(command, name):
    """A line for the command, for each argument and option, and for each command below it."""
    yield name
    arguments = 0
    for parameter in command.params:
        if isinstance(parameter, click.Argument):
            arguments += 1
            yield f"{name} argument-{arguments}{'...' if parameter.nargs == -1 else ''}"
        else:
            value = "" if parameter.is_flag else " VALUE"
            for option in parameter.opts + parameter.secondary_opts:
                yield f"{name} {option}{value}{'...' if parameter.multiple else ''}"
    for word, below in sorted(getattr(command, "commands", {}).items()):
        yield from forms(below, f"{name} {word}")


def released(version):
    return (HERE / f"commands-{version}.txt").read_text().splitlines()


def exit_code(monkeypatch, error):
    def fail():
        raise error

    monkeypatch.setattr(machine_commands, "load", fail)
    return halab("doctor").exit_code


@pytest.mark.parametrize("version", ["0.1", "0.2"])
def test_every_released_command_argument_and_option_exists(version):
    assert set(released(version)) - set(forms(main, "halab")) == set()


def test_a_released_command_requires_nothing_new():
    for name, command in main.commands.items():
        if f"halab {name}" in released("0.2"):
            required = [one for one in command.params if one.required]
            assert len(required) <= len(REQUIRED.get(name, [])), name


def test_success_exits_0():
    assert halab("--version").exit_code == 0


@pytest.mark.parametrize("code", EXIT_CODES)
def test_each_error_keeps_its_exit_code(monkeypatch, code):
    for name in EXIT_CODES[code].split():
        assert exit_code(monkeypatch, getattr(errors, name)("x")) == code, name


@pytest.mark.parametrize("argv", [["no-such-command"], ["status", "--no-such-option"], ["ssh"]])
def test_wrong_use_exits_2(argv):
    assert halab(*argv).exit_code == 2


def test_an_interrupt_exits_130(monkeypatch):
    assert exit_code(monkeypatch, KeyboardInterrupt()) == 130
