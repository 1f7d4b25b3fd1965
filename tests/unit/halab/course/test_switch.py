"""What a chapter's first cell asks, and what a check cell keeps. The records are real files."""

from types import SimpleNamespace

import pytest

from halab.core.capabilities import NodeState
from halab.core.records import write_record
from halab.course import (
    _switch,
    asking,
    bookmarks,
    checking,
    exercises,
    outlines,
    progress,
    questions,
    whose_cluster,
)
from halab.course.bookmarks import Bookmark
from halab.grading.report import Chapter, Check, Report
from halab.host import saved_clusters
from halab.lab.lab import Lab
from halab.lab.node import Node
from tests.run_folder import LAB

FOUR = "04-virtual-ip"
SEVEN, ELEVEN, TWELVE, SIXTEEN = "07-fencing", "11-load-balancing", "12-database", "16-placement"


@pytest.fixture
def lab(settings, monkeypatch):
    for folder in (settings.paths.progress, settings.paths.records):
        folder.mkdir(parents=True, exist_ok=True)
    monkeypatch.setattr(questions, "is_interactive", lambda: True)
    monkeypatch.setattr(questions, "get_running_cell_id", lambda: "first")
    monkeypatch.setattr(whose_cluster, "_declined_offers", [])
    monkeypatch.setattr(Node, "state", "running")
    monkeypatch.setattr(Node, "run", lambda *_: pytest.fail("the record should decide"))
    bookmarks.write(settings.paths, Bookmark(chapter=ELEVEN, cell="11-14"))
    return Lab(settings)


@pytest.fixture
def opens(lab, monkeypatch, capsys):
    """Open a chapter, and give an answer. Returns what was said, and the commands that ran."""

    def run(chapter, answer):
        ran = []
        monkeypatch.setattr("builtins.input", lambda question: answer)
        _switch.offer_fitting_cluster(
            lab, outlines.read(chapter), lambda *words, quiet: ran.append(" ".join(words))
        )
        return SimpleNamespace(said=capsys.readouterr().out, ran=ran)

    return run


def in_the_way(lab, chapter):
    standing = whose_cluster.ClusterAssessment(lab, outlines.read(chapter))
    return standing.whose if standing.blocks_cells else ""


def keep(lab, number, mark):
    paths = lab.settings.paths
    folder = saved_clusters.replaced_folder(paths) / str(number)
    folder.mkdir(parents=True)
    about = saved_clusters.Replaced(
        number=number, by="halab reset", time=f"day {number}", chapters=7
    )
    write_record(folder / saved_clusters.ABOUT_FILE, about)
    write_record(saved_clusters.bookmark_file(paths, number), mark)


def test_it_says_whose_cluster_the_lab_has_and_which_one_comes(opens):
    done = opens(TWELVE, "yes")
    assert done.said.startswith(f"This lab has your cluster of chapter {ELEVEN}.\n")
    assert f"now has our cluster from the end of chapter {SEVEN}" in done.said
    assert done.ran == [f"reset {TWELVE}"] and "removes" not in done.said


@pytest.mark.parametrize("answer", ["", "no", "maybe"])
def test_the_default_is_no_and_ends_the_cell(lab, opens, answer):
    with pytest.raises(asking.Declined, match="nothing has changed"):
        opens(TWELVE, answer)
    assert in_the_way(lab, TWELVE) and not in_the_way(lab, ELEVEN)


def test_after_a_no_an_earlier_chapter_can_still_correct_this_cluster(lab, opens):
    assert opens("02-corosync", "").ran == [] and not in_the_way(lab, "02-corosync")


def test_a_no_starts_over_on_a_cluster_that_fits_but_the_offer_stands(lab, opens):
    keep(lab, 1, Bookmark(chapter=TWELVE))
    bookmarks.write(lab.settings.paths, Bookmark(built=SEVEN, made_for=ELEVEN))
    assert in_the_way(lab, TWELVE) and "If you answer no" in opens(TWELVE, "").said
    assert not in_the_way(lab, TWELVE) and opens(TWELVE, "yes").ran == ["restore 1"]


def test_a_late_answer_is_about_a_cluster_that_has_gone_so_halab_asks_again(lab, monkeypatch):
    other, asked = Bookmark(chapter="14-two-nodes"), []

    def late(question):
        asked.append(question)
        bookmarks.write(lab.settings.paths, other)
        return "yes"

    monkeypatch.setattr("builtins.input", late)
    _switch.offer_fitting_cluster(lab, outlines.read(TWELVE), lambda *words, quiet: 0)
    assert len(asked) == 2 and bookmarks.read(lab.settings.paths) == other


