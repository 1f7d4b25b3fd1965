"""JupyterLab behind a forwarded port, as with `ssh -L` or `docker run -p 9000:8888`."""

import os
import select
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Thread
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Browser, expect

from tests.browser.conftest import started
from tests.browser.desk import Desk
from tests.live.livelab import labs


@contextmanager
def forwarded(url: str) -> Iterator[str]:
    """Forward another port to a page's port. Gives the page's new address."""
    target = urlsplit(url)

    class Relay(BaseRequestHandler):
        def handle(self) -> None:
            with socket.socket() as server, suppress(OSError):
                server.connect((target.hostname, target.port))
                other = {server: self.request, self.request: server}
                while True:
                    ready = select.select(list(other), [], [])[0][0]
                    data = ready.recv(1 << 16)
                    if not data:
                        return
                    other[ready].sendall(data)

    with ThreadingTCPServer(("127.0.0.1", 0), Relay) as relay:
        relay.daemon_threads = True
        Thread(target=relay.serve_forever, daemon=True).start()
        try:
            yield url.replace(target.netloc, f"localhost:{relay.server_address[1]}")
        finally:
            relay.shutdown()


@pytest.mark.skipif(os.geteuid() != 0, reason="live labs need root")
def test_the_live_picture_and_the_links_use_the_browsers_address(
    browser: Browser, tmp_path: Path
) -> None:
    links = {"live picture": "/cluster/", "the page at the virtual IP": "/cluster/page/"}
    with labs() as make, started(make(), tmp_path / "work") as url, forwarded(url) as address:
        desk = Desk.open(browser, address)
        expect(desk.node("pacemaker03")).to_be_visible()
        assert f"{desk.base}/cluster/" in [frame.url for frame in desk.page.frames]
        for text, path in links.items():
            with desk.page.expect_popup() as popup:
                desk.page.get_by_role("link", name=text).click()
            expect(popup.value).to_have_url(f"{desk.base}{path}")
        desk.page.context.close()
