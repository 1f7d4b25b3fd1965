"""A history as data: outages, who served, and who held the address."""

import pytest

from halab.access.addresses import Sight
from halab.core.errors import UsageError
from halab.drills.history import History, Outage, Sample
from halab.lab.observations import Double, Observation


def recorded(*answers: tuple[float, str | None]) -> History:
    """A history with one sample per answer: (when it ended, the node or None)."""
    return History([Sample(done - 0.01, done, node) for done, node in answers])


def test_without_a_failed_request_there_is_no_outage() -> None:
    seen = recorded((1, "a"), (2, "a"), (3, "b"))
    assert (seen.outages, seen.longest) == ([], 0)


def test_an_outage_lasts_from_the_last_good_answer_to_the_next_one() -> None:
    seen = recorded((1, "a"), (2, None), (3, None), (4.5, "b"), (5, "b"))
    assert seen.outages == [Outage(1, 4.5)]
    assert seen.longest == 3.5


def test_every_outage_is_found_and_the_longest_counts() -> None:
    seen = recorded((1, "a"), (2, None), (3, "a"), (4, "a"), (5, None), (9, "b"))
    assert seen.outages == [Outage(1, 3), Outage(4, 9)]
    assert seen.longest == 5


def test_an_outage_that_goes_on_counts_up_to_the_last_request() -> None:
    assert recorded((1, "a"), (2, None), (6, None)).outages == [Outage(1, 6)]


def test_with_no_answer_at_all_the_outage_is_the_whole_time() -> None:
    assert recorded((1, None), (2, None)).outages == [Outage(0, 2)]


def test_an_outage_ends_with_the_first_answer_whichever_request_it_is_to() -> None:
    """A busy node answers the request of 8.0 after the one of 8.2; between them, one is lost."""
    seen = recorded((1, "a"), (2, None))
    seen.samples += [
        Sample(8.0, 8.5, "b"),
        Sample(8.1, 8.6, None),
        Sample(8.2, 8.3, "b"),
        Sample(9, 9.1, "b"),
    ]
    assert seen.outages == [Outage(1, 8.3)]


def test_a_history_without_requests_has_no_outage() -> None:
    seen = recorded()
    assert (seen.outages, seen.servers, seen.end, seen.longest) == ([], [], 0, 0)


def test_servers_are_in_order_without_consecutive_repeats() -> None:
    seen = recorded((1, "a"), (2, "a"), (3, None), (4, "b"), (5, "a"))
    assert seen.servers == ["a", "b", "a"]


def observed(at: float, *holders: str) -> Observation:
    seen = {name: Sight.HELD if name in holders else Sight.NOT_HELD for name in "abc"}
    return Observation(at, seen)


def test_holders_are_in_order_and_several_at_a_time_are_joined() -> None:
    observations = [
        observed(0, "a"),
        observed(1, "a"),
        observed(2),
        observed(3, "a", "b"),
        observed(4, "b"),
    ]
    seen = History(watched=True, observations=observations)
    assert seen.holders == ["a", "a and b", "b"]
    assert seen.doubles == [Double(3, 4, ("a", "b"))]
    assert seen.double_seconds == 1


def test_without_an_observer_nobody_knows_whether_two_nodes_held_the_address() -> None:
    with pytest.raises(UsageError, match="holders=True"):
        History().doubles  # noqa: B018


def test_the_fault_is_the_first_mark() -> None:
    assert History(marks=[(2.0, "power cut"), (9.0, "undone")]).fault_at == 2.0
    assert History().fault_at == 0.0
