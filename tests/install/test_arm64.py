"""Debian and PyPI have every package for arm64. Nothing is built or started there."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from halabctl.machine import programs

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
def test_debian_has_every_package_for_arm64(tmp_path: Path) -> None:
    if not shutil.which("mmdebstrap"):
        pytest.skip("mmdebstrap is not installed")
    wanted = [row.name for row in programs.read_packages() if row.needed_by in ("setup", "always")]
    wanted += [row.name for row in programs.read_packages() if row.needed_by == "nodes"]
    done = subprocess.run(
        [
            *("mmdebstrap", "--simulate", "--architectures=arm64", "--skip=check/qemu"),
            *("--variant=minbase", f"--include={','.join([*wanted, 'sudo', 'tini', 'zstd'])}"),
            *("trixie", str(tmp_path / "root")),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-2000:]


@pytest.mark.slow
def test_every_python_package_has_a_wheel_for_arm64_or_is_compiled(tmp_path: Path) -> None:
    """libvirt-python is always compiled: PyPI has only its source."""
    lock = (ROOT / "requirements.lock").read_text()
    entries = re.split(r"\n(?=\S)", lock)
    (tmp_path / "lock").write_text(
        "\n".join(entry for entry in entries if not entry.startswith("libvirt-python"))
    )
    platforms = [f"--platform=manylinux_2_{k}_aarch64" for k in (17, 28, 34, 39)]
    done = subprocess.run(
        [
            *(
                sys.executable,
                "-m",
                "pip",
                "download",
                "--quiet",
                "--no-deps",
                "--only-binary=:all:",
            ),
            *("--python-version=3.15", "--platform=manylinux2014_aarch64", *platforms),
            *("--require-hashes", "-r", str(tmp_path / "lock"), f"--dest={tmp_path / 'wheels'}"),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-2000:]
