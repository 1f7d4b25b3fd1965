"""What `tests/conftest.py` does for every test, seen in a pytest of its own."""

import subprocess
import sys
from pathlib import Path

CONFTEST = Path(__file__).parents[1] / "conftest.py"


def in_the_background(folder: Path, body: str, minutes: float = 1) -> str:
    """Run one unit test as a script's `&` does; return pytest's output."""
    (folder / "conftest.py").write_text(f"{CONFTEST.read_text()}\nMINUTES['unit'] = {minutes}\n")
    (folder / "unit").mkdir()
    (folder / "unit/test_a.py").write_text(f"import os, subprocess\ndef test_a():\n    {body}\n")
    argv = ["sh", "-c", '"$0" -m pytest unit & wait', sys.executable]
    return subprocess.check_output(argv, cwd=folder, text=True)


def test_a_test_that_hangs_fails(tmp_path: Path) -> None:
    """The child reads a pipe that stays open until pytest ends."""
    body = "with subprocess.Popen('cat', stdin=os.pipe()[0]) as child: child.wait()"
    output = in_the_background(tmp_path, body, minutes=0.02)
    assert "Timeout" in output and "1 failed" in output


def test_ctrl_c_ends_a_program_that_a_test_starts(tmp_path: Path) -> None:
    assert "1 passed" in in_the_background(tmp_path, "assert os.system('kill -INT $$') == 2")
