"""The names that `import halab` gives a notebook, and what the import loads."""

import subprocess
import sys
from types import ModuleType

import pytest

import halab
from halab.lab.lab import get_current_lab


@pytest.mark.parametrize("name", halab.__all__)
def test_every_public_name_exists(name: str) -> None:
    found = getattr(halab, name)
    assert callable(found) or isinstance(found, ModuleType)


def test_the_package_lab_does_not_hide_the_function() -> None:
    assert halab.lab().settings == get_current_lab().settings


def test_a_small_program_of_the_lab_host_loads_no_large_library() -> None:
    code = "import sys, halabctl.root_side.package_server; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"libvirt", "paramiko", "pydantic"}.intersection(loaded)


@pytest.mark.parametrize("module", ["halabctl.cli.main", "halabctl.checker.service"])
def test_a_program_that_only_starts_another_one_loads_no_large_library(module):
    code = f"import sys, {module}; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not {"jinja2", "matplotlib", "paramiko", "pytest"}.intersection(loaded)


def test_what_a_notebook_uses_loads_nothing_of_the_application():
    code = """
import sys, halab, halab.desk.magics
from halab.course import chapters
[getattr(halab, name) for name in halab.__all__]
[halab.tools(name) for name in chapters.names()]
lab = halab.lab()
lab.engine.domain_xml(lab[1].identity), halab.tools("07").FenceDevice(lab).config
print(*(name for name in sys.modules if name.startswith("halabctl")))
"""
    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == []
