import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from halab.access.addresses import Sight
from halab.core.errors import LabError
from halab.core.timeouts import eventually
from halab.lab.observations import (
    Double,
    Observation,
    Observer,
    find_doubles,
    find_longest_pause,
    parse_observation,
)

A, B = "pacemaker01", "pacemaker02"


def observed(at: float, a: bool | None, b: bool | None) -> Observation:
    words = {True: Sight.HELD, False: Sight.NOT_HELD, None: Sight.UNKNOWN}
    return Observation(at, {A: words[a], B: words[b]})


def test_a_line_is_a_look_on_the_clock_of_the_probe() -> None:
    line = '{"at": 107.5, "seen": {"pacemaker01": true, "pacemaker02": null}}'
    assert parse_observation(line, 100) == observed(7.5, True, None)
    assert (parse_observation(line, 100).holders, parse_observation(line, 100).unknown) == (
        (A,),
        (B,),
    )


@pytest.mark.parametrize(
    "line",
    [
        "",
        "Traceback",
        "[]",
        '{"at": 1}',
        '{"at": 1, "seen": {"a": "yes"}}',
        '{"at": null, "seen": {}}',
    ],
)
def test_another_line_is_an_error(line: str) -> None:
    with pytest.raises(LabError):
        parse_observation(line, 0)


def test_one_holder_after_another_is_no_double() -> None:
    assert (
        find_doubles(
            [observed(0, True, False), observed(1, False, False), observed(2, False, True)]
        )
        == []
    )


def test_a_double_lasts_to_the_first_look_without_it() -> None:
    seen = [
        observed(0, True, False),
        observed(1, True, True),
        observed(2, True, True),
        observed(3, False, True),
    ]
    assert find_doubles(seen) == [Double(1, 3, (A, B))]


def test_two_doubles_are_two() -> None:
    seen = [
        observed(0, True, True),
        observed(1, True, False),
        observed(2, True, True),
        observed(3, True, False),
    ]
    assert find_doubles(seen) == [Double(0, 1, (A, B)), Double(2, 3, (A, B))]


def test_a_double_in_the_last_look_is_told_though_it_has_no_length_yet() -> None:
    assert find_doubles([observed(0, True, False), observed(1, True, True)]) == [
        Double(1, 1, (A, B))
    ]


def test_a_node_that_cannot_be_seen_is_not_counted_as_a_holder() -> None:
    assert find_doubles([observed(0, True, None), observed(1, True, None)]) == []


def test_without_looks_there_is_no_double() -> None:
    assert find_doubles([]) == []


def test_what_is_shorter_than_the_longest_pause_can_go_unseen() -> None:
    assert (
        find_longest_pause(
            [observed(0, True, False), observed(0.1, True, False), observed(1.1, True, False)]
        )
        == 1.0
    )
    assert find_longest_pause([observed(0, True, False)]) == 0


class Engine:
    """Has an observer that prints these lines, and ends when its stdin does, or at once."""

    def __init__(self, lines: list[str], *, stays: bool) -> None:
        self.lines, self.stays = lines, stays

    @contextmanager
    def observe(self, address: object, every: float) -> Iterator[socket.socket]:
        ours, its = socket.socketpair()

        def work() -> None:
            with its:
                its.sendall("".join(line + "\n" for line in self.lines).encode())
                if self.stays:
                    its.recv(1)

        threading.Thread(target=work, daemon=True).start()
        with ours:
            yield ours


LINES = [
    '{"at": 1, "seen": {"pacemaker01": true, "pacemaker02": false}}',
    '{"at": 2, "seen": {"pacemaker01": true, "pacemaker02": true}}',
]


def lab(lines: list[str], *, stays: bool) -> SimpleNamespace:
    return SimpleNamespace(engine=Engine(lines, stays=stays), virtual_ip="192.168.100.100")


def test_observations_are_kept_until_the_end() -> None:
    seen = Observer(lab(LINES, stays=True)).start(0.0)
    eventually(lambda: len(seen.observations) == 2, within=5)
    seen.stop()
    assert seen.observations == [observed(1, True, False), observed(2, True, True)]


@pytest.mark.parametrize("lines", [LINES, [], ["Traceback (most recent call last):"]])
def test_an_observer_that_ends_early_is_an_error_and_never_a_good_time(
    lines: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HALAB_TIMEOUT_SCALE", "0.1")
    monkeypatch.setattr(threading, "excepthook", lambda args: None)
    with pytest.raises(LabError, match=r"the observer of .* ended early"):
        seen = Observer(lab(lines, stays=False)).start(0.0)
        seen._thread.join(5)
        seen.stop()
