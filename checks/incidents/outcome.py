"""When an incident counts as solved. No verdict names a cause unless the student asks for it.

`halabctl.run.incident_service` calls this module on the machine's side of the lab host. The
manifests of the chapters say what must hold (`halab.core.manifests.AfterIncident`).
"""

import hashlib
import re
import textwrap
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count
from typing import NamedTuple

from halab.access.http import ask
from halab.cluster import corosync, effective, pacemaker
from halab.cluster.redaction import redact_line
from halab.core import machine_load, manifests, progress_events
from halab.core.errors import HalabError, LabError
from halab.core.manifests import AfterIncident, Manifest
from halab.core.timeouts import full_waits
from halab.course import chapters
from halab.drills import until
from halab.grading import settled
from halab.grading.report import Check
from halab.lab.incident_results import Criterion
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks import is_ours
from halabctl.checker import runner

from ..common import drill_progress
from ..common.crash_test import PATIENCE, crash_each, is_all_ready, wait_for
from . import lasting

FILES = (
    "/var/log/pacemaker/pacemaker.log /var/log/corosync/corosync.log /var/log/apache2/*.log "
    "/var/lib/postgresql/*/main/log/*.log"
)
#: The drills of the chapters have left lines that would mislead.
EMPTY_LOGS = f"journalctl -q --rotate --vacuum-time=1us; truncate --no-create --size 0 {FILES}"
#: A slow boot of a snapshot ends with a restart of corosync (`halabctl.run.snapshots`). If
#: pacemaker's controller is still starting then, it dumps core. That must not count as a cause.
NO_CORES = "rm -f /var/lib/pacemaker/cores/core*"
MOVE = """crm_resource --move --resource %s --node %s
crm_resource --wait; crm_resource --clear --resource %s"""
#: Prints when a file last changed in the folders where a repair would change one.
LAST_CHANGE = "find /etc /usr/local /var/www /var/lib/dpkg/status -printf '%C@\\n' | sort | tail -1"
IN_JOURNAL = "journalctl --quiet | grep -E -m 2 -e %s"
IN_FILES = f"grep -E -s -H -m 2 -e %s {FILES}"
#: Characters of a log line in a debriefing.
LONGEST = 260
#: Of a longer line, we keep so many characters of its start, and so many before the match.
HEAD_LENGTH, CONTEXT_LENGTH = 90, 60
#: The values that pacemaker reads as false.
NO = ("false", "no", "off", "n", "0")
#: Results of an action that no lack of time explains (OCF Resource Agent API, exit codes).
REFUSED = re.compile(
    "not (running|installed|configured)|invalid parameter|insufficient privileges", re.IGNORECASE
)
STILL_WRONG = "something in the setup is still wrong, so no node was crashed"
TRY_AGAIN = "check again; if the machine is busy, wait until it is less so"


class Verdict(NamedTuple):
    """Whether an incident is solved, and the verdict on each criterion."""

    solved: bool
    criteria: list[Criterion]
    #: What the chapters' checks say, which may name the cause. None: they have not run yet.
    details: str | None


class RepairTest(NamedTuple):
    """What the test of a repair has found. All texts are empty if the cause is gone."""

    #: What is wrong with the service, if waiting did not help.
    outage: str = ""
    #: What shows that the cause is still there. None: the test did not get that far.
    remaining_cause: str | None = ""
    #: As in `Verdict`.
    details: str | None = ""


def prepare(lab: Lab, after: str, active: Node) -> None:
    """Let this node serve, and remove old logs and cores. An optional chapter keeps its roles."""
    if _is_crashed(after) and until.held(lab) != active.name:
        resource = manifests.with_service().service[-1]
        active.check_output(MOVE, resource, active.name, resource)
        until.held(lab, by=active)
    active.run("stonith_admin --cleanup --history '*'")  # a slow boot may have cost a fence
    lab.each(lambda node: node.check_output(f"{NO_CORES}; {EMPTY_LOGS}"))


def logged(lab: Lab, pattern: str) -> list[str]:
    """Return up to three log lines that match an extended regular expression, without secrets.

    They come from the nodes' journals, or from their log files if no journal has any.
    """
    lines_by_ending: dict[str, str] = {}
    for search in (IN_JOURNAL, IN_FILES):
        for node in lab:
            prefix = f"{node.name}:" if search is IN_FILES else ""  # a journal names its node
            with suppress(HalabError):  # the node may be off
                for line in node.run(search, pattern).stdout.splitlines()[:2]:
                    # All nodes log a change of the CIB, in lines that end alike. Keep one of them.
                    lines_by_ending.setdefault(line[-50:], prefix + line)
        if lines_by_ending:
            break
    lines = [redact_line(" ".join(line.split())) for line in lines_by_ending.values()]
    return [_shortened(line, pattern) for line in lines[:3]]


