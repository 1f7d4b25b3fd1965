"""What a client outside the cluster makes of any answer."""

import socket
from http.client import HTTPConnection

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halab.access import http
from tests.damage import PROPERTY, damaged_bytes

URL = "http://192.168.100.100/"
PAGE = b"HTTP/1.1 200 OK\r\nContent-Length: 18\r\n\r\n<p>pacemaker02</p>"


def fetch(answer: bytes) -> tuple[str | None, bool]:
    """Ask a server that answers with these bytes and then closes the connection."""
    with pytest.MonkeyPatch.context() as patch:

        def connect(self: HTTPConnection) -> None:
            self.sock, self.server = socket.socketpair()  # type: ignore[attr-defined]
            self.server.sendall(answer)  # type: ignore[attr-defined]
            self.server.shutdown(socket.SHUT_WR)  # type: ignore[attr-defined]

        patch.setattr(HTTPConnection, "connect", connect)
        return http.fetch(URL, timeout=1)


def test_the_page_names_its_node() -> None:
    assert fetch(PAGE) == ("pacemaker02", True)


def test_a_page_that_is_cut_off_is_no_answer() -> None:
    assert fetch(PAGE[:-2]) == (None, False)


def test_an_answer_without_end_is_not_read_to_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http, "MAX_PAGE_BYTES", 10)
    assert fetch(PAGE) == (None, False)
    assert fetch(b"HTTP/1.0 200 OK\r\n\r\n" + b"x" * 99 + b" pacemaker02") == (None, True)


@PROPERTY
@given(damaged_bytes(PAGE) | st.binary())
def test_any_bytes_are_an_answer_or_none(answer: bytes) -> None:
    name, _ = fetch(answer)
    assert name is None or http.NODE_NAME.fullmatch(name)
