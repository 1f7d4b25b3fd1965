"""Run the checks with pytest in a separate process: a notebook's kernel cannot change a verdict.

`checks/` has one folder per chapter. An instructor's folder (`halab check --checks DIR`) adds to
them: its modules are named in the same way, and its checks count as held back.
`checks/held-back.toml` says how many held-back checks exist, so that a score without them says
so.

A file that somebody adds to a folder changes no verdict. The process loads no conftest.py, no
configuration of pytest, no variable of the caller except HALAB_*, and no module from the working
directory (`halabctl.checker.checker`). Our checks import their helpers by qualified names, and a
teacher's find the teacher's files first, so neither can replace the other's (`halab.our_checks`).

Two things remain, which is why a check in the student's own lab is advice. Anyone who owns the
machine can edit `checks/`, `halab/` and the virtual environment. And root on a node can answer
for the node: replace `/usr/sbin/crm_mon`, or let `~/.bashrc` look at the command that sshd was
given. Root on a node cannot forge what is observed from outside the nodes: which node runs, what
answers ARP and HTTP, and, with containers, which node holds an address.
"""

import os
import shlex
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path

from halab import our_checks
from halab.core import manifests, progress_events, toml_files
from halab.core.command import PATH
from halab.core.errors import (
    HalabError,
    LabError,
    StudentError,
    UsageError,
    make_unknown_name_error,
)
from halab.core.paths import CHECKS, LAB_HOST_MARKER
from halab.core.settings import PREFIX, load
from halab.core.timeouts import CHECK_WAITS, seconds
from halab.drills import lab_lock
from halab.drills.drill_notes import IN_DRILL
from halab.grading.checked_chapters import breaks_cluster, list_chapters
from halab.grading.report import Report
from halab.host.lab_host import Host
from halabctl.checker.busy import mark_busy
from halabctl.checker.redirection import find_redirections
from halabctl.root_side.isolation import student_namespaces
lazy from halab.drills.drill_undo import record_drill, undo_drill
lazy from halab.lab.lab import Lab

#: The program that runs pytest on the checks.
CHECKER = Path(__file__).parent / "checker.py"
#: Seconds that the checks of one chapter may take.
DEADLINE = 600
#: Seconds that the checks have to repair what they broke when they are interrupted.
REPAIR_SECONDS = 180
#: pytest's exit status when no check has changed, and when it cannot collect the checks
#: (pytest.ExitCode). pytest itself is slow to import.
NO_CHECKS, _USAGE_ERROR = 5, 4


@contextmanager
def temporary_folder() -> Iterator[Path]:
    """Give a folder for the report and the evidence of one run.

    `halab down` may kill this process before it has removed the folder. So the folder is in the lab
    host's own /run, which ends with the lab host, if this process may write there.
    """
    private = LAB_HOST_MARKER.parent if os.access(LAB_HOST_MARKER.parent, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="halab-", dir=private) as name:
        yield Path(name)


def run(
    names: list[str],
    path: Path,
    *,
    more: Path | None = None,
    only: Iterable[str] = (),
    verbose: bool = False,
    keep: Path | None = None,
    separately: bool = False,
    _first_failure: bool = False,
) -> Report:
    """Run the checks of these chapters against the lab; write the report to `path` and return it.

    `more`: an instructor's folder, whose checks run too. `only`: run these checks, by their ids,
    and those that they need. `verbose`: show pytest's output. `keep`: a new file, for `regrade`.
    `separately`: give each chapter the verdicts that it would have alone; `keep` implies this.
    `_first_failure`: end at the first check that fails; the others count as errors.

    Raises UsageError when pytest cannot collect the checks, when `checks/` is a package, or when
    another drill uses the lab. Raises StudentError when the lab's network redirects packets.
    Raises LabError when the checker broke; the verdicts reached so far stay in `path`.
    """
    for folder in (
        CHECKS,
        *map(our_checks.get_chapter_folder, names),
        *manifests.list_teacher_folders(),
    ):
        refuse_package(folder)
    argv = pytest_command(_list_modules(names, more), path, more, only)
    argv += [f"--halab-keep={keep}"] if keep else []
    argv += ["--halab-separately"] if keep or separately else []
    argv += ["--halab-first-failure"] if _first_failure else []
    is_destructive = any(breaks_cluster(name) for name in names)
    with (
        mark_busy(load().paths),
        _forbid_redirections(),
        _undo_faults_afterwards(path) if is_destructive else nullcontext(),
    ):
        status, output = run_pytest(argv, seconds(DEADLINE * len(names)), verbose=verbose)
        fix = "halab check --verbose"
        if status == _USAGE_ERROR:
            raise UsageError(f"pytest cannot collect the checks: {output}", fix=fix)
        if status not in (0, 1):  # the status of a process ended by a signal is negative
            raise LabError(f"the checks did not run to the end: {output}", fix=fix)
    report = Report.load(path)
    _count_not_run(report, names)
    report.save(path)
    return report


