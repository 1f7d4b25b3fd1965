import asyncio
import os
import signal
import socket
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from halab.core.errors import LabError, UsageError
from halabctl.jupyter import proxy

PAGE = "http://127.0.0.1:8888/lab?token="


def test_a_requested_port_that_is_taken_is_refused() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        pytest.raises(UsageError, match="another --port"),
    ):
        proxy._listen(proxy.LOCALHOST, taken.getsockname()[1])


def test_without_a_requested_port_any_free_one_of_localhost_is_used(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        monkeypatch.setattr(proxy, "DEFAULT_PORT", taken.getsockname()[1])
        with proxy._listen(proxy.LOCALHOST, None) as free:
            host, port = free.getsockname()
            assert host == "127.0.0.1" and port not in (0, proxy.DEFAULT_PORT)


def test_an_address_of_another_machine_is_refused() -> None:
    with pytest.raises(UsageError, match=r"port 8888 of 192\.0\.2\.1"):
        proxy._listen("192.0.2.1", None)


@pytest.mark.parametrize(
    "page", ["file:///etc/passwd", "http://127.0.0.2:8888/lab?token=0f", f"{PAGE}0f --new-window x"]
)
def test_a_notebook_cannot_open_another_page(page: str) -> None:
    with pytest.raises(LabError, match="no address of its own"):
        proxy._announce(page, print, browser=True)


@pytest.mark.parametrize("ours", [True, False])
def test_the_browser_reaches_no_socket_of_another_user(tmp_path: Path, ours: bool) -> None:
    async def greeted() -> bytes:
        """What a browser reads from a server that greets everybody."""

        async def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.write(b"hello")
            writer.close()

        user = os.getuid() if ours else os.getuid() + 1
        server = proxy._Server(tmp_path, tmp_path, "", "student", user)
        async with (
            await asyncio.start_unix_server(greet, tmp_path / proxy.SOCKET),
            await asyncio.start_unix_server(server._connect, tmp_path / "browser"),
        ):
            reader, _ = await asyncio.open_unix_connection(tmp_path / "browser")
            return await reader.read()

    assert asyncio.run(greeted()) == (b"hello" if ours else b"")


#: A server in the place of JupyterLab: it answers two connections, and then fails.
SHORT_LIVED = f"""
import socket, sys
sockets = sys.argv[-3]
open(sockets + "/{proxy.ADDRESS_FILE}", "w").write("{PAGE}0f")
server = socket.socket(socket.AF_UNIX)
server.bind(sockets + "/{proxy.SOCKET}")
server.listen()
server.accept()
server.accept()
sys.exit(3)
"""


@pytest.fixture
def short_lived(monkeypatch: pytest.MonkeyPatch) -> None:
    def command(module: str, *args: str) -> list[str]:
        return [sys.executable, "-c", SHORT_LIVED, *args]

    monkeypatch.setattr(proxy, "build_python_command", command)


@pytest.mark.usefixtures("short_lived")
def test_when_jupyterlab_has_failed_the_browser_gets_an_explanation(tmp_path: Path) -> None:
    server = proxy._Server(tmp_path, tmp_path, "", "student", os.getuid())

    async def asked() -> bytes:
        """What a browser reads after the end of JupyterLab."""
        ended = asyncio.Event()

        def ready() -> None:
            assert proxy.is_listening(tmp_path / proxy.SOCKET)

        with socket.create_server(("127.0.0.1", 0)) as listener:
            serving = asyncio.create_task(server.serve(listener, ready, ended.set))
            await ended.wait()
            async with await asyncio.start_unix_server(server._connect, tmp_path / "browser"):
                reader, writer = await asyncio.open_unix_connection(tmp_path / "browser")
                writer.write(b"GET /lab HTTP/1.1\r\n\r\n")
                answer = await reader.read()
                writer.close()
            assert not serving.done()
            serving.cancel()
        return answer

    assert b"503" in asyncio.run(asked())


@pytest.fixture
def ctrl_c() -> Iterator[None]:
    """Handle SIGINT as the command halab does. A shell's background jobs ignore it."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.usefixtures("short_lived", "ctrl_c")
def test_the_terminal_says_that_the_lab_has_ended_and_waits_for_ctrl_c(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = SimpleNamespace(process=None, record=SimpleNamespace(student=os.getuid()))
    monkeypatch.setattr(proxy, "get_current_lab", lambda: SimpleNamespace(host=host))
    lines: list[str] = []

    def line(text: str) -> None:
        lines.append(text)
        if "is open at" in text:
            (sockets,) = tmp_path.glob("*/")
            assert proxy.is_listening(sockets / proxy.SOCKET)
        if "has ended" in text:
            os.kill(os.getpid(), signal.SIGINT)

    opened = proxy.open_jupyterlab(tmp_path, "student", None, tmp_path, line, browser=False)
    assert opened == 0
    assert lines[-1].startswith("The lab has ended") and str(tmp_path) in lines[-1]


@pytest.mark.usefixtures("short_lived")
@pytest.mark.parametrize("named", [True, False])
def test_the_next_command_takes_the_port_of_the_explanation(tmp_path, monkeypatch, named):
    host = SimpleNamespace(process=None, record=SimpleNamespace(student=os.getuid()))
    monkeypatch.setattr(proxy, "get_current_lab", lambda: SimpleNamespace(host=host))
    monkeypatch.setattr(proxy.container, "is_tied_to_this_process", lambda: False)
    with socket.create_server((proxy.LOCALHOST, 0)) as free:
        port = free.getsockname()[1]
    monkeypatch.setattr(proxy, "DEFAULT_PORT", port)
    ended, lines, codes = threading.Event(), [], []

    def line(text):
        lines.append(text)
        if "is open at" in text:
            (sockets,) = tmp_path.glob("*/")
            assert proxy.is_listening(sockets / proxy.SOCKET)
        if "has ended" in text:
            monkeypatch.setattr(proxy, "is_held", lambda lock: True)  # by the next JupyterLab
            ended.set()

    def first():
        codes.append(proxy.open_jupyterlab(tmp_path, "", port, tmp_path, line, browser=False))

    old = threading.Thread(target=first, daemon=True)
    old.start()
    assert ended.wait(30)
    with proxy._listen(proxy.LOCALHOST, port if named else None) as listener:
        assert listener.getsockname()[1] == port
    old.join(10)
    assert codes == [0] and "taken over" in lines[-1]


@pytest.mark.parametrize("why", ["another user asks", "the container would end"])
def test_the_explanation_keeps_its_port(monkeypatch, why):
    page = proxy.closed_page
    monkeypatch.setattr(proxy.container, "is_tied_to_this_process", lambda: "container" in why)
    if "user" in why:
        monkeypatch.setattr(page, "read_peer_credentials", lambda link: (1, os.getuid() + 1))

    async def asked():
        offered = asyncio.Event()
        async with await asyncio.start_server(print, proxy.LOCALHOST, 0) as relay:
            waiting = asyncio.create_task(page.wait_until_replaced(relay, offered.set))
            await offered.wait()
            port = relay.sockets[0].getsockname()[1]
            with pytest.raises(UsageError, match="another --port"):
                await asyncio.to_thread(proxy._listen, proxy.LOCALHOST, port)
            assert not waiting.done()

    asyncio.run(asked())
    assert ("another terminal" in page.explain_end(Path("work"))[-1]) == ("user" in why)
