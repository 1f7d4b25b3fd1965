"""Each package has its programs, and setup and doctor follow the table of programs."""

import os
import re
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest

from halab.core.paths import ROOT
from halab.core.settings import Settings, load
from halabctl.cli import machine_commands
from halabctl.machine import doctor, programs
from tests.unit.halab.core.test_inventory import machine

# -- the packages ---------------------------------------------------------------------------------

PAIRS = [(name, row.name) for row in programs.read_packages() for name in row.programs]


def _paths(program: str) -> list[str]:
    """Where dpkg may know a program that is here: with /usr and without, and behind a link."""
    path = shutil.which(program, path="/usr/sbin:/usr/bin:/sbin:/bin")
    if not path:
        return []
    ways = [way.removeprefix("/usr") for way in (path, os.path.realpath(path))]
    return [*ways, *(f"/usr{way}" for way in ways)]


def _dpkg_query(*argv: str) -> str:
    done = subprocess.run(["dpkg-query", *argv], check=False, capture_output=True, text=True)
    return done.stdout


@pytest.fixture(scope="module")
def owners() -> dict[str, str]:
    """Path -> the package that has it (dpkg-query(1))."""
    paths = [path for name, _ in PAIRS for path in _paths(name)]
    found = {}
    for line in _dpkg_query("--search", *paths).splitlines():
        package, _, path = line.rpartition(": ")
        found[path] = package.partition(":")[0]
    return found


@cache
def _field_by_package(field: str) -> dict[str, str]:
    lines = _dpkg_query("--show", f"--showformat=${{Package}}\t${{{field}}}\n").splitlines()
    return dict(line.split("\t") for line in lines)


def _asked(package: str, field: str) -> str:
    return _field_by_package(field).get(package, "")


@pytest.mark.skipif(not shutil.which("dpkg-query"), reason="not Debian")
@pytest.mark.parametrize(("program", "package"), PAIRS)
def test_the_package_has_the_program(program: str, package: str, owners: dict[str, str]) -> None:
    """Itself, or by a package that it depends on: libvirt-daemon and libvirt-daemon-log."""
    if not (paths := _paths(program)) and _asked(package, "db:Status-Status") != "installed":
        pytest.skip(f"{package} is not installed here")
    has = {package, *re.findall(r"[a-z0-9][a-z0-9+.-]+(?= |,|$)", _asked(package, "Depends"))}
    assert has & {owners.get(path) for path in paths}


# -- setup and doctor -----------------------------------------------------------------------------

FAILS = "#!/bin/sh\nexit 1\n"
HALAB = f'#!/bin/sh\nPYTHONPATH="{ROOT}" exec "{sys.executable}" -P -m halab "$@"\n'
DPKG_QUERY = '#!/bin/sh\nfor package; do :; done; echo "$package" >> "$ASKED"; printf installed\n'


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """The folder of a project whose setup finds every package installed."""
    copied = [
        "install/setup",
        "install/sudo",
        "install/step",
        "halabctl/machine/install-packages.sh",
        "halabctl/machine/programs.txt",
    ]
    for path in (*copied, ".python-version", "requirements.lock", "pyproject.toml"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / path, tmp_path / path)
    fakes = {"bin/dpkg-query": DPKG_QUERY, "bin/apt-get": FAILS, ".venv/bin/python": "#!/bin/sh\n"}
    fakes[".venv/bin/python3.15"] = "#!/bin/sh\n"
    fakes[".venv/bin/activate"] = ""
    fakes[".venv/bin/halab"] = HALAB
    for path, text in fakes.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
        (tmp_path / path).chmod(0o755)
    return tmp_path


def packages_for(*needs: str) -> list[str]:
    return [row.name for row in programs.read_packages() if row.needed_by in needs]


@pytest.mark.parametrize(
    ("setting", "needed_by"),
    [
        ({}, ""),
        ({"HALAB_ENGINE": "vm"}, "vm"),
        ({"HALAB_ENGINE": "vm", "HALAB_HOST": "system"}, "vm system"),
        ({"HALAB_BRIDGE": "openvswitch"}, "openvswitch"),
        ({"HALAB_BRIDGE_TYPE": "openvswitch", "HALAB_UPLINK": "true"}, "openvswitch uplink"),
    ],
)
def test_the_settings_decide_which_packages_a_lab_needs(monkeypatch, setting, needed_by):
    for name, value in setting.items():
        monkeypatch.setenv(name, value)
    needed = machine_commands._list_packages(*programs.list_groups(load()))
    assert needed == packages_for("always", "nodes", *needed_by.split())


def test_setup_installs_the_listed_packages(project: Path) -> None:
    setting = {"HALAB_ENGINE": "vm", "HALAB_HOST": "system"}
    asked = project / "asked"
    env = {"PATH": f"{project}/bin:{os.environ['PATH']}", "ASKED": str(asked), **setting}
    argv = ["sh", str(project / "install" / "setup"), "chromium"]
    done = subprocess.run(argv, env=env, check=False, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    first, rest = packages_for("setup"), packages_for("always", "nodes", "vm", "system")
    assert asked.read_text().split() == [*first, "chromium", *rest]


def test_every_row_names_a_known_need() -> None:
    known = {"setup", "system", *doctor.NEEDED_BY}
    assert {row.needed_by for row in programs.read_packages()} == known
    assert {row.needed_by for row in programs.read_packages() if row.programs} == set(
        doctor.NEEDED_BY
    )


def test_doctor_names_missing_programs_and_their_packages(monkeypatch: pytest.MonkeyPatch) -> None:
    missing = {"curl", "tc"}

    def which(name: str, path: str | None = None) -> str | None:
        return None if name in missing else f"/usr/bin/{name}"

    def finding() -> doctor.Finding:
        return next(f for f in doctor.examine(load()) if f.what == doctor.NEEDED_BY["always"])

    monkeypatch.setattr(doctor.shutil, "which", which)
    assert (finding().ok, finding().seen) == (False, "not found: curl, tc")
    assert finding().fix == "halab setup (or: apt-get install curl iproute2)"
    missing.clear()
    assert finding().ok
    assert set(finding().seen.split(", ")) == set(programs.find_needed_programs("always"))


def test_doctor_asks_for_no_programs_that_make_nodes_where_the_machines_exist() -> None:
    machines = (machine("192.168.100.21"), machine("192.168.100.22"))
    found = [f.what for f in doctor.examine(Settings(engine="ssh", machines=machines))]
    assert doctor.NEEDED_BY["always"] in found
    assert doctor.NEEDED_BY["nodes"] not in found
