"""Who gets through to a user's JupyterLab: a real hub, our proxy and JupyterLab, but no lab."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import pytest
from websocket import create_connection

from halab.core.command import build_python_command
from halab.core.timeouts import eventually
from halabctl.jupyter import proxy
from tests.live import hubs
from tests.live.hubs import OWNER, Headers, Route

pytestmark = pytest.mark.skipif(
    not shutil.which("configurable-http-proxy"), reason="needs node-configurable-http-proxy"
)

CONFIG = """
c.JupyterHub.spawner_class = "simple"
c.SimpleLocalProcessSpawner.home_dir_template = "{folder}"
c.Spawner.cmd = {command}
c.Spawner.http_timeout = 120
"""


@pytest.fixture(scope="module")
def image() -> None:
    """These tests need no golden image, and no root."""


@pytest.fixture(scope="module")
def jupyterlab() -> Iterator[Path]:
    """The socket of the owner's JupyterLab."""
    # pytest's folders can be too long for a socket. A terminal's shell writes its history late.
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        url = f"/user/{OWNER}"
        command = build_python_command(
            "halabctl.jupyter.jupyterlab", f"{folder}/work", folder, url, "student"
        )
        env = {**os.environ, "HALAB_STATE": folder, "HOME": folder}
        path = Path(folder, proxy.SOCKET)
        with subprocess.Popen(command, env=env, stdin=subprocess.DEVNULL) as process:
            try:
                eventually(
                    lambda: proxy.is_listening(path), within="boot", what="JupyterLab answers"
                )
                yield path
            finally:
                process.terminate()


@pytest.fixture(scope="module")
def hub(jupyterlab: Path) -> Iterator[httpx.Client]:
    """A hub on which the owner's server runs."""
    command = build_python_command("halabctl.jupyter.hub_proxy", str(jupyterlab))
    folder = jupyterlab.parent
    with hubs.running(folder, CONFIG.format(folder=folder, command=command)) as client:
        hubs.start(client, OWNER)
        yield client


@pytest.fixture(scope="module")
def routes(hub: httpx.Client) -> list[Route]:
    return hubs.routes(hub)


@pytest.fixture(scope="module")
def visitors(hub: httpx.Client) -> dict[str, Headers]:
    return hubs.visitors(hub)


@pytest.fixture(params=["through the hub", "own port"])
def address(hub: httpx.Client, request: pytest.FixtureRequest) -> str:
    return hubs.own_port(hub) if request.param == "own port" else str(hub.base_url)


@pytest.mark.parametrize("name", hubs.REFUSED)
def test_others_get_no_route(
    address: str, routes: list[Route], visitors: dict[str, Headers], name: str
) -> None:
    assert hubs.served(address, routes, visitors[name]) == []


@pytest.mark.parametrize("name", hubs.ADMITTED)
def test_the_owner_gets_every_route(
    address: str, routes: list[Route], visitors: dict[str, Headers], name: str
) -> None:
    assert hubs.served(address, routes, visitors[name]) == routes


@pytest.mark.usefixtures("routes")
def test_the_owners_cookies_open_a_terminal_but_not_for_a_page_of_another_site(
    address: str, visitors: dict[str, Headers]
) -> None:
    url, cookies = f"{address}/user/{OWNER}/terminals/websocket/1", visitors["owner's cookies"]
    assert hubs.handshake(url, cookies, origin="http://another.invalid") == 403
    with closing(create_connection(url.replace("http", "ws"), header=cookies, timeout=60)) as link:
        link.send('["stdin", "echo answer$((6 * 7))\\r"]')
        eventually(lambda: "answer42" in str(link.recv()), within="boot", what="the shell answers")
