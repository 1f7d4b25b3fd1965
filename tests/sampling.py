"""A sample of the slow tests, chosen by the last commit that changed the course or halab.

The same code always gets the same sample, so you can repeat a failure, also after you edit a test.
Other code gets another sample, so over many commits each slow test runs.
"""

import hashlib
import os
import random
import subprocess
from collections.abc import Sequence
from pathlib import Path

from halab.course import chapters
from tools.inputs import GIT

#: Set this to another commit's hash to repeat the sample that was tried there.
COMMIT = "TESTS_COMMIT"
ROOT = Path(__file__).parents[1]
TESTED = ("halab", "halabctl", "checks", "notebooks")
#: The chapters that the live tests run. `tests/vm` has the others.
ON_CONTAINERS = [name for name in chapters.names() if not chapters.needs_virtual_machines(name)]


def commit() -> str:
    """Return the hash of the last commit that changed the course or halab.

    Raises RuntimeError where git does not know it: nobody could repeat such a sample.
    """
    given = os.environ.get(COMMIT)
    if given:
        return given
    command = [*GIT, "log", "-1", "--format=%H", "--", *TESTED]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"git knows no commit here; set {COMMIT}: {done.stderr.strip()}")
    return done.stdout.strip()


def sample(names: Sequence[str], count: int) -> list[str]:
    """Return `count` of these names, or all when there are fewer, in their own order."""
    seed = hashlib.sha256(commit().encode()).digest()
    indexes = range(len(names))
    chosen = random.Random(seed).sample(indexes, min(count, len(names)))
    return [names[index] for index in sorted(chosen)]