def regrade(names: list[str], path: Path, kept: Path, *, more: Path | None = None) -> Report:
    """Grade again without a lab, from the answers in `kept`; update the report at `path`.

    Only those checks run whose code has changed since then (`halabctl.checker.evidence`). Raises
    the same errors as `run`.
    """
    argv = pytest_command(_list_modules(names, more), path, more, ())
    argv += [f"--halab-again={kept}", "--halab-separately"]
    status, output = run_pytest(argv, DEADLINE, verbose=False)
    if status not in (0, 1, NO_CHECKS):
        raise LabError(f"the checks did not run to the end: {output}", fix="halab check --verbose")
    return Report.load(path)


@contextmanager
def _undo_faults_afterwards(report: Path) -> Iterator[None]:
    """Undo the faults that the checks in this block cause, even if they are killed."""
    is_outermost = IN_DRILL not in os.environ
    with closing(Lab(load())) as lab, record_drill(lab, "a check"):
        yield
        checks = [check for chapter in Report.load(report).chapters for check in chapter.checks]
        # A check's time limit may have hit its repair.
        if is_outermost and any(check.verdict == "error" for check in checks):
            with suppress(HalabError):
                undo_drill(lab)


@contextmanager
def _forbid_redirections() -> Iterator[None]:
    """Make sure that the nodes themselves answer the checks in the block, and no notebook.

    Notebooks are root in the network of a private lab host. Raises StudentError when a rule there
    redirects packets, before the block or after it.
    """
    host = Host(load())
    if not (host.inside and host.record.has_two_sides):
        yield
        return
    student_namespaces.end_orphans(switch=host.settings.bridge_type == "openvswitch")
    _refuse_redirections(host)
    yield
    _refuse_redirections(host)


def _refuse_redirections(host: Host) -> None:
    if rules := find_redirections(host):
        raise StudentError(
            "no rule in the lab host's network redirects packets",
            "; ".join(rules),
            "remove these rules, then run the checks again",
        )


def refuse_package(folder: Path) -> None:
    """Raise UsageError when a folder is a package: pytest would run its code before the checks."""
    init = folder / "__init__.py"
    if init.exists():
        raise UsageError(f"{init} would run before the checks", fix=f"rm {shlex.quote(str(init))}")


def pytest_command(
    files: list[Path], report: Path, more: Path | None, only: Iterable[str]
) -> list[str]:
    """Return the command that runs pytest on these files."""
    helpers = [] if more is None else [more.resolve()]
    helpers += [*manifests.list_teacher_folders(), CHECKS]
    words: list[object] = [
        sys.executable,
        "-I",
        "-B",
        CHECKER,
        *helpers,
        "--",
        "-q",
        "-c",
        os.devnull,
        "--rootdir",
        CHECKS,
        "--noconftest",
        "--import-mode=importlib",
        "-p",
        "no:cacheprovider",
        "-p",
        "no:unraisableexception",  # it collects garbage five times, for warnings that nobody reads
        *("-p", "no:debugging", "-p", "no:junitxml", "-p", "no:pastebin"),  # slow to import
        "--halab-report",
        report,
    ]
    words += [f"--halab-only={check}" for check in only]
    return [str(word) for word in [*words, *files]]


