"""The live picture's web server: what it lets through from a node to the browser, and back."""

import json
import socket
import socketserver
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import httpx
import pytest

from halab.access.addresses import Sight
from halab.core.records import write_record
from halab.core.settings import Settings
from halab.lab.incident_record import Attempt, Result
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker.busy import mark_busy
from halabctl.jupyter.live import live_picture, live_state
from halabctl.jupyter.live.live_state import NodeView
from halabctl.jupyter.live.visitor import Visitor

VIRTUAL_IP = ("192.168.100.100", 80)


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


@pytest.fixture
def uds(tmp_path: Path) -> str:
    """The socket of the picture's server."""
    return str(tmp_path / "s")


@pytest.fixture
def page(lab: Lab, uds: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[httpx.Client]:
    """A client of the picture's server."""
    monkeypatch.setattr(live_state, "observe", lambda *_: NodeView("shut off", Sight.NOT_HELD))
    with live_picture.PictureServer(uds, live_picture.PictureHandler) as server:
        server.poller = live_picture.Poller(lab)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        with httpx.Client(transport=httpx.HTTPTransport(uds=uds), base_url="http://live") as client:
            yield client
        server.shutdown()
        thread.join()


def test_the_picture_is_json(page: httpx.Client) -> None:
    nodes = page.get("/now").json()["nodes"]
    assert [node["state"] for node in nodes] == ["off"] * 3


def test_the_page_draws_in_our_colours(page: httpx.Client) -> None:
    answer = page.get("/")
    assert answer.headers["content-type"].startswith("text/html")
    assert live_picture.colours.GOOD in answer.text


def test_only_the_script_of_the_page_itself_may_run_there(page: httpx.Client) -> None:
    nonces = []
    for _ in range(2):
        answer = page.get("/")
        policy = directives(answer)
        assert policy["default-src"] == "'none'"
        assert policy["connect-src"] == policy["frame-ancestors"] == "'self'"
        nonce = policy["script-src"].removeprefix("'nonce-").removesuffix("'")
        assert answer.text.count("<script") == answer.text.count(f'<script nonce="{nonce}">') == 1
        nonces.append(nonce)
    assert nonces[0] != nonces[1]


def test_the_picture_itself_may_load_nothing(page: httpx.Client) -> None:
    answer = page.get("/now")
    assert directives(answer)["default-src"] == "'none'"
    assert answer.headers["x-content-type-options"] == "nosniff"


def test_of_an_incident_only_its_name_and_its_times_are_passed_on(page, lab):
    assert page.get("/now").json()["incident"] is None
    path = lab.settings.paths.records / "incidents.json"
    path.parent.mkdir(parents=True)
    result = Result(verdicts="", state="", details="the cause")
    attempt = Attempt(name="aarhus", seed=1, started=1, logged=["the cause"], result=result)
    write_record(path, [attempt])
    answer = page.get("/now")
    assert "the cause" not in answer.text
    seconds = pytest.approx(time.time(), abs=60)
    assert answer.json()["incident"] == {"name": "aarhus", "started": 1, "seconds": seconds}
    path.write_text("damaged")
    assert page.get("/now").json()["incident"] is None


def test_the_ticket_comes_from_the_broker_as_plain_text(page, lab):
    assert page.get("/ticket").status_code == 503
    asked = []

    class Broker(socketserver.StreamRequestHandler):
        def handle(self):
            asked.append(json.loads(self.rfile.readline()))
            self.wfile.write(b'{"result": null}\n{"result": "<b>No page</b>"}\n')

    lab.settings.paths.folder.mkdir(parents=True)
    with socketserver.UnixStreamServer(str(lab.settings.paths.broker), Broker) as broker:
        threading.Thread(target=broker.handle_request, daemon=True).start()
        answer = page.get("/ticket")
    assert (answer.headers["content-type"], answer.text) == (live_picture.PLAIN, "<b>No page</b>")
    assert asked[0]["arguments"]["action"] == "ticket"


def directives(answer: httpx.Response) -> dict[str, str]:
    """Content-Security-Policy as a dictionary; a directive without a value has an empty one."""
    parts = [
        part.strip().partition(" ") for part in answer.headers["content-security-policy"].split(";")
    ]
    return {name: value for name, _, value in parts}


# -- what the virtual IP serves -------------------------------------------------------------------


@dataclass
class Site:
    """A web server in place of the virtual IP's: its answer, and the requests that it got."""

    answer: bytes = b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\nhello"
    #: Sent again and again after the answer, until the client has gone.
    endless: bytes = b""
    addresses: list[tuple[str, int]] = field(default_factory=list)
    requests: list[bytes] = field(default_factory=list)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """The site that answers whatever address is asked.

    It listens on a unix socket: unit tests have no network.
    """
    path = str(tmp_path / "site")
    made = Site()

    class Answer(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            made.requests.append(b"".join(iter(self.rfile.readline, b"\r\n")))
            with suppress(OSError):  # a client that gives up
                self.wfile.write(made.answer)
                while made.endless:
                    self.wfile.write(made.endless)

    def connect(address: tuple[str, int], timeout: float) -> socket.socket:
        made.addresses.append(address)
        client = socket.socket(socket.AF_UNIX)
        client.settimeout(timeout)
        client.connect(path)
        return client

    monkeypatch.setattr(live_picture.socket, "create_connection", connect)
    with socketserver.ThreadingUnixStreamServer(path, Answer) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield made
        server.shutdown()
        thread.join()


def request(path: str, uds: str) -> bytes:
    """The answer to a path that is sent as it is: httpx would normalise it."""
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(uds)
        client.sendall(b"GET %s HTTP/1.0\r\n\r\n" % path.encode("latin-1"))
        return b"".join(iter(lambda: client.recv(1 << 16), b""))


@pytest.mark.parametrize(
    ("path", "target"),
    [
        ("/page", "/"),
        ("/page/", "/"),
        ("/page/a/b?c=d", "/a/b?c=d"),
        ("/page//evil", "//evil"),
        ("/page/../now", "/../now"),
        ("/page/%2e%2e/", "/%2e%2e/"),
        ("/page/http://x", "/http://x"),
        ("/page/@evil/", "/@evil/"),
        ("/page/:81/", "/:81/"),
        ("/page/?http://x", "/?http://x"),
    ],
)
def test_the_virtual_ip_is_asked_whatever_the_path(
    page: httpx.Client, uds: str, site: Site, path: str, target: str
) -> None:
    assert request(path, uds).endswith(b"\r\n\r\nhello")
    assert site.addresses == [VIRTUAL_IP]
    assert site.requests == [b"GET %s HTTP/1.0\r\nHost: 192.168.100.100\r\n" % target.encode()]


@pytest.mark.parametrize(
    "path",
    [
        "/page@evil/",
        "/page:81/",
        "/page.evil/",
        "/pages",
        "/page?x",
        "/page\\evil/",
        "/page/\u00e9",
        "/page/\x00",
        "/nowhere",
        "http://evil/",
    ],
)
def test_any_other_path_is_not_found_and_nothing_is_requested(
    page: httpx.Client, uds: str, site: Site, path: str
) -> None:
    assert request(path, uds).startswith(b"HTTP/1.0 404 ")
    assert site.addresses == []


def test_a_page_of_a_node_has_no_script_no_cookie_and_no_origin(
    page: httpx.Client, site: Site
) -> None:
    answer = page.get("/page/")
    policy = directives(answer)
    assert (policy["sandbox"], policy["default-src"], policy["frame-ancestors"]) == (
        "",
        "'none'",
        "'self'",
    )
    assert "script-src" not in policy
    assert answer.headers["x-content-type-options"] == "nosniff"
    assert answer.headers["referrer-policy"] == "no-referrer"


def test_no_header_passes_between_browser_and_node(page: httpx.Client, site: Site) -> None:
    plain = page.get("/page/").headers.keys()
    extra = (
        b"Set-Cookie: _xsrf=mine\r\nRefresh: 0\r\n"
        b"Content-Security-Policy: none\r\nService-Worker-Allowed: /\r\n"
    )
    site.answer = site.answer.replace(b"\r\n\r\n", b"\r\n" + extra + b"\r\n")
    answer = page.get(
        "/page/",
        headers={
            "Cookie": "_xsrf=1",
            "Authorization": "token secret",
            "Referer": "http://lab/?token=secret",
        },
    )
    assert answer.headers.keys() == plain
    assert len(answer.headers.get_list("content-security-policy")) == 1
    assert "sandbox" in directives(answer)
    assert site.requests == [b"GET / HTTP/1.0\r\nHost: 192.168.100.100\r\n"] * 2


def test_a_redirect_is_not_followed(page: httpx.Client, site: Site) -> None:
    site.answer = b"HTTP/1.0 302 Found\r\nLocation: http://127.0.0.1/\r\n\r\nelsewhere"
    answer = page.get("/page/")
    assert (answer.status_code, answer.text) == (200, "elsewhere")
    assert "location" not in answer.headers
    assert len(site.addresses) == 1


@pytest.mark.parametrize(
    ("kind", "shown"),
    [
        ("text/html", "text/html"),
        ("text/html;charset=UTF-8", "text/html;charset=UTF-8"),
        ("text/plain; charset=ISO-8859-1", "text/plain; charset=ISO-8859-1"),
        ("image/svg+xml", live_picture.PLAIN),
        ("application/xhtml+xml", live_picture.PLAIN),
        ("text/javascript", live_picture.PLAIN),
        ("multipart/x-mixed-replace", live_picture.PLAIN),
        ("text/html\r\n folded: header", live_picture.PLAIN),
        ("text/html; charset=utf-8, text/javascript", live_picture.PLAIN),
        ("", live_picture.PLAIN),
    ],
)
def test_everything_but_html_is_shown_as_plain_text(
    page: httpx.Client, site: Site, kind: str, shown: str
) -> None:
    site.answer = site.answer.replace(b"text/html", kind.encode())
    answer = page.get("/page/")
    assert (answer.headers["content-type"], answer.text) == (shown, "hello")


def test_an_answer_without_a_type_is_text(site: Site) -> None:
    site.answer = b"HTTP/1.0 200 OK\r\n\r\n<script>"
    assert live_picture.fetch_page(VIRTUAL_IP, "/") == (live_picture.PLAIN, b"<script>")


def test_an_endless_answer_is_cut_off_by_its_size(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_picture, "ANSWER_TIMEOUT", 60)
    site.endless = b"x" * 4096
    with pytest.raises(ValueError, match="more than 1048576 bytes"):
        live_picture.fetch_page(VIRTUAL_IP, "/")


def test_a_slow_answer_is_cut_off_by_its_time(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """Every byte comes long before a limit for one byte would pass."""
    monkeypatch.setattr(live_picture, "ANSWER_TIMEOUT", 0.2)
    monkeypatch.setattr(live_picture, "MAX_ANSWER_BYTES", float("inf"))
    site.endless = b"x"
    with pytest.raises(TimeoutError, match="no complete answer within 0"):
        live_picture.fetch_page(VIRTUAL_IP, "/")


def test_a_page_explains_that_an_answer_is_not_http(page: httpx.Client, site: Site) -> None:
    site.answer = b"<script>alert(1)</script>\n"
    answer = page.get("/page/")
    assert "the answer is not HTTP" in answer.text
    assert "<script" not in answer.text
    assert directives(answer)["default-src"] == "'none'"


def test_a_page_explains_that_no_node_answers(
    page: httpx.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(*_: object, **__: object) -> None:
        raise OSError(113, "No route <to> host")

    monkeypatch.setattr(live_picture.socket, "create_connection", refused)
    answer = page.get("/page/")
    assert "No route &lt;to&gt; host" in answer.text
    assert "192.168.100.100" in answer.text
    assert answer.headers["content-type"].startswith("text/html")
    # This page is ours and asks again by itself, which `sandbox` would not let it.
    assert "sandbox" not in directives(answer)
    assert directives(answer)["default-src"] == "'none'"


def test_the_power_needs_the_key_and_rests_during_a_check(page, lab, monkeypatch):
    cut, path = [], "/power/pacemaker02/off"
    monkeypatch.setattr(Node, "power_off", lambda node: cut.append(node.name))
    lab.settings.paths.locks.mkdir(parents=True)
    key = {"X-Halab-Key": page.get("/now").json()["key"]}
    assert page.get(path, headers=key).status_code == 404
    assert page.post(path).status_code == 403
    assert page.post(path, headers={"X-Halab-Key": "other"}).status_code == 403
    assert "unknown node" in page.post("/power/nobody/off", headers=key).text
    with mark_busy(lab.settings.paths):
        assert page.get("/now").json()["busy"]
        assert page.post(path, headers=key).status_code == 409
    assert cut == []
    assert page.post(path, headers=key).is_success and cut == ["pacemaker02"]


def test_the_strip_tells_an_outage_from_a_time_without_requests(lab):
    visitor, now = Visitor(lab), time.monotonic()
    visitor.samples.extend([(now - 90, "old"), (now - 31, "a"), (now - 30, ""), (now, "b")])
    seen = {"virtual_ip": "x", "addresses": {"x": []}, "reporter": "a"}
    strip = visitor.update_strip(seen | {"resources": {"ClusterIP": [], "WebSite": []}})
    assert [one for one in strip if one is not None] == ["a", "", "", "", "b"]
    assert len(strip) == 60 and strip[45] is None
    assert set(visitor.update_strip(seen | {"resources": {"ClusterIP": []}})) == {
        None
    }  # chapter 04
