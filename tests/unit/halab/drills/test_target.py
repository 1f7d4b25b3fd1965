"""What a drill's client may ask for."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import IPv4Address
from threading import Thread

import pytest

from halab.core.errors import UsageError
from halab.drills.target import Reply, Target
from halab.lab.lab import Lab


@pytest.mark.parametrize(
    "url, port, path",
    [
        ("http://{}", 80, "/"),
        ("http://{}:8080/a?b=1", 8080, "/a?b=1"),
        ("https://{}", 443, "/"),
        ("tcp://{}:6379", 6379, ""),
    ],
)
def test_a_target_is_a_page_or_a_port(settings, url, port, path):
    target = Target.parse(Lab(settings), url.format(settings.virtual_ip))
    assert (target.address, target.port, target.path) == (settings.virtual_ip, port, path)


@pytest.mark.parametrize(
    "url",
    [
        "{}:80",
        "tcp://{}",
        "tcp://{}:99999",
        "ftp://{}:21/",
        "http://{}/a b",
        "http://name/",
        "tcp://[",
    ],
)
def test_another_text_is_refused(settings, url):
    with pytest.raises(UsageError, match="is not a target"):
        Target.parse(Lab(settings), url.format(settings.virtual_ip))


def test_an_address_outside_the_lab_is_refused(settings):
    with pytest.raises(UsageError, match="not in the lab's subnet"):
        Target.parse(Lab(settings), "tcp://127.0.0.1:80")


def test_port_22_is_refused(settings):
    with pytest.raises(UsageError, match="sshd locks out"):
        Target.parse(Lab(settings), f"tcp://{settings.virtual_ip}:22")


def test_no_message_shows_a_password(settings):
    url = f"https://me:SECRET@{settings.virtual_ip}/a?key=SECRET"
    assert "SECRET" not in Target.parse(Lab(settings), url).url
    with pytest.raises(UsageError) as raised:
        Target.parse(Lab(settings), "http://me:SECRET/SECRET@name/?key=SECRET")
    assert "SECRET" not in str(raised.value)


@pytest.mark.parametrize(
    ("location", "instead"),
    [("https://shop.example/a", "https://10.0.0.1/a"), ("/new", "http://10.0.0.1:81/new")],
)
def test_a_redirect_names_the_address_to_give(location, instead):
    target = Target("http", IPv4Address("10.0.0.1"), 81, "/")
    with pytest.raises(UsageError, match=instead):
        target.refuse_redirect(Reply("HTTP status 301", redirect=location))


class Site(BaseHTTPRequestHandler):
    def do_GET(self):
        is_admitted = self.headers["Authorization"] == "Basic bWU6cHc="
        self.send_response(int(self.path[1:]) if is_admitted else 401)
        self.end_headers()
        self.wfile.write(b"The shop is open.")


@pytest.mark.parametrize(
    ("status", "expect", "problem"),
    [
        (200, "open", ""),
        (200, "closed", "a page without the expected text"),
        (301, "", "HTTP status 301"),
        (502, "open", "HTTP status 502"),
    ],
)
def test_only_the_right_page_is_a_good_answer(status, expect, problem, monkeypatch):
    monkeypatch.undo()  # loopback is no network
    with HTTPServer(("127.0.0.1", 0), Site) as server:
        Thread(target=server.handle_request, daemon=True).start()
        address = IPv4Address("127.0.0.1")
        target = Target("http", address, server.server_port, f"/{status}", expect, "me:pw")
        assert target.ask(5).problem == problem
