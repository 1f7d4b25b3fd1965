"""Decide whether an incident is solved. No verdict names a cause unless the student asks for it.

`halabctl.run.incident_service` calls this module on the machine's side of the lab host. The
manifests of the chapters say what must hold (`halab.core.manifests.AfterIncident`).

Throughout, `after` is the name of the chapter on whose finished cluster the incident happens. A
sacrifice is a safeguard, such as fencing, that the student has given up to get the page back. The
quiet checks are those checks of the chapters that change nothing.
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
from . import lasting_mistakes

#: The log files that may show an incident's cause, besides the journal.
LOG_FILES = (
    "/var/log/pacemaker/pacemaker.log /var/log/corosync/corosync.log /var/log/apache2/*.log "
    "/var/lib/postgresql/*/main/log/*.log"
)
#: Empties all logs, because the drills of the chapters have left lines that would mislead.
EMPTY_LOGS = f"journalctl -q --rotate --vacuum-time=1us; truncate --no-create --size 0 {LOG_FILES}"
#: A slow boot of a snapshot ends with a restart of corosync (`halabctl.run.snapshots`). If
#: pacemaker's controller is still starting then, it dumps core. That must not count as a cause.
REMOVE_CORES = "rm -f /var/lib/pacemaker/cores/core*"
#: Moves a resource to a node, and leaves no constraint behind.
MOVE = """crm_resource --move --resource %s --node %s
crm_resource --wait; crm_resource --clear --resource %s"""
#: Prints when a file last changed in the folders where a repair would change one.
LAST_CHANGE = "find /etc /usr/local /var/www /var/lib/dpkg/status -printf '%C@\\n' | sort | tail -1"
#: These two print the first lines that match a pattern.
IN_JOURNAL = "journalctl --quiet | grep -E -m 2 -e %s"
IN_FILES = f"grep -E -s -H -m 2 -e %s {LOG_FILES}"
#: Characters of a log line in a debriefing.
MAX_LINE_LENGTH = 260
#: Of a longer line, we keep so many characters of its start, and so many before the match.
HEAD_LENGTH, CONTEXT_LENGTH = 90, 60
#: The values that pacemaker reads as false.
FALSE_VALUES = ("false", "no", "off", "n", "0")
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
    """Prepare a cluster for an incident: let `active` serve, and remove old logs and cores.

    `after` is the chapter whose cluster this is. That of an optional chapter keeps its roles.
    """
    if _uses_crash_test(after) and until.held(lab) != active.name:
        resource = manifests.find_first_with_service().service[-1]
        active.check_output(MOVE, resource, active.name, resource)
        until.held(lab, by=active)
    active.run("stonith_admin --cleanup --history '*'")  # a slow boot may have cost a fence
    lab.each(lambda node: node.check_output(f"{REMOVE_CORES}; {EMPTY_LOGS}"))


def find_log_lines(lab: Lab, pattern: str) -> list[str]:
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
    return [_shorten_log_line(line, pattern) for line in lines[:3]]


def _shorten_log_line(line: str, pattern: str) -> str:
    """Shorten a long line, such as a change of the CIB, to its start and the part that matches."""
    if len(line) <= MAX_LINE_LENGTH:
        return line
    shorten = partial(
        textwrap.shorten, placeholder=" …", break_on_hyphens=False, break_long_words=False
    )
    match = re.search(pattern, line)
    if not match:
        return shorten(line, MAX_LINE_LENGTH)
    excerpt_start = line.rfind(" ", 0, max(0, match.start() - CONTEXT_LENGTH))
    if excerpt_start > HEAD_LENGTH:
        excerpt = shorten(line[excerpt_start:], MAX_LINE_LENGTH - HEAD_LENGTH)
        short_line = f"{shorten(line, HEAD_LENGTH)} {excerpt}"
    else:
        short_line = shorten(line, MAX_LINE_LENGTH)
    # A path in the CIB can be one very long word. Rather keep the whole line than lose the match.
    return short_line if re.search(pattern, short_line) else line


def has_page(lab: Lab) -> bool:
    """Tell whether a client outside the nodes gets the page."""
    return ask(f"http://{lab.virtual_ip}/", 1) is not None


def is_serving(node: Node) -> bool:
    """Tell whether this node alone holds the address, and a client gets its page."""
    lab = node.lab
    return lab.holder() == node.name == ask(f"http://{lab.virtual_ip}/", 2)


def digest_setup(lab: Lab) -> str:
    """Return a digest that changes when somebody changes the configuration, or a node's file."""

    def read_fingerprints(node: Node) -> list[str]:
        fingerprints = []
        with suppress(HalabError):  # an incident may keep a node or its pacemaker from answering
            fingerprints.append(node.run(LAST_CHANGE).stdout)
            fingerprints.append(pacemaker.read_digest(node))
        return fingerprints

    return hashlib.sha256(repr(lab.each(read_fingerprints)).encode()).hexdigest()[:12]


