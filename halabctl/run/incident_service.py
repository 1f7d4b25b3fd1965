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
from halab.core.locks import lock
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from halab.course import clusters, text_layout
from halab.course.incident_files import COMMON, Incident, filled, find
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
from halab.lab.lab import Lab, current
from halabctl.checker import service


def outcome() -> ModuleType:
    """The part of the course that knows its service."""
    return manifests.code(CHECKS / "incidents/outcome.py")


def script(text: str, values: dict[str, str]) -> bytes:
    """A script of an incident, as bash's input. In braces, no ssh in it can read its rest."""
    variables = "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())
    return f"set -e\n{variables}{COMMON.read_text()}\n{{ :\n{text}\n}} < /dev/null".encode()


@as_lab_errors()
def start(lab: Lab, incident: Incident, seed: int) -> str:
    """Break the healthy cluster, and return the ticket once the symptom shows."""
    if not clusters.in_practice(lab) or record.current(lab.settings.paths):
        raise UsageError("this cluster is not free for an incident", fix="halab incident start")
    values = incident.drawn(seed, lab.settings)
    third = lab.node(values["THIRD"])
    progress_events.say("the cluster is healthy")
    outcome().prepare(lab, incident.after, lab.node(values["ACTIVE"]))
    progress_events.say("something goes wrong")
    started = time.time()
    done = third.run("bash", input=script(f"{incident.fault}\n{incident.trigger}", values))
    if not done.ok:
        raise LabError(f"the fault of {incident.name} failed: {done.stderr.strip()[-300:]}")

    def shows() -> bool:
        gone = not incident.outage or not outcome().has_page(lab)
        return gone and third.run("bash", input=script(incident.symptom, values)).ok

    progress_events.say("waiting until somebody notices")
    eventually(shows, within="resource", every=0.3, what=f"the symptom of {incident.name} shows")
    progress_events.say("your ticket is on its way")
    settled.let_transition_end(third)
    broken = outcome().setup(lab)
    with record.changing(lab.settings.paths) as found:
        found[:] = [one for one in found if one.name != incident.name]
        watched = not manifests.read_all()[incident.after].optional
        attempt = Attempt(
            name=incident.name, seed=seed, started=started, watched=watched, broken=broken
        )
        found.append(attempt)
    return ticket(lab, incident, attempt)


def ticket(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """What the student is told."""
    text = filled(incident.ticket, incident.drawn(attempt.seed, lab.settings))
    return f"Incident {incident.name}, level {incident.level}, seed {attempt.seed}\n\n{_wrap(text)}"


def hint(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """The hints so far, and one more."""
    with record.changing(lab.settings.paths) as found:
        found[-1].hints = count = min(attempt.hints + 1, len(incident.hints))
    values = incident.drawn(attempt.seed, lab.settings)
    hints = [f"Hint {k} of 3: {filled(text, values)}" for k, text in enumerate(incident.hints, 1)]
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
            state=outcome().state(lab, incident.after),
        )
        _keep(lab, result)
    if explain:
        answer.details = _details(lab, incident, result)
    return answer


def _find_valid_result(lab: Lab, incident: Incident, attempt: Attempt) -> Result | None:
    """Return the result of the last check, if the cluster has not changed since then."""
    # Our quick look may miss a repair, and a hand-in has nobody who could ask again.
    if not attempt.result or saved_clusters.is_grading_lab(lab.settings.paths):
        return None
    is_unchanged = attempt.result.state == outcome().state(lab, incident.after)
    return attempt.result if is_unchanged else None


def _judge(
    lab: Lab, incident: Incident, attempt: Attempt
) -> tuple[bool, list[Criterion], str | None]:
    """Whether it is solved, the verdicts, and their details. Only a verdict counts as a check."""
    began = time.time()
    # Read the logs before the first check, because its crashes fill them with other errors.
    logged = attempt.logged or _logged(lab, incident, attempt)
    untouched = attempt.broken == outcome().setup(lab)
    with record.changing(lab.settings.paths) as found:
        found[-1].logged = logged
        found[-1].checking = True
        found[-1].result = None
    no_verdict = ""
    try:
        with record_drill(lab, "the check of an incident"):
            verdict = outcome().judge(lab, incident.after, untouched=untouched)
    except LabError as error:
        no_verdict = error.one_line
        raise
    finally:
        with record.changing(lab.settings.paths) as found:
            found[-1].checking = False
            found[-1].no_verdict = no_verdict
    with record.changing(lab.settings.paths) as found:
        found[-1].checks.append(began)
    return verdict


def _keep(lab: Lab, result: Result) -> None:
    with record.changing(lab.settings.paths) as found:
        found[-1].result = result


def _details(lab: Lab, incident: Incident, result: Result) -> str:
    """Return the details of a result, and record that the student has had this help."""
    if result.details is None:  # a quick verdict has none yet; looking for them crashes no node
        result.details = outcome().explain(incident.after)
        _keep(lab, result)
    if result.details:
        with record.changing(lab.settings.paths) as found:
            found[-1].explained.append(time.time())
    return result.details


def give_up(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """End the attempt, and return the debriefing."""
    if saved_clusters.is_grading_lab(lab.settings.paths):
        # A hand-in gets no debriefing, because it could run the repair that it was shown.
        record.abandon(lab.settings.paths)
        return f"{incident.name} is not solved."
    return _close(lab, incident, solved=False)


def _logged(lab: Lab, incident: Incident, attempt: Attempt) -> list[str]:
    """The lines in the nodes' logs that point to the cause."""
    values = incident.drawn(attempt.seed, lab.settings)
    return [line for one in incident.logs for line in outcome().logged(lab, filled(one, values))]


def _close(lab: Lab, incident: Incident, *, solved: bool) -> str:
    """End the attempt, and record and return its debriefing, while the nodes have their logs."""
    attempt = _open(lab)
    values = incident.drawn(attempt.seed, lab.settings)
    log_lines = attempt.logged or _logged(lab, incident, attempt)
    end = attempt.checks[-1] if solved else time.time()
    debriefing = Debriefing(
        incident=incident.name,
        cause=_wrap(filled(incident.debriefing, values)),
        log_lines=log_lines,
        repair=filled(incident.repair, values),
        timeline=timeline(attempt, end, solved=solved),
    )
    with record.changing(lab.settings.paths) as found:
        found[-1].state = "solved" if solved else "given up"
        found[-1].debriefing = str(debriefing)
        found[-1].debriefing_parts = debriefing
    return str(debriefing)


def timeline(attempt: Attempt, end: float, *, solved: bool) -> Timeline:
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


def _open(lab: Lab) -> Attempt:
    attempt = record.current(lab.settings.paths)
    if not attempt:
        fix = "`halab incident start` begins one; `halab incident leave` brings your cluster back"
        raise UsageError("no incident is open", fix=fix)
    return attempt


def answer(action: str, name: str, seed: str) -> str | dict:
    """Do what the client asks for. Return a text, or a `CheckResult` as JSON. Raises HalabError."""
    lab = current()
    if action == "after":
        return find(name).after
    if action in ("start", "check", "explain"):
        with lock(record.at_work(lab.settings.paths), lambda: None):
            if action == "start":
                return start(lab, find(name), int(seed))
            attempt = _open(lab)
            result = check(lab, find(attempt.name), attempt, explain=action == "explain")
            return result.model_dump(mode="json")
    attempt = _open(lab)
    handlers = {"ticket": ticket, "hint": hint, "give-up": give_up}
    return handlers[action](lab, find(attempt.name), attempt)


if __name__ == "__main__":
    service.serve(partial(service.make_answer, partial(answer, *sys.argv[1:])))