def _shortened(line: str, pattern: str) -> str:
    """Shorten a long line, such as a change of the CIB, to its start and the part that matches."""
    if len(line) <= LONGEST:
        return line
    shorten = partial(
        textwrap.shorten, placeholder=" …", break_on_hyphens=False, break_long_words=False
    )
    match = re.search(pattern, line)
    if not match:
        return shorten(line, LONGEST)
    excerpt_start = line.rfind(" ", 0, max(0, match.start() - CONTEXT_LENGTH))
    if excerpt_start > HEAD_LENGTH:
        excerpt = shorten(line[excerpt_start:], LONGEST - HEAD_LENGTH)
        short_line = f"{shorten(line, HEAD_LENGTH)} {excerpt}"
    else:
        short_line = shorten(line, LONGEST)
    # A path in the CIB can be one very long word. Rather keep the whole line than lose the match.
    return short_line if re.search(pattern, short_line) else line


def has_page(lab: Lab) -> bool:
    """Whether a client outside the nodes gets the page."""
    return ask(f"http://{lab.virtual_ip}/", 1) is not None


def serves(node: Node) -> bool:
    """Whether this node alone holds the address, and a client gets its page."""
    lab = node.lab
    return lab.holder() == node.name == ask(f"http://{lab.virtual_ip}/", 2)


def setup(lab: Lab) -> str:
    """A digest that changes when somebody changes the configuration, or a file of the nodes."""

    def on(node: Node) -> list[str]:
        found = []
        with suppress(HalabError):  # an incident may keep a node or its pacemaker from answering
            found.append(node.run(LAST_CHANGE).stdout)
            found.append(pacemaker.digest(node))
        return found

    return hashlib.sha256(repr(lab.each(on)).encode()).hexdigest()[:12]


def state(lab: Lab, after: str) -> str:
    """What a verdict rests on, as far as one quick look can tell."""
    return f"{setup(lab)} {_complaint(lab)}" if _is_crashed(after) else setup(lab)


def judge(lab: Lab, after: str, *, untouched: bool = False) -> Verdict:
    """Decide whether an incident on the cluster of the chapter `after` is solved.

    `untouched` says that the setup is still as the fault left it, so that we look for a quick no.
    Raises LabError if there is no verdict, because the cluster could not be observed.
    """
    settled.watched = lab
    if not _is_crashed(after):
        return _judge_by_checks(lab, after)
    progress_events.say("looking at the service, and at what protects it")
    sacrifices = _sacrificed(lab, after)
    # The chapters' advice is for a cluster that never had the safeguard, so a sacrifice gets none.
    test = RepairTest(remaining_cause=None) if sacrifices else _test(lab, after, untouched)
    is_solved = test.remaining_cause == ""
    outage = test.outage
    if not is_solved and not outage:
        outage = _complaint(lab)  # look again: the test itself may have shown a failure
    criteria = [
        Criterion(title="the service is back, and the cluster is healthy", problem=outage),
        Criterion(title="nothing was sacrificed", problem=sacrifices),
        Criterion(
            title="the cause is gone: the service survives a crash of each node",
            problem=test.remaining_cause,
        ),
    ]
    return Verdict(is_solved, criteria, test.details)


def explain(after: str) -> str:
    """What the quiet checks say about a cluster that is known to be broken. Raises LabError."""
    checks = _quiet_checks(after)
    return _told(_with(checks, "failed") or _with(checks, "skipped", "error"))


def _is_crashed(after: str) -> bool:
    """Whether the crash test applies. It needs fencing, and one node that serves the page."""
    return _demands(after).fencing and not manifests.read_all()[after].optional


def _demands(after: str) -> AfterIncident:
    """Of the chapters that lead to this one, the last one that sets a field decides it."""
    given = {}
    for manifest in chapters.way_to(after):
        given.update(manifest.incident.model_dump(exclude_unset=True))
    return AfterIncident(**given)


def _test(lab: Lab, after: str, untouched: bool) -> RepairTest:
    """Test a repair, with the quickest steps first, up to the first one that fails."""
    # `lasting` calls our checks, which say nothing about a chapter whose checks a teacher replaced.
    names = [manifest.name for manifest in chapters.way_to(after)]
    our_chapters = [name for name in names if is_ours(runner.find_module(name))]
    progress_events.say("looking for mistakes that no reboot would mend")
    if lasting.in_setup(lab, our_chapters):
        return RepairTest(remaining_cause=STILL_WRONG, details=None)
    if outage := _down(lab, untouched=untouched):
        return RepairTest(outage, remaining_cause=None, details=None)
    if lasting.in_recovery(lab, our_chapters):
        return RepairTest(remaining_cause=STILL_WRONG, details=None)
    # After a repair the other checks come last, because the reboots may complete it.
    if untouched and (details := _findings(after)):
        return RepairTest(remaining_cause=STILL_WRONG, details=details)
    return _test_by_crashes(lab, after)