def describe_state(lab: Lab, after: str) -> str:
    """Return a fingerprint of the setup and the service, to tell whether a verdict still holds."""
    return (
        f"{digest_setup(lab)} {_find_problem(lab)}"
        if _uses_crash_test(after)
        else digest_setup(lab)
    )


def judge(lab: Lab, after: str, *, untouched: bool = False) -> Verdict:
    """Decide whether an incident on the cluster of the chapter `after` is solved.

    `untouched` says that the setup is still as the fault left it, so that we look for a quick no.
    Raises LabError if there is no verdict, because the cluster could not be observed.
    """
    settled.watched = lab  # lets a wait give up once this cluster has come to rest
    if not _uses_crash_test(after):
        return _judge_by_checks(lab, after)
    progress_events.report_step("looking at the service, and at what protects it")
    sacrifices = _find_sacrifices(lab, after)
    # The chapters' advice is for a cluster that never had the safeguard, so a sacrifice gets none.
    test = RepairTest(remaining_cause=None) if sacrifices else _test_repair(lab, after, untouched)
    is_solved = test.remaining_cause == ""
    outage = test.outage
    if not is_solved and not outage:
        outage = _find_problem(lab)  # look again: the test itself may have shown a failure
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
    """Return what the quiet checks say about a cluster that is known to be broken.

    Raises LabError.
    """
    checks = _run_quiet_checks(after)
    return _describe_checks(
        _select_by_verdict(checks, "failed") or _select_by_verdict(checks, "skipped", "error")
    )


def _uses_crash_test(after: str) -> bool:
    """Tell whether the crash test applies. It needs fencing, and one node that serves the page."""
    return _read_demands(after).fencing and not manifests.read_all()[after].optional


def _read_demands(after: str) -> AfterIncident:
    """Return what must hold after an incident on the cluster of the chapter `after`.

    Of the chapters that lead to it, the last one that sets a field decides that field.
    """
    fields = {}
    for manifest in chapters.list_manifests_up_to(after):
        fields.update(manifest.incident.model_dump(exclude_unset=True))
    return AfterIncident(**fields)


def _test_repair(lab: Lab, after: str, untouched: bool) -> RepairTest:
    """Test a repair, with the quickest steps first, up to the first one that fails."""
    # Our own checks say nothing about a chapter whose checks a teacher has replaced.
    names = [manifest.name for manifest in chapters.list_manifests_up_to(after)]
    our_chapters = [name for name in names if is_ours(runner.find_module(name))]
    progress_events.report_step("looking for mistakes that no reboot would mend")
    if lasting_mistakes.has_setup_mistake(lab, our_chapters):
        return RepairTest(remaining_cause=STILL_WRONG, details=None)
    if outage := _wait_for_health(lab, untouched=untouched):
        return RepairTest(outage, remaining_cause=None, details=None)
    if lasting_mistakes.has_recovery_mistake(lab, our_chapters):
        return RepairTest(remaining_cause=STILL_WRONG, details=None)
    # After a repair the other checks come last, because the reboots may complete it.
    if untouched and (details := _find_confirmed_failures(after)):
        return RepairTest(remaining_cause=STILL_WRONG, details=details)
    return _test_by_crashes(lab, after)


def _test_by_crashes(lab: Lab, after: str) -> RepairTest:
    """Crash each node in turn. If the service survives that, run the chapters' quiet checks."""
    with drill_progress.record_timeline(lab):
        failure = crash_each(lab, is_serving)
    outage = "" if failure else _wait_for_health(lab)
    if outage:
        failure = "each node took over, but the cluster did not stay healthy"
    if failure:
        _rule_out_load(lab, failure)
        wait_for(lambda: is_all_ready(lab), "membership")  # a node that still boots would mislead
        try:
            return RepairTest(outage, failure, explain(after))
        except LabError:  # the verdict stands without its details
            return RepairTest(outage, failure, details=None)
    if details := _find_confirmed_failures(after):
        return RepairTest("", "each node took over, but something will fail another time", details)
    return RepairTest()


