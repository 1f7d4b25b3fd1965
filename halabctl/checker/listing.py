"""The pytest plugin that examines and lists checks, and selects all cases of a check."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from halab import our_checks
from halabctl.checker import judging, markers, plugin, source_slips
from halabctl.checker.slips import Listing, at
from halabctl.checker.source_slips import place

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
    """Write the list if asked to, or refuse slips. Let `unit` stand for `unit[a]` and `unit[b]`."""
    path = config.getoption("--halab-list")
    modules = [file for file in map(Path, config.args) if not our_checks.is_ours(file)]
    found = list(in_markers(items))
    if not errors:
        found += source_slips.of(modules, judging.loaded, items)
    if path and not errors:  # in a run, such a check is skipped: it may need a held-back one
        found += in_needs(items)
    slips = list(dict.fromkeys(found))
    if path:
        checks = {plugin.id_of(item): plugin.mark_of(item) for item in items}
        path.write_text(json.dumps(Listing(checks, slips, errors), default=plain))
        pytest.exit("listed", returncode=0)
    if slips:
        items.clear()  # or the report would still take them
        raise pytest.UsageError("\n".join(slips))
    for item in items:  # only a run shows what a lambda or a generated check returns
        if not getattr(getattr(item, "function", None), "__name__", "").startswith("test"):
            item.add_marker(pytest.mark.filterwarnings("error::pytest.PytestReturnNotNoneWarning"))
    ids = [plugin.id_of(item) for item in items]
    wanted = []
    for name in config.option.halab_only:
        wanted += [one for one in ids if one.startswith(f"{name}[")] or [name]
    config.option.halab_only = wanted


def in_markers(items: list[pytest.Item]) -> Iterator[str]:
    """The slips in the names and markers of these checks, each with its file and line."""
    first: dict[str, pytest.Item] = {}
    for item in items:
        name, slips = plugin.id_of(item), list(markers.slips(item))
        if first.setdefault(name, item) is not item:
            file, line = place(first[name])
            slips.append(f"two checks have the same name: {name}; see {file.name}, line {line}")
        yield from (at(*place(item), slip) for slip in slips)


def in_needs(items: list[pytest.Item]) -> Iterator[str]:
    """The checks that never run, because nothing can meet their `needs`."""
    needs = {plugin.id_of(item): plugin._needs(item) for item in items}
    for item in items:
        name = plugin.id_of(item)
        known = [one for one in needs if one.startswith(name.partition("/")[0])]
        names = [one.partition("/")[2].removeprefix("held-back/") for one in known]
        for needed in plugin.mark_of(item).get("needs", ()):
            if needed not in names:
                slip = f'{item.name} needs "{needed}", but the checks are {", ".join(names)}'
                yield at(*place(item), slip)
        # A held-back check may need the public one of its own name.
        needed_ids = (needs[name] - {name}) or needs[name]
        if name in plugin._reached(needed_ids, needs):
            yield at(*place(item), f"{item.name} needs itself, directly or not, so it never runs")


def plain(value: object) -> object:
    """A value of a marker that JSON has no form for."""
    return list(value) if isinstance(value, (set, frozenset)) else str(value)
