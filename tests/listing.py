"""List the checks from their modules, including those that a module imports."""

import inspect
from types import ModuleType

from halab.core import manifests
from halabctl.checker import runner


def modules() -> dict[str, ModuleType]:
    """Return chapter -> its module in checks/."""
    return {
        name: manifests.import_course_module(runner.find_module(name))
        for name in runner.list_chapters()
    }


def checks(module: ModuleType) -> dict[str, tuple[str, dict]]:
    """Return name -> (title, keyword arguments of its marker)."""
    found = {}
    for name, function in inspect.getmembers(module, inspect.isfunction):
        if name.startswith("test_"):
            mark = next(m for m in vars(function)["pytestmark"] if m.name == "check")
            title = (function.__doc__ or "").splitlines()[0]
            found[name.removeprefix("test_")] = (title, mark.kwargs)
    return found


def ids() -> list[str]:
    """Return the ids of all checks, in the order in which pytest collects them."""
    found = []
    for chapter, module in modules().items():
        for name in vars(module):
            if name.startswith("test_"):
                found.append(f"{chapter}/{name.removeprefix('test_')}")
    return found
