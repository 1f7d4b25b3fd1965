"""A red verdict in a browser: nothing of its message is lost, and a node's text stays text."""

import re
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st
from lxml.html import fromstring

from halab.grading import _prose
from halab.grading.report import Chapter, Check


def test_each_word_of_each_recorded_message_is_shown():
    paths = list((Path(__file__).parents[2] / "mutants" / "golden").glob("*.txt"))
    assert paths
    for text in (path.read_text().replace("NODE", "pacemaker01") for path in paths):
        words = set(re.findall(r"\w+", _prose.LABEL.sub("", text)))
        assert words <= set(re.findall(r"\w+", _prose.html(text)))


@given(
    st.lists(st.sampled_from(["\nobserved: ", "\nhint: ", "`", "<img>", "; abc01: ", "x" * 400]))
)
def test_no_message_becomes_markup(pieces):
    assert "<img" not in _prose.html("".join(pieces))


def test_failures_come_first_with_a_row_for_each_node_and_skipped_checks_share_a_line():
    message = "observed: pacemaker01: a; b; pacemaker02: c\nhint: run `crm_mon -1`"
    verdicts = ("passed", "skipped", "failed", "skipped")
    checks = [Check(id=one, title=one, verdict=one) for one in verdicts]
    checks[2].message = message
    page = fromstring(Chapter(name="01", checks=checks)._repr_html_())
    assert page.findtext(".//td") == "failed"
    assert page.xpath("//li/text()") == ["pacemaker01: a; b", "pacemaker02: c"]
    assert page.xpath("//code/text()") == ["crm_mon -1"]
    assert page.xpath("//summary/text()") == ["– 2 checks were skipped"]
