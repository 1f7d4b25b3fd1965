"""The pytest plugin that imports our checks under their qualified names (`halab.our_checks`)."""

from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from halab import our_checks


class OurModule(pytest.Module):
    """A module of our checks. pytest would name it after its path, and so outside its package."""

    def _getobj(self) -> ModuleType:
        return import_module(our_checks.get_module_name(self.path))


def pytest_pycollect_makemodule(module_path: Path, parent: pytest.Collector) -> OurModule | None:
    """Collect one of our modules as an `OurModule`, and leave a teacher's to pytest."""
    if our_checks.is_ours(module_path):
        return OurModule.from_parent(parent, path=module_path)
    return None