def _judge_by_checks(lab: Lab, chapter: str) -> Verdict:
    """Judge by a chapter's own checks, because the crash test does not fit its cluster."""
    sacrifices, remaining_cause, details = _find_sacrifices(lab, chapter), None, ""
    if not sacrifices:
        progress_events.report_step(f"running the checks of {chapter}")
        checks = _run_own_checks(chapter)
        not_passed = _select_by_verdict(checks, "failed", "skipped", "error")
        # The second run gets the same waits: longer ones would relax the drills' limits too.
        if not_passed and (
            machine_load.is_overloaded() or not _select_by_verdict(checks, "failed")
        ):
            progress_events.report_step("running them again, to be sure")
            checks = _run_own_checks(chapter)
        details = _describe_failures(checks)
        remaining_cause = "one of them fails" if details else ""
    criteria = [
        Criterion(title="nothing was sacrificed", problem=sacrifices),
        Criterion(
            title=f"the cause is gone: the checks of {chapter} pass", problem=remaining_cause
        ),
    ]
    return Verdict(remaining_cause == "", criteria, details)


def _run_own_checks(chapter: str) -> list[Check]:
    """Run a chapter's checks up to the first failure. Leave out those that a repair may fail."""
    ignored = [f"{chapter}/{name}" for name in manifests.read_all()[chapter].incident.ignored]
    return [
        check for check in _run_checks([chapter], first_failure=True) if check.id not in ignored
    ]


# -- the service is back ---------------------------------------------------------------------------


def _find_problem(lab: Lab) -> str:
    """Return what is wrong with the service or the cluster now; an empty text if nothing is."""
    if not has_page(lab):
        return "a client gets no page"
    if not any(is_serving(node) for node in lab):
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


def _wait_for_health(lab: Lab, *, untouched: bool = False) -> str:
    """Wait for a repair to take effect, and return what is still wrong. Raises LabError."""
    within = "http" if untouched and not machine_load.is_overloaded() else "resource"
    patience = 0 if untouched or _read_failures(lab) else PATIENCE  # waiting cleans nothing up
    if wait_for(lambda: not _find_problem(lab), within, patience=patience):
        return ""
    problem = _find_problem(lab)
    # `read_views` returns None while the cluster is still at work.
    if problem and machine_load.is_overloaded() and settled.read_views(lab) is None:
        _rule_out_load(lab, problem)
    return problem


def _read_failures(lab: Lab) -> tuple[str, ...]:
    """Return the failures in the status of the first node that answers."""
    for node in lab:
        with suppress(HalabError):
            return pacemaker.status(node).failures
    return ()


def _rule_out_load(lab: Lab, problem: str) -> None:
    """Raise LabError if the machine's load may be why something did not happen in time."""
    if machine_load.is_overloaded() and not any(map(REFUSED.search, _read_failures(lab))):
        raise LabError(f"no verdict, because this machine is overloaded: {problem}", fix=TRY_AGAIN)


# -- nothing was sacrificed ------------------------------------------------------------------------


def _find_sacrifices(lab: Lab, after: str) -> str:
    """Return which safeguards the student has given up to get the page back; empty if none.

    No incident's fault removes any of them.
    """
    demands = _read_demands(after)
    resources = [*demands.resources, *_list_resources(chapters.list_manifests_up_to(after))]
    sacrifices: list[str] = []
    for node in lab:
        with suppress(HalabError):  # a node that does not answer fails the first verdict
            sacrifices += _find_sacrifices_on(node, demands, resources)
    return "; ".join(dict.fromkeys(sacrifices))


def _list_resources(way: list[Manifest]) -> list[str]:
    """Return the names of the resources that these chapters leave in the cluster."""
    names: list[str] = []
    for manifest in way:
        if manifest.rebuilds:  # this chapter replaces the resources of the earlier ones
            names = []
        names += manifest.resources
    return names


