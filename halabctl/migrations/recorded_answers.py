"""Convert the answers that an earlier release has recorded for `--regrade`.

Those recordings have sentences where today's have fields. The stored evidence is not changed.
"""

import re

from halab.core.answers import RecordedAnswer
from halab.core.errors import HungCommand

#: The error of a command that did not end. The groups are the fields of a `HungCommand`.
HUNG_COMMAND = re.compile(r"(?s)(.*?): `(.*)` did not end within ([\d.]+) s")
#: In chapter 08, these words preceded the reason why an attempt at an incident had no verdict.
UNJUDGED = "the last check of this incident could not judge the repair: "
#: The digests of two versions of `checks/common/at_boot.py`, which give the same answers.
OLD_BOOT_PROGRAM, NEW_BOOT_PROGRAM = "e9d54fc505953016", "15cf024127e16378"


def migrate(recording: str) -> str:
    """Return a recording, which has one answer in each line, in today's format."""
    lines = []
    for line in filter(None, recording.split("\n")):
        try:
            answer = RecordedAnswer.model_validate_json(line)
        except ValueError:  # the playback reports a damaged line
            lines.append(line)
        else:
            _update_answer(answer)
            lines.append(answer.model_dump_json())
    return "".join(f"{line}\n" for line in lines)


def _update_answer(answer: RecordedAnswer) -> None:
    if OLD_BOOT_PROGRAM in answer.question:
        answer.question[answer.question.index(OLD_BOOT_PROGRAM)] = NEW_BOOT_PROGRAM
    if answer.question[:1] == ["incident"] and isinstance(answer.result, str):
        if answer.result.startswith(UNJUDGED):
            answer.result = ["open", answer.result.removeprefix(UNJUDGED)]
        else:
            answer.result = [answer.result, ""]
    problem = answer.problem
    if problem and not problem.command and (hung := HUNG_COMMAND.fullmatch(problem.expected)):
        command = HungCommand(hung[1], hung[2], float(hung[3]))
        answer.problem = problem.model_copy(update={"command": command})
