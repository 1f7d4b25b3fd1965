"""The client outside: what it records, and what it reads from the nodes afterwards."""

import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace
from typing import Any

import pytest

from halab.access import http
from halab.cluster import corosync
from halab.cluster.clock import ClockStepped, ClockWatch
from halab.core.errors import LabError
from halab.core.settings import Settings
from halab.drills.history import Sample
from halab.drills.probe import Probe
from halab.lab.lab import Lab


def watched(settings: Settings, *answers: tuple[float, str | None]) -> Probe:
    """A probe with one sample per answer: (when it ended, the node or None)."""
    found = Probe(Lab(settings))
    found.history.samples = [Sample(done - 0.01, done, node) for done, node in answers]
    return found


def test_now_is_the_last_answer_and_none_when_it_failed(settings: Settings) -> None:
    assert watched(settings, (1, "a"), (2, "b")).now == "b"
    assert watched(settings, (1, "a"), (2, None)).now is None
    assert watched(settings).now is None


def test_an_answer_from_before_does_not_count_when_its_page_is_asked_for_since(
    settings: Settings,
) -> None:
    seen = watched(settings, (1, "a"), (2, "b"))
    assert (seen.since(0), seen.since(1.5), seen.since(2)) == ("b", "b", None)
    assert watched(settings, (1, "a"), (2, None)).since(0) is None


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[SimpleNamespace]:
    """A web server on this machine's loopback; `status` and `page` are what it answers."""
    monkeypatch.undo()  # loopback is no network
    answer = SimpleNamespace(status=200, page="<h1>This is pacemaker02</h1>", url="")

    class Page(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(answer.status)
            self.end_headers()
            self.wfile.write(answer.page.encode())

        def log_message(self, *_: Any) -> None:
            """Silent."""

    with HTTPServer(("127.0.0.1", 0), Page) as web:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        answer.url = f"http://127.0.0.1:{web.server_port}/"
        answer.shutdown = web.shutdown
        answer.stop = web.server_close
        yield answer
        web.shutdown()


def test_ask_gives_the_node_that_the_page_names(server: SimpleNamespace) -> None:
    assert http.ask(server.url) == "pacemaker02"


@pytest.mark.parametrize(("status", "page"), [(503, "pacemaker02"), (200, "It works!"), (404, "")])
def test_a_page_of_another_kind_is_no_answer(
    server: SimpleNamespace, status: int, page: str
) -> None:
    server.status, server.page = status, page
    assert http.ask(server.url) is None


def test_a_closed_port_is_no_answer(server: SimpleNamespace) -> None:
    server.shutdown()
    server.stop()
    assert http.ask(server.url) is None


def test_a_probe_samples_while_its_block_runs(server: SimpleNamespace, settings: Settings) -> None:
    seen = Probe(Lab(settings), every=0.001)
    seen.url = server.url
    with seen:
        seen.mark("began")
        while len(seen.history.samples) < 3:
            threading.Event().wait(0.01)
    assert seen.history.servers == ["pacemaker02"]
    assert [text for _, text in seen.history.marks] == ["began"]
    assert all(s.sent <= s.done for s in seen.history.samples)


TIMEOUTS = {"runtime.config.totem.token": "1650", "runtime.config.totem.consensus": "1980"}


@pytest.fixture
def ended(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Probe:
    """A probe that recorded one mark, and a lab whose nodes answer."""
    monkeypatch.setattr(corosync, "cmap", lambda node: TIMEOUTS)
    found = watched(settings, (1, "a"))
    found.history.marks = [(0.5, "power cut")]
    found._zero, found._clock_watch = 100.0, ClockWatch()
    return found


def test_journals_are_not_read_after_a_step_of_the_clock(
    ended: Probe, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ended._clock_watch, "_initial_offset", 0.0)
    with pytest.raises(ClockStepped):
        ended.read_journals(Lab(settings)[1])


class Broken:
    """An observer that ended before its time."""

    observations: tuple = ()

    def start(self, zero: float) -> None:
        """Nothing to start."""

    def stop(self) -> None:
        raise LabError("the observer ended")


def test_an_observer_that_ended_early_fails_the_block(
    server: SimpleNamespace, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = Probe(Lab(settings), after=0)
    seen.url = server.url
    monkeypatch.setattr(seen, "_observer", Broken())
    with pytest.raises(LabError, match="observer"), seen:
        pass


def test_the_exception_of_the_block_is_the_one_to_report(
    server: SimpleNamespace, settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = Probe(Lab(settings), after=0)
    seen.url = server.url
    monkeypatch.setattr(seen, "_observer", Broken())
    with pytest.raises(KeyError), seen:
        raise KeyError
