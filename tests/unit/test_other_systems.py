"""The files for Windows and for Macs, as far as they can be tested on Linux."""

import configparser
import io
import subprocess
import sys
import tarfile
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[2]


def test_a_wsl_distribution_has_the_containers_files_and_its_own_configuration() -> None:
    old = io.BytesIO()
    with tarfile.open(fileobj=old, mode="w") as tar:
        for name in (".dockerenv", "etc/resolv.conf", "usr/bin/sudo"):
            about = tarfile.TarInfo(name)
            about.size, about.mode, about.uid = 4, 0o4755, 7
            tar.addfile(about, io.BytesIO(b"text"))
        link = tarfile.TarInfo("bin")
        link.type, link.linkname = tarfile.SYMTYPE, "usr/bin"
        tar.addfile(link)
    argv = [sys.executable, str(ROOT / "install" / "wsl.py")]
    made = subprocess.run(argv, input=old.getvalue(), capture_output=True, check=True).stdout

    with tarfile.open(fileobj=io.BytesIO(made), mode="r:gz") as tar:
        found = {member.name: member for member in tar}
        assert set(found) == {"usr/bin/sudo", "bin", "etc/wsl.conf", "etc/wsl-distribution.conf"}
        assert (found["usr/bin/sudo"].mode, found["usr/bin/sudo"].uid) == (0o4755, 7)
        assert found["bin"].linkname == "usr/bin"
        settings = configparser.ConfigParser()
        for name in ("etc/wsl.conf", "etc/wsl-distribution.conf"):
            text = tar.extractfile(name)
            assert text
            settings.read_string(text.read().decode())
    # A double click on the file needs a name (build-custom-distro).
    assert settings["oobe"]["defaultName"] == "ha-workbook"


def test_the_machine_for_lima_gets_what_a_clone_needs() -> None:
    machine = yaml.safe_load((ROOT / "lima.yaml").read_text())
    (step,) = machine["provision"]
    subprocess.run(["sh", "-n"], input=step["script"], text=True, check=True)
    assert "git make" in step["script"]
    assert machine["base"] == ["template:_images/debian-13"]
    assert machine["minimumLimaVersion"] == "2.0.0"  # older ones have no such template


def test_the_project_can_lie_in_a_folder_that_ignores_case() -> None:
    """As folders of Windows and Macs do: there, `Map.md` and `map.md` are the same file."""
    for folder in ("checks", "docs", "halab", "halabctl", "install", "notebooks", "tests"):
        names = [str(path).lower() for path in (ROOT / folder).rglob("*")]
        assert len(names) == len(set(names))
