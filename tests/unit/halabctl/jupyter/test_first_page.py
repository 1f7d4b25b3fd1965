"""The overview on the first page: points, parts, incidents, and where to go on."""

import itertools
import os

import nbformat
import pytest

from halab.core.records import write_record
from halab.core.settings import load
from halab.course import bookmarks, chapters, exercises
from halab.desk import _directions
from halab.grading.report import Chapter, Check, LabFacts, Report
from halab.lab.incident_record import Attempt
from halabctl.editions import maximum_points
from halabctl.jupyter import first_page, jupyterlab, last_replay
from halabctl.jupyter.first_page import Overview
from tests.live.hand_ins import blank, solved

#: Files that are written within one tick of the kernel's clock would have the same time.
CLOCK = itertools.count(10**9)


def stamp(path):
    os.utime(path, (next(CLOCK),) * 2)


def grade(overview, name, points, most, *, verdict=None, exercise="", path=None):
    """Keep a report as `halab.check` does. Each is about another instance of the lab."""
    names = ("name", "engine", "release", "image_digest", "instance", "start")
    facts = LabFacts(**dict.fromkeys(names, str(next(CLOCK))), versions={})
    verdict = verdict or ("passed" if points == most else "failed")
    checks = [Check(id="a", title="a", verdict=verdict, points=points, max_points=most)]
    for id in exercises.find(exercise[1:], name).checks if exercise else ():
        checks.append(Check(id=id, title=id, verdict=verdict))
    path = path or overview.grades / f"{name}{exercise}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    Report(schema=1, lab=facts, chapters=[Chapter(name=name, checks=checks)]).keep(path)
    stamp(path)


def incidents(overview, **states):
    overview.paths.records.mkdir(parents=True, exist_ok=True)
    found = [Attempt(name=name, seed=1, state=state, started=1) for name, state in states.items()]
    write_record(overview.paths.records / "incidents.json", found)


def reset(overview, name):
    overview.paths.progress.mkdir(parents=True, exist_ok=True)
    overview.paths.last_reset.write_text(name)
    stamp(overview.paths.last_reset)


def line(overview, text):
    return next(one for one in overview.text().splitlines() if text in one)


@pytest.fixture
def overview(settings, tmp_path, monkeypatch):
    monkeypatch.setattr(first_page, "RUNS", tmp_path / "runs")
    return Overview(settings, tmp_path)


def test_a_new_student_sees_the_parts_with_their_times_and_points(overview):
    assert "**Begin with [1. The environment](01-environment.ipynb)**" in overview.text()
    assert "**0 of 409 points**. Solved incidents: none yet." in overview.text()
    for title, optional, points in (("Part one", False, 180), ("Part two", True, 229)):
        records = [chapters.all_manifests()[name] for name in chapters.names() if name[:2] != "15"]
        hours = sum(one.hours for one in records if one.optional == optional)
        assert line(overview, title).endswith(f"| {hours:g}&nbsp;h | 0 of {points} points |")
    assert line(overview, "| [3. ").endswith("| 45&nbsp;min | – of 14 |")
    assert line(overview, "| [9. ").endswith("| 2.5&nbsp;h | – of 40 |")
    assert overview.text().index("[7. ") < overview.text().index("Part two")
    assert "teacher" not in overview.text()
    assert "needs a second lab" in line(overview, "(15-storage.ipynb)")


def test_the_second_lab_leads_to_its_chapter(overview, settings, tmp_path):
    second = settings.model_copy(
        update={"name": "chapter-15", **chapters.collect_demanded_settings("15-storage")}
    )
    text = Overview(second, tmp_path).text()
    assert "with [15. Storage" in text and "second lab" not in text


def test_it_leads_on_from_the_chapter_that_was_checked_last(overview):
    grade(overview, "04-virtual-ip", 20, 23)
    assert "[4. " in line(overview, "Go on")
    grade(overview, "04-virtual-ip", 23, 23)
    assert "[5. " in line(overview, "Go on")
    grade(overview, "12-database", 3, 3, exercise="-primary")
    assert "[12. " in line(overview, "Go on")
    assert "**23 of 409 points**" in overview.text()
    grade(overview, "14-two-nodes", 25, 25)
    assert "Choose your next chapter on [the map]" in overview.text()
    for name in overview.rows:
        grade(overview, name, 1, 1)
    assert "You have passed every chapter" in overview.text()


