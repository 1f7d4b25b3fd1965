"""`make setup FROM=FILE` installs from an exported archive. `install/offline` prepares that."""

import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
#: Reads the script as `install/setup` does, then prints the environment that apt-get and pip get.
READ = 'fail() { echo "$*" >&2; exit 3; }; . "$SCRIPT"; env'


def _release() -> str:
    """The name of this machine's Debian release (os-release(5))."""
    command = ["sh", "-c", '. /etc/os-release; echo "$VERSION_CODENAME"']
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def _read(folder: Path, release: str) -> subprocess.CompletedProcess[str]:
    """Read the script in a folder, with an archive for this release."""
    machine = folder / "machine"
    (machine / "packages").mkdir(parents=True)
    (machine / "release").write_text(f"{release}\n")
    subprocess.run(["tar", "-czf", "class.tar.gz", "machine"], cwd=folder, check=True)
    env = {**os.environ, "SCRIPT": str(ROOT / "install" / "offline"), "FROM": "class.tar.gz"}
    argv = ["sh", "-euc", READ]
    return subprocess.run(argv, cwd=folder, env=env, capture_output=True, text=True, check=False)


def test_apt_and_pip_read_from_the_archive_and_from_nowhere_else(tmp_path: Path) -> None:
    done = _read(tmp_path, _release())
    assert done.returncode == 0, done.stderr
    env = dict(line.partition("=")[::2] for line in done.stdout.splitlines())
    offline = tmp_path / "build" / "offline"
    assert (env["PIP_NO_INDEX"], env["PIP_FIND_LINKS"]) == ("1", str(offline / "wheels"))
    apt = ["apt-config", "dump", "Dir::Etc::SourceList"]
    found = subprocess.run(apt, env=env, capture_output=True, text=True, check=True).stdout
    assert str(offline / "sources.list") in found
    assert f"file:{offline}/packages" in (offline / "sources.list").read_text()


def test_an_archive_for_another_release_is_refused_with_both_names(tmp_path: Path) -> None:
    done = _read(tmp_path, "sarge")
    assert done.returncode == 3
    assert "is for Debian sarge, but this machine has" in done.stderr


def test_a_file_that_is_no_such_archive_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("class.tar.gz").write_text("something else")
    env = {**os.environ, "SCRIPT": str(ROOT / "install" / "offline"), "FROM": "class.tar.gz"}
    done = subprocess.run(["sh", "-euc", READ], env=env, capture_output=True, text=True)
    assert (done.returncode, "class.tar.gz is not an archive" in done.stderr) == (3, True)
