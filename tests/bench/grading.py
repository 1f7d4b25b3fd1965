"""How long verdicts take, as a chapter's last cell asks for them. Runs in the lab host.

    halab exec -- python -m tests.bench.grading right
    halab exec -- python -m tests.bench.grading wrong

The lab is at the end of chapter 05. The first command grades each of the five chapters. The second
one makes a mistake in chapter 04, grades that chapter, and corrects it. Both print seconds as JSON.
"""

import json
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from halab.core.errors import LabError
from halab.grading import client
from halab.lab.lab import get_current_lab
from halabctl import chapter_choice
from tests.mutants.virtual_ip import an_address_for_itself

#: The chapter in which a mistake is made.
WRONG = "04-virtual-ip"


def graded(chapter: str, exit_code: int) -> float:
    """Run the checks of a chapter and return the seconds until its verdicts.

    Raises LabError unless they give this exit code.
    """
    with TemporaryDirectory() as folder:
        start = time.monotonic()
        report = client.grade([chapter], Path(folder, "report.json"))
        spent = time.monotonic() - start
    if report.exit_code != exit_code:
        raise LabError(f"the checks should end with {exit_code}, but they say:\n{report}")
    return spent


def right() -> dict[str, float]:
    """Grade the chapters; all checks pass."""
    return {
        f"checks {name[:2]}": graded(name, 0) for name in chapter_choice.select_range(None, "05")
    }


def wrong() -> dict[str, float]:
    """Give the virtual IP a wrong prefix, and grade its chapter."""
    mistake = an_address_for_itself(get_current_lab())
    next(mistake)  # returns when the cluster has nothing left to do
    try:
        return {"red verdict": graded(WRONG, 1)}
    finally:
        next(mistake, None)


if __name__ == "__main__":
    print(json.dumps({"right": right, "wrong": wrong}[sys.argv[1]]()))
