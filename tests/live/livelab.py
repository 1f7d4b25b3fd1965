"""A lab under test: run halab commands on it from the machine, and Python functions inside it."""

import ctypes
import json
import os
import pickle
import select
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count
from pathlib import Path
from typing import Any

import psutil
import pytest

from halab.core.command import Result
from halab.core.settings import PREFIX, Settings
from halab.course import chapters
from halab.host.lab_host import INSIDE_VARIABLE
from halab.lab.lab import Lab
from halabctl.cli.lab_host_entry import as_owner
from halabctl.root_side import ending
from halabctl.run import chain

REPOSITORY = Path(__file__).parents[2]
NUMBER = count(1)


@dataclass
class Live:
    """A lab under test.

    `env` holds its settings as HALAB_* variables; HALAB_NAME is always there. `folder` is the
    working directory of its commands.
    """

    env: dict[str, str]
    folder: Path = REPOSITORY
    #: A command put before `halab`, such as nsenter(1), which runs it somewhere else.
    through: tuple[str, ...] = ()
    started: list[subprocess.Popen] = field(default_factory=list)

    @property
    def name(self) -> str:
        return self.env["HALAB_NAME"]

    @cached_property
    def settings(self) -> Settings:
        """The lab's settings, as halab reads them from `env`."""
        given: dict[str, Any] = {}
        for key, value in self.env.items():
            if key.startswith(PREFIX):
                name = key.removeprefix(PREFIX).lower()
                given[name] = json.loads(value) if value.startswith("[") else value
        return Settings(**given)

    @cached_property
    def lab(self) -> Lab:
        return Lab(self.settings)

    def start(self, *argv: str, **env: str) -> subprocess.Popen:
        """Start `halab ARGV`, with no HALAB_* variable of the caller. Returns the process."""
        clean = {key: value for key, value in os.environ.items() if not key.startswith(PREFIX)}
        process = subprocess.Popen(
            [*self.through, sys.executable, "-m", "halab", *argv],
            cwd=self.folder,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=clean | {"PYTHONPATH": str(REPOSITORY)} | self.env | env,
        )
        self.started.append(process)
        return process

    def halab(self, *argv: str, timeout: float = 120, **env: str) -> Result:
        """Run `halab ARGV`, for at most `timeout` seconds. A traceback fails the test."""
        return finish(self.start(*argv, **env), timeout)

    def up(self, *argv: str) -> Live:
        """Run `halab up`. Returns this lab."""
        done = self.halab("up", *argv)
        assert done.ok, done.stderr
        return self

    def after(self, chapter: str) -> Live:
        """Bring this new lab to the end of a chapter, given by its number. Returns this lab.

        The first lab that needs a chapter runs it, and puts its disks into halab's cache.
        """
        done = self.halab("reset", chapters.names()[int(chapter)], timeout=900)
        assert done.ok, done.stdout + done.stderr
        return self

    def kill(self) -> None:
        """Kill the lab's first process, as a reboot of the machine does."""
        ending.end(self.lab.host)

    def within(self, work: Callable[[], Any], timeout: float = 120) -> Any:
        """Call `work()` in a process inside the lab host.

        Returns its value or raises its exception. Fails the test after `timeout` seconds.
        """
        return _within(self.lab, work, timeout)

    def answering(self) -> list[str]:
        """Return the names of the nodes that answer SSH now."""
        answers = self.within(lambda: self.lab.each(lambda node: node.answers))
        return [name for name, yes in answers.items() if yes]

    def close(self) -> None:
        """End all commands that still run, and the lab."""
        for process in self.started:
            if process.poll() is None:
                process.kill()
                process.communicate()
        if self.settings.folder.exists():
            done = self.halab("down", "--yes")
            assert done.ok, done.stderr


