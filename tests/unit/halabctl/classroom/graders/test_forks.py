"""A module that runs in a fork behaves as a program of its own."""

import os
import signal
import time

import pytest

from halab.core.errors import HostDown
from halabctl.classroom.graders import forks


def run(tmp_path, module, *argv, steps=()):
    with (tmp_path / "log").open("w") as log:
        process = forks.start(module, argv, {"ONLY": "this"}, log, log, steps)
        process.join(20)
    return process.exitcode, (tmp_path / "log").read_text()


def test_it_gets_its_arguments_and_only_its_environment(tmp_path, monkeypatch):
    program = "import os, sys; os.write(1, repr([sys.argv[1:], dict(os.environ)]).encode())"
    (tmp_path / "program.py").write_text(f"{program}\nsys.exit(7)")
    monkeypatch.syspath_prepend(tmp_path)
    assert run(tmp_path, "program", "a b") == (7, "[['a b'], {'ONLY': 'this'}]")
    assert "ONLY" not in os.environ


@pytest.mark.parametrize("error", [HostDown("the lab has ended"), OSError("no such namespace")])
def test_a_failure_before_the_program_is_never_the_students(tmp_path, error):
    def fail():
        raise error

    assert run(tmp_path, "halab", steps=[fail])[0] == 3


def test_a_fork_that_ignores_the_signal_is_killed(tmp_path, monkeypatch):
    def hang():
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        os.write(ready, b".")
        time.sleep(60)

    monkeypatch.setattr(forks, "END_SECONDS", 0.05)
    waiting, ready = os.pipe()
    with (tmp_path / "log").open("w") as log:
        process = forks.start("halab", (), {}, log, log, [hang])
    os.read(waiting, 1)
    forks.end(process)
    assert process.exitcode == -signal.SIGKILL
