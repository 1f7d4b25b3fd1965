"""`halab.incident`: the commands of `halab incident`, for a notebook.

The incident's cluster stays in the lab until `leave`.
"""

from contextlib import suppress

from halab.core.errors import LabError, StudentError, UsageError
from halab.core.settings import load
from halab.course import questions
from halab.course.begin import run_halab
from halab.host import saved_clusters

__all__ = ["check", "debrief", "give_up", "hint", "leave", "start", "ticket"]


def start(name: str | None = None, *, level: int | None = None, seed: int | None = None) -> None:
    """Break a healthy cluster, and show the ticket. Without a name, halab draws an incident."""
    values = {"level": level, "seed": seed}
    if level not in (None, 1, 2, 3):
        raise UsageError(f"there is no level {level!r}", fix="the levels are 1, 2 and 3")
    if seed is not None and not (str(seed).isdecimal() and int(seed) <= 10**9):
        raise UsageError(f"{seed!r} is no seed", fix="give a whole number from 0 to 1000000000")
    options = [f"--{key}={value}" for key, value in values.items() if value is not None]
    _run("start", *options, *(["--", str(name)] if name else []))


def ticket() -> None:
    """Show the ticket again."""
    _run("ticket")


def hint() -> None:
    """Show one more of three hints."""
    _run("hint")


def check(*, explain: bool = False) -> None:
    """Test your repair. Raises StudentError if it falls short, except in a batch run.

    `explain` shows the last result with all its details, if the cluster is as it was then. Raises
    LabError if the check could not observe the cluster.
    """
    arguments = ["check", "--stay", *(["--explain"] if explain else [])]
    if questions.is_interactive():
        _run(*arguments)
        return
    # An error would end a hand-in's notebook, and cost the points of its other incidents, too.
    is_hand_in = saved_clusters.is_grading_lab(load().paths)
    ignored_errors = (StudentError, LabError) if is_hand_in else (StudentError,)
    with suppress(*ignored_errors):
        try:
            _run(*arguments)
        except LabError:  # there was no verdict, and no person is here to try again
            _run(*arguments)


def give_up() -> None:
    """End the incident, and show its debriefing."""
    _run("give-up", "--stay")


def debrief() -> None:
    """Show the cause, the log lines, a repair and the timeline of your last incident."""
    _run("debrief")


def leave() -> None:
    """Bring your own cluster back. An open incident ends."""
    _run("leave")


def _run(action: str, *arguments: str) -> None:
    """Run an action of `halab incident`, and turn a failure into the matching error."""
    status = run_halab("incident", action, *arguments)
    if not status:
        return
    if action == "check" and status == StudentError.exit_code:
        raise StudentError("the incident stays open; the lines above say what the check has seen")
    error_classes = {StudentError.exit_code: StudentError, UsageError.exit_code: UsageError}
    message = f"`halab incident {action}` did not succeed; the lines above say why"
    raise error_classes.get(status, LabError)(message)
