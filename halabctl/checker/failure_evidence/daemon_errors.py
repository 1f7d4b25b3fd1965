"""Find the errors of daemons and resource agents in the survey of one node.

`gather` calls the three `find_` functions after a failed check. They look for units that have
died, for operations that hang or have failed, and for recent errors of daemons that still run.
Each title continues the words "On pacemaker01, ", which `gather` puts in front of it.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from contextlib import suppress
from datetime import UTC, datetime

from halab.cluster import pacemaker
from halab.cluster.redaction import redact_line, redact_parameters
from halab.core.errors import StudentError
from halab.grading.verdict_parts import Evidence
from halabctl.checker.failure_evidence.survey import Operation, Survey, Unit

#: Seconds for which an error of a running daemon counts. A daemon repeats an error that persists.
RECENT_SECONDS = 15
#: Seconds for which an error of pacemaker counts if it has not joined: it does not repeat those.
JOIN_SECONDS = 120
#: Seconds before a daemon's exit in which we look for the reason.
LAST_WORDS_SECONDS = 3
#: Seconds after which an operation seems to hang.
HANGING_SECONDS = 8
#: One piece of evidence has at most so many recent errors.
MAX_ERRORS = 3

#: Words that mark an error. The priority is not enough: a program's stderr is logged as `info`.
ERROR_WORDS = re.compile(
    r"(?i)\b(error|crit|emerg|alert|fatal|failed|cannot|can't|could not|couldn't|unable|invalid"
    r"|missing|denied|rejected|unsupported|does not match|not found|no such|timed out|killed)\b"
)
#: Errors that healthy nodes log too, or that the checks themselves cause.
HARMLESS_ERRORS = re.compile(
    r"\(size 5\)|too short|SCHED_RR|RLIMIT|[sS]et priority|mlockall|knet_handle_new|socket buffer"
    r"|Broken pipe|Calculated transition|A processor failed|receive the leave message"
    r"|missing a recovery key|open cgroups tasks file"
)
#: What differs between two lines about the same error: times, and ids of processes and clients.
TIMES_AND_IDS = re.compile(
    r"(?:after|in) [\d.]+ ?m?s\b|\d\d:\d\d:[\d.]+|\[\d+\]|[pt]id[ =]\d+|qb-[\w-]+"
)
#: What precedes a message, such as `corosync: [MAIN  ] ` or `pacemakerd: error: `.
LINE_PREFIX = re.compile(r"^\S+: +(?:\[[A-Z ]+\] |(?:error|crit|emerg|ERROR): +|\S+\.service: )?")
#: systemd's message when a unit's process has ended.
UNIT_ENDED = re.compile(r"\S+ (?:Main process exited|Failed with result)")
#: A line in which a daemon of pacemaker passes on an agent's output. The group is that output.
RELAYED_OUTPUT = re.compile(r"^pacemaker-\w+: .*? (?:output|stderr:) \[ (.*?) *\]$")
#: Apache's harmless remark that it has no ServerName, which it prints at every start.
SERVER_NAME_REMARK = re.compile(r"AH00558: .*? suppress this message ?")
#: An error in Apache's log. The groups are its time and its message.
APACHE_ERROR = re.compile(r"(?m)^\[(.*?)\] \[\w*:(?:error|crit|alert|emerg)\] (?:\[.*?\] )*(.*)")


class Hanging(Evidence):
    """An operation that has not ended. `key` identifies it, because its title changes with time."""

    key: str


class Failure(Evidence):
    """Evidence of a failed unit or resource, which `opening` may put at the start of a verdict."""

    #: The name of the unit or of the resource.
    subject: str
    #: What has happened to it, such as "corosync has ended with an error".
    event: str
    #: The error that it has reported.
    error: str
    hint: str
    #: The unit whose journal tells more.
    unit: str
    #: The nodes on which it has happened. `gather` fills them in.
    nodes: tuple[str, ...] = ()


def _select_errors(lines: list[str], severe_lines: Collection[str]) -> list[str]:
    """Return the lines that report an error, with a daemon's own severe lines first.

    Of several lines that differ only in their numbers, only the first one stays.
    """

    def is_secondary(line: str) -> bool:
        return line not in severe_lines or _is_from_systemd(line)

    errors: dict[str, str] = {}
    for line in sorted(lines, key=is_secondary):
        is_error = line in severe_lines or ERROR_WORDS.search(line)
        if is_error and not HARMLESS_ERRORS.search(line):
            without_numbers = re.sub(r"\d+", "", TIMES_AND_IDS.sub("", line))
            errors.setdefault(without_numbers, line)
    return list(errors.values())


def _is_from_systemd(line: str) -> bool:
    return line.startswith("systemd: ")


# -- units that have died --------------------------------------------------------------------------


def find_dead_units(node_name: str, survey: Survey) -> Iterator[Evidence]:
    """Yield the last errors of each unit that has failed, or has ended with an error."""
    for name, unit in survey.units.items():
        if unit.state == "active" or not unit.journal:
            continue
        if _was_killed_for_memory(unit, survey):
            yield _describe_lack_of_memory(name, survey)
        elif evidence := _describe_dead_unit(name, unit, survey):
            yield evidence


def _describe_dead_unit(name: str, unit: Unit, survey: Survey) -> Evidence | None:
    """Return what a unit logged just before it ended; None if it ended cleanly."""
    last_lines = unit.list_lines(since=_find_end_time(unit) - LAST_WORDS_SECONDS)
    without_notices = [line for line in last_lines if ": notice: " not in line]
    errors = _select_errors(without_notices, unit.severe_lines)
    daemon_errors = [line for line in errors if not _is_from_systemd(line)]
    title = f"the unit {name} is `{unit.state}`. Its last words:"
    if not daemon_errors:
        lines = last_lines[-5:] if unit.state == "failed" else errors
        return Evidence(title=title, lines=lines) if lines else None
    # What a daemon logs while somebody stops it is not the reason why it has ended.
    if any(str(entry).startswith("systemd: Stopping ") for entry in unit.journal):
        return Evidence(title=title, lines=daemon_errors)
    # corosync names the real cause in its line "… failed to load for reason '…'".
    reasons = [line for line in daemon_errors if "for reason" in line] or daemon_errors
    error = LINE_PREFIX.sub("", reasons[0])
    return Failure(
        title=title,
        lines=daemon_errors,
        subject=name,
        event=f"{name} has ended with an error",
        error=error,
        hint=_advise_on_dead_unit(name, error, survey),
        unit=name,
    )


def _find_end_time(unit: Unit) -> float:
    """Return when a unit ended. Its last line may be later: systemd logs each refused start."""
    end_times = [
        entry.time
        for entry in unit.journal
        if entry.program == "systemd" and UNIT_ENDED.match(entry.message)
    ]
    return min(end_times) if end_times else max(entry.time for entry in unit.journal)


def _advise_on_dead_unit(name: str, error: str, survey: Survey) -> str:
    """Return the hint for a unit that has ended with this error."""
    is_cluster_resource = re.search(rf'type="{name}(\.service)?"', survey.resources_xml)
    if is_cluster_resource:
        return "remove the cause of that error, then run `crm resource refresh`"
    for option in re.findall(r'<nvpair [^>]*name="(.+?)"', survey.saved_options_xml):
        if name == "pacemaker" and option in error.split():
            # crm and pcs need a running pacemaker, and this option ends it at each start.
            return (
                "change the saved CIB while pacemaker is stopped: on every node, run "
                f"`CIB_file={pacemaker.SAVED} crm_attribute --name {option} --delete`, and then "
                "start pacemaker on all of them"
            )
    return f"remove the cause of that error, and only then start {name} again"


def _was_killed_for_memory(unit: Unit, survey: Survey) -> bool:
    """Tell whether the kernel has killed a unit because the node ran out of memory.

    systemd logs that only with cgroup v2, and a container has no kernel log. So with cgroup v1,
    we look at the cgroup's count of such kills.
    """
    messages = "\n".join(entry.message for entry in unit.journal)
    if "status=9/KILL" not in messages:
        return False
    return "'oom-kill'" in messages or bool(re.search(r"(?m)^oom_kill [1-9]", survey.oom_control))


def _describe_lack_of_memory(unit_name: str, survey: Survey) -> Failure:
    """Name the three programs or file systems that use the most memory now."""
    kilobytes: Counter[str] = Counter()
    for size, program_or_path in re.findall(r"(?m)^ *(\d+) +(\S.*)", survey.memory_use):
        is_path = program_or_path.startswith("/")
        kilobytes[f"files in {program_or_path}" if is_path else program_or_path] += int(size)
    largest = [f"{consumer}: {size // 1024} MB" for consumer, size in kilobytes.most_common(3)]
    return Failure(
        title="these use the most memory now:",
        lines=largest,
        subject=unit_name,
        event=f"the kernel has killed {unit_name}, because the node ran out of memory",
        error=", ".join(largest),
        hint="free that memory, or give the nodes more with `memory`, and then start "
        f"{unit_name} again",
        unit=unit_name,
    )


# -- operations that hang or have failed -----------------------------------------------------------


def find_bad_operations(node_name: str, survey: Survey) -> Iterator[Evidence]:
    """Yield each operation that hangs or has failed on this node, with its agent's errors."""
    for operation in survey.operations:
        if operation.age >= HANGING_SECONDS:
            yield _describe_hanging_operation(operation, node_name, survey)
    with suppress(StudentError):  # pacemaker does not answer
        for failure in pacemaker.parse_result(survey.status_xml).iterfind("./failures/failure"):
            if failure.get("node") == node_name:
                yield _describe_failed_operation(failure, survey)


