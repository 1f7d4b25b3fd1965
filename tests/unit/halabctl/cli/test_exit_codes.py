"""Scripts rely on the exit codes."""

import pytest

from halab.core import errors
from halabctl.cli import machine_commands
from tests.unit.halabctl.cli.invoke import halab

EXIT_CODES = {
    1: "StudentError CommandFailed",
    2: "UsageError WrongSetting",
    3: "HalabError LabError MachineLacks ImageError DiskFull HostDown Unreachable HostKeyRefused "
    "DeadlinePassed",
}


def exit_code(monkeypatch, error):
    def fail():
        raise error

    monkeypatch.setattr(machine_commands, "load", fail)
    return halab("doctor").exit_code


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
