"""The code of chapters 10 to 13, as far as it needs no lab."""

import random
from itertools import pairwise
from types import SimpleNamespace

import pytest
from matplotlib.backends.backend_agg import FigureCanvasAgg

from halab.core import manifests
from halab.core.errors import HostDown, UsageError
from halab.core.paths import CHECKS
from halab.core.settings import Settings
from halab.course import chapters

lanes, writer, database, failover = (
    manifests.import_course_module(CHECKS / f"{name}.py")
    for name in (
        "common/lanes",
        "ch12_database/writer",
        "ch12_database/database",
        "ch12_database/failover",
    )
)
FURTHER = ["10-operations", "11-load-balancing", "12-database", "13-membership"]


def client(stored, *writes):
    made = writer.Writer("nowhere")
    made.writes = [writer.Write(k, at, 0.001, told, "b") for k, (at, told) in enumerate(writes)]
    made.stored = lambda: stored
    return made


def test_only_an_acknowledged_row_can_be_lost():
    told = "acknowledged acknowledged unknown unknown failed acknowledged".split()
    rows = failover.compare_rows(client({0, 3, 5}, *enumerate(told)), cut=0.5, off=3.5, latency=0)
    assert [fate for _, fate in rows.events] == [told[0], "acknowledged, and lost", *told[2:]]
    assert (rows.lost, rows.acknowledged_alone, rows.gap, rows.heir) == (1, 1, 4, "b")
    assert repr(rows) == "1 of 3 acknowledged rows lost"


def test_without_a_new_primary_there_is_no_heir():
    rows = failover.compare_rows(client(None, (0, "acknowledged"), (9, "failed")), 1, 2, 0)
    assert (rows.heir, rows.gap) == ("", 9)


@pytest.mark.parametrize(
    ("error", "told"),
    [
        (writer.DatabaseError({"V": "ERROR"}), "failed"),
        (writer.DatabaseError({"V": "FATAL"}), "unknown"),
        (writer.InterfaceError("network error"), "unknown"),
        (TimeoutError(), "unknown"),
    ],
)
def test_a_row_has_failed_only_if_the_server_refused_it(error, told):
    def run(sql):
        raise error

    made = writer.Writer("nowhere")
    assert not made._insert(SimpleNamespace(run=run))
    assert [one.outcome for one in made.writes] == [told]


def test_the_client_refuses_to_work_outside_the_lab_host(settings, monkeypatch):
    monkeypatch.setattr(writer, "_WithoutPassword", lambda *_, **__: pytest.fail("connected"))
    monkeypatch.setattr(writer.network_guard, "LAB_HOST_MARKER", settings.state / "missing")
    with pytest.raises(HostDown):
        writer.query(settings.virtual_ip, "select 1")


def test_stretches_cover_all_events_without_a_gap():
    draw = random.Random(1)
    for _ in range(100):
        events = [(float(at), draw.choice("ab")) for at in range(draw.randint(1, 20))]
        found = lanes.merge_events(events)
        assert (found[0][0], found[-1][1]) == (0, events[-1][0])
        assert all(one[1] == later[0] and one[2] != later[2] for one, later in pairwise(found))
        for at, state in events[:-1]:
            assert [seen for start, end, seen in found if start <= at < end] == [state]


def test_a_lab_that_cannot_run_a_chapter_is_told_why_and_leaves_it_out():
    older = Settings(release="bookworm")
    assert chapters.select_runnable(FURTHER, older) == [
        name for name in FURTHER if name[:2] != "12"
    ]
    with pytest.raises(UsageError, match="cannot run 12-database: it needs release=trixie"):
        chapters.select_runnable(["12-database"], older)
    assert chapters.select_runnable(FURTHER, Settings()) == FURTHER


def test_a_chapter_that_rebuilds_has_packages_which_mark_its_begin():
    rebuilding = [one for one in manifests.read_all().values() if one.rebuilds]
    assert [one.name for one in rebuilding if one.packages and one.optional] == FURTHER


@pytest.mark.parametrize(
    "setting", ["*", "ANY 1 (*)", "first 1(a,b)", "1 (a, b, c)", 'B, "a"', "any 1 ( * )"]
)
def test_any_one_standby_may_confirm(setting):
    assert database.find_standby_names_flaw(setting, ["a", "b"]) == ""


@pytest.mark.parametrize("setting", ["", "a", "2 (*)", "ANY 2 (a, b)", "FIRST 1 (a, c)"])
def test_a_setting_without_a_standby_or_without_a_spare_one_has_a_flaw(setting):
    assert database.find_standby_names_flaw(setting, ["a", "b"])


def test_one_failed_request_among_many_shows_in_red():
    events = [(k / 20, "failed" if k == 400 else "a page") for k in range(900)]
    colours = {"a page": lanes.GOOD_COLOUR, "failed": lanes.BAD}
    figure = lanes.draw_lanes("", [lanes.Lane("", events)], colours, "").narrow
    canvas = FigureCanvasAgg(figure)
    canvas.draw()
    x, y = figure.axes[0].transData.transform((20, 0.65))
    row = canvas.buffer_rgba().tolist()[-round(y)][round(x) - 2 : round(x) + 3]
    assert any(red > 150 > blue for red, _, blue, _ in row)