def _describe_hanging_operation(operation: Operation, node_name: str, survey: Survey) -> Evidence:
    title = (
        f"the {operation.task} of {operation.resource} has run for {operation.age} s. The cluster "
        "applies no repair to it until it ends, or times out in "
        f"{operation.timeout - operation.age} s."
    )
    if operation.task == "start":  # never advise this for a stop: its failure gets the node fenced
        title += (
            f" To shorten that after your repair, run `kill {operation.pid}` on {node_name}, and "
            f"then `crm resource cleanup {operation.resource}`."
        )
    began = survey.now - operation.age - 1  # the age is rounded down to whole seconds
    errors = _list_agent_errors(survey, operation.resource, began, survey.now)
    key = f"{node_name} {operation.resource} {operation.task} {operation.pid}"
    return Hanging(title=title, lines=errors, key=key)


def _describe_failed_operation(failure: pacemaker.Element, survey: Survey) -> Evidence:
    """Describe a `<failure>` of crm_mon: its result, its agent's errors and its parameters."""
    resource, task, _interval = failure.get("op_key", "").rsplit("_", 2)
    exit_reason = failure.get("exitreason", "")
    result = exit_reason or failure.get("exitstatus") or "unknown"
    agent_errors = [
        line
        for line in _list_errors_around(failure, resource, survey)
        if not line.rstrip(" ]").endswith(result)  # that would only repeat the result
    ]
    event = f"the {task} of {resource} has failed"
    lines = [f"result: {result}", *agent_errors, *_describe_parameters(survey, resource)]
    error = exit_reason
    # A reason such as "[findif] failed" says too little.
    if agent_errors and len(exit_reason.split()) < 3:
        # Hide secrets first: `LINE_PREFIX` would remove the `password:` that announces one.
        error = LINE_PREFIX.sub("", redact_line(agent_errors[0]))
    if not error:
        return Evidence(title=f"{event}:", lines=lines)
    return Failure(
        title=f"{event}:",
        lines=lines,
        subject=resource,
        event=event,
        error=error,
        hint=f"remove the cause of that error, then run `crm resource refresh {resource}`",
        unit="pacemaker",
    )


