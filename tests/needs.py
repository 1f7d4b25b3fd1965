"""What tests need of this machine, and what they do without it."""

import os
import subprocess
from typing import NoReturn

import pytest

from halab.core.settings import Settings
from halabctl.machine import doctor


def _can_mount() -> bool:
    """Try it, because the user id does not tell: root in an ordinary container may not mount."""
    command = ["unshare", "--mount", "mount", "-t", "tmpfs", "probe", "/tmp"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


needs_mounts = pytest.mark.skipif(not _can_mount(), reason="needs the privilege to mount")


def cannot_run(why: str) -> NoReturn:
    """Skip a test that needs a lab or Docker. With `CI=true`, fail it."""
    if os.environ.get("CI", "").lower() not in ("", "0", "false"):
        pytest.fail(f"CI must run this test, but {why}", pytrace=False)
    pytest.skip(why)


def require_lab() -> None:
    if os.geteuid() != 0:
        cannot_run("the tests on a lab need root; run them with sudo")
    lacks = []
    for finding in doctor.examine(Settings()):
        if not finding.ok and "golden image" not in finding.what:
            lacks.append(f"{finding.what} ({finding.seen}; fix: {finding.fix})")
    if lacks:
        cannot_run(f"this machine cannot hold a lab: it lacks {', '.join(lacks)}")
