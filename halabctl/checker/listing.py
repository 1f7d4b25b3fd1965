"""The pytest plugin that refuses checks with slips, and lists the checks for `--halab-list`.

A slip is a mistake in a teacher's check (`halabctl.checker.slips`).
"""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from halab import our_checks
from halabctl.checker import judging, markers, plugin, source_slips
from halabctl.checker.slips import Listing, add_location
from halabctl.checker.source_slips import locate_check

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
        last_line = lines[-1] if lines else ""
        errors[node.path.name] = f"{last_line}{type(error).__name__}: {error}"


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Write the list if asked to; otherwise refuse to run checks with slips.

    Also let `--halab-only unit` stand for the parametrized cases `unit[a]` and `unit[b]`.
    """
    path = config.getoption("--halab-list")
    modules = [file for file in map(Path, config.args) if not our_checks.is_ours(file)]
    all_slips = list(find_marker_slips(items))
    if not errors:
        all_slips += source_slips.find_in_modules(modules, judging.loaded_files, items)
    # Only a listing looks at `needs`. In a run, a needed check may be held back, and so be absent.
    if path and not errors:
        all_slips += find_unmet_needs(items)
    slips = list(dict.fromkeys(all_slips))
    if path:
        checks = {plugin.get_id(item): plugin.get_marker(item) for item in items}
        path.write_text(json.dumps(Listing(checks, slips, errors), default=_as_json_value))
        pytest.exit("listed", returncode=0)
    if slips:
        items.clear()  # or the report would still take them
        raise pytest.UsageError("\n".join(slips))
    # We cannot read what a lambda or a generated check returns, so let pytest refuse a value.
    for item in items:
        if not getattr(getattr(item, "function", None), "__name__", "").startswith("test"):
            item.add_marker(pytest.mark.filterwarnings("error::pytest.PytestReturnNotNoneWarning"))
    ids = [plugin.get_id(item) for item in items]
    wanted = []
    for name in config.option.halab_only:
        wanted += [check_id for check_id in ids if check_id.startswith(f"{name}[")] or [name]
    config.option.halab_only = wanted


def find_marker_slips(items: list[pytest.Item]) -> Iterator[str]:
    """Yield the slips in the names and markers of these checks, each with its file and line."""
    first_by_id: dict[str, pytest.Item] = {}
    for item in items:
        check_id, slips = plugin.get_id(item), list(markers.find_slips(item))
        if first_by_id.setdefault(check_id, item) is not item:
            file, line = locate_check(first_by_id[check_id])
            slips.append(f"two checks have the same name: {check_id}; see {file.name}, line {line}")
        yield from (add_location(*locate_check(item), slip) for slip in slips)


def find_unmet_needs(items: list[pytest.Item]) -> Iterator[str]:
    """Yield a slip for each check that never runs, because nothing can meet its `needs`."""
    needs = {plugin.get_id(item): plugin.list_needed_ids(item) for item in items}
    for item in items:
        check_id = plugin.get_id(item)
        chapter_ids = [
            other_id for other_id in needs if other_id.startswith(check_id.partition("/")[0])
        ]
        names = [other_id.partition("/")[2].removeprefix("held-back/") for other_id in chapter_ids]
        for needed in plugin.get_marker(item).get("needs", ()):
            if needed not in names:
                slip = f'{item.name} needs "{needed}", but the checks are {", ".join(names)}'
                yield add_location(*locate_check(item), slip)
        # A held-back check may need the public one of its own name.
        needed_ids = (needs[check_id] - {check_id}) or needs[check_id]
        if check_id in plugin.find_reachable(needed_ids, needs):
            yield add_location(
                *locate_check(item), f"{item.name} needs itself, directly or not, so it never runs"
            )


def _as_json_value(value: object) -> object:
    """Convert a marker's value that JSON has no form for."""
    return list(value) if isinstance(value, (set, frozenset)) else str(value)