def _list_errors_around(failure: pacemaker.Element, resource: str, survey: Survey) -> list[str]:
    """Return the errors of a resource's agent from around the time of this failure."""
    try:
        # crm_mon puts a blank before the time zone, which ISO 8601 does not allow.
        iso_time = re.sub(r" (?=[+-])", "", failure.get("last-rc-change", ""))
        failed_at = datetime.fromisoformat(iso_time).timestamp()
        margin = int(failure.get("exec", "0")) / 1000 + 2  # `exec` is its duration in ms
    except ValueError:
        return []
    return _list_agent_errors(survey, resource, failed_at - margin, failed_at + margin)


def _list_agent_errors(survey: Survey, resource: str, since: float, until: float) -> list[str]:
    """Return the first errors that a resource's agent has written between these times."""
    name = re.escape(resource)
    from_agent = re.compile(
        rf"\S+\({name}\): (?!INFO)"  # the agent has logged it, as `apache(WebSite)`
        rf"|.*{name}\S* .*output|.* stderr: "  # a daemon of pacemaker has passed it on
    )
    unit = survey.units.get("pacemaker", Unit())
    lines = [line for line in unit.list_lines(since, until) if from_agent.match(line)]
    lines = [SERVER_NAME_REMARK.sub("", line) for line in lines]
    errors = [RELAYED_OUTPUT.sub(r"\1", line) for line in _select_errors(lines, unit.severe_lines)]
    # Two daemons may have passed on the same line, so drop the repetitions once more.
    return _select_errors(errors, severe_lines=errors)[:MAX_ERRORS]


