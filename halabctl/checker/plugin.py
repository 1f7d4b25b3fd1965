"""The pytest plugin that turns checks into verdicts.

A check is a test in a `test_NN_name.py`. The first line of its docstring is its title; one
marker has the rest:

    @pytest.mark.check(points=2, needs=("members",), hint="…", more="…", read="corosync.conf(5)")

- `needs`: checks of the same chapter that must have passed, or have called `needs_met`; otherwise
  this one is skipped.
- `hint`: help for a failure. `more`: additional help from the second failure on.
- `partial=True`: a failed check earns points for the share of the nodes that are right.
- `guard=True`: it passes without any answer, so its points depend on the chapter's other ones.
- `level="warning"`: a failure becomes a warning, which costs no points.

When checks of several chapters run together, one mistake is one finding. A module says which checks
of earlier chapters explain a failure of its own checks:

    RESTS_ON = {"online": ("02-corosync/members",)}

If `members` failed, `online` still runs, but with short waits. If it passes, it earns its points.
If it fails, it counts as skipped and names `members`. A check that several chapters share is
treated in the same way after its first failure. So are the checks of an exercise (`--halab-only`)
after the first that fails. `--halab-separately` switches this off.

A module whose checks change nothing says `READ_ONLY = True`. Then they share the answers to common
questions, such as the output of `crm_mon` (`halab.core.fact_cache`).

A module's `LOOK_AT` names the services whose errors, files and packets a failed check shows as
evidence (`halabctl.checker.failure_evidence`).

Verdicts: passed; failed (the student's cluster: a StudentError or an assertion of the check);
skipped (a needed check did not pass, or the check could not observe its fact); error (the lab
failed, or the check has a defect); warning.
An exception is never a pass, and a check that never returns is an error.
"""

import signal
from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path

import pytest

from halab import our_checks
from halab.cluster import pacemaker, scheduler
from halab.cluster.pacemaker import Element
from halab.cluster.redaction import redact_prose
from halab.core import answers, manifests, progress_events
from halab.core.errors import HalabError, StudentError
from halab.core.fact_cache import FACT_CACHE
from halab.core.settings import Settings
from halab.core.timeouts import seconds, short_waits
from halab.grading import needs, settled, verdict_prose
from halab.grading.expect import require_soon
from halab.grading.report import SIGNS, Check, Report, make_lab_facts
from halab.grading.verdict_parts import Evidence, Parts
from halab.host import student_side
from halab.host.lab_host import Host
from halab.lab.lab import Lab, get_current_lab
from halabctl.checker import attempts, deadlines, markers, runner, verdict
from halabctl.checker.failure_evidence import gather, opening
from halabctl.checker.failure_evidence.daemon_errors import Hanging
from halabctl.checker.failure_evidence.hidden_causes import HiddenCause
from halabctl.checker.image_shell import ImageShell

#: Seconds that one check may take: several of the longest named waits, on a busy machine.
TIME_LIMIT = 400
#: The report of this run. It is written after each verdict.
REPORT = pytest.StashKey[Report]()
#: Sends a step to whoever started this run; None if nobody listens there.
_PARENT = pytest.StashKey[progress_events.Listener | None]()
#: The verdict of a needed check in plain words.
VERDICT_PHRASES = {
    "failed": "failed",
    "skipped": "was skipped",
    "error": "ended in an error",
    "not run": "was not run",
}


@dataclass
class Progress:
    """What the checks of this run have found so far, by their ids."""

    verdicts: dict[str, str] = field(default_factory=dict)
    #: A check that failed or was skipped -> the failed check that explains it, which may be
    #: itself; "" if there is none.
    causes: dict[str, str] = field(default_factory=dict)
    #: The checks that have called `needs_met`, whatever their verdict is.
    met: set[str] = field(default_factory=set)
    #: The evidence that this run has shown, each with its chapter.
    shown: set[str] = field(default_factory=set)


