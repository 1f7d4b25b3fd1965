"""papermill and nbval as a user types them: outside the lab host, and as the README prints them.

Each command runs in an empty network, so a missing guard could reach no other computer.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import nbformat
import pytest

from tests.live.livelab import REPOSITORY

BIN = Path(sys.executable).parent
PAPERMILL, NBVAL = re.findall(
    r"(?m)^    \.venv/bin/(halab exec .*)$", (REPOSITORY / "README.md").read_text()
)
CHAPTER = "notebooks/01-environment.ipynb"


def typed(live, line):
    """Run a program of our Python, whose folder is not in PATH."""
    return subprocess.run(
        ["unshare", "--net", "sh", "-c", f'ip link set lo up; "$0"/{line}', BIN],
        cwd=REPOSITORY,
        env=os.environ | live.env | {"PATH": "/usr/sbin:/usr/bin"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=300,
    )


@pytest.fixture
def untouched(live):
    assert live.halab("ssh", "pacemaker01", "touch", "mine").ok
    yield
    assert live.halab("ssh", "pacemaker01", "rm", "mine").ok


def test_outside_they_change_nothing_and_print_the_readmes_command(live, untouched, tmp_path):
    for line, advice in (
        (f"papermill {CHAPTER} {tmp_path}/out.ipynb", PAPERMILL),
        (f"pytest --nbval {CHAPTER}", NBVAL),
    ):
        done = typed(live, line)
        assert done.returncode == 1
        assert advice.removeprefix("halab") in done.stdout, done.stdout


def test_an_output_that_would_be_lost_is_named_before_a_cell_runs(live, untouched):
    for output in ("out.ipynb", "/tmp/out.ipynb", "runs/no/such.ipynb"):
        done = typed(live, f"halab exec -- papermill -p nodes 3 {CHAPTER} {output}")
        assert done.returncode == 2
        assert f"cannot write {output}" in done.stdout


def test_the_readmes_commands_work_one_after_the_other_without_a_running_lab(live):
    assert live.halab("down").ok
    output = REPOSITORY / PAPERMILL.split()[-1]
    output.unlink(missing_ok=True)
    for line in (PAPERMILL, NBVAL):
        done = typed(live, line)
        assert done.returncode == 0, done.stdout
    assert "16 of 16" in str(nbformat.read(output, as_version=4).cells)
