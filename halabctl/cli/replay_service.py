"""Grade one hand-in for its student, with the grader of `halab grade`. Needs root.

    python -m halabctl.cli.replay_service SETTINGS

It reads the zip file as one line of base64, and answers as `halabctl.checker.service` does. When
stdin ends, it removes its lab and ends. `halabctl.root_side.replays` writes SETTINGS.
"""

import base64
import json
import os
import signal
import sys
import tempfile
from contextlib import chdir, nullcontext, suppress
from pathlib import Path

from halab.core.errors import UsageError
from halab.core.files import write_text
from halab.core.locks import lock_or_wait
from halab.core.progress_events import report_step
from halab.core.settings import CONFIG_VARIABLE, PREFIX, load
from halab.course import chapters
from halabctl.checker import service
from halabctl.classroom import planning
from halabctl.classroom.graders import replay_queue
from halabctl.classroom.grading import Grading
from halabctl.classroom.job import Outcome
from halabctl.classroom.records import term_results
from halabctl.classroom.records.results import Results
from halabctl.classroom.request import Request, Terminal
from halabctl.machine import doctor
from halabctl.root_side import replays

#: The largest hand-in, in bytes. One with all our chapters has less than a tenth of that.
MAX_HAND_IN_BYTES = 9_000_000
#: The length of its line: base64 takes four characters for three bytes, and a newline follows.
_MAX_LINE_BYTES = MAX_HAND_IN_BYTES // 3 * 4 + 1


class _StudentProgress:
    """Reports a grading's progress to the student, in place of the teacher's display."""

    def expect(self, students: int, chapters: int) -> None:
        report_step("starting a second lab")

    def began(self, student: str, chapter: str) -> None:
        report_step(f"replaying {chapter}")

    def graded(self, outcome: Outcome) -> None: ...


def replay(line: bytes, folder: Path) -> Outcome:
    """Grade the hand-in in this line of base64, using the empty `folder` for the results.

    Chapters that have not changed since the lab's last replay keep their grade. Raises UsageError
    or LabError.
    """
    if len(line) >= _MAX_LINE_BYTES and not line.endswith(b"\n"):
        raise UsageError(
            f"a replay takes at most {MAX_HAND_IN_BYTES // 10**6} MB", fix="use --check"
        )
    path = folder / "hand-in.zip"
    path.write_bytes(base64.b64decode(line))
    settings, results = load(), Results(folder)
    request = Request((path,), folder, listed=",".join(chapters.names()), labs=1, again=True)
    request.refuse_wrong_use()
    cache_folder = settings.cache / replays.FOLDER
    cache_folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    # A student has one lab, so this lock gives each student at most one place in the queue.
    with lock_or_wait(
        cache_folder / f"{settings.name}.lock", lambda: report_step(replays.WAITING_FOR_OWN)
    ):
        grading = Grading(request, _TERMINAL)
        if len(grading.planned) != 1:
            raise UsageError("a replay takes one student's hand-in", fix="use halab submit")
        grading.save_downloads(results)
        student = grading.planned[0].entry.student
        last_outcome_file = cache_folder / f"{settings.name}.json"
        # Only the grades carry over, because an earlier attempt could count in place of this one.
        with suppress(OSError, ValueError):
            last_outcome = Outcome.model_validate_json(last_outcome_file.read_bytes())
            dropped = list(
                last_outcome.parts.keys() - grading.record.find_counting_attempts(student).keys()
            )
            dropped = planning.add_dependent_chapters(dropped, last_outcome.parts)
            results.append(
                term_results.drop_chapters(last_outcome, dropped).model_copy(
                    update={"student": student}
                )
            )
            grading.outcomes = results.outcomes
        if jobs := grading.plan_jobs(results):
            doctor.require(settings)
            with replay_queue.wait_for_turn(cache_folder / "queue", _show_place):
                doctor.require_memory(settings)
                grading.run(jobs, results)
        else:
            report_step("nothing has changed since the last replay")
        outcome = results.outcomes.get(student) or Outcome(student=student, digest="")
        write_text(last_outcome_file, outcome.model_dump_json(by_alias=True))
    return outcome


def _show_place(place: int) -> None:
    report_step(f"waiting for a free lab: you are number {place} in the queue")


def _ignore(*_: object) -> None:
    """Do nothing: `halab submit` has told the student what a grading would tell a teacher."""


_TERMINAL = Terminal(
    say=_ignore,
    warn=_ignore,
    preview=_ignore,
    progress=lambda: nullcontext(_StudentProgress()),
    as_root=_ignore,
    as_owner=nullcontext,
    require=doctor.require,
)


def _replay_in_temporary_folder(line: bytes) -> dict:
    """Replay with only the settings from our command line, and return the outcome as JSON data.

    This changes into a temporary folder, because an installed halab makes `runs/` where it is.
    """
    prefix = f"halab-grade-{os.getpid()}-"  # after a kill, the next grading removes such a folder
    with tempfile.TemporaryDirectory(prefix=prefix) as folder, chdir(folder):
        for variable in [key for key in os.environ if key.startswith(PREFIX)]:
            del os.environ[variable]
        for setting, value in json.loads(sys.argv[1]).items():
            os.environ[PREFIX + setting.upper()] = str(value)
        os.environ[CONFIG_VARIABLE] = f"{folder}/halab.toml"
        Path("halab.toml").touch()
        return replay(line, Path(folder)).model_dump(mode="json", by_alias=True)


def main() -> None:
    """Answer one request."""
    os.umask(0o022)
    line = sys.stdin.buffer.readline(_MAX_LINE_BYTES)
    service.serve(lambda: service.make_answer(lambda: _replay_in_temporary_folder(line)))
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the client hangs up now


if __name__ == "__main__":
    main()