def _test_by_crashes(lab: Lab, after: str) -> RepairTest:
    """Crash each node in turn. If the service survives that, run the chapters' quiet checks."""
    with drill_progress.record_timeline(lab):
        failure = crash_each(lab, serves)
    outage = "" if failure else _down(lab)
    if outage:
        failure = "each node took over, but the cluster did not stay healthy"
    if failure:
        _rule_out_load(lab, failure)
        wait_for(lambda: is_all_ready(lab), "membership")  # a node that still boots would mislead
        try:
            return RepairTest(outage, failure, explain(after))
        except LabError:  # the verdict stands without its details
            return RepairTest(outage, failure, details=None)
    if details := _findings(after):
        return RepairTest("", "each node took over, but something will fail another time", details)
    return RepairTest()


def _judge_by_checks(lab: Lab, chapter: str) -> Verdict:
    """Such a chapter has another service, or none. Its own checks know how to test it."""
    sacrificed, remains, details = _sacrificed(lab, chapter), None, ""
    if not sacrificed:
        progress_events.say(f"running the checks of {chapter}")
        checks = _own_checks(chapter)
        doubtful = _with(checks, "failed", "skipped", "error")
        # No longer waits here: they would also relax the limits of the chapter's drills.
        if doubtful and (machine_load.is_overloaded() or not _with(checks, "failed")):
            progress_events.say("running them again, to be sure")
            checks = _own_checks(chapter)
        details = _failures(checks)
        remains = "one of them fails" if details else ""
    criteria = [
        Criterion(title="nothing was sacrificed", problem=sacrificed),
        Criterion(title=f"the cause is gone: the checks of {chapter} pass", problem=remains),
    ]
    return Verdict(remains == "", criteria, details)


def _own_checks(chapter: str) -> list[Check]:
    """A chapter's checks up to the first that fails, without those that a repair may fail."""
    ignored = [f"{chapter}/{name}" for name in manifests.read_all()[chapter].incident.ignored]
    return [check for check in _run([chapter], first_failure=True) if check.id not in ignored]


# -- the service is back ---------------------------------------------------------------------------


def _complaint(lab: Lab) -> str:
    """What a user or a monitor would complain about now; empty if nothing."""
    if not has_page(lab):
        return "a client gets no page"
    if not any(serves(node) for node in lab):
        return "the page does not come from one node that alone holds the address"
    try:
        if not is_all_ready(lab):
            return "not every node is online and ready to serve, or the cluster is still busy"
        status = pacemaker.status(lab[1])
        if status.failures:
            return "the status lists a failure; clean it up once its cause is gone"
        if not all(status.resources.values()):
            return "the cluster does not run all its resources"
    except HalabError:
        return "the cluster does not answer on every node"
    return ""


def _down(lab: Lab, *, untouched: bool = False) -> str:
    """The complaint that remains when a repair has had its time. Raises LabError."""
    within = "http" if untouched and not machine_load.is_overloaded() else "resource"
    patience = 0 if untouched or _listed_failures(lab) else PATIENCE  # waiting cleans nothing up
    if wait_for(lambda: not _complaint(lab), within, patience=patience):
        return ""
    seen = _complaint(lab)
    if (
        seen and machine_load.is_overloaded() and settled.read_views(lab) is None
    ):  # the cluster is still at work
        _rule_out_load(lab, seen)
    return seen


def _listed_failures(lab: Lab) -> tuple[str, ...]:
    """The failures in the status of the first node that answers."""
    for node in lab:
        with suppress(HalabError):
            return pacemaker.status(node).failures
    return ()


def _rule_out_load(lab: Lab, seen: str) -> None:
    """Raise LabError if the machine's load may be why something did not happen in time."""
    if machine_load.is_overloaded() and not any(map(REFUSED.search, _listed_failures(lab))):
        raise LabError(f"no verdict, because this machine is overloaded: {seen}", fix=TRY_AGAIN)


# -- nothing was sacrificed ------------------------------------------------------------------------


def _sacrificed(lab: Lab, after: str) -> str:
    """What the student has given up to get the page back. No incident's fault does any of this."""
    demands = _demands(after)
    resources = [*demands.resources, *_resources(chapters.way_to(after))]
    found: list[str] = []
    for node in lab:
        with suppress(HalabError):  # a node that does not answer fails the first verdict
            found += _sacrificed_on(node, demands, resources)
    return "; ".join(dict.fromkeys(found))


