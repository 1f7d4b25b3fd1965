"""The benchmark of the exercises' checks, without a lab."""

import pytest

from halab.core.errors import LabError
from halab.course import chapters, exercises
from tests.bench import page, verdict_table, verdicts, waiting
from tests.bench.verdict_table import Run, Wait
from tests.exercises.__main__ import edition

ABOUT = {"commit": "abc", "date": "2026-01-01", "cores": 2, "memory": 8, "load": 0.5}
RUN = Run(
    about=ABOUT,
    waits=[
        Wait(exercise="quick", breaks=False, right=2, wrong=None),
        Wait(exercise="late", breaks=False, right=3, wrong=12),
        Wait(exercise="drill", breaks=True, right=40, wrong=4),
    ],
)


@pytest.mark.parametrize("chapter", chapters.names())
def test_each_exercise_is_checked_before_its_cell_and_after_it(chapter):
    notebook = edition(chapter)
    ran, seen = [], []
    for cells, one, answered in waiting.stops(notebook, chapter):
        ran += [cell.id for cell in cells.cells]
        if one:
            assert (one.cell in ran) == answered
            seen.append((one.name, answered))
    names = [one.name for one in exercises.in_notebook(notebook, chapter) if one.checks]
    assert sorted(seen) == sorted((name, answered) for name in names for answered in (False, True))
    code = [cell.id for cell in notebook.cells if cell.cell_type == "code"]
    assert ran == [name for name in code if not name.startswith("check-")]


def test_the_share_counts_only_checks_that_break_nothing():
    text = verdict_table.markdown({"06-drills": RUN})
    assert "gave 2 of 3 verdicts within 10 s" in text


def test_a_chapter_has_its_time_its_download_and_its_verdicts():
    run = RUN.model_copy(update={"seconds": 159, "download": 66_200_000})
    text = verdict_table.markdown({"12-database": run})
    assert "| 12-database | 159 s | 66 MB | 3.0 s (40 s) | 8.0 s (12 s) | 0.5 |" in text


def test_a_chapter_that_fails_or_is_left_out_keeps_its_figures(monkeypatch, tmp_path):
    def measure(chapter):
        if chapter == "03-pacemaker":
            raise LabError("no node answers")
        return RUN

    monkeypatch.setattr(verdict_table, "RESULT", tmp_path / "VERDICTS.json")
    monkeypatch.setattr(page, "PAGE", tmp_path / "PAGE")
    monkeypatch.setattr(page, "DETAILS", tmp_path / "DETAILS")
    old = Run(about=ABOUT, waits=RUN.waits[:1])
    for chapter in ("05-apache", "04-virtual-ip", "03-pacemaker"):
        verdict_table.record(chapter, old)
    monkeypatch.setattr(verdicts, "measure", measure)
    monkeypatch.setattr(verdicts, "end_lab", lambda: None)
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("sys.argv", ["verdicts", "03", "04", "--record"])
    assert verdicts.main() == 3
    assert verdict_table.load() == {"03-pacemaker": old, "04-virtual-ip": RUN, "05-apache": old}
    assert "| 04-virtual-ip | none | none | 3.0 s (40 s) |" in page.PAGE.read_text()