def _describe_parameters(survey: Survey, resource: str) -> list[str]:
    """Return one line with a resource's parameters, without secrets; no line if it has none."""
    with suppress(StudentError):  # pacemaker does not answer
        for primitive in pacemaker.parse(survey.resources_xml, "resources").iter("primitive"):
            pairs = primitive.findall("instance_attributes/nvpair")
            if primitive.get("id") == resource and pairs:
                parameters = {pair.get("name", ""): pair.get("value", "") for pair in pairs}
                return [f"parameters now: {' '.join(redact_parameters(parameters))}"]
    return []


# -- errors of daemons that still run --------------------------------------------------------------


def find_recent_errors(node_name: str, survey: Survey) -> Iterator[Evidence]:
    """Yield the recent errors of each running daemon, from the journal and from Apache's log."""
    since = survey.now - RECENT_SECONDS
    for name, unit in survey.units.items():
        if unit.state != "active":
            continue
        if name == "pacemaker":
            yield from _find_pacemaker_errors(node_name, unit, survey)
        elif errors := _select_errors(unit.list_lines(since), unit.severe_lines):
            yield Evidence(title=f"{name} has just logged:", lines=errors[:MAX_ERRORS])
    # An error from before the last change of a file belongs to an earlier attempt.
    change_times = [file.changed for file in survey.files.values() if file.service == "apache"]
    for path, log in survey.logs.items():
        if errors := _parse_apache_errors(log, since=max([since, *change_times])):
            yield Evidence(title=f"{path} has these new errors:", lines=errors[-MAX_ERRORS:])


def _find_pacemaker_errors(node_name: str, unit: Unit, survey: Survey) -> Iterator[Evidence]:
    """Yield the errors of a running pacemaker. They are a `Failure` if it has not joined."""
    has_joined = re.search(rf'<node name="{node_name}"[^>]* online="true"', survey.status_xml)
    if has_joined:  # an error from before the last change belongs to an earlier attempt
        since = max(survey.now - RECENT_SECONDS, _find_last_cib_change(survey))
    else:
        since = survey.now - JOIN_SECONDS
    lines = [line for line in unit.list_lines(since) if re.search(": (error|crit): ", line)]
    errors = _select_errors(lines, unit.severe_lines)[:MAX_ERRORS]
    if not errors:
        return
    title = "pacemaker has just logged:"
    if has_joined:
        yield Evidence(title=title, lines=errors)
    else:
        yield Failure(
            title=title,
            lines=errors,
            subject="pacemaker",
            event="pacemaker runs, but has not joined the cluster, and reports an error",
            error=LINE_PREFIX.sub("", errors[0]),
            hint="remove the cause of that error, and then restart pacemaker there",
            unit="pacemaker",
        )


def _find_last_cib_change(survey: Survey) -> float:
    """Return when the cluster's configuration last changed, in seconds since 1970; 0 if unknown."""
    times = re.findall(r'<last_(?:update|change) time="(.*?)"', survey.status_xml)
    try:
        local_now, local_change = (_parse_as_utc(text, "%a %b %d %H:%M:%S %Y") for text in times)
    except ValueError:
        return 0
    # crm_mon prints local times without their zone, whose offset is a multiple of 15 minutes.
    quarter_hour = 15 * 60
    zone_offset = quarter_hour * round((local_now - survey.now) / quarter_hour)
    return local_change - zone_offset


def _parse_apache_errors(log: str, since: float) -> list[str]:
    """Return the messages of the errors in Apache's log from this time on, each once."""
    messages = []
    for time, message in APACHE_ERROR.findall(log):
        with suppress(ValueError):
            if _parse_as_utc(time, "%a %b %d %H:%M:%S.%f %Y") >= since and message not in messages:
                messages.append(message)
    return messages


def _parse_as_utc(text: str, time_format: str) -> float:
    """Return a time without a zone as seconds since 1970. Raises ValueError."""
    return datetime.strptime(text, time_format).replace(tzinfo=UTC).timestamp()
