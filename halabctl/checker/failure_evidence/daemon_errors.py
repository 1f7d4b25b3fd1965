"""What has died or hangs on a node, and what did it say in this attempt?"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from datetime import UTC, datetime

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.grading.redaction import from_line, from_parameters
from halab.grading.verdict_parts import Evidence
from halabctl.checker.failure_evidence.survey import Survey

#: Seconds for which the complaint of a running daemon counts. It repeats one that still holds.
RECENT = 15
#: Seconds after which an operation seems to hang.
LONG = 8
ENTRY = re.compile(r"(?m)^(\d+\.\d+) (\S+?)(?:\[\d+\])?: +(.*)")
ENDED = re.compile(r"(?m)^(\d+\.\d+) systemd\[1\]: \S+ (?:Main process exited|Failed with result)")
#: The priority alone is no guide: what a program prints to stderr arrives as `info`.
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
#: What differs between two lines about the same thing: times, and the ids of processes and clients.
PASSING = re.compile(r"(?:after|in) [\d.]+ ?m?s\b|\d\d:\d\d:[\d.]+|\[\d+\]|[pt]id[ =]\d+|qb-[\w-]+")
#: What precedes a message: its program, and the part of that program or the level.
SOURCE = re.compile(r"^\S+: +(?:\[[A-Z ]+\] |(?:error|crit|emerg|ERROR): +|\S+\.service: )?")


class Failure(Evidence):
    """Evidence whose `error` may open a verdict about `subject`, which is a unit or a resource.

    `event` says what has happened to it on the `nodes`. The journal of `unit` tells more.
    """

    subject: str
    event: str
    error: str
    hint: str
    unit: str
    nodes: tuple[str, ...] = ()


def _entries(text: str, since: float = 0, until: float = float("inf")) -> list[str]:
    found = ENTRY.findall(text)
    return [f"{who}: {said}" for at, who, said in found if since <= float(at) <= until]


def _severe(journal: str) -> list[str]:
    """The lines that their program itself has logged as errors."""
    return _entries("\n".join(re.findall(r"(?m)^! (.*)", journal)))


def _errors(lines: list[str], severe: Collection[str] = ()) -> list[str]:
    """The errors, the severe ones first. Of those that differ only in their numbers, the first."""
    found: dict[str, str] = {}
    for line in sorted(lines, key=lambda line: line not in severe or line.startswith("systemd: ")):
        if (line in severe or ERROR.search(line)) and not HARMLESS.search(line):
            found.setdefault(re.sub(r"\d+", "", PASSING.sub("", line)), line)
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
        # systemd also logs each later start that it refuses, so the last line may not be the end.
        ends = [float(at) for at in ENDED.findall(journal)]
        lines = _entries(journal, min(ends, default=max(times)) - 3)
        errors = _errors([line for line in lines if ": notice: " not in line], _severe(journal))
        own = [line for line in errors if not line.startswith("systemd: ")]
        title = f"On {name}, the unit {unit} is `{state}`. Its last words:"
        if _lacked_memory(journal, survey):
            yield _out_of_memory(name, unit, survey)
        # What a daemon logs while somebody stops it is not the reason why it has ended.
        elif own and not re.search(r"(?m)^\S+ systemd\[1\]: Stopping ", journal):
            reason = next((line for line in own if "for reason" in line), own[0])
            event, error = f"{unit} has ended with an error", SOURCE.sub("", reason)
            hint = _way_back(unit, error, survey)
            yield Failure(
                title=title, lines=own, subject=unit, event=event, error=error, hint=hint, unit=unit
            )
        elif own or errors or state == "failed":
            yield Evidence(title=title, lines=own or (lines[-5:] if state == "failed" else errors))


def _lacked_memory(journal: str, survey: Survey) -> bool:
    """A container has no log of the kernel, and with cgroup v1 systemd does not learn why."""
    kills = re.search(r"(?m)^oom_kill [1-9]", survey["oom"])
    return "status=9/KILL" in journal and bool(kills or "'oom-kill'" in journal)


def _out_of_memory(name: str, unit: str, survey: Survey) -> Failure:
    used: Counter[str] = Counter()
    for size, user in re.findall(r"(?m)^ *(\d+) +(\S.*)", survey["memory"]):
        used[f"files in {user}" if user.startswith("/") else user] += int(size)
    largest = [f"{user}: {size // 1024} MB" for user, size in used.most_common(3)]
    return Failure(
        title=f"On {name}, these use the most memory now:",
        lines=largest,
        subject=unit,
        event=f"the kernel has killed {unit}, because the node ran out of memory",
        error=", ".join(largest),
        hint=f"free that memory, or give the nodes more with `memory`, and then start {unit} again",
        unit=unit,
    )


def _way_back(unit: str, error: str, survey: Survey) -> str:
    """What to do about the error with which a unit has ended."""
    if re.search(rf'type="{unit}(\.service)?"', survey["resources"]):
        return "remove the cause of that error, then run `crm resource refresh`"
    for option in re.findall(r'<nvpair [^>]*name="(.+?)"', survey["saved options"]):
        if unit == "pacemaker" and option in error.split():
            # crm and pcs need a running pacemaker, and this option ends it at each start.
            return (
                "change the saved CIB while pacemaker is stopped: on every node, run "
                f"`CIB_file={pacemaker.SAVED} crm_attribute --name {option} --delete`, and then "
                "start pacemaker on all of them"
            )
    return f"remove the cause of that error, and only then start {unit} again"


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
    said: list[str] = []
    with suppress(ValueError):
        at = datetime.fromisoformat(re.sub(r" (?=[+-])", "", failure.get("last-rc-change", "")))
        span = int(failure.get("exec", "0")) / 1000 + 2
        said = _of_agent(survey, resource, at.timestamp() - span, at.timestamp() + span)
    said = [line for line in said if not line.rstrip(" ]").endswith(reason)]
    event = f"the {task} of {resource} has failed"
    title, lines = f"On {name}, {event}:", [f"result: {reason}", *said]
    lines += _parameters(survey, resource)
    error = failure.get("exitreason") or ""
    if said and len(error.split()) < 3:  # a reason such as "[findif] failed" says too little
        # A relayed line has no program in front, and `SOURCE` would take `password:` for one.
        error = SOURCE.sub("", from_line(said[0]))
    if not error:
        return Evidence(title=title, lines=lines)
    return Failure(
        title=title,
        lines=lines,
        subject=resource,
        event=event,
        error=error,
        hint=f"remove the cause of that error, then run `crm resource refresh {resource}`",
        unit="pacemaker",
    )


def _of_agent(survey: Survey, resource: str, since: float, until: float) -> list[str]:
    """What an agent wrote: itself as `apache(WebSite)`, or through one of pacemaker's daemons."""
    own = rf"\S+\({re.escape(resource)}\): (?!INFO)|.*{re.escape(resource)}\S* .*output|.* stderr: "
    journal = survey["unit pacemaker"]
    lines = _entries(journal, since, until)
    remark = r"AH00558: .*? suppress this message ?"
    relayed = r"^pacemaker-\w+: .*? (?:output|stderr:) \[ (.*?) *\]$"
    lines = [re.sub(remark, "", line) for line in lines if re.match(own, line)]
    lines = [re.sub(relayed, r"\1", line) for line in _errors(lines, _severe(journal))]
    return _errors(lines, lines)[:3]  # two daemons may relay the same line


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
        lines, left_out = _entries(journal, since), False
        if unit == "pacemaker":
            # What keeps it from joining may be older, and is not repeated.
            joined = re.search(rf'<node name="{name}"[^>]* online="true"', survey["status"])
            left_out = not joined
            attempt = max(since, _last_change(survey))
            lines = _entries(journal, attempt if joined else survey.now - 120)
            lines = [line for line in lines if re.search(": (error|crit): ", line)]
        errors = _errors(lines, _severe(journal))[:3] if state == "active" else []
        title = f"On {name}, {unit} has just logged:"
        if errors and left_out:
            yield Failure(
                title=title,
                lines=errors,
                subject=unit,
                event=f"{unit} runs, but has not joined the cluster, and reports an error",
                error=SOURCE.sub("", errors[0]),
                hint=f"remove the cause of that error, and then restart {unit} there",
                unit=unit,
            )
        elif errors:
            yield Evidence(title=title, lines=errors)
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
