"""Tickets, hints, debriefings and the specification, in a terminal and in a notebook."""

import json
import os
import sys

import lxml.html
import pytest
from hypothesis import given

from halab.core import manifests
from halab.core.errors import LabError
from halab.core.paths import CHECKS
from halab.core.settings import Settings
from halab.course import begin, text_layout
from halab.course.incident_files import fill_in, read_catalogue
from halab.lab.incident_results import GAVE_UP, Event, Timeline
from halabctl.cli import incident_commands as command
from halabctl.cli import main
from halabctl.migrations import debriefings
from halabctl.run import incident_service as service
from tests.damage import PROPERTY, damaged
from tests.debriefings import MARKUP, STORED, WITH_MARKUP

TIMELINE = manifests.import_course_module(CHECKS / "incidents/incident_timeline.py")


@pytest.mark.parametrize("width", [40, 80])
def test_the_texts_of_all_incidents_fit_and_keep_their_words(width):
    for one in read_catalogue().values():
        for text in (one.ticket, *one.hints, one.debriefing):
            text = fill_in(text, one.draw_values(1, Settings()))
            plain = text_layout.lay_out_prose(service._wrap(text)).plain(width)
            assert plain.split() == text.split()
            assert all(len(line) <= width or " " not in line for line in plain.splitlines())


def test_a_debriefing_of_797b6cf_fits_a_terminal(monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    plain = debriefings.lay_out(STORED).plain()
    assert plain.split() == STORED.split()
    assert 50 < max(map(len, plain.splitlines())) <= 60
    assert "One repair:\n  crm configure delete connected\n\nTimeline" in plain


def test_the_commands_of_a_repair_keep_their_lines():
    repair = f"  cat > f <<END\n    {'a b ' * 30}c\n\n  END"
    assert debriefings.lay_out(f"One repair:\n{repair}").plain(40) == f"One repair:\n{repair}"


def test_markup_stays_text():
    text = debriefings.lay_out(WITH_MARKUP)
    page = lxml.html.fromstring(text._repr_html_())
    assert page.text_content().count(MARKUP) == 3
    assert not page.xpath("//a | //script") and len(page.xpath("//img")) == 1  # the timeline
    assert "\x1b" not in debriefings.lay_out("Lines:\n  \x1b[2J").plain()


@pytest.mark.parametrize(
    ("text", "code", "shown"),
    [("a `b <i>` c", ["b <i>"], "a b <i> c"), ("a `b` c ` d", ["b"], "a b c ` d")],
)
def test_backticks_mark_a_command(text, code, shown):
    page = lxml.html.fromstring(text_layout.lay_out_prose(text)._repr_html_())
    assert (page.xpath("//code/text()"), page.text_content().strip()) == (code, shown)


def test_the_picture_has_the_events_of_the_timeline():
    events = debriefings.lay_out(STORED).timeline.events
    assert [(event.seconds, event.node or event.kind) for event in events] == [
        (0, "the fault"),
        (6, "no page"),
        (10, "pacemaker01"),
        (12, "the check that passed"),
    ]


@pytest.mark.parametrize("end", [0, 43200 * 60])
def test_an_incident_of_any_length_has_a_picture(end):
    timeline = Timeline(events=[Event(seconds=end, kind=GAVE_UP)], totals="hints 0")
    assert "<img" in TIMELINE.draw(timeline)._repr_html_()


@PROPERTY
@given(damaged(STORED))
def test_a_damaged_debriefing_can_be_read(text):
    found = debriefings.lay_out(text)
    assert "\x1b" not in found.plain(40)
    assert not found.timeline or all(event.seconds >= 0 for event in found.timeline.events)


def test_the_specification_is_a_list_of_eleven():
    exam = manifests.import_course_module(CHECKS / "ch09_exam/chapter_09.py")
    spec = exam.draw_specification(Settings())
    text = exam.lay_out_specification(spec)
    numbers = lxml.html.fromstring(text._repr_html_()).xpath("//ol/@start")
    assert numbers == [str(k) for k in range(1, 12)]
    assert text.plain(60).split() == str(spec).split()


def test_a_cell_displays_the_text_of_a_command_and_rewords_only_its_messages(
    monkeypatch, tmp_path, capsys
):
    text = text_layout.lay_out_titled("Incident\n\nA teacher's `halab incident hint`")
    monkeypatch.setenv(text_layout.FOR_CELL, "1")
    command._show(text)
    (tmp_path / "out").write_text(capsys.readouterr().out + "Run `halab incident hint`.\n")
    monkeypatch.delenv(text_layout.FOR_CELL)
    program = tmp_path / "python"
    program.write_text(f'#!/bin/sh\n[ "${text_layout.FOR_CELL}" ] && cat {tmp_path}/out\n')
    program.chmod(0o755)
    monkeypatch.setattr(sys, "executable", os.fspath(program))
    shown = []
    monkeypatch.setattr(begin, "display", shown.append)
    assert begin.run_halab("incident", "ticket") == 0
    assert [json.dumps(one.blocks) for one in shown] == [json.dumps(text.blocks)]
    assert capsys.readouterr().out == "Run `halab.incident.hint()`.\n"


@pytest.fixture
def failing_command(monkeypatch, tmp_path):
    """Replace halab by a program that fails. Returns the file with what it prints."""
    program = tmp_path / "python"
    program.write_text(f"#!/bin/sh\ncat {tmp_path}/out\nexit 3\n")
    program.chmod(0o755)
    monkeypatch.setattr(sys, "executable", os.fspath(program))
    return tmp_path / "out"


def test_a_cell_shows_the_error_of_a_command_in_its_own_words(failing_command, monkeypatch, capsys):
    monkeypatch.setenv(text_layout.FOR_CELL, "1")
    main._report(LabError("a node", "none", "halab reset 06"))
    failing_command.write_text(capsys.readouterr().err)
    assert begin.run_halab("up", quiet=True) == 3
    assert (
        capsys.readouterr().out == 'Expected: a node\nSeen: none\nWhat to do: halab.reset("06")\n'
    )


def test_a_cell_shows_all_lines_of_a_quiet_command_that_crashes(failing_command, capsys):
    failing_command.write_text("booting\nSegmentation fault\n")
    assert begin.run_halab("up", quiet=True) == 3
    assert capsys.readouterr().out == "booting\nSegmentation fault\n"
