"""Fixtures of the installation tests: one Docker engine, and the project as a clone finds it."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.install import docker
from tests.install.course_image import ROOT
from tests.needs import cannot_run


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
    command = ["git", "clone", "--quiet", "--bare", f"file://{ROOT}", str(bare)]
    subprocess.run(command, check=True)
    return bare
