"""Grade on the machine's side of a lab host, for a notebook on the student's side.

    python -m halabctl.checker.service CHAPTER… [--only=CHECK…]

The lab's broker starts this program (`halabctl.root_side.broker.verbs`), and its client reads the
steps, and last a line with the verdicts. A notebook cannot reach this process, nor the report that
it keeps among the lab's records. When stdin ends, the client is gone: the checks repair what they
broke, and end.
"""

import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable
from contextlib import suppress

from halab.core import progress_events
from halab.core.error_data import ErrorData
from halab.core.errors import HalabError, LabError
from halab.host.broker import Answer
from halab.lab.lab import get_current_lab
from halabctl.checker import runner

ONLY = "--only="


def grade(arguments: list[str]) -> Answer:
    """Run the checks, keep the verdicts of whole chapters, and return the verdicts."""
    chapters = [word for word in arguments if not word.startswith(ONLY)]
    only = [word.removeprefix(ONLY) for word in arguments if word.startswith(ONLY)]

    def run_checks() -> dict:
        with runner.temporary_folder() as folder:
            report = runner.run(chapters, folder / "report.json", only=only)
        if not only:
            report.keep(get_current_lab().settings.paths.report)
        return report.model_dump(mode="json", by_alias=True)

    return make_answer(run_checks)


def make_answer(work: Callable[[], object]) -> Answer:
    """Call `work`, and return its result or its error as an answer for the broker's client."""
    try:
        return Answer(result=work())
    except HalabError as error:
        return Answer(problem=ErrorData.from_error(error))
    except Exception:
        traceback.print_exc()
        failure = LabError("the checker failed", fix="read logs/broker.log in the lab's folder")
        return Answer(problem=ErrorData.from_error(failure))


def _interrupt_without_client() -> None:
    """Interrupt the main thread when stdin ends."""
    while os.read(sys.stdin.fileno(), 4096):  # Python aborts at its end if we hold stdin's buffer
        pass
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)


def main() -> None:
    """Answer one request."""
    serve(lambda: grade(sys.argv[1:]), of_checks=True)


def serve(answer: Callable[[], Answer], *, of_checks: bool = False) -> None:
    """Call `answer`, print its progress meanwhile, and then print what it returns.

    With `of_checks`, the progress includes the steps of each check.
    """
    write = progress_events.make_line_writer(sys.stdout)

    def relay(step: progress_events.Step) -> None:
        if of_checks or not step.of_check:
            write(step)

    signal.signal(signal.SIGINT, signal.default_int_handler)  # a caller may ignore it (nohup(1))
    threading.Thread(target=_interrupt_without_client, daemon=True).start()
    with suppress(KeyboardInterrupt), progress_events.listening(relay):
        print(answer().model_dump_json(), flush=True)


if __name__ == "__main__":
    main()