def test_an_interrupted_switch_is_completed(lab, opens):
    paths = lab.settings.paths
    saved_clusters.stopped_mark(paths).touch()
    assert opens(ELEVEN, "").ran == ["up --empty"]
    saved_clusters.stopped_mark(paths).unlink()
    bookmarks.forget(paths)
    saved_clusters.maker_mark(paths).write_text("reset")
    done = opens(ELEVEN, "yes")
    assert "that halab has not finished" in done.said and done.ran == [f"reset {ELEVEN}"]


def test_a_full_lab_names_the_cluster_that_goes_and_spares_its_source(lab, opens, monkeypatch):
    given_up = []
    monkeypatch.setattr(_switch.clusters, "give_up", lambda lab, going: given_up.extend(going))
    for number, chapter in enumerate([SEVEN, "10-operations", *["09-exam"] * 8], 1):
        keep(lab, number, Bookmark(chapter=chapter))
    assert "removes" not in opens("10-operations", "yes").said  # an exchange needs no room
    done = opens(TWELVE, "yes")
    assert (
        "removes for good your cluster of chapter 10-operations that was kept on day 2" in done.said
    )
    assert done.ran == ["restore 1 --copy"] and [one.number for one in given_up] == [2]
    assert bookmarks.read(lab.settings.paths) == Bookmark(chapter=SEVEN, made_for=TWELVE)


@pytest.mark.parametrize(
    ("chapter", "command"),
    [(ELEVEN, "restore 1"), (SIXTEEN, "restore 2"), ("14-two-nodes", "reset 14-two-nodes")],
)
def test_an_incidents_cluster_fits_only_the_chapter_on_incidents(lab, opens, chapter, command):
    keep(lab, 1, Bookmark(chapter=ELEVEN, cell="11-14"))
    keep(lab, 2, Bookmark(chapter="05-apache"))
    saved_clusters.practice_mark(lab.settings.paths).write_text("2")
    assert in_the_way(lab, chapter) == "the cluster of an incident"
    assert opens(chapter, "yes").ran == [command]
    assert not in_the_way(lab, "08-incidents")


@pytest.mark.parametrize(
    ("mark", "points", "kept"),
    [
        (Bookmark(chapter=ELEVEN), 0, 12),
        (Bookmark(chapter=ELEVEN), 14, 14),
        (Bookmark(built="05-apache", made_for=SIXTEEN), 0, 12),
        (Bookmark(chapter=SEVEN, visits=[SIXTEEN]), 2, 2),
        (Bookmark(chapter=SEVEN), 2, 2),
    ],
)
def test_only_the_chapters_own_cluster_lowers_its_points(
    lab, monkeypatch, tmp_path, mark, points, kept
):
    def report(points):
        check = Check(id="a", title="a", verdict="failed", points=points, max_points=22)
        return Report(schema=1, lab=LAB, chapters=[Chapter(name=SIXTEEN, checks=[check])])

    bookmarks.write(lab.settings.paths, mark)
    monkeypatch.setattr(checking, "get_current_lab", lambda: lab)
    monkeypatch.setattr(checking.client, "grade", lambda _, path, only: report(points).keep(path))
    report(12).save(path := tmp_path / "report.json")
    shown, note = checking._grade_and_save(path, outlines.read(SIXTEEN), None)
    assert (shown.chapters[0].points, Report.load(path).chapters[0].points) == (points, kept)
    assert (f"has {mark.whose}. The first page keeps your 12 of 22" in note) == (kept != points)


@pytest.mark.parametrize(
    ("mark", "counts"),
    [
        (Bookmark(built="05-apache", made_for="06-drills"), False),
        (Bookmark(chapter=SEVEN, built="06-drills"), False),
        (Bookmark(chapter="05-apache", built="04-virtual-ip"), True),
    ],
)
def test_a_chapter_that_our_solutions_have_done_earns_nothing(
    lab, monkeypatch, tmp_path, mark, counts
):
    check = Check(id="a", title="a", verdict="passed", points=28, max_points=28)
    report = Report(schema=1, lab=LAB, chapters=[Chapter(name="05-apache", checks=[check])])
    bookmarks.write(lab.settings.paths, mark)
    monkeypatch.setattr(checking, "get_current_lab", lambda: lab)
    monkeypatch.setattr(checking.client, "grade", lambda _, path, only: report.keep(path))
    _, note = checking._grade_and_save(path := tmp_path / "report.json", outlines.read("05"), None)
    assert path.exists() == counts and ("earns you no points" in note) != counts


