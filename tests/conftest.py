"""For all tests: each has a time limit, and Ctrl-C reaches the programs that it starts.

Those marked `slow` run only with `-m slow` or `-m "slow or not slow"`.
"""

import gc
import signal
from collections.abc import Generator
from pathlib import Path

import pytest

TESTS = Path(__file__).parent
#: Folder -> minutes after which a test, with its fixtures, counts as hanging. This is not in
#: pyproject.toml, which also applies to `pytest --nbval` on the chapters.
MINUTES = {"unit": 5, "notebooks": 15, "live": 45, "browser": 45, "install": 90}
#: The limit of slow tests, and of those in other folders.
LONGEST = 180


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "slow: takes long; deselected unless asked for with -m")
    config.addinivalue_line("markers", "quick: needs a lab or Docker, and CI runs it every time")
    config.addinivalue_line("markers", "lengthy: needs no lab, but `make test` leaves it out")
    gc.set_threshold(50_000)  # by default, Python searches all modules and tests for garbage often
    # A script's `&` makes a command ignore SIGINT and SIGQUIT, and its children inherit that.
    if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGQUIT, signal.SIG_DFL)


def pytest_itemcollected(item: pytest.Item) -> None:
    """Give a test its time limit, unless a marker or `--timeout` sets one."""
    if item.get_closest_marker("timeout") or item.config.getoption("timeout") is not None:
        return
    folder = item.path.relative_to(TESTS).parts[0]
    minutes = LONGEST if item.get_closest_marker("slow") else MINUTES.get(folder, LONGEST)
    item.add_marker(pytest.mark.timeout(60 * minutes))


@pytest.hookimpl(wrapper=True)
def pytest_timeout_set_timer() -> Generator[None, object, object]:
    """Repeat the alarm: after the first one, `with Popen(…)` still waits for its process."""
    result = yield
    seconds, _ = signal.getitimer(signal.ITIMER_REAL)
    signal.setitimer(signal.ITIMER_REAL, seconds, min(seconds, 300))
    return result


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the slow tests, unless the expression after -m mentions them."""
    if "slow" in config.option.markexpr:
        return
    slow = [item for item in items if item.get_closest_marker("slow")]
    config.hook.pytest_deselected(items=slow)
    items[:] = [item for item in items if item not in slow]
