"""Cause, judge and explain an incident, on the machine's side of a lab host.

    python -m halabctl.run.incident_service ACTION NAME SEED

The lab's broker starts this program, and its client reads the answer as one line of JSON. The
course says what counts as solved (`checks/incidents/outcome.py`).
"""

import shlex
import sys
import time
from functools import partial
from itertools import pairwise
from types import ModuleType

from halab.core import manifests, progress_events
from halab.core.errors import LabError, UsageError, as_lab_errors
from halab.core.locks import lock_or_wait
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from halab.course import clusters, text_layout
from halab.course.incident_files import COMMON, Incident, fill_in, find
from halab.drills.drill_undo import record_drill
from halab.grading import settled
from halab.host import saved_clusters
from halab.lab import incident_record as record
from halab.lab import incident_results
from halab.lab.incident_record import Attempt, Result
from halab.lab.incident_results import (
    CheckResult,
    Criterion,
    Debriefing,
    Event,
    Timeline,
    format_duration,
)
from halab.lab.lab import Lab, get_current_lab
from halabctl.checker import service


def load_outcome() -> ModuleType:
    """Load `checks/incidents/outcome.py`, which knows what counts as solved."""
    return manifests.import_course_module(CHECKS / "incidents/outcome.py")


def make_script(text: str, values: dict[str, str]) -> bytes:
    """Return an incident's shell commands as input for bash, with these values as variables.

    The commands stand in braces and read from /dev/null, so that an ssh among them cannot swallow
    the rest of the script.
    """
    variables = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
    return f"set -e\n{variables}{COMMON.read_text()}\n{{ :\n{text}\n}} < /dev/null".encode()


@as_lab_errors()
def start(lab: Lab, incident: Incident, seed: int) -> str:
    """Break the healthy cluster, and return the ticket once the symptom shows."""
    if not clusters.is_practice_cluster(lab) or record.find_open_attempt(lab.settings.paths):
        raise UsageError("this cluster is not free for an incident", fix="halab incident start")
    values = incident.draw_values(seed, lab.settings)
    third_node = lab.node(values["THIRD"])
    progress_events.report_step("the cluster is healthy")
    load_outcome().prepare(lab, incident.after, lab.node(values["ACTIVE"]))
    progress_events.report_step("something goes wrong")
    started = time.time()
    result = third_node.run(
        "bash", input=make_script(f"{incident.fault}\n{incident.trigger}", values)
    )
    if not result.ok:
        raise LabError(f"the fault of {incident.name} failed: {result.stderr.strip()[-300:]}")

    def shows_symptom() -> bool:
        is_page_as_intended = not incident.outage or not load_outcome().has_page(lab)
        return (
            is_page_as_intended
            and third_node.run("bash", input=make_script(incident.symptom, values)).ok
        )

    progress_events.report_step("waiting until somebody notices")
    eventually(
        shows_symptom, within="resource", every=0.3, what=f"the symptom of {incident.name} shows"
    )
    progress_events.report_step("your ticket is on its way")
    settled.let_transition_end(third_node)
    setup_digest = load_outcome().digest_setup(lab)
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[:] = [earlier for earlier in attempts if earlier.name != incident.name]
        is_watched = not manifests.read_all()[incident.after].optional
        attempt = Attempt(
            name=incident.name, seed=seed, started=started, watched=is_watched, broken=setup_digest
        )
        attempts.append(attempt)
    return format_ticket(lab, incident, attempt)