def bookmark(overview, **fields):
    overview.paths.progress.mkdir(parents=True, exist_ok=True)
    bookmarks.write(overview.paths, mark := bookmarks.Bookmark(**fields))
    return mark


def test_it_names_a_given_cell_by_its_section_and_not_by_its_code(overview):
    bookmark(overview, chapter="06-drills", cell="06-quorum-back")
    assert 'at the section "Quorum lost"](06-drills.ipynb#cell-id=' in line(overview, "Go on")


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        ({"chapter": "02-corosync"}, "03-pacemaker"),
        ({"chapter": "04-virtual-ip"}, "04-virtual-ip"),
        ({"chapter": "04-virtual-ip", "cell": "04-23"}, "04-virtual-ip"),
        ({"built": "04-virtual-ip", "made_for": "05-apache"}, "05-apache"),
    ],
)
def test_it_leads_where_the_last_cell_of_a_repeated_chapter_does(overview, cluster, expected):
    grade(overview, "03-pacemaker", 14, 14)
    grade(overview, "02-corosync", 24, 24)
    mark = bookmark(overview, **cluster)
    assert f"({expected}.ipynb" in line(overview, "Go on")
    assert f"({expected}.ipynb" in _directions.describe_next_chapter(
        "02-corosync", mark, overview.paths
    )


def test_a_reset_keeps_the_points_and_adds_none(overview):
    grade(overview, "03-pacemaker", 14, 14)
    grade(overview, "02-corosync", 24, 24, path=overview.paths.report)  # as a reset grades
    reset(overview, "03-pacemaker")
    assert "**14 of 409 points**" in overview.text()
    assert "[3. " in line(overview, "Go on")
    grade(overview, "03-pacemaker", 14, 14)
    assert "[4. " in line(overview, "Go on")


def test_a_failure_of_the_lab_is_no_verdict(overview):
    grade(overview, "03-pacemaker", 2, 14, verdict="error")
    assert line(overview, "| [3. ").endswith("| no verdict: 2 of 14 |")


def test_it_counts_solved_incidents_and_leads_to_an_open_one(overview):
    incidents(overview, aarhus="solved", riga="given up", kobe="solved", izmir="open")
    assert "Solved incidents: 2 (aarhus, kobe)." in overview.text()
    assert "open incident izmir" in line(overview, "Go on")
    (overview.paths.records / "incidents.json").write_text("damaged")
    assert "none yet" in overview.text()


@pytest.mark.usefixtures("forked_checker")
def test_a_teachers_chapters_stand_apart(tmp_path, monkeypatch):
    course = tmp_path / "course"
    course.mkdir()
    cell = nbformat.v4.new_markdown_cell("# 50. Mail | <b>queues</b>")
    nbformat.write(nbformat.v4.new_notebook(cells=[cell]), course / "50-mail.ipynb")
    (course / "50-mail.toml").write_text("hours = 0.5")
    monkeypatch.setenv("HALAB_COURSE", str(course))
    monkeypatch.setattr(first_page, "RUNS", tmp_path / "runs")
    overview = Overview(load(), tmp_path)
    row = "| [50. Mail &#124; &lt;b&gt;queues&lt;/b&gt;](50-mail.ipynb) | 30&nbsp;min | – |"
    assert row in overview.text().partition("Your teacher's chapters")[2]
    grade(overview, "50-mail", 3, 5)
    assert line(overview, "Your teacher's").endswith("| 3 of 5 points |")
    assert "**3 of 414 points**" in overview.text()


@pytest.mark.usefixtures("three_chapters")
def test_only_the_overview_is_rewritten_and_only_after_a_change(overview, settings, tmp_path):
    jupyterlab.fill_student_folder(settings, tmp_path, "/user/anna", "student")
    copy = tmp_path / "01-environment.ipynb"
    copy.write_text(copy.read_text().replace(chapters.MISSING, "true"))
    overview.page.write_text(overview.page.read_text() + "A note of my own.")
    before = overview.page.stat().st_ino
    overview.refresh()
    assert overview.page.stat().st_ino == before
    grade(overview, chapters.names()[0], 16, 16)
    overview.refresh()
    page = overview.page.read_text()
    assert "✔ 16 of 16" in page and "(/user/anna/cluster/)" in page
    assert page.endswith("A note of my own.") and page.count("Part one") == 1


