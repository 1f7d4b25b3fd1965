"""What has died or hangs on a node, and what did it say in this attempt?"""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.grading._parts import Evidence
from halab.grading._secrets import from_parameters
from halabctl.checker.look.survey import Survey

#: Seconds for which the complaint of a running daemon counts. It repeats one that still holds.
RECENT = 15
#: Seconds after which an operation seems to hang.
LONG = 8
ENTRY = re.compile(r"(?m)^(\d+\.\d+) (\S+?)(?:\[\d+\])?: +(.*)")
#: The priority is no guide: what a program prints to stderr arrives as `info`.
ERROR = re.compile(
    r"(?i)\b(error|crit|emerg|alert|fatal|failed|cannot|can't|could not|couldn't|unable|invalid"
    r"|missing|denied|rejected|unsupported|does not match|not found|no such|timed out|killed)\b"
)
#: What healthy nodes log, too, and what the checks themselves cause.
HARMLESS = re.compile(
    r"\(size 5\)|too short|SCHED_RR|RLIMIT|[sS]et priority|mlockall|knet_handle_new|socket buffer"
    r"|Broken pipe|Calculated transition|A processor failed|receive the leave message"
    r"|missing a recovery key|open cgroups tasks file"
)


def _entries(text: str, since: float = 0, until: float = float("inf")) -> list[str]:
    found = ENTRY.findall(text)
    return [f"{who}: {said}" for at, who, said in found if since <= float(at) <= until]


def _errors(lines: list[str]) -> list[str]:
    """The errors among these lines. Of those that differ only in their numbers, the first."""
    found: dict[str, str] = {}
    for line in lines:
        if ERROR.search(line) and not HARMLESS.search(line):
            found.setdefault(re.sub(r"\d+", "", line), line)
    return list(found.values())


def _units(survey: Survey) -> Iterator[tuple[str, str, str]]:
    for key, text in survey.said.items():
        if key.startswith("unit "):
            state, _, journal = text.partition("\n")
            yield key.removeprefix("unit "), state, journal


def dead_units(name: str, survey: Survey) -> Iterator[Evidence]:
    """Units that have failed, or have ended with an error."""
    for unit, state, journal in _units(survey):
        times = [float(at) for at, _, _ in ENTRY.findall(journal)]
        if state == "active" or not times:
            continue
        lines = _entries(journal, max(times) - 3)
        errors = _errors([line for line in lines if ": notice: " not in line])
        if state == "failed" and all(line.startswith("systemd: ") for line in errors):
            errors = lines[-5:]
        if errors:
            yield Evidence(
                title=f"On {name}, the unit {unit} is `{state}`. Its last words:", lines=errors
            )


def operations(name: str, survey: Survey) -> Iterator[Evidence]:
    """Operations that hang or have failed on this node, each with its agent's errors."""
    for one in survey.operations:
        if one.age < LONG:
            continue
        title = (
            f"On {name}, the {one.task} of {one.resource} has run for {one.age} s. The cluster "
            f"applies no repair to it until it ends, or times out in {one.timeout - one.age} s."
        )
        if one.task == "start":  # a stop that fails gets the node fenced
            title += (
                f" To shorten that after your repair, run `kill {one.pid}` on {name}, and then "
                f"`crm resource cleanup {one.resource}`."
            )
        lines = _of_agent(survey, one.resource, survey.now - one.age - 1, survey.now)
        yield Evidence(title=title, lines=lines)
    with suppress(StudentError):
        for failure in pacemaker.result(survey["status"]).iterfind("./failures/failure"):
            if failure.get("node") == name:
                yield _failure(name, survey, failure)


def _failure(name: str, survey: Survey, failure: pacemaker.Element) -> Evidence:
    resource, task, _ = failure.get("op_key", "").rsplit("_", 2)
    reason = failure.get("exitreason") or failure.get("exitstatus") or "unknown"
    lines = [f"result: {reason}", *_parameters(survey, resource)]
    with suppress(ValueError):
        at = datetime.fromisoformat(re.sub(r" (?=[+-])", "", failure.get("last-rc-change", "")))
        span = int(failure.get("exec", "0")) / 1000 + 2
        said = _of_agent(survey, resource, at.timestamp() - span, at.timestamp() + span)
        lines += [line for line in said if not line.rstrip(" ]").endswith(reason)]
    return Evidence(title=f"On {name}, the {task} of {resource} has failed:", lines=lines)


def _of_agent(survey: Survey, resource: str, since: float, until: float) -> list[str]:
    """What an agent wrote: itself as `apache(WebSite)`, or through one of pacemaker's daemons."""
    own = rf"\S+\({re.escape(resource)}\): (?!INFO)|.*{re.escape(resource)}\S* .*output|.* stderr: "
    lines = _entries(survey["unit pacemaker"], since, until)
    remark = r"AH00558: .*? suppress this message ?"
    return _errors([re.sub(remark, "", line) for line in lines if re.match(own, line)])[:3]


def _parameters(survey: Survey, resource: str) -> list[str]:
    with suppress(StudentError):
        for one in pacemaker.parse(survey["resources"], "resources").iter("primitive"):
            pairs = one.findall("instance_attributes/nvpair")
            if one.get("id") == resource and pairs:
                given = {pair.get("name", ""): pair.get("value", "") for pair in pairs}
                return [f"parameters now: {' '.join(from_parameters(given))}"]
    return []


def complaints(name: str, survey: Survey) -> Iterator[Evidence]:
    """The recent errors of daemons that run."""
    since = survey.now - RECENT
    for unit, state, journal in _units(survey):
        lines = _entries(journal, since)
        if unit == "pacemaker":
            # What keeps it from joining may be older, and is not repeated.
            joined = re.search(rf'<node name="{name}"[^>]* online="true"', survey["status"])
            attempt = max(since, _last_change(survey))
            lines = _entries(journal, attempt if joined else survey.now - 120)
            lines = [line for line in lines if re.search(": (error|crit): ", line)]
        if state == "active" and (errors := _errors(lines)):
            yield Evidence(title=f"On {name}, {unit} has just logged:", lines=errors[:3])
    # An error from before the last change of a file belongs to an earlier attempt.
    since = max([since, *(one.changed for one in survey.files.values() if one.service == "apache")])
    for key, text in survey.said.items():
        if key.startswith("log ") and (errors := _apache_errors(text, since)):
            yield Evidence(title=f"On {name}, {key[4:]} has these new errors:", lines=errors[-3:])


def _last_change(survey: Survey) -> float:
    """When the cluster's configuration last changed; 0 if unknown. Older errors are obsolete."""
    with suppress(ValueError):
        now, changed = (
            datetime.strptime(text, "%a %b %d %H:%M:%S %Y").replace(tzinfo=UTC).timestamp()
            for text in re.findall(r'<last_(?:update|change) time="(.*?)"', survey["status"])
        )
        # crm_mon prints local times without their zone, whose offset is a multiple of 15 minutes.
        return changed - 900 * round((now - survey.now) / 900)
    return 0


def _apache_errors(log: str, since: float) -> list[str]:
    found = []
    entry = r"(?m)^\[(.*?)\] \[\w*:(?:error|crit|alert|emerg)\] (?:\[.*?\] )*(.*)"
    for at, said in re.findall(entry, log):
        with suppress(ValueError):
            time = datetime.strptime(at, "%a %b %d %H:%M:%S.%f %Y").replace(tzinfo=UTC)
            if time.timestamp() >= since and said not in found:
                found.append(said)
    return found