def test_a_no_to_a_later_chapter_is_one_sentence_and_no_complaint(lab, opens, monkeypatch):
    bookmarks.write(lab.settings.paths, Bookmark(chapter=FOUR, cell="04-32"))
    monkeypatch.setattr(whose_cluster.ClusterAssessment, "can_begin", lambda _: False)
    with pytest.raises(asking.Declined) as caught:
        opens("06-drills", "no")
    assert str(caught.value).endswith(f"this lab still has your cluster of chapter {FOUR}")


def test_a_stopped_switch_says_where_the_cluster_is(lab, monkeypatch, capsys):
    def stopped(*words, quiet):
        raise KeyboardInterrupt

    monkeypatch.setattr("builtins.input", lambda question: "yes")
    with pytest.raises(KeyboardInterrupt):
        _switch.offer_fitting_cluster(lab, outlines.read(TWELVE), stopped)
    assert f"your cluster of chapter {ELEVEN} is kept" in capsys.readouterr().out


@pytest.mark.parametrize("state", [NodeState.ABSENT, NodeState.RUNNING])
def test_after_a_stopped_switch_the_place_and_every_cell_lead_back(lab, opens, monkeypatch, state):
    paths = lab.settings.paths
    keep(lab, 1, bookmarks.read(paths))
    before = whose_cluster.find_place(paths)
    bookmarks.forget(paths)
    saved_clusters.maker_mark(paths).write_text("reset")
    monkeypatch.setattr(Node, "state", state)
    place, where = whose_cluster.find_place(paths), f"your cluster of chapter {ELEVEN} is kept"
    assert (place.chapter, place.step) == (ELEVEN, before.step) and where in place.way_back
    assert where in in_the_way(lab, ELEVEN) and where in in_the_way(lab, TWELVE)
    assert opens(ELEVEN, "yes").ran == ["restore 1"]


def test_a_finished_reset_leads_to_its_own_chapter(lab):
    keep(lab, 1, bookmarks.read(lab.settings.paths))
    bookmarks.write(lab.settings.paths, Bookmark(made_for="01-environment"))
    assert whose_cluster.find_place(lab.settings.paths).way_back == ""


def test_a_cluster_whose_boot_was_stopped_leads_to_the_first_cell(lab):
    saved_clusters.stopped_mark(lab.settings.paths).touch()
    assert in_the_way(lab, ELEVEN).endswith("which has not booted yet")


def four(verdict):
    """A report in which all checks of the exercise "stickiness" have this verdict."""
    checks = [
        Check(id=name, title=name, verdict=verdict, points=verdict == "passed", max_points=1)
        for name in exercises.find("stickiness").checks
    ]
    return Report(schema=1, lab=LAB, chapters=[Chapter(name=FOUR, checks=checks)])


@pytest.mark.parametrize("passed_in", [FOUR, f"{FOUR}-stickiness"])
@pytest.mark.parametrize("checked", [FOUR, f"{FOUR}-stickiness"])
@pytest.mark.parametrize(
    ("verdict", "state", "reason"),
    [
        ("skipped", "running", "some checks could not run"),
        ("error", "running", "some checks could not run"),
        ("skipped", "shut off", "pacemaker01 is shut off"),
        ("failed", "paused", "pacemaker01 is paused"),
        ("failed", "running", ""),
    ],
)
def test_only_a_failure_on_a_whole_cluster_takes_progress_away(
    lab, monkeypatch, tmp_path, passed_in, checked, verdict, state, reason
):
    bookmarks.write(lab.settings.paths, Bookmark(chapter=FOUR))
    monkeypatch.setattr(Node, "state", state)
    monkeypatch.setattr(checking, "get_current_lab", lambda: lab)
    monkeypatch.setattr(checking.client, "grade", lambda _, path, only: four(verdict).keep(path))
    four("passed").save(tmp_path / f"{passed_in}.json")
    exercise = None if checked == FOUR else exercises.find("stickiness")
    _, note = checking._grade_and_save(tmp_path / f"{checked}.json", outlines.read(FOUR), exercise)
    kept = {Report.load(path).exit_code for path in tmp_path.glob("04-*.json")}
    assert (kept == {0}) == bool(reason) == bool(note) and reason in note


def test_an_early_grade_without_points_does_not_expose_later_exercises():
    early, now = four("failed").chapter(FOUR), four("skipped").chapter(FOUR)
    assert progress.is_lower(now, None, early, {"stickiness"})
    assert not progress.is_lower(now, None, early, set())
