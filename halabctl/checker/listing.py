"""The pytest plugin that lists checks without running them, and selects all cases of a check."""

import json
from pathlib import Path

import pytest

from halabctl.checker import plugin

#: The name of a module that does not load -> why.
errors: dict[str, str] = {}


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that `halabctl.editions.maximum_points` gives."""
    parser.addoption("--halab-list", type=Path, help="write the checks to this file, and run none")


def pytest_exception_interact(node: pytest.Item | pytest.Collector, call: pytest.CallInfo) -> None:
    """Note why a module does not load."""
    if call.when == "collect" and call.excinfo:
        error = call.excinfo.value.__cause__ or call.excinfo.value
        frames = pytest.ExceptionInfo.from_exception(error).traceback
        lines = [f"line {frame.lineno + 1}: " for frame in frames if frame.path == node.path]
        errors[node.path.name] = f"{''.join(lines[-1:])}{type(error).__name__}: {error}"


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Write the list, if asked to. Let `unit` stand for `unit[a]` and `unit[b]`."""
    if path := config.getoption("--halab-list"):
        checks = [(plugin.id_of(item), plugin.mark_of(item)) for item in items]
        path.write_text(json.dumps({"checks": checks, "errors": errors}, default=plain))
        pytest.exit("listed", returncode=0)
    ids = [plugin.id_of(item) for item in items]
    wanted = []
    for name in config.option.halab_only:
        wanted += [one for one in ids if one.startswith(f"{name}[")] or [name]
    config.option.halab_only = wanted


def plain(value: object) -> object:
    """A value of a marker that JSON has no form for."""
    return list(value) if isinstance(value, (set, frozenset)) else str(value)
