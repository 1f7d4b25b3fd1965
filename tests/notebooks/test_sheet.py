"""The sheet of commands: current, complete, and without the exam's solution."""

import re
from html import unescape

import pytest

from halab.core.errors import UsageError
from halab.course import exercises
from halabctl.editions import pcs
from tools import sheet

#: A tool of pacemaker or corosync with an option, as a chapter types or names it.
TOOL = re.compile(r"\b(crm_\w+|crmadmin|cibadmin|\w+_admin|attrd_\w+|corosync-[a-z-]+) -")


@pytest.fixture
def tasks(tmp_path, monkeypatch):
    """A copy of tools/sheet.toml that a test may change."""
    path = tmp_path / "sheet.toml"
    path.write_text(sheet.TASKS.read_text())
    monkeypatch.setattr(sheet, "TASKS", path)
    return path


def shown():
    text = re.sub("</?span>", "", sheet.SHEET.read_text())
    return [unescape(code) for code in re.findall("<code>(.*?)</code>", text)]


def test_the_sheet_is_current():
    assert sheet.SHEET.read_text() == sheet.page(), "run `python -m tools.sheet`"


def test_it_has_every_form_of_crm_and_every_tool_of_the_cluster():
    assert {pair.crm for pair in pcs.read_pairs()} <= set(shown())
    tools = set(TOOL.findall("\n".join(sheet.texts().values())))
    assert "crm_mon" in tools
    assert tools - {command.split()[0] for command in shown()} == set()


def test_each_pcs_command_comes_from_a_record_or_from_the_chapter_on_pcs():
    records = "\n".join(f"{pair.pcs}\n{pair.note}" for pair in pcs.read_pairs())
    records += sheet.texts()["14"]  # this chapter has only pcs
    twins = [command for command in shown() if command.startswith("pcs ")]
    assert twins
    assert [command for command in twins if command not in records] == []


def test_it_gives_nothing_of_the_exam_away():
    solution = exercises.find("exam").solution
    settings = set(re.findall(r"[a-z][\w-]+=[\w/:.]+", solution))
    assert len(settings) > 5
    settings.discard("interval=5s")  # a pcs form repeats this interval of chapter 06
    assert [one for one in settings if one in "\n".join(shown())] == []
    assert "primitive" not in sheet.texts()["09"]


def test_a_form_without_a_task_is_refused(tasks):
    tasks.write_text(re.sub(r'"crm node standby NODE".*', "", tasks.read_text()))
    with pytest.raises(UsageError, match="no task for `crm node standby NODE`"):
        sheet.page()


@pytest.mark.parametrize("command", ["crm_mon --no-such-option", "crm node standby", "crm_mo -1"])
def test_a_command_that_no_chapter_has_is_refused(tasks, command):
    tasks.write_text(f'{tasks.read_text()}"{command}" = "a task"\n')
    with pytest.raises(UsageError, match=f"no chapter has `{command}`"):
        sheet.page()


def test_a_command_names_the_first_chapter_that_shows_it():
    assert sheet.first_chapter("corosync-quorumtool -s") == "02"
    assert sheet.first_chapter("stonith_admin --reboot NODE") == "07"


def test_a_difference_that_no_chapter_tells_stands_below_the_table():
    below = sheet.SHEET.read_text().partition("</table>")[2]
    assert pcs.find("crm cluster init").note in below
    assert "--future" not in below  # a fold of chapter 12 has that note
