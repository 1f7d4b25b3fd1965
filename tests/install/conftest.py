"""Fixtures of the installation tests: one Docker engine, and the project as a clone finds it."""

import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.install import docker
from tests.install.course_image import ROOT
from tests.needs import cannot_run
from tools.inputs import GIT


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--to", help="last chapter to run on every clean machine, such as 07")


@pytest.fixture(scope="session")
def engine() -> Iterator[docker.Engine]:
    """One engine for all tests of a process. Skips them where none can run."""
    if why := docker.missing():
        cannot_run(why)
    with docker.engine() as running:
        yield running


@pytest.fixture(scope="session")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A repository with the last commit. Changes that are not committed are not in it."""
    bare = tmp_path_factory.mktemp("project") / "project.git"
    # Another git reads the checkout, and it does not inherit `-c`.
    reader = shlex.join([*GIT, "-c", f"safe.directory={ROOT / '.git'}", "upload-pack"])
    command = ["git", "clone", "--quiet", "--bare", "-u", reader, f"file://{ROOT}", str(bare)]
    subprocess.run(command, check=True)
    return bare
