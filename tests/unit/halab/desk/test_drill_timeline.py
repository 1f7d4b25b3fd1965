"""The picture of a drill says what was recorded; how it looks is for a person to judge."""

import pytest

from halab.access.addresses import Sight
from halab.cluster.journal import Event
from halab.desk import drill_timeline, figures
from halab.drills.history import History, Sample
from halab.lab.observations import Observation
from tests.drawings import faults, words

A, B = "pacemaker01", "pacemaker02"
HELD, NOT, UNKNOWN = Sight.HELD, Sight.NOT_HELD, Sight.UNKNOWN
LOOKS = [
    Observation(0, {A: HELD, B: NOT}),
    Observation(1, {A: HELD, B: NOT}),
    Observation(2, {A: HELD, B: HELD}),
    Observation(3, {A: UNKNOWN, B: HELD}),
]


@pytest.fixture
def history() -> History:
    return History(
        samples=[Sample(0.1, 0.2, A), Sample(1.1, 1.2, None), Sample(2.1, 2.2, B)],
        marks=[(0.5, "power cut")],
        watched=True,
        observations=LOOKS,
    )


def test_a_node_holds_the_address_for_stretches_of_time() -> None:
    assert list(drill_timeline._split_into_stretches(LOOKS, A)) == [
        (0, 2, HELD, False),
        (2, 3, HELD, True),
        (3, 3, UNKNOWN, False),
    ]
    assert list(drill_timeline._split_into_stretches(LOOKS, B)) == [
        (0, 2, NOT, False),
        (2, 3, HELD, True),
        (3, 3, HELD, False),
    ]
    assert list(drill_timeline._split_into_stretches([], A)) == []


def test_the_picture_names_nodes_marks_gap_and_double(history: History) -> None:
    found = words(figures.timeline(history).wide)
    assert {A, B, "power cut", "no page for 2.0 s", "two holders for 1.0 s"} <= found


@pytest.mark.parametrize(
    ("sight", "holder"),
    [(HELD, f"node {A}"), (NOT, "no node"), (UNKNOWN, "no node that halab could observe")],
)
def test_the_text_names_a_last_holder_only_if_there_is_one(sight: Sight, holder: str) -> None:
    looks = [Observation(0, {A: HELD, B: NOT}), Observation(1, {A: sight, B: NOT})]
    history = History([Sample(0.1, 0.2, A), Sample(1.1, 1.2, None)], [], True, looks)
    assert f"on node {A} first and on {holder} at the end;" in drill_timeline.describe(history)


def journals(history: History) -> History:
    """The history after its journals were read."""
    history.victim, history.timeouts = A, (1.0, 0.8)
    history.events = [
        Event(0.6, A, "transition"),
        Event(1.5, B, "token lost"),
        Event(2.1, B, "membership", "Members left: 1"),
    ]
    return history


def test_a_history_without_requests_can_be_drawn() -> None:
    assert "0.0 s" in repr(figures.timeline(History(watched=True)))


def test_a_history_without_observations_shows_pages_only(history: History) -> None:
    history.watched, history.observations = False, []
    picture = figures.timeline(history)
    assert "holds the address" not in words(picture.wide)
    assert "The first page came from node pacemaker01, the last one from" in repr(picture)


@pytest.mark.parametrize("end", [2.2, 60.0])
def test_no_label_covers_another(history: History, end: float) -> None:
    """Also where many things happen at the same time, or at the end."""
    journals(history).samples.append(Sample(end - 0.1, end, B))
    history.marks += [(0.5, "another fault"), (end - 0.1, "undone"), (end, "the power is back")]
    history.events += [Event(2.15, B, kind) for kind in drill_timeline.EVENT_LABELS]
    picture = figures.timeline(history)
    for figure in (picture.wide, picture.narrow):
        assert not faults(figure)


def test_a_long_label_loses_its_end_and_stays_in_the_picture(history: History) -> None:
    history.marks = [(0.5, "cutting the replication for 2 s, then the power of pacemaker02")]
    picture = figures.timeline(history)
    assert not faults(picture.narrow)
    assert "pacemaker02" in next(one for one in words(picture.wide) if one.startswith("cutting"))


def test_the_start_of_a_fence_device_is_no_takeover(history):
    journals(history).events += [
        Event(2.15, B, "starting", "Fencing"),
        Event(2.2, B, "fenced", A),
        Event(2.3, B, "starting", "ClusterIP"),
    ]
    assert [mark.at for mark in drill_timeline._list_marks(history) if mark.text == "start"] == [
        2.3
    ]
