"""When an incident counts as solved. No verdict names a cause unless the student asks for it.

`halab.course._incident_service` calls this module on the machine's side of the lab host.
"""

import re
import textwrap
from contextlib import suppress

from crash_test import all_ready, crash_each, happens

from halab.access.http import ask
from halab.cluster import corosync, effective, pacemaker
from halab.core import _course
from halab.core.errors import HalabError
from halab.drills import until
from halab.grading import runner, settled
from halab.grading.report import Report
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The checks that change nothing, by chapter; None: all of them.
QUIET_CHECKS = {
    "02-corosync": None,
    "03-pacemaker": None,
    "04-virtual-ip": None,
    "05-apache": None,
    "06-drills": ("watched", "threshold"),
    "07-fencing": ("agent", "key", "key_is_secret", "watched", "own_machine", "status", "enabled"),
}
FILES = (
    "/var/log/pacemaker/pacemaker.log /var/log/corosync/corosync.log /var/log/apache2/*.log "
    "/var/lib/postgresql/*/main/log/*.log"
)
#: The drills of the chapters have left lines that would mislead.
EMPTY_LOGS = f"journalctl -q --rotate --vacuum-time=1us; truncate --no-create --size 0 {FILES}"
#: A slow boot of kept disks ends with a restart of corosync (`halab.course.checkpoints`). If
#: pacemaker's controller is still starting then, it dumps core. That must not count as a cause.
NO_CORES = "rm -f /var/lib/pacemaker/cores/core*"
MOVE = """crm_resource --move --resource WebSite --node %s
crm_resource --wait; crm_resource --clear --resource WebSite"""
IN_JOURNAL = "journalctl --quiet | grep -E -m 2 -e %s"
IN_FILES = f"grep -E -s -H -m 2 -e %s {FILES}"
#: Characters of a log line in a debriefing.
LONGEST = 260
NO = ("false", "no", "off", "n", "0")


def prepare(lab: Lab, after: str, active: Node) -> None:
    """Let this node serve, and remove old logs and cores. An optional chapter keeps its roles."""
    if not _course.records()[after].optional and until.held(lab) != active.name:
        active.check_output(MOVE, active.name)
        until.held(lab, by=active)
    lab.each(lambda node: node.check_output(f"{NO_CORES}; {EMPTY_LOGS}"))


def logged(lab: Lab, pattern: str) -> list[str]:
    """A few lines that match an extended regular expression: from the journals, else from files."""
    found: dict[str, str] = {}
    for search in (IN_JOURNAL, IN_FILES):
        for node in lab:
            with suppress(HalabError):  # the node may be off
                for line in node.run(search, pattern).stdout.splitlines()[:2]:
                    named = f"{node.name}:{line}" if search is IN_FILES else line
                    found.setdefault(line[-50:], named)  # all nodes log a change of the CIB
        if found:
            break
    return [_shortened(" ".join(line.split()), pattern) for line in found.values()][:3]


def _shortened(line: str, pattern: str) -> str:
    """A change of the CIB is one long line. Keep its start, and the part that matches."""
    found = re.search(pattern, line) if len(line) > LONGEST else None
    if not found:
        return line[:LONGEST]
    return f"{line[:90]} … {line[max(90, found.start() - 60) :][: LONGEST - 90]}"


def has_page(lab: Lab) -> bool:
    """Whether a client outside the nodes gets the page."""
    return ask(f"http://{lab.virtual_ip}/", 1) is not None


def serves(node: Node) -> bool:
    """Whether this node alone holds the address, and a client gets its page."""
    lab = node.lab
    return lab.holder() == node.name == ask(f"http://{lab.virtual_ip}/", 2)


def judge(lab: Lab, after: str, *, explain: bool) -> tuple[bool, str]:
    """Return whether the incident is solved, and the verdicts as text."""
    settled.watched = lab
    if _course.records()[after].optional:
        return _judge_by_checks(lab, after, explain=explain)
    sacrificed, down = _sacrificed(lab), _down(lab)
    remains, details = None, ""
    if not sacrificed and not down:
        remains = crash_each(lab, serves) or _down(lab)
    if explain or remains == "":
        details = _findings(lab)
    if remains == "" and details:
        remains = "each node took over, but something in the setup will fail another time"
    verdicts = {
        "the service is back, and the cluster is healthy": down,
        "nothing was sacrificed": sacrificed,
        "the cause is gone: the service survives a crash of each node": remains,
    }
    return remains == "", _text(verdicts, details if explain else "")


