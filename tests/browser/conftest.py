"""Fixtures of the tests in a browser: Playwright drives Chromium on JupyterLab and a real lab.

All tests share one lab and run in order, like a student. Every test leaves a screenshot in
`tests/browser/shots/`. They need root and Debian's chromium.
"""

import os
import re
import shutil
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest
from playwright.sync_api import Browser

from halab.core.command import build_python_command
from halab.core.settings import load
from halab.core.timeouts import eventually
from halabctl.jupyter import jupyterlab
from halabctl.jupyter.first_page import Overview
from tests.browser.desk import LAPTOP, Desk
from tests.chromium import chromium
from tests.live.livelab import Live, labs
from tests.needs import cannot_run, require_lab


@pytest.fixture(scope="session")
def live() -> Iterator[Live]:
    """A lab host without nodes; chapter 01 makes them."""
    require_lab()
    with labs() as make:
        yield make().up("--empty")


@pytest.fixture(scope="session")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The student's folder of notebooks."""
    return tmp_path_factory.mktemp("desk") / "work"


@contextmanager
def started(live: Live, folder: Path, *options: str) -> Iterator[str]:
    """Run `halab lab` for a while. Gives the address that it prints."""
    process = live.start("lab", str(folder), "--no-browser", *options)
    assert process.stdout
    printed, found = "", None
    while not found:
        line = process.stdout.readline()
        assert line, f"halab lab ended: {printed}"
        printed += line
        found = re.search(r"http://127\.0\.0\.1:\d+/lab\?token=\w+", printed)
    yield found.group()
    process.terminate()
    process.communicate(timeout=60)
    assert process.returncode == 0


@pytest.fixture(scope="session")
def url(live: Live, folder: Path) -> Iterator[str]:
    """The address of JupyterLab with the complete chapters, for all tests of the journey."""
    with started(live, folder, "--solved") as url:
        yield url


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    if not shutil.which("chromium"):
        cannot_run("chromium is not installed; `make test-all` installs it")
    with chromium() as browser:
        yield browser


@pytest.fixture(scope="session")
def opened(browser: Browser, url: str) -> Desk:
    """JupyterLab's page, shared by all tests of the journey."""
    return Desk.open(browser, url)


@pytest.fixture
def desk(opened: Desk, request: pytest.FixtureRequest) -> Iterator[Desk]:
    """JupyterLab's page. A screenshot is taken at the end of the test."""
    yield opened
    opened.shot(request.node.name)


@pytest.fixture
def listeners(url: str) -> Callable[[Live], set[str]]:
    """Find the addresses on the machine where processes of a lab or of `halab lab` listen."""

    def find(live: Live) -> set[str]:
        process = live.lab.host.process
        assert process
        parents = [psutil.Process(process.pid)]
        for command in live.started:
            if command.poll() is None:
                parents.append(psutil.Process(command.pid))
        pids = set()
        for parent in parents:
            pids.add(parent.pid)
            pids.update(child.pid for child in parent.children(recursive=True))
        found = set()
        for connection in psutil.net_connections("inet"):
            listens = connection.status == "LISTEN" and connection.pid in pids
            if listens and connection.laddr:
                found.add(f"{connection.laddr.ip}:{connection.laddr.port}")
        return found

    return find


@pytest.fixture(scope="module")
def served(browser, tmp_path_factory) -> Iterator[tuple[Desk, Overview]]:
    """JupyterLab as `halab lab` configures it, but on a port, and for a lab that is not up."""
    top = tmp_path_factory.mktemp("overview")
    with pytest.MonkeyPatch.context() as patch, socket.socket() as free:
        patch.setenv("HALAB_NAME", f"page{os.getpid()}")
        patch.setenv("HALAB_STATE", str(top / "state"))
        settings, folder = load(), top / "work"
        own = jupyterlab.make_server_folder(folder)
        free.bind(("127.0.0.1", 0))
        address = free.getsockname()
        base = f"http://127.0.0.1:{address[1]}"
        jupyterlab.configure(settings, own)
        jupyterlab.write_workspace(own / jupyterlab.WORKSPACE, base)
        jupyterlab.fill_student_folder(settings, folder, base, "student")
        overview, env = Overview(settings, folder), jupyterlab._make_environment(own, top, "secret")

    def listens() -> bool:
        with socket.socket() as link:
            return link.connect_ex(address) == 0

    command = build_python_command("jupyterlab", "--ip=127.0.0.1", f"--port={address[1]}")
    with subprocess.Popen(command, env=env, cwd=folder, stdin=subprocess.DEVNULL) as server:
        try:
            eventually(listens, within="boot")
            desk = Desk.open(browser, f"{base}/lab?token=secret", LAPTOP)
            yield desk, overview
            desk.page.context.close()
        finally:
            server.terminate()
            server.wait()
            own_lab = {"HALAB_NAME": settings.name, "HALAB_STATE": str(top / "state")}
            subprocess.run(
                build_python_command("halab", "down", "--yes"),
                env=os.environ | own_lab,
                check=False,
            )
            shutil.rmtree(overview.grades, ignore_errors=True)