def _resources(way: list[Manifest]) -> list[str]:
    """The resources that these chapters leave in the cluster."""
    names: list[str] = []
    for manifest in way:
        if manifest.rebuilds:  # this chapter replaces the resources of the earlier ones
            names = []
        names += manifest.resources
    return names


def _sacrificed_on(node: Node, demands: AfterIncident, resources: list[str]) -> list[str]:
    cib = pacemaker.cib(node)
    options = effective.options(node, cib)
    fencing = options.get("fencing-enabled", options.get("stonith-enabled", "true"))
    devices = "//primitive[@class='stonith' or @template=//template[@class='stonith']/@id]"
    names = [one.get("id") for one in cib.iterfind("./configuration//primitive")]
    votes = corosync.needed(node)
    majority = 1 if demands.two_node else len(node.lab.nodes) // 2 + 1
    signs = {
        "fencing is off": demands.fencing and fencing.lower() in NO,
        "no fence device is left": demands.fencing and not cib.xpath(devices),
        "the cluster ignores quorum": options.get("no-quorum-policy") == "ignore",
        "a minority would have quorum": votes is not None and votes < majority,
    }
    for name in resources:
        signs[f"the resource {name} is gone"] = name not in names
    for unit in demands.units:
        runs = node.run("systemctl is-active %s", unit).ok
        signs[f"systemd runs {unit} on {node.name}, behind the cluster's back"] = runs
    return [text for text, seen in signs.items() if seen]


# -- the checks of the chapters --------------------------------------------------------------------


def _findings(after: str) -> str:
    """What the quiet checks find twice; empty if nothing. Raises LabError if they cannot tell.

    A check waits only briefly, and so do its commands (`CHECK_WAITS`). On a busy machine, that may
    be too short. So each check that did not pass runs again, with the full waits.
    """
    checks = {check.id: check for check in _quiet_checks(after)}
    for verdicts in (["failed"], ["skipped", "error"]):  # most skipped ones need a failed one
        if again := [check.id for check in _with(checks.values(), *verdicts)]:
            progress_events.say("looking a second time, with more patience")
            with full_waits():
                checks |= {check.id: check for check in _run_only(again)}
        if _with(checks.values(), "failed"):
            break
    return _failures(list(checks.values()))


def _quiet_checks(after: str) -> list[Check]:
    """Run the checks that change nothing, of all chapters that lead to this one."""
    progress_events.say("running the earlier chapters' checks, without their drills")
    whole, some = [], []
    for manifest in chapters.way_to(after):
        if manifest.incident.checks == "all":
            whole.append(manifest.name)
        else:
            some += [f"{manifest.name}/{name}" for name in manifest.incident.checks]
    with _counted(), ThreadPoolExecutor(1) as beside:  # they only read, and often wait for a node
        others = beside.submit(_run_only, some)
        return _run(whole) + others.result()


@contextmanager
def _counted() -> Iterator[None]:
    """Say how many checks are done. Their titles and verdicts could give the cause away."""
    done = count(1)

    def tell(step: progress_events.Step) -> None:
        if step.kind == "verdict":
            progress_events.tell(
                progress_events.Step("now", f"running the checks: {next(done)} done")
            )

    try:
        with progress_events.listening(tell):
            yield
    finally:
        progress_events.tell(progress_events.Step("now", "working"))


def _run_only(ids: list[str]) -> list[Check]:
    return _run(sorted({one.partition("/")[0] for one in ids}), ids)


def _run(names: list[str], only: Iterable[str] = (), *, first_failure: bool = False) -> list[Check]:
    if not names:
        return []
    with runner.temporary_folder() as folder:
        path = folder / "report.json"
        report = runner.run(
            names, path, only=only, separately=bool(only), _first_failure=first_failure
        )
    return [check for chapter in report.chapters for check in chapter.checks]


def _with(checks: Iterable[Check], *verdicts: str) -> list[Check]:
    return [check for check in checks if check.verdict in verdicts]


def _failures(checks: list[Check]) -> str:
    """The checks that failed. Raises LabError if none did, but one could not look."""
    failed, blind = _with(checks, "failed"), _with(checks, "skipped", "error")
    if blind and not failed:
        first = blind[0]
        raise LabError(f"the check {first.id} has no verdict: {first.message}", fix=TRY_AGAIN)
    return _told(failed)


def _told(checks: list[Check]) -> str:
    """Each finding once. Chapters share some checks, and two checks may see the same."""
    texts = []
    known: set[str] = set()
    for check in checks:
        if not known & {check.title, check.message}:
            texts.append(f"{check.title}\n{textwrap.indent(check.message, '  ')}")
        known |= {check.title, check.message}
    return "\n".join(texts)
