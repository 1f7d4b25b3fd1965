"""install/make_venv.py replaces an environment only when it has a Python for the new one."""

import subprocess
import sys
from importlib import import_module
from types import ModuleType

import pytest

from halab.core.paths import ROOT
from tests.lengthy import lengthy_except


@pytest.mark.parametrize("has_python", lengthy_except([True, False], False))
def test_the_old_environment_stays_until_the_new_one_exists(tmp_path, has_python):
    venv = tmp_path / "my venv"
    venv.mkdir()
    (venv / ".lock").write_text("all 0123\n")
    base = sys.base_prefix if has_python else tmp_path / "none"
    (tmp_path / "archive").mkdir()
    (tmp_path / "archive/bin").symlink_to(f"{base}/bin")
    env = {"PATH": str(tmp_path), "SETUP_PYTHON": str(tmp_path / "archive")}
    command = [sys.executable, ROOT / "install/make_venv.py", venv]
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    assert (done.returncode == 0) == has_python, done.stderr
    assert (venv / "bin/activate").exists() == has_python
    assert (venv / ".lock").read_text() == ("all" if has_python else "all 0123\n")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["archive", "my venv"]


@pytest.mark.parametrize(("install", "status"), [("pass", 0), ("raise OSError", 1)])
def test_a_crash_after_the_download_is_no_failure(tmp_path, install, status):
    (tmp_path / "rattler.py").write_text(
        "import atexit, os\n"
        "class VirtualPackage: detect = list\n"
        "async def solve(*_, **__): pass\n"
        f"async def install(*_, **__): {install}; atexit.register(os.abort)\n"
    )
    command = [sys.executable, ROOT / "install/fetch_python.py", "python", "prefix"]
    done = subprocess.run(command, env={"PYTHONPATH": str(tmp_path)}, capture_output=True)
    assert done.returncode == status


@pytest.mark.parametrize(
    ("variables", "condarc", "channel"),
    [
        ({}, "", "conda-forge"),
        ({}, "channels: [defaults, conda-forge]", "conda-forge"),
        ({"CONDA_CHANNEL_ALIAS": "http://m/"}, "channel_alias: http://o", "http://m/conda-forge"),
        ({"CONDA_CHANNELS": "defaults, https://m/conda-forge"}, "", "https://m/conda-forge"),
        ({}, "\ufeffchannel_alias: https://m/conda\r\n", "https://m/conda/conda-forge"),
        ({}, "custom_channels: {conda-forge: 'https://m/cloud'}", "https://m/cloud/conda-forge"),
        ({}, "custom_channels: {conda-forge: 'https://m/conda-forge'}", "https://m/conda-forge"),
        ({}, "channels: ['https://m/main', 'https://m/conda-forge/']", "https://m/conda-forge/"),
    ],
)
def test_condas_settings_name_a_mirror(tmp_path, monkeypatch, variables, condarc, channel):
    monkeypatch.setitem(sys.modules, "rattler", ModuleType("rattler"))
    fetch_python = import_module("install.fetch_python")
    (tmp_path / ".condarc").write_text(condarc)
    monkeypatch.setattr(fetch_python, "CONDARC_FILES", [tmp_path / ".condarc"])
    monkeypatch.setattr("os.environ", variables)
    assert fetch_python.find_channel(fetch_python.read_conda_settings()) == channel