def _find_sacrifices_on(node: Node, demands: AfterIncident, resources: list[str]) -> list[str]:
    """Return a sentence for each safeguard that is missing, as this node sees it."""
    cib = pacemaker.cib(node)
    options = effective.options(node, cib)
    fencing = options.get("fencing-enabled", options.get("stonith-enabled", "true"))
    devices_xpath = "//primitive[@class='stonith' or @template=//template[@class='stonith']/@id]"
    names = [primitive.get("id") for primitive in cib.iterfind("./configuration//primitive")]
    votes = corosync.read_quorum_votes(node)
    majority = 1 if demands.two_node else len(node.lab.nodes) // 2 + 1
    signs = {
        "fencing is off": demands.fencing and fencing.lower() in FALSE_VALUES,
        "no fence device is left": demands.fencing and not cib.xpath(devices_xpath),
        "the cluster ignores quorum": options.get("no-quorum-policy") == "ignore",
        "a minority would have quorum": votes is not None and votes < majority,
    }
    for name in resources:
        signs[f"the resource {name} is gone"] = name not in names
    for unit in demands.units:
        runs = node.run("systemctl is-active %s", unit).ok
        signs[f"systemd runs {unit} on {node.name}, behind the cluster's back"] = runs
    return [text for text, is_present in signs.items() if is_present]


# -- the checks of the chapters --------------------------------------------------------------------


def _find_confirmed_failures(after: str) -> str:
    """Return the failures that the quiet checks find twice; an empty text if there are none.

    A check waits only briefly (`CHECK_WAITS`), which may be too short on a busy machine. So each
    check that did not pass runs again, with the full waits. Raises LabError if they cannot tell.
    """
    checks = {check.id: check for check in _run_quiet_checks(after)}
    # Repeat the failed checks first: most skipped ones were skipped only because of those.
    for verdicts in (["failed"], ["skipped", "error"]):
        if again := [check.id for check in _select_by_verdict(checks.values(), *verdicts)]:
            progress_events.report_step("looking a second time, with more patience")
            with full_waits():
                checks |= {check.id: check for check in _run_only(again)}
        if _select_by_verdict(checks.values(), "failed"):
            break
    return _describe_failures(list(checks.values()))


def _run_quiet_checks(after: str) -> list[Check]:
    """Run the quiet checks, which change nothing, of all chapters that lead to `after`."""
    progress_events.report_step("running the earlier chapters' checks, without their drills")
    whole_chapters, single_checks = [], []
    for manifest in chapters.list_manifests_up_to(after):
        if manifest.incident.checks == "all":
            whole_chapters.append(manifest.name)
        else:
            single_checks += [f"{manifest.name}/{name}" for name in manifest.incident.checks]
    # The two groups run side by side, because they only read, and often wait for a node.
    with _count_checks(), ThreadPoolExecutor(1) as executor:
        single_results = executor.submit(_run_only, single_checks)
        return _run_checks(whole_chapters) + single_results.result()


@contextmanager
def _count_checks() -> Iterator[None]:
    """Report only how many checks are done: their titles and verdicts could give the cause away."""
    done = count(1)

    def tell(step: progress_events.Step) -> None:
        if step.kind == "verdict":
            progress_events.publish(
                progress_events.Step("now", f"running the checks: {next(done)} done")
            )

    try:
        with progress_events.listening(tell):
            yield
    finally:
        progress_events.publish(progress_events.Step("now", "working"))


def _run_only(ids: list[str]) -> list[Check]:
    return _run_checks(sorted({check_id.partition("/")[0] for check_id in ids}), ids)


def _run_checks(
    names: list[str], only: Iterable[str] = (), *, first_failure: bool = False
) -> list[Check]:
    if not names:
        return []
    with runner.temporary_folder() as folder:
        path = folder / "report.json"
        report = runner.run(
            names, path, only=only, separately=bool(only), _first_failure=first_failure
        )
    return [check for chapter in report.chapters for check in chapter.checks]


def _select_by_verdict(checks: Iterable[Check], *verdicts: str) -> list[Check]:
    return [check for check in checks if check.verdict in verdicts]


def _describe_failures(checks: list[Check]) -> str:
    """Describe the checks that failed. Raises LabError if none did, but one has no verdict."""
    failed, undecided = (
        _select_by_verdict(checks, "failed"),
        _select_by_verdict(checks, "skipped", "error"),
    )
    if undecided and not failed:
        first = undecided[0]
        raise LabError(f"the check {first.id} has no verdict: {first.message}", fix=TRY_AGAIN)
    return _describe_checks(failed)


def _describe_checks(checks: list[Check]) -> str:
    """Return the title and message of each check, without those that repeat an earlier one."""
    texts = []
    shown_texts: set[str] = set()
    for check in checks:
        if not shown_texts & {check.title, check.message}:
            texts.append(f"{check.title}\n{textwrap.indent(check.message, '  ')}")
        shown_texts |= {check.title, check.message}
    return "\n".join(texts)