_PROGRESS = pytest.StashKey[Progress]()
#: On a skipped check: the id of the check that is the reason.
_SKIPPED_FOR = pytest.StashKey[str]()
#: The id of each guard, even one that does not run now -> its points before they are scaled.
_GUARDS = pytest.StashKey[dict[str, float]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that `halabctl.checker.runner` gives."""
    parser.addoption("--halab-first-failure", action="store_true", help="end at a failed check")
    parser.addoption("--halab-report", type=Path, help="where to keep the JSON report")
    parser.addoption(
        "--halab-only",
        action="append",
        default=[],
        help="run this check, by its id, and what it needs; may be repeated",
    )
    parser.addoption(
        "--halab-separately",
        action="store_true",
        help="give each chapter the verdicts that it would have alone",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker of a check."""
    config.stash[_PARENT] = progress_events.connect_to_parent()
    config.stash[_GUARDS] = {}  # a refused slip ends the collection before we see its checks
    config.addinivalue_line(
        "markers",
        "check(points, needs, hint, more, read, partial, level, guard): its worth and its advice",
    )


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Put each check behind those that it needs. With `--halab-only`, keep no other checks.

    The checks of an exercise run in the order in which they are given: the first one that fails
    explains the others.
    """
    config.stash[_GUARDS] = {get_id(item): 0.0 for item in items if get_marker(item).get("guard")}
    wanted = config.getoption("--halab-only")
    asked = [item for item in items if not wanted or get_id(item) in wanted]
    if wanted and not config.getoption("--halab-separately"):
        asked.sort(key=lambda item: wanted.index(get_id(item)))
    items[:] = _order_by_needs(asked, items)


def _order_by_needs(asked: list[pytest.Item], known: list[pytest.Item]) -> list[pytest.Item]:
    """Return the checks in `asked` and those of `known` that they need, each after its needs."""
    ids = {item: get_id(item) for item in known}
    visited: set[pytest.Item] = set()
    ordered: list[pytest.Item] = []

    def add(item: pytest.Item) -> None:
        if item in visited:
            return
        visited.add(item)
        needs = list_needed_ids(item)
        for other in known:
            if ids[other] in needs:
                add(other)
        ordered.append(item)

    for item in asked:
        add(item)
    return ordered


def add_dependents(items: list[pytest.Item], wanted: set[str]) -> list[pytest.Item]:
    """Return the checks with the `wanted` ids, and those that need them, directly or not."""
    needed_by: dict[str, set[str]] = {}
    for item in items:
        for needed in list_needed_ids(item):
            needed_by.setdefault(needed, set()).add(get_id(item))
    reached = find_reachable(wanted, needed_by)
    return [item for item in items if get_id(item) in reached]


def list_needed_ids(item: pytest.Item) -> set[str]:
    """Return the ids that the checks in a check's `needs` may have, public or held back."""
    places = [_get_chapter(item)]
    if _is_held_back(item):
        places.append(f"{_get_chapter(item)}/held-back")
    return {f"{place}/{name}" for place in places for name in get_marker(item).get("needs", ())}


def _list_explaining_ids(item: pytest.Function) -> list[str]:
    """Return the ids of the checks that explain a failure of this one, besides its `needs`.

    These are the checks that its module names in `RESTS_ON`, the same check in other chapters, and
    in an exercise the checks that are listed before it.
    """
    if item.config.getoption("--halab-separately"):
        return []
    declared = item.function.__globals__.get("RESTS_ON", {})
    check_ids = list(declared.get(item.name.removeprefix("test_"), ()))
    exercise = item.config.getoption("--halab-only")
    if get_id(item) in exercise:
        check_ids += exercise[: exercise.index(get_id(item))]
    for other in item.session.items:
        is_same_check = isinstance(other, pytest.Function) and other.function is item.function
        if is_same_check and other.path != item.path:
            check_ids.append(get_id(other))
    return check_ids


def _find_cause(item: pytest.Item) -> str:
    """Return the id of an earlier failed check that explains a failure of this one, or ""."""
    assert isinstance(item, pytest.Function)
    progress = item.config.stash[_PROGRESS]
    earlier = [*sorted(list_needed_ids(item) - progress.met), *_list_explaining_ids(item)]
    return next(filter(None, map(progress.causes.get, earlier)), "")


def find_reachable(names: set[str], edges: dict[str, set[str]]) -> set[str]:
    """Return these ids, and all that `edges` leads to from them, directly or not."""
    reached, frontier = set(names), set(names)
    while frontier:
        frontier = {name for start in frontier for name in edges.get(start, ())} - reached
        reached |= frontier
    return reached


@pytest.hookimpl(trylast=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    """Record every collected check as an error until it has its verdict.

    So neither an old verdict nor an early, orderly end of the checker leaves a pass behind.
    """
    progress = session.config.stash[_PROGRESS] = Progress()
    path = session.config.getoption("--halab-report")
    if not path:
        return
    if session.config.getoption("--halab-again"):
        report = Report.load(path)
        _restore_progress(progress, report, session.items)
    else:
        report = _open_report(path)
        graded = {_get_chapter(item) for item in session.items}
        report.chapters = [chapter for chapter in report.chapters if chapter.name not in graded]
    session.config.stash[REPORT] = report
    for item in session.items:
        _enter_verdict(report, item, "error", "the checker, not you: it ended before this check")
    _save(report, session.config)


def _restore_progress(progress: Progress, report: Report, items: list[pytest.Item]) -> None:
    """Fill `progress` from an earlier report, for a regrade in which only `items` run again."""
    for chapter in report.chapters:
        progress.verdicts.update({check.id: check.verdict for check in chapter.checks})
    for item in items:
        # If a check was not skipped then, its needs were met.
        if progress.verdicts.get(get_id(item)) in ("passed", "failed", "warning"):
            progress.met.update(list_needed_ids(item))
    progress.met.difference_update(map(get_id, items))  # these checks will tell us again


@pytest.hookimpl(tryfirst=True)
def pytest_internalerror(excinfo: pytest.ExceptionInfo[BaseException]) -> None:
    """End with one message instead of pytest's traceback if the lab or the machine failed.

    An example is a disk that is too full for the report.
    """
    if isinstance(excinfo.value, (HalabError, OSError)):
        pytest.exit(str(excinfo.value), returncode=pytest.ExitCode.INTERNAL_ERROR)


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """The lab in which this process runs. All checks share its connections."""
    lab = Lab(answers.ask(lambda: get_current_lab().settings, Settings, "settings"))
    image = answers.ask(lambda: _find_image(lab.host), str, "image")
    shell = ImageShell(Path(image)) if image else None
    settled.watched, scheduler.trusted = lab, shell
    yield lab
    settled.watched = scheduler.trusted = None
    if shell:
        shell.close()
    lab.close()


def _find_image(host: Host) -> str:
    """Return the golden image's folder; empty unless this is the machine's side of a lab host."""
    is_machines_side = host.inside and host.record.has_two_sides and not student_side.is_here()
    return host.record.image if is_machines_side else ""


@pytest.fixture
def cib(lab: Lab) -> Element:
    """The CIB of the first node. Whether all nodes have the same CIB is a check of its own."""
    settled.let_transition_end(lab.nodes[0])
    # Facts that a check compares with this CIB must not be older than it. The image's answers may
    # stay, because they depend only on their input.
    FACT_CACHE.forget(but=ImageShell.name)
    return require_soon(
        lambda: pacemaker.cib(lab.nodes[0]),
        lambda cib: True,
        expected="the CIB can be read",
        command="cibadmin --query",
    )


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Let a check share facts if its module allows that.

    Shorten the waits of a check that is unlikely to pass because an earlier one failed.
    """
    read_only = getattr(getattr(item, "module", None), "READ_ONLY", False)
    # The steps of a held-back check are secret, so they are not passed on.
    sends_steps = item.config.stash[_PARENT] and not _is_held_back(item)
    _send_step(item, progress_events.Step("now", f"checking: {_get_title(item)}"))
    with (
        FACT_CACHE.shared(read_only),
        short_waits() if _find_cause(item) else nullcontext(),
        progress_events.listening(partial(_send_step, item)) if sends_steps else nullcontext(),
    ):
        yield


def _send_step(item: pytest.Item, step: progress_events.Step) -> None:
    """Send a step of progress to whoever started this run, if anybody listens."""
    if parent := item.config.stash[_PARENT]:
        parent(step._replace(of_check=True))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a check if one that it needs has neither passed nor called `needs_met`."""
    needs.met.clear()
    chapter, progress = _get_chapter(item), item.config.stash[_PROGRESS]
    for needed in get_marker(item).get("needs", ()):
        check = f"{chapter}/{needed}"
        if check not in progress.verdicts:
            check = f"{chapter}/held-back/{needed}"
        verdict = progress.verdicts.get(check, "not run")
        if verdict not in ("passed", "warning") and check not in progress.met:
            title = _list_titles(item.session).get(check, needed)
            item.stash[_SKIPPED_FOR] = check
            pytest.skip(f"needs “{title}”, which {VERDICT_PHRASES[verdict]}")


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Interrupt a check at its time limit.

    A check that catches the interruption and returns is late all the same.
    """
    limit = seconds(TIME_LIMIT)
    overrun = verdict.Overrun(f"this check was still running after {limit:g} s")
    is_late = False

    def interrupt(number: int, frame: object) -> None:
        nonlocal is_late
        is_late = True
        raise overrun

    old_handler = signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, limit, 1)  # at the limit, and then again every second
    outcome = yield
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, old_handler)
    if is_late:
        outcome.force_exception(overrun)  # type: ignore[attr-defined]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo) -> Iterator[None]:
    """Record the verdict of a check once its setup has failed or its call has ended."""
    yield
    if call.when == "teardown" or (call.when == "setup" and call.excinfo is None):
        return  # what happens after a verdict does not change it
    if call.excinfo:
        call.excinfo = deadlines.assign_blame(settled.watched, call.excinfo)
    outcome = _decide_outcome(item, call)
    _update_progress(item, outcome.verdict)
    only = item.config.getoption("--halab-only")
    is_asked_for = not only or get_id(item) in only  # the others run only because these need them
    tries, failures = attempts.count(get_id(item), outcome.verdict if is_asked_for else "")
    parts = _compose_parts(item, call.excinfo.value if call.excinfo else None, outcome, failures)
    if outcome.verdict in ("failed", "warning"):
        message = verdict_prose.as_message(parts)
    else:
        message = redact_prose(outcome.message)
    if report := item.config.stash.get(REPORT, None):
        _enter_verdict(
            report,
            item,
            outcome.verdict,
            message,
            parts,
            share=outcome.share,
            attempts=tries,
            duration=call.duration,
        )
        _save(report, item.config)


def _update_progress(item: pytest.Item, verdict: str) -> None:
    """Note a check's verdict for the later checks, and tell whoever started this run."""
    check_id, progress = get_id(item), item.config.stash[_PROGRESS]
    if needs.met.is_set() and verdict != "error":
        progress.met.add(check_id)
    if verdict == "failed":
        progress.causes[check_id] = check_id
        if item.config.getoption("--halab-first-failure"):  # `-x` would end at a warning, too
            item.session.shouldfail = "a check failed"
    elif verdict == "skipped":
        progress.causes[check_id] = _find_cause(item)
    progress.verdicts[check_id] = verdict
    _send_step(
        item, progress_events.Step("verdict", f"{SIGNS[verdict]} {verdict}: {_get_title(item)}")
    )


def _compose_parts(
    item: pytest.Item, error: BaseException | None, outcome: verdict.Outcome, failures: int
) -> Parts:
    """Return a check's message as fields, with advice and evidence if it has failed."""
    parts = verdict.make_parts(error, outcome.verdict, outcome.message)
    parts.crash, parts.obstacle = outcome.crash, outcome.obstacle
    hint, more = getattr(error, "hint", ""), getattr(error, "more", "")
    if outcome.verdict in ("failed", "warning"):
        parts.hint, parts.more, parts.read = verdict.choose_advice(
            get_marker(item), failures, hint, more
        )
    if outcome.verdict == "failed":
        evidence = _gather_evidence(item, parts)
        parts = opening.put_cause_first(parts, hint, evidence)
        # A hidden cause is in the first sentence now, or another cause has taken its place.
        evidence = [piece for piece in evidence if not isinstance(piece, HiddenCause)]
        parts.evidence = [
            *getattr(error, "further_evidence", ()),
            *_drop_shown_evidence(item, evidence),
        ]
    return parts


def _save(report: Report, config: pytest.Config) -> None:
    """Scale the points of the guards, and write the report."""
    guards = config.stash[_GUARDS]
    for chapter in report.chapters:
        chapter.weigh_guards(guards)
    report.save(config.getoption("--halab-report"))


def _gather_evidence(item: pytest.Item, parts: Parts) -> list[Evidence]:
    """Gather the evidence for a failed check, from the services in its module's `LOOK_AT`."""
    services = str(getattr(getattr(item, "module", None), "LOOK_AT", "")).split()
    if not services or not settled.watched:
        return []
    return gather.gather_evidence(settled.watched, services, parts)


def _drop_shown_evidence(item: pytest.Item, evidence: list[Evidence]) -> list[Evidence]:
    """Leave out the evidence that an earlier check of this chapter has shown."""
    new_evidence, progress = [], item.config.stash[_PROGRESS]
    for piece in evidence:
        key = _get_chapter(item) + (piece.key if isinstance(piece, Hanging) else piece.title)
        if key not in progress.shown:
            new_evidence.append(piece)
        progress.shown.add(key)
    return new_evidence


def _decide_outcome(item: pytest.Item, call: pytest.CallInfo) -> verdict.Outcome:
    """Return a check's outcome. A harmless failure is a warning, and a mere consequence a skip."""
    outcome = verdict.judge_check(item, call)
    error = call.excinfo.value if call.excinfo else None
    if outcome.verdict != "failed" and not isinstance(error, StudentError):
        return outcome
    is_harmless = get_marker(item).get("level") == "warning" or getattr(error, "harmless", False)
    if outcome.verdict == "failed" and is_harmless:
        return outcome._replace(verdict="warning")
    cause = _find_cause(item)
    if not cause:
        return outcome
    item.stash[_SKIPPED_FOR] = cause
    title, chapter = _list_titles(item.session)[cause], cause.partition("/")[0]
    place = "" if chapter == _get_chapter(item) else f" of {chapter}"
    message = f"needs “{title}”{place}, which failed"
    return outcome._replace(verdict="skipped", message=message, obstacle="")


def _enter_verdict(
    report: Report,
    item: pytest.Item,
    verdict: str,
    message: str,
    parts: Parts | None = None,
    *,
    share: float = 0,
    attempts: int = 0,
    duration: float = 0,
) -> None:
    """Enter a verdict in the report, in place of an earlier one of the same check."""
    entry = Check(
        id=get_id(item),
        title=_get_title(item),
        verdict=verdict,
        points=_calculate_points(item, verdict, share),
        max_points=get_marker(item).get("points", 1),
        message=message,
        parts=parts if message else None,
        seconds=round(duration, 3),
        attempts=attempts,
        held_back=_is_held_back(item),
        guard=bool(get_marker(item).get("guard")),
        needs=item.stash.get(_SKIPPED_FOR, "") if verdict == "skipped" else "",
    )
    if entry.id in item.config.stash[_GUARDS]:
        item.config.stash[_GUARDS][entry.id] = entry.points
    checks = report.chapter(_get_chapter(item)).checks
    ids = [check.id for check in checks]
    if entry.id in ids:
        checks[ids.index(entry.id)] = entry
    else:
        checks.append(entry)


def _open_report(path: Path) -> Report:
    """Load the report at `path`, or make an empty one if that is about another lab instance."""
    facts = make_lab_facts(Host(get_current_lab().settings).record.model_dump())
    if path.exists():
        report = Report.load(path)
        if report.lab == facts:
            return report
    return Report(schema=1, lab=facts)


def _calculate_points(item: pytest.Item, verdict: str, share: float) -> float:
    """Return the points that a verdict earns."""
    worth = get_marker(item).get("points", 1)
    if verdict in ("passed", "warning"):
        return worth
    return round(worth * share, 2) if get_marker(item).get("partial") else 0


def get_marker(item: pytest.Item) -> dict:
    """Return the arguments of a check's marker."""
    mark = item.get_closest_marker("check")
    return markers.read_arguments(mark) if mark else {}


def _is_held_back(item: pytest.Item) -> bool:
    """Tell whether a check comes from an instructor's folder, which students do not have."""
    return our_checks.get_import_root(item.path) not in _list_public_folders(item.config.rootpath)


@cache
def _list_public_folders(checks: Path) -> list[Path]:
    """Return the folders of the checks that students have, too."""
    return [checks, *manifests.list_teacher_folders()]


def _get_chapter(item: pytest.Item) -> str:
    """Return the name of the chapter that a check belongs to."""
    return _find_chapter(item.path, item.config.rootpath)


@cache
def _find_chapter(module: Path, checks: Path) -> str:
    """Return the name of the chapter that has the number of this module."""
    stem = module.stem.removeprefix("test_").replace("_", "-")
    for folder in _list_public_folders(checks):
        for name in runner.list_chapters(folder):
            if name[:2] == stem[:2]:
                return name
    return stem


def get_id(item: pytest.Item) -> str:
    """Return a check's id, such as `02-corosync/members` or `02-corosync/held-back/members`."""
    place = _get_chapter(item)
    if _is_held_back(item):
        place += "/held-back"
    name = item.name.removeprefix("test_")
    return f"{place}/{name}"


def _list_titles(session: pytest.Session) -> dict[str, str]:
    """Return id -> title of every check in this run."""
    return {get_id(item): _get_title(item) for item in session.items}


def _get_title(item: pytest.Item) -> str:
    """Return the first line of a check's docstring, or its name if it has none."""
    doc = item.function.__doc__ if isinstance(item, pytest.Function) else None
    lines = (doc or item.name).strip().splitlines()
    return lines[0].rstrip(".")