def test_a_begun_chapter_counts_its_solved_exercises(overview):
    grade(overview, "01-environment", 2, 2, exercise="-hosts")
    grade(overview, "01-environment", 0, 2, exercise="-nat")
    assert ": 1 of 4 exercises done |" in line(overview, "| [1. The environment]")
    assert "**Go on with [1." in overview.text()
    assert "run the last cell of chapter 01-environment" in overview.text()
    assert "You have **0" not in overview.text()


def whole(overview, name, notebook):
    """Save a notebook, and a report in which every check of its chapter has passed."""
    nbformat.write(notebook, overview.page.with_name(f"{name}.ipynb"))
    grade(overview, name, 0, 0)
    report = Report.load(overview.grades / f"{name}.json")
    report.chapter(name).checks = [
        Check(id=id, title=id, verdict="passed", points=mark["points"], max_points=mark["points"])
        for id, mark in maximum_points.collect_checks([name]).items()
    ]
    report.save(overview.grades / f"{name}.json")


@pytest.mark.usefixtures("forked_checker")
def test_it_calls_only_an_answered_chapter_finished(overview):
    name = "04-virtual-ip"
    whole(overview, name, blank(name))
    assert line(overview, "| [4. ").endswith("| 0 of 23 |") and "[4. " in line(overview, "Go on")
    whole(overview, name, solved(name, stickiness="%%node pacemaker01 --exercise stickiness"))
    assert line(overview, "| [4. ").endswith("3 of 4 exercises done | 1&nbsp;h | 23 of 23 |")
    whole(overview, name, solved(name))
    assert line(overview, "| [4. ").endswith("| ✔ 23 of 23 |")


def test_a_finished_chapter_leads_on_although_a_cell_was_skipped(overview):
    overview.paths.progress.mkdir(parents=True, exist_ok=True)
    bookmarks.write(overview.paths, bookmarks.Bookmark(chapter="04-virtual-ip", cell="04-29"))
    grade(overview, "04-virtual-ip", 23, 23)
    assert "[5. " in line(overview, "Go on")


def test_the_link_leads_to_the_bookmark(overview):
    grade(overview, "02-corosync", 20, 24)
    overview.paths.progress.mkdir(parents=True, exist_ok=True)
    bookmarks.write(overview.paths, bookmarks.Bookmark(chapter="04-virtual-ip", cell="04-29"))
    assert 'exercise "rejoin"](04-virtual-ip.ipynb#cell-id=' in line(overview, "Go on")


@pytest.mark.parametrize("note", ["", "my note\n"])
@pytest.mark.usefixtures("three_chapters")
def test_only_a_note_inside_the_overview_gets_a_copy(overview, settings, tmp_path, note):
    jupyterlab.fill_student_folder(settings, tmp_path, "", "student")
    overview.refresh()
    end = "<!-- end of the overview -->"
    overview.page.write_text(mine := overview.page.read_text().replace(end, note + end))
    overview.refresh()
    assert overview.page.read_text() == mine
    for points in (3, 16):
        grade(overview, chapters.names()[0], points, 16)
        overview.refresh()
    jupyterlab.fill_student_folder(settings, tmp_path, "/user/anna", "student")
    kept = [path.read_text() for path in tmp_path.glob("*-old-*")]
    assert kept == ([mine] if note else [])


def replayed(overview, name, points, most, verdict="failed"):
    """Note a replay as `halab submit` does."""
    check = Check(id="a", title="a", verdict=verdict, points=points, max_points=most)
    last_replay.record(overview.page.parent, [Chapter(name=name, checks=[check])], [name])


def test_a_replay_with_other_points_stands_beside_the_grade_until_the_next_one(overview):
    grade(overview, "04-virtual-ip", 23, 23)
    replayed(overview, "04-virtual-ip", 21, 23)
    replayed(overview, "04-virtual-ip", 0, 23, "error")
    replayed(overview, "05-apache", 28, 28, "passed")
    assert line(overview, "| [4. ").endswith("| ✔ 23 of 23; replay: 21 of 23 |")
    assert line(overview, "| [5. ").endswith("| – of 28; replay: 28 of 28 |")
    assert "the last replay of your hand-in got 21" in line(overview, "△")
    replayed(overview, "04-virtual-ip", 23, 23, "passed")
    assert line(overview, "| [4. ").endswith("| ✔ 23 of 23 |") and "△" not in overview.text()


def test_a_damaged_note_of_a_replay_is_left_out(overview):
    (overview.page.parent / last_replay.FILE).write_text('{"04-virtual-ip": [')
    assert "replay" not in overview.text()
