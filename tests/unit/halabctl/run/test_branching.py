"""The branches of a run: which there are, when each begins, and in which lab."""

import random

import pytest

from halab.core.settings import Settings
from halabctl import chapter_choice
from halabctl.run.branching import Schedule, split


def branches(first="01", last="13", accel="", **settings):
    return split(chapter_choice.select_range(first, last), Settings(**settings), accel)


def play(found, labs, draw=None, fails=""):
    """Run a schedule; return (number, in the user's lab, the numbers that ran meanwhile)."""
    schedule, running, began = Schedule(found, labs), [], []
    while True:
        while chosen := schedule.begin_next():
            began.append((chosen[0].names[0][:2], chosen[1], [one.names[0][:2] for one in running]))
            running.append(chosen[0])
        if not running:
            return began
        ended = running.pop(draw.randrange(len(running)) if draw else 0)
        schedule.end(ended, passed=ended.names[0][:2] != fails)


def test_the_first_seven_chapters_are_one_branch_and_the_others_wait_for_it():
    trunk, *others = branches()
    assert trunk.names == chapter_choice.select_range("01", "07")
    assert [one.names for one in others] == [
        [name] for name in chapter_choice.select_range("08", "13")
    ]
    assert [len(one.needs) for one in others] == [7, 1, 7, 7, 7, 7]


def test_three_labs_begin_together_after_the_trunk():
    assert play(branches(), 3)[:4] == [
        ("01", True, []),
        ("08", False, []),
        ("09", False, ["08"]),
        ("10", True, ["08", "09"]),
    ]


@pytest.mark.parametrize(("last", "labs"), [("07", 3), ("08", 3), ("13", 1)])
def test_no_other_lab_starts_without_a_use(last, labs):
    assert not Schedule(branches(last=last), labs).needs_other_labs


def test_the_first_chapter_runs_on_the_users_cluster():
    assert play(branches("10"), 3)[0] == ("10", True, [])


def test_a_branch_gets_the_settings_of_its_record_and_the_users_lab_the_last_that_fits():
    found = branches("10", "12", release="bookworm")
    assert [one.settings for one in found] == [{}, {}, {"release": "trixie"}]
    assert play(found, 1) == [("10", True, []), ("11", True, []), ("12", False, [])]


@pytest.mark.parametrize(("accel", "together"), [("tcg", False), ("kvm", True)])
def test_emulated_machines_run_alone(accel, together):
    began = play(branches(engine="vm", accel=accel), 3)
    assert any(others for _, _, others in began) == together


def test_a_teachers_branch_has_its_settings_and_waits_for_its_chapter(tmp_path, monkeypatch):
    records = {
        "50-disk": 'after = "07-fencing"\nsettings = { engine = "vm" }',
        "51-more": "",
        "52-later": 'after = "10-operations"',
        "53-last": 'after = "07-fencing"',
    }
    for name, text in records.items():
        (tmp_path / f"{name}.ipynb").write_text("{}")
        (tmp_path / f"{name}.toml").write_text(text)
    monkeypatch.setenv("HALAB_COURSE", str(tmp_path))
    found = branches("10", "53")
    assert (found[8].names, found[8].settings) == (["50-disk", "51-more"], {"engine": "vm"})
    for seed in range(20):
        began = play(found, 3, random.Random(seed))
        order = [number for number, _, _ in began]
        assert len(order) == 11 and order.index("10") < order.index("52")
        for number, _, others in began:
            assert "50" not in others and not (number == "50" and others)
            assert not (number == "52" and "10" in others)


@pytest.mark.parametrize("fails", ["01", "08"])
def test_no_branch_begins_after_a_failure(fails):
    assert len(play(branches(), 3, fails=fails)) == (1 if fails == "01" else 4)


def test_each_branch_runs_once_within_the_limit_and_the_last_ends_in_the_users_lab():
    draw = random.Random(1)
    for _ in range(40):
        first, last = sorted(f"{draw.randint(1, 13):02d}" for _ in range(2))
        found = branches(first, last, release=draw.choice(["trixie", "bookworm"]))
        labs = draw.randint(1, 4)
        began = play(found, labs, draw)
        assert sorted(number for number, _, _ in began) == [one.names[0][:2] for one in found]
        assert all(len(others) < labs for _, _, others in began)
        here = [number for number, mine, _ in began if mine]
        assert here[-1:] == [one.names[0][:2] for one in found if not one.settings][-1:]
        for number, mine, others in began:
            assert not (mine and set(others) & set(here)), number
            assert mine or len(set(others) - set(here)) < max(labs - 1, 1)
