"""What a test does when this machine lacks something: it is skipped, and in CI it fails."""

import os
from typing import NoReturn

import pytest

from halab.cli import doctor
from halab.core.settings import Settings


def cannot_run(why: str) -> NoReturn:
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
