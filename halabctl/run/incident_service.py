"""Cause, judge and explain an incident, on the machine's side of a lab host.

    python -m halabctl.run.incident_service ACTION NAME SEED

The lab's broker starts this program, and its client reads one line: a text. The course says what
counts as solved (`checks/incidents/outcome.py`).
"""

import shlex
import sys
import textwrap
import time
from functools import partial
from types import ModuleType

from halab.core import manifests, progress_events
from halab.core.errors import LabError, StudentError, UsageError, as_lab_errors
from halab.core.locks import lock
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually
from halab.course import clusters, text_layout
from halab.course.incident_files import COMMON, Incident, filled, find
from halab.drills.drill_undo import record_drill
from halab.grading import settled
from halab.host import saved_clusters
from halab.lab import incident_record as record
from halab.lab.incident_record import Attempt, Result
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
        found.append(Attempt(name=incident.name, seed=seed, started=started, watched=watched))
        found[-1].broken = broken
    return ticket(lab, incident, found[-1])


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


def check(lab: Lab, incident: Incident, attempt: Attempt, *, explain: bool = False) -> str:
    """Return the verdicts if all are good. Raises StudentError with them otherwise.

    `explain` adds their details. If the last result still holds, it gives only the details of that.
    Raises LabError if there is no verdict.
    """
    result, parts = attempt.result, [f"the incident {incident.name} is not solved yet"]
    # A hand-in cannot ask again, and a repair may escape the quick look.
    may_reuse = explain and not saved_clusters.is_grading_lab(lab.settings.paths)
    if not (may_reuse and result and result.state == outcome().state(lab, incident.after)):
        solved, verdicts, details = _judge(lab, incident, attempt)
        if solved:
            _close(lab, incident, solved=True)
            return f"{verdicts}\n\n{incident.name} is solved. `halab incident debrief` explains it."
        state = outcome().state(lab, incident.after)
        result = Result(verdicts=verdicts, details=details, state=state)
        _keep(lab, result)
        parts.append(verdicts)
    fix = "repair it, and check again; `halab incident hint` gives a hint"
    fix += ", and `halab incident check --explain` the details"
    if explain:
        fix = "repair it, and run `halab incident check`; `halab incident hint` says more"
        parts.append(_details(lab, incident, result))
    raise StudentError("\n".join(parts), fix=fix)


def _judge(lab: Lab, incident: Incident, attempt: Attempt) -> tuple[bool, str, str | None]:
    """Whether it is solved, the verdicts, and their details. Only a verdict counts as a check."""
    began, logged = time.time(), attempt.logged or _logged(lab, incident, attempt)
    untouched = attempt.broken == outcome().setup(lab)
    with record.changing(lab.settings.paths) as found:
        found[-1].logged, found[-1].checking, found[-1].result = logged, True, None
    no_verdict = ""
    try:
        with record_drill(lab, "the check of an incident"):
            verdict = outcome().judge(lab, incident.after, untouched=untouched)
    except LabError as error:
        no_verdict = error.one_line
        raise
    finally:
        with record.changing(lab.settings.paths) as found:
            found[-1].checking, found[-1].no_verdict = False, no_verdict
    with record.changing(lab.settings.paths) as found:
        found[-1].checks.append(began)
    return verdict


def _keep(lab: Lab, result: Result) -> None:
    with record.changing(lab.settings.paths) as found:
        found[-1].result = result


def _details(lab: Lab, incident: Incident, result: Result) -> str:
    """The details, which count as help. A quick verdict has none yet; looking crashes no node."""
    if result.details is None:
        result.details = outcome().explain(incident.after)
        _keep(lab, result)
    if not result.details:
        return "\nThere are no further details."
    with record.changing(lab.settings.paths) as found:
        found[-1].explained.append(time.time())
    return f"\nWhat the checks of the chapters say:\n{textwrap.indent(result.details, '  ')}"


