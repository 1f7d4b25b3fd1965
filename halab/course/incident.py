"""`halab.incident`: the commands of `halab incident`, for a notebook.

The incident's cluster stays in the lab until `leave`.
"""

from halab.core.errors import LabError, StudentError, UsageError
from halab.course import questions
from halab.course.begin import _halab

__all__ = ["check", "debrief", "give_up", "hint", "leave", "start"]


def start(name: str | None = None, *, level: int | None = None, seed: int | None = None) -> None:
    """Break a healthy cluster, and show the ticket. Without a name, halab draws an incident."""
    given = {"level": level, "seed": seed}
    options = [f"--{key}={value}" for key, value in given.items() if value is not None]
    _run("start", *options, *(["--", name] if name else []))


def hint() -> None:
    """Show one more of three hints."""
    _run("hint")


def check(*, explain: bool = False) -> None:
    """Test your repair. Raises StudentError if it falls short, except in a batch run."""
    try:
        _run("check", "--stay", *(["--explain"] if explain else []))
    except StudentError:
        if questions._interactive():
            raise


def give_up() -> None:
    """End the incident, and show its debriefing."""
    _run("give-up", "--stay")


def debrief() -> None:
    """Show the cause, the log lines, a repair and the timeline of your last incident."""
    _run("debrief")


def leave() -> None:
    """Bring your own cluster back. An open incident ends."""
    _run("leave")


def _run(*words: str) -> None:
    if status := _halab("incident", *words):
        kinds = {kind.exit_code: kind for kind in (StudentError, UsageError)}
        raise kinds.get(status, LabError)(f"`{words[0]}` did not succeed; the lines above say why")