def run_pytest(argv: list[str], limit: float, *, verbose: bool) -> tuple[int, str]:
    """Run a command for at most `limit` seconds; return its exit status and the end of its output.

    The checks repair what they broke when they are interrupted. So they are interrupted once, by
    this function (their session is their own, so a terminal's Ctrl-C does not reach them a second
    time), and then have time to do so. When this process is killed, the kernel interrupts them,
    and they hold the drill's lock until they have ended. Raises LabError at the limit.
    """
    output = None if verbose else subprocess.PIPE
    lock_descriptors = [int(os.environ[IN_DRILL])] if IN_DRILL in os.environ else []
    with (
        progress_events.relay_from_child(_build_environment(), *lock_descriptors) as inherited,
        subprocess.Popen(
            ["setpriv", "--pdeathsig", "INT", *argv],
            cwd="/",
            stdout=output,
            stderr=output,
            text=True,
            errors="replace",
            start_new_session=True,
            **inherited,
        ) as process,
    ):
        try:
            out, err = process.communicate(timeout=limit)
        except BaseException as error:
            process.send_signal(signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.communicate(timeout=seconds(REPAIR_SECONDS))
            if isinstance(error, subprocess.TimeoutExpired):
                raise LabError(
                    f"the checks were still running after {limit:g} s", fix="halab status"
                ) from None
            raise
        finally:
            process.kill()
    return process.returncode, ((out or "") + (err or ""))[-2000:]


def _build_environment() -> dict[str, str]:
    """Return the checker's environment: halab's settings, and nothing else of the caller's."""
    settings = {name: value for name, value in os.environ.items() if name.startswith(PREFIX)}
    # Without SUDO_UID, root does not trust this user's halab.toml.
    for name in os.environ.keys() & {"SUDO_UID", IN_DRILL}:
        settings[name] = os.environ[name]
    return settings | {
        # Whoever asks for the checks holds the lab, even a notebook that asks through the broker.
        lab_lock.HOLDS_LAB: str(lab_lock.get_holder_file(load().paths)),
        "HALAB_TIMEOUT_SCALE": str(seconds(CHECK_WAITS)),
        "PATH": PATH,
        "LC_ALL": "C.UTF-8",
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
    }


def _list_modules(names: Iterable[str], more: Path | None) -> list[Path]:
    """Return the modules of these chapters: ours, and those with the same number in `more`.

    Raises UsageError when `more` has no checks at all.
    """
    files = [find_module(name) for name in names]
    if more is None:
        return files
    if not any(more.glob("test_[0-9][0-9]_*.py")):
        raise UsageError(
            f"{more} has no checks: no test_NN_*.py in it",
            fix="name the modules like those in checks/",
        )
    return files + sorted(path for name in names for path in find_held_back_modules(name, more))


def find_held_back_modules(chapter: str, more: Path) -> list[Path]:
    """Return the modules in an instructor's folder that have the number of this chapter."""
    return sorted(path.resolve() for path in more.glob(f"test_{chapter[:2]}_*.py"))


def find_module(chapter: str) -> Path:
    """Return the file with the checks of a chapter: a teacher's if there is one, else ours."""
    file = f"test_{chapter.replace('-', '_')}.py"
    folders = [
        *manifests.list_teacher_folders(),
        CHECKS / our_checks.get_chapter_folder(chapter).name,
    ]
    existing = [folder / file for folder in folders if (folder / file).exists()]
    return existing[0] if existing else CHECKS / file


def _count_not_run(report: Report, names: list[str]) -> None:
    """Set how many held-back checks of these chapters were not run."""
    declared = _read_held_back_counts(CHECKS / "held-back.toml")
    for name in names:
        chapter = report.chapter(name)
        ran = sum(check.held_back for check in chapter.checks)
        chapter.not_run = max(declared.get(name, 0) - ran, 0)


def _read_held_back_counts(path: Path) -> dict[str, int]:
    """Read chapter -> the number of its held-back checks from a TOML file, if that exists.

    Raises UsageError when the file is not TOML, or has another name or value.
    """
    example = "write lines such as 05-apache = 2"
    try:
        numbers = toml_files.parse(path.read_bytes()) if path.exists() else {}
    except ValueError as error:
        raise UsageError(f"{path} is not TOML: {error}", fix=example) from None
    for name, number in numbers.items():
        if name not in list_chapters():
            wrong = make_unknown_name_error("chapter", name, list_chapters())
            raise UsageError(f"{path}: {wrong.expected}", fix=wrong.fix)
        if type(number) is not int or number < 0:
            raise UsageError(f"{path}: {name} is not a number of checks: {number!r}", fix=example)
    return numbers