def format_ticket(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """Return the ticket: a title, a blank line, and the symptom as a user would report it."""
    text = fill_in(incident.ticket, incident.draw_values(attempt.seed, lab.settings))
    return f"Incident {incident.name}, level {incident.level}, seed {attempt.seed}\n\n{_wrap(text)}"


def give_hint(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """Count one more hint, and return all hints so far."""
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[-1].hints = count = min(attempt.hints + 1, len(incident.hints))
    values = incident.draw_values(attempt.seed, lab.settings)
    hints = [
        f"Hint {number} of 3: {fill_in(text, values)}"
        for number, text in enumerate(incident.hints, 1)
    ]
    return _wrap("\n\n".join(hints[:count]))


def check(lab: Lab, incident: Incident, attempt: Attempt, *, explain: bool = False) -> CheckResult:
    """Test the repair, and close the incident if it is solved. Raises LabError without a verdict.

    `explain` adds the details. If the last result still holds, only its details are returned.
    """
    answer = CheckResult(incident=incident.name, is_solved=False)
    result = _find_valid_result(lab, incident, attempt) if explain else None
    if result is None:
        answer.is_solved, answer.criteria, details = _judge(lab, incident, attempt)
        if answer.is_solved:
            _close(lab, incident, solved=True)
            return answer
        result = Result(
            verdicts="\n".join(map(str, answer.criteria)),
            criteria=answer.criteria,
            details=details,
            state=load_outcome().describe_state(lab, incident.after),
        )
        _record_result(lab, result)
    if explain:
        answer.details = _reveal_details(lab, incident, result)
    return answer


def _find_valid_result(lab: Lab, incident: Incident, attempt: Attempt) -> Result | None:
    """Return the result of the last check, if the cluster has not changed since then."""
    # Our quick look may miss a repair, and a hand-in has nobody who could ask again.
    if not attempt.result or saved_clusters.is_grading_lab(lab.settings.paths):
        return None
    is_unchanged = attempt.result.state == load_outcome().describe_state(lab, incident.after)
    return attempt.result if is_unchanged else None


def _judge(
    lab: Lab, incident: Incident, attempt: Attempt
) -> tuple[bool, list[Criterion], str | None]:
    """Test the repair, and return whether it is solved, the criteria, and the details.

    The record counts it as a check only if there is a verdict. Raises LabError otherwise.
    """
    began = time.time()
    # Read the logs before the first check, because its crashes fill them with other errors.
    log_lines = attempt.logged or _find_log_lines(lab, incident, attempt)
    # `attempt.broken` is the digest of the setup just after the fault, so this tells whether the
    # student has changed nothing.
    untouched = attempt.broken == load_outcome().digest_setup(lab)
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[-1].logged = log_lines
        attempts[-1].checking = True
        attempts[-1].result = None
    no_verdict = ""
    try:
        with record_drill(lab, "the check of an incident"):
            verdict = load_outcome().judge(lab, incident.after, untouched=untouched)
    except LabError as error:
        no_verdict = error.one_line
        raise
    finally:
        with record.edit_attempts(lab.settings.paths) as attempts:
            attempts[-1].checking = False
            attempts[-1].no_verdict = no_verdict
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[-1].checks.append(began)
    return verdict


def _record_result(lab: Lab, result: Result) -> None:
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[-1].result = result


def _reveal_details(lab: Lab, incident: Incident, result: Result) -> str:
    """Return the details of a result, and record that the student has had this help."""
    if result.details is None:  # a quick verdict has none yet; looking for them crashes no node
        result.details = load_outcome().explain(incident.after)
        _record_result(lab, result)
    if result.details:
        with record.edit_attempts(lab.settings.paths) as attempts:
            attempts[-1].explained.append(time.time())
    return result.details


def give_up(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """End the attempt, and return the debriefing."""
    if saved_clusters.is_grading_lab(lab.settings.paths):
        # A hand-in gets no debriefing, because it could run the repair that it was shown.
        record.abandon(lab.settings.paths)
        return f"{incident.name} is not solved."
    return _close(lab, incident, solved=False)


def _find_log_lines(lab: Lab, incident: Incident, attempt: Attempt) -> list[str]:
    """Return the lines in the nodes' logs that point to the cause."""
    values = incident.draw_values(attempt.seed, lab.settings)
    return [
        line
        for pattern in incident.logs
        for line in load_outcome().find_log_lines(lab, fill_in(pattern, values))
    ]


def _close(lab: Lab, incident: Incident, *, solved: bool) -> str:
    """End the attempt, and record and return its debriefing, while the nodes have their logs."""
    attempt = _require_open_attempt(lab)
    values = incident.draw_values(attempt.seed, lab.settings)
    log_lines = attempt.logged or _find_log_lines(lab, incident, attempt)
    end = attempt.checks[-1] if solved else time.time()
    debriefing = Debriefing(
        incident=incident.name,
        cause=_wrap(fill_in(incident.debriefing, values)),
        log_lines=log_lines,
        repair=fill_in(incident.repair, values),
        timeline=make_timeline(attempt, end, solved=solved),
    )
    with record.edit_attempts(lab.settings.paths) as attempts:
        attempts[-1].state = "solved" if solved else "given up"
        attempts[-1].debriefing = str(debriefing)
        attempts[-1].debriefing_parts = debriefing
    return str(debriefing)


def make_timeline(attempt: Attempt, end: float, *, solved: bool) -> Timeline:
    """Return what happened from the fault until `end`, and the totals."""
    # (time, node, kind) of each event; only `SERVES_PAGE` has a node.
    moments = [(attempt.started, "", incident_results.FAULT)]
    for at, node in attempt.served:
        if at < end:
            kind = incident_results.SERVES_PAGE if node else incident_results.NO_PAGE
            moments.append((at, node or "", kind))
    moments += [(at, "", incident_results.FAILED_CHECK) for at in attempt.checks if at < end]
    moments += [(at, "", incident_results.SAW_DETAILS) for at in attempt.explained]
    moments.append((end, "", incident_results.PASSED_CHECK if solved else incident_results.GAVE_UP))
    events = [
        Event(seconds=round(at - attempt.started), kind=kind, node=node)
        for at, node, kind in sorted(moments)
    ]
    totals = []
    if solved:
        totals.append(f"time to repair {format_duration(end - attempt.started)}")
    if attempt.watched:
        totals.append(f"without the page {format_duration(_sum_outages(attempt, end))}")
    totals.append(f"hints {attempt.hints}")
    if attempt.explained:
        totals.append(f"explanations {len(attempt.explained)}")
    return Timeline(events=events, totals="; ".join(totals))


def _sum_outages(attempt: Attempt, end: float) -> float:
    """Return the seconds until `end` in which no node served the page."""
    changes = [(at, node) for at, node in attempt.served if at < end]
    periods = pairwise([*changes, (end, None)])
    return sum(stop - start for (start, node), (stop, _) in periods if not node)


def _wrap(text: str) -> str:
    return repr(text_layout.lay_out_prose(text))


def _require_open_attempt(lab: Lab) -> Attempt:
    """Return the open attempt. Raises UsageError if there is none."""
    attempt = record.find_open_attempt(lab.settings.paths)
    if not attempt:
        fix = "`halab incident start` begins one; `halab incident leave` brings your cluster back"
        raise UsageError("no incident is open", fix=fix)
    return attempt


def answer(action: str, name: str, seed: str) -> str | dict:
    """Do what the client asks for. Return a text, or a `CheckResult` as JSON. Raises HalabError."""
    lab = get_current_lab()
    if action == "after":
        return find(name).after
    if action in ("start", "check", "explain"):
        with lock_or_wait(record.work_lock(lab.settings.paths), lambda: None):
            if action == "start":
                return start(lab, find(name), int(seed))
            attempt = _require_open_attempt(lab)
            result = check(lab, find(attempt.name), attempt, explain=action == "explain")
            return result.model_dump(mode="json")
    attempt = _require_open_attempt(lab)
    handlers = {"ticket": format_ticket, "hint": give_hint, "give-up": give_up}
    return handlers[action](lab, find(attempt.name), attempt)


if __name__ == "__main__":
    service.serve(partial(service.make_answer, partial(answer, *sys.argv[1:])))
