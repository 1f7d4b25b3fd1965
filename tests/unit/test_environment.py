"""environment.yml and requirements.lock must agree with pyproject.toml."""

import re
import sys
import tomllib
from importlib import metadata
from pathlib import Path

import pytest
import yaml
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.source import MODULES

ROOT = Path(__file__).parents[2]
Bounds = dict[str, SpecifierSet]


def bounds(lines: list[str]) -> Bounds:
    """Return canonical name -> bounds. No name may be there twice, or have extras or a marker."""
    found: Bounds = {}
    for requirement in map(Requirement, lines):
        name = canonicalize_name(requirement.name)
        assert name not in found, f"{name} is listed twice"
        assert not requirement.extras, f"{name} has extras"
        assert not requirement.marker, f"{name} has a marker"
        found[name] = requirement.specifier
    return found


def project() -> dict:
    return tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]


def wanted() -> Bounds:
    extras = project()["optional-dependencies"]
    return bounds([*project()["dependencies"], *extras["cluster"], *extras["dev"], *extras["book"]])


def environment() -> list:
    return yaml.safe_load((ROOT / "environment.yml").read_text())["dependencies"]


def pip_part() -> list[str]:
    (part,) = [entry["pip"] for entry in environment() if isinstance(entry, dict)]
    return part


def conda_part() -> Bounds:
    return bounds([entry for entry in environment() if isinstance(entry, str)])


def pins() -> dict[str, set[Version]]:
    """Return name -> every version in requirements.lock, which may differ by Python."""
    pin = re.compile(r"^([A-Za-z0-9][\w.-]*)(?:\[[\w,-]+\])?==([^\s;]+)", re.M)
    found: dict[str, set[Version]] = {}
    for name, version in pin.findall((ROOT / "requirements.lock").read_text()):
        found.setdefault(canonicalize_name(name), set()).add(Version(version))
    return found


def test_environment_and_pyproject_list_the_same_names_with_the_same_bounds() -> None:
    assert set(conda_part()) == {"python", "pip"}
    assert bounds(pip_part()) == wanted()


def test_environment_and_pyproject_require_the_same_python() -> None:
    assert conda_part()["python"] == SpecifierSet(project()["requires-python"])


def test_every_dependency_has_a_lower_bound() -> None:
    assert [n for n, b in wanted().items() if not any(s.operator == ">=" for s in b)] == []


def test_every_dependency_of_a_student_has_an_upper_bound() -> None:
    needed = bounds(project()["dependencies"])
    assert [n for n, b in needed.items() if not any(s.operator == "<" for s in b)] == []


@pytest.mark.parametrize("name", sorted(wanted()))
def test_the_lock_pins_each_dependency_within_its_bounds(name: str) -> None:
    versions = pins().get(name, set())
    assert versions, f"{name} is not in requirements.lock"
    assert {v for v in versions if v not in wanted()[name]} == set()


def test_every_entry_of_the_lock_has_a_hash() -> None:
    entries = re.split(r"(?m)^(?=[A-Za-z0-9])", (ROOT / "requirements.lock").read_text())
    assert [e.split()[0] for e in entries if "==" in e and "--hash=sha256:" not in e] == []


def test_the_lock_names_no_package_index() -> None:
    assert not re.search(
        r"(?m)^\s*(-i|--index-url|--extra-index-url|--find-links)|https?://",
        (ROOT / "requirements.lock").read_text(),
    )


def test_every_imported_package_is_a_direct_dependency() -> None:
    files = [*MODULES, *ROOT.glob("checks/*/*.py"), *ROOT.glob("tests/**/*.py")]
    found = re.findall(
        r"(?m)^ *(?:lazy )?(?:from|import) (\w+)", "\n".join(f.read_text() for f in files)
    )
    ours = {"halab", "halabctl", "install", "checks", "tests", *(f.stem for f in files)}
    distributions = metadata.packages_distributions()
    needed = set()
    for name in set(found) - ours - sys.stdlib_module_names:
        if name in distributions:
            needed.add(canonicalize_name(distributions[name][0]))
    assert needed - set(wanted()) == set()


def test_the_package_and_pyproject_have_the_same_version() -> None:
    import halab

    assert project()["version"] == halab.__version__