def give_up(lab: Lab, incident: Incident, attempt: Attempt) -> str:
    """End the attempt, and return the debriefing."""
    if saved_clusters.is_grading_lab(
        lab.settings.paths
    ):  # it could run the repair that it was shown
        record.abandon(lab.settings.paths)
        return f"{incident.name} is not solved."
    return _close(lab, incident, solved=False)


def _logged(lab: Lab, incident: Incident, attempt: Attempt) -> list[str]:
    """The lines in the nodes' logs that point to the cause."""
    values = incident.drawn(attempt.seed, lab.settings)
    return [line for one in incident.logs for line in outcome().logged(lab, filled(one, values))]


def _close(lab: Lab, incident: Incident, *, solved: bool) -> str:
    """Write the debriefing while the nodes still have their logs, and return it."""
    attempt = _open(lab)
    values = incident.drawn(attempt.seed, lab.settings)
    lines = attempt.logged or _logged(lab, incident, attempt)
    end = attempt.checks[-1] if solved else time.time()
    parts = {
        f"What was wrong in {incident.name}": _wrap(filled(incident.debriefing, values)),
        "Lines in the logs that pointed to it": "\n".join(lines) or "none",
        "One repair": filled(incident.repair, values),
        "Timeline, in minutes and seconds": timeline(attempt, end, solved=solved),
    }
    text = "\n\n".join(f"{title}:\n{textwrap.indent(part, '  ')}" for title, part in parts.items())
    with record.changing(lab.settings.paths) as found:
        found[-1].state, found[-1].debriefing = "solved" if solved else "given up", text
    return text


def timeline(attempt: Attempt, end: float, *, solved: bool) -> str:
    """What a client saw from the fault until `end`, and the sums."""
    served = [(at, node) for at, node in attempt.served if at < end]
    events = [(attempt.started, "the fault")]
    events += [(at, f"{node} serves the page" if node else "no page") for at, node in served]
    events += [(at, "a check that failed") for at in attempt.checks if at < end]
    events += [(at, "you saw the details of a check") for at in attempt.explained]
    events.append((end, "the check that passed" if solved else "you gave up"))
    lines = [f"{_clock(at - attempt.started):>6}  {text}" for at, text in sorted(events)]
    ends = [at for at, _ in served[1:]] + [end]
    gone = sum(until - at for (at, node), until in zip(served, ends, strict=False) if not node)
    took = f"time to repair {_clock(end - attempt.started)}; " if solved else ""
    took += f"without the page {_clock(gone)}; " if attempt.watched else ""
    explained = f"; explanations {len(attempt.explained)}" if attempt.explained else ""
    return "\n".join([*lines, f"{took}hints {attempt.hints}{explained}"])


def _clock(length: float) -> str:
    minutes, rest = divmod(round(length), 60)
    return f"{minutes}:{rest:02d}"


def _wrap(text: str) -> str:
    return repr(text_layout.prose(text))


def _open(lab: Lab) -> Attempt:
    attempt = record.current(lab.settings.paths)
    if not attempt:
        fix = "`halab incident start` begins one; `halab incident leave` brings your cluster back"
        raise UsageError("no incident is open", fix=fix)
    return attempt


def answer(action: str, name: str, seed: str) -> str:
    """Do what the client asks for. Raises HalabError."""
    lab = current()
    if action == "after":
        return find(name).after
    if action in ("start", "check", "explain"):
        with lock(record.at_work(lab.settings.paths), lambda: None):
            if action == "start":
                return start(lab, find(name), int(seed))
            attempt = _open(lab)
            return check(lab, find(attempt.name), attempt, explain=action == "explain")
    attempt = _open(lab)
    others = {"ticket": ticket, "hint": hint, "give-up": give_up}
    return others[action](lab, find(attempt.name), attempt)


if __name__ == "__main__":
    service.serve(partial(service.answer_of, partial(answer, *sys.argv[1:])))