def finish(process: subprocess.Popen, timeout: float = 120) -> Result:
    """Wait for a command that was started. Returns its result; a traceback fails the test."""
    try:
        out, err = process.communicate(timeout=timeout)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        raise
    assert "Traceback" not in err, f"{out}{err}"
    return Result("machine", str(process.args), process.returncode, out, err)


def _within(lab: Lab, work: Callable[[], Any], timeout: float) -> Any:
    """Fork, enter the lab host's namespaces, call `work()` and read its answer from a pipe."""
    reader, writer = os.pipe()
    child = os.fork()
    if not child:
        try:
            _enter(lab)
            grandchild = os.fork()  # setns(2) of a pid namespace is for children only
            if grandchild:
                os._exit(os.waitstatus_to_exitcode(os.waitpid(grandchild, 0)[1]) & 0xFF)
            os.setsid()
            answer = _attempt(work)
        except BaseException as error:
            answer = (False, AssertionError(f"cannot enter the lab host: {error!r}"))
        os.write(writer, pickle.dumps(answer))
        os._exit(0)
    os.close(writer)
    try:
        with os.fdopen(reader, "rb") as pipe:
            if not select.select([pipe], [], [], timeout)[0]:
                # No AssertionError: callers take that for a missing lab host, and go on.
                raise subprocess.TimeoutExpired("work in the lab host", timeout)
            good, value = pickle.load(pipe)
    finally:
        for process in [*psutil.Process(child).children(recursive=True), psutil.Process(child)]:
            with suppress(psutil.NoSuchProcess):
                process.kill()
        os.waitpid(child, 0)
    if good:
        return value
    raise value


def _attempt(work: Callable[[], Any]) -> tuple[bool, Any]:
    """Call `work()`. Returns (True, its value) or (False, its exception), both fit for pickle."""
    try:
        answer = (True, work())
    except pytest.skip.Exception:
        raise
    except BaseException as error:
        error.add_note(traceback.format_exc())
        answer = (False, error)
    try:
        pickle.loads(pickle.dumps(answer))
    except Exception:
        return (False, AssertionError(str(answer[1])))
    return answer


def _enter(lab: Lab) -> None:
    """Enter the namespaces of a lab host's first process."""
    setns = ctypes.CDLL(None, use_errno=True).setns
    holder = lab.host.process
    assert holder
    first = holder.children[0]
    spaces = [
        os.open(f"/proc/{first}/ns/{name}", os.O_RDONLY)
        for name in ("net", "ipc", "uts", "cgroup", "pid", "mnt")
    ]
    for space in spaces:
        if setns(space, 0):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    os.environ[INSIDE_VARIABLE] = os.environ[f"{PREFIX}NAME"] = lab.settings.name


@contextmanager
def owners_folder() -> Iterator[Path]:
    """Give a temporary folder of the labs' owner. Under sudo, that user cannot enter pytest's."""
    with as_owner():
        folder = tempfile.TemporaryDirectory()
    with folder as name:
        yield Path(name)


@contextmanager
def labs() -> Iterator[Callable[..., Live]]:
    """Give a function that makes labs. At the end, all of them are ended, the last one first."""
    made: list[Live] = []

    def make(**settings: object) -> Live:
        env = {"HALAB_NAME": f"live-{os.getpid()}-{next(NUMBER)}"}
        for key, value in settings.items():
            env[f"HALAB_{key.upper()}"] = str(value)
        made.append(Live(env))
        return made[-1]

    try:
        yield make
    finally:
        problems = []
        for one in reversed(made):
            try:
                one.close()
            except Exception as error:  # the other labs must end as well
                problems.append(f"{one.name}: {error}")
    assert not problems, "\n".join(problems)


def newest(live: Live) -> Path:
    """Return the folder of this lab's last run. `runs/latest` may belong to another lab."""
    ours = []
    for path in chain.RUNS.glob("2*/report.json"):
        if json.loads(path.read_text())["lab"]["name"] == live.name:
            ours.append(path.parent)
    return max(ours, default=chain.RUNS / "none")
