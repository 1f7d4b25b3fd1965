"""Count how often each check was graded and failed, as a second failure gets a stronger hint."""

from pathlib import Path

from halab.core.errors import LabError
from halab.core.locks import lock_or_wait
from halab.core.records import read_record, write_record
from halab.core.settings import load


def count(check: str, verdict: str) -> tuple[int, int]:
    """Record a verdict of this check; return how often it was graded and how often it failed.

    Both count on this instance of the lab. Only a check that passed, failed or warned is counted.
    Without a lab's folder, or on a full disk, nothing is recorded: that only costs hints.
    """
    paths = load().paths
    is_counted = verdict in ("passed", "failed", "warning")
    has_failed = verdict in ("failed", "warning")
    try:
        with lock_or_wait(
            paths.attempts_lock, lambda: None
        ):  # so that two graders at once both count
            attempts = _read_attempts(paths.attempts)
            tries, failures = attempts.get(check, (0, 0))
            if is_counted:
                tries += 1
                if has_failed:
                    failures += 1
                attempts[check] = tries, failures
                write_record(paths.attempts, attempts)
        return tries, failures
    except OSError, LabError:
        return int(is_counted), int(has_failed)  # as if this were the first attempt


def _read_attempts(path: Path) -> dict[str, tuple[int, int]]:
    """Return check id -> (times graded, times failed). A damaged record counts as empty."""
    try:
        return read_record(path, dict[str, tuple[int, int]], fix="") or {}
    except LabError:
        return {}