def _judge_by_checks(lab: Lab, chapter: str, *, explain: bool) -> tuple[bool, str]:
    """An optional chapter has another service, and its own checks know how to test that."""
    sacrificed, remains, details = _sacrificed(lab, website=False), None, ""
    if not sacrificed:
        with runner.temporary_folder() as folder:
            details = _failures(runner.run([chapter], folder / "report.json"))
        remains = "some of them fail" if details else ""
    verdicts = {
        "nothing was sacrificed": sacrificed,
        f"the cause is gone: the checks of {chapter} pass": remains,
    }
    return remains == "", _text(verdicts, details if explain else "")


def _text(verdicts: dict[str, str | None], details: str) -> str:
    """Each verdict is what was seen: empty if it passed, and None if it was not tried."""
    lines = []
    for title, seen in verdicts.items():
        word = "not tried" if seen is None else "failed" if seen else "passed"
        lines += [f"{word:10}{title}", *([f"{'':10}seen: {seen}"] if seen else [])]
    if details:
        lines += ["", "What the checks of the chapters say:", textwrap.indent(details, "  ")]
    return "\n".join(lines)


def _down(lab: Lab) -> str:
    """What a user or a monitor would complain about; empty if nothing."""

    def complaint() -> str:
        if not has_page(lab):
            return "a client gets no page"
        if not any(serves(node) for node in lab):
            return "the page does not come from one node that alone holds the address"
        try:
            if not all_ready(lab):
                return "not every node is online and ready to serve, or the cluster is still busy"
            status = pacemaker.status(lab[1])
            if status.failures:
                return "the status lists a failure; clean it up once its cause is gone"
            if not all(status.resources.values()):
                return "the cluster does not run all its resources"
        except HalabError:
            return "the cluster does not answer on every node"
        return ""

    return "" if happens(lambda: not complaint(), 25) else complaint()


def _sacrificed(lab: Lab, *, website: bool = True) -> str:
    """What the student has given up to get the page back. No incident's fault does any of this."""
    found: list[str] = []
    for node in lab:
        with suppress(HalabError):  # a node that does not answer fails the first verdict
            found += _sacrificed_on(node, website=website)
    return "; ".join(dict.fromkeys(found))


def _sacrificed_on(node: Node, *, website: bool) -> list[str]:
    cib = pacemaker.cib(node)
    options = effective.options(node, cib)
    fencing = options.get("fencing-enabled", options.get("stonith-enabled", "true"))
    names = [one.get("id") for one in cib.iterfind("./configuration//primitive")]
    votes = corosync.needed(node)
    majority = len(node.lab.nodes) // 2 + 1
    signs = {
        "fencing is off": fencing.lower() in NO,
        "no fence device is left": cib.find(".//primitive[@class='stonith']") is None,
        "the cluster ignores quorum": options.get("no-quorum-policy") == "ignore",
        "a minority would have quorum": votes is not None and votes < majority,
        "the resource ClusterIP is gone": "ClusterIP" not in names,
        "the resource WebSite is gone": website and "WebSite" not in names,
        f"systemd runs Apache on {node.name}, behind the cluster's back": (
            node.run("systemctl is-active apache2").ok
        ),
    }
    return [text for text, seen in signs.items() if seen]


def _findings(lab: Lab) -> str:
    """What the quiet checks of the chapters find; empty if nothing. Raises LabError."""
    whole = [name for name, some in QUIET_CHECKS.items() if not some]
    parts = [name for name in QUIET_CHECKS if name not in whole]
    only = [f"{name}/{check}" for name in parts for check in QUIET_CHECKS[name] or ()]
    with runner.temporary_folder() as folder:
        runner.run(whole, folder / "report.json")
        report = runner.run(parts, folder / "report.json", only=only, separately=True)
    return _failures(report)


def _failures(report: Report) -> str:
    """The checks that failed, or could not look. Raises HalabError for one without a verdict."""
    found, skipped = [], []
    for chapter in report.chapters:
        for check in chapter.checks:
            if check.verdict == "error":
                raise HalabError(f"the check {check.id} has no verdict: {check.message}")
            text = f"{check.title}\n{textwrap.indent(check.message, '  ')}"
            if check.verdict == "failed":
                found.append(text)
            elif check.verdict == "skipped":
                skipped.append(text)
    return "\n".join(found or skipped)
