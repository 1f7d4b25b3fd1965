"""A red verdict in a browser: nothing of its message is lost, and a node's text stays text."""

import re

from click import unstyle
from hypothesis import given
from hypothesis import strategies as st
from lxml.html import fromstring

from halab.grading import verdict_prose
from halab.grading._repetitions import BLANK
from halab.grading.expect import Mismatch, describe
from halab.grading.finding import add_place
from halab.grading.report import Chapter, Check
from halabctl.checker import verdict as checker_verdict
from halabctl.cli import verdict_table
from halabctl.migrations import verdict_messages
from tests.released import DATA


def parse(message):
    return verdict_prose.make_verdict(verdict_messages.parse_message(message))


def test_an_old_message_is_shown_whole_even_without_its_migration():
    message = "expected: active\nobserved: pacemaker02: failed\nhint: start it"
    assert message in Check(id="a", title="a", verdict="failed", message=message).as_html()


def test_each_word_of_each_recorded_message_is_shown():
    stored = (DATA / "messages-6128ce9b.txt").read_text().replace("NODE", "pacemaker01")
    for text in stored.split("\f\n"):
        words = set(re.findall(r"\w+", verdict_messages.LABEL.sub("", text).lower())) - set(BLANK)
        assert words <= set(re.findall(r"\w+", verdict_prose.as_html(parse(text)).lower()))


@given(
    st.lists(st.sampled_from(["\nobserved: ", "\nhint: ", "`", "<img>", "; abc01: ", "x" * 400]))
)
def test_no_message_becomes_markup(pieces):
    assert "<img" not in verdict_prose.as_html(parse("".join(pieces)))


def test_failures_come_first_with_a_row_for_each_node_and_skipped_checks_share_a_line():
    message = "observed: pacemaker01: a; b; pacemaker02: c\nhint: run `crm_mon -1`"
    verdicts = ("passed", "skipped", "failed", "skipped")
    checks = [Check(id=one, title=one, verdict=one) for one in verdicts]
    checks[2].message = message
    checks[2] = verdict_messages.add_parts(checks[2])
    page = fromstring(Chapter(name="01", checks=checks)._repr_html_())
    assert page.findtext(".//td") == "failed"
    assert page.xpath("//li/text()") == ["pacemaker01: a; b", "pacemaker02: c"]
    assert page.xpath("//code/text()") == ["crm_mon -1"]
    assert page.xpath("//summary/text()") == ["What the check saw", "– 2 checks were skipped"]


def test_an_old_message_gets_its_first_sentence_from_the_evidence():
    verdict = parse("expected: active\nobserved: pacemaker02: failed\nhint: start it")
    assert verdict.sentence == "On pacemaker02, the check expected “active”, but found “failed”."
    assert verdict.advice == ["Start it."]


def test_the_odd_node_is_marked():
    def marks(message):
        return [mark for mark, _ in parse(message).rows]

    assert marks("observed: node02: a\nright on: node01, node03") == ["✔", "✘"]
    assert marks("observed: node01: a; node02: a; node03: b") == ["", "≠"]
    assert marks("observed: node01: a; node02: b; node03: c") == ["", "", ""]


def test_a_terminal_gets_wrapped_prose_with_whole_commands_and_no_control_of_a_node(monkeypatch):
    monkeypatch.delenv("NO_COLOR", raising=False)
    command = "crm configure show type:location"
    message = f"It is wrong.\nobserved: \x1b]0;x\x07\nhint: {'word ' * 13}`{command}` {'so ' * 40}"
    check = Check(id="a", title="long " * 30, verdict="failed", message=message)
    check = verdict_messages.add_parts(check)
    shown = unstyle(verdict_table.format_chapter(Chapter(name="01", checks=[check]), 80))
    assert max(map(len, shown.splitlines())) <= 80
    assert command in shown
    assert not set(shown) & set("`\x1b\x07")


def test_the_command_of_an_error_can_be_copied():
    verdict = parse("expected: a\n  seen: b\n  fix: systemctl status pacemaker")
    assert verdict.advice == ["Next step: systemctl status pacemaker"]


def test_what_a_node_says_about_others_stays_in_its_row():
    observed = describe({"node01": {"node01": "a", "node02": "b"}})
    assert parse(f"observed: {observed}").rows == [("", "node01: node01 → a; node02 → b")]


def test_the_place_of_a_command_is_no_code():
    assert "<code>ss -ltn</code> on node03" in verdict_prose.as_html(
        parse("shown by: ss -ltn, on node03")
    )


def test_a_command_and_its_place_reach_the_page_as_two_fields():
    mismatch = Mismatch("a", "b", add_place("echo a, on b", "on node01 and node02"))
    parts = checker_verdict.make_parts(mismatch, "failed", "")
    shown = verdict_prose.make_verdict(parts)
    assert (shown.command, shown.place) == ("echo a, on b", " on node01 and node02")
    assert "shown by: echo a, on b, on node01 and node02" in verdict_prose.as_message(parts)


def test_an_older_report_gets_the_place_out_of_its_command():
    old = Check(id="a", title="a", verdict="failed", parts={"command": "ss -ltn, on node03"})
    parts = verdict_messages.add_parts(old).parts
    assert (parts.command, parts.place) == ("ss -ltn", "on node03")
