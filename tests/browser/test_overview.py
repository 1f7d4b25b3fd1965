"""The first page follows the student's grades while JupyterLab runs. No test here needs a lab."""

import re

import pytest
from playwright.sync_api import expect

from halab.course import bookmarks, outlines
from halab.course.bookmarks import Bookmark
from halab.course.chapters import MISSING
from tests.browser.desk import START
from tests.chromium import violations
from tests.unit.halabctl.jupyter.test_first_page import grade, incidents, replayed

FAR_DOWN = [step for step in outlines.read_steps("07-fencing") if step.is_required][-1]


def test_points_and_incidents_appear_without_a_restart(served):
    desk, overview = served
    page = desk.first_page
    expect(page).to_contain_text("Begin with 1. The environment")
    for copy in overview.page.parent.glob("0[12]-*.ipynb"):
        copy.write_text(copy.read_text().replace(MISSING, "true"))
    grade(overview, "01-environment", 16, 16)
    grade(overview, "02-corosync", 20, 24)
    incidents(overview, aarhus="solved", riga="given up")
    expect(page.locator("tr", has_text="2. Corosync")).to_contain_text("20 of 24")
    expect(page.locator("tr", has_text="Part one")).to_contain_text("36 of 180 points")
    expect(page).to_contain_text("Solved incidents: 1 (aarhus)")
    expect(page).not_to_contain_text("<!--")
    expect(desk.page.locator(".lm-TabBar-tab.jp-mod-dirty")).to_have_count(0)
    expect(page.locator("strong", has_text="Go on with 2. Corosync")).to_be_in_viewport()


@pytest.mark.parametrize("theme", ["Dark", "Light"])
def test_it_can_be_read_on_a_laptop(served, theme):
    desk, _ = served
    desk.theme(theme)
    assert violations(desk.page, ".jp-MarkdownViewer") == []
    title = desk.page.locator(".lm-TabBar-tabLabel", has_text="Live cluster")
    assert title.evaluate("label => label.scrollWidth <= label.clientWidth")
    desk.shot(f"overview-{theme.lower()}")


def test_its_link_opens_the_chapter(served):
    desk, _ = served
    desk.first_page.get_by_role("link", name="2. Corosync").first.click()
    expect(desk.panel.locator("h1")).to_contain_text("2. Corosync")


def test_output_does_not_break_inside_words(served):
    desk, _ = served
    desk.chapter("04-virtual-ip")
    cell = desk.answer(desk.code("your_answer_is_missing"), 'print("quorum " * 40)')
    output = cell.locator(".jp-RenderedText pre", has_text="quorum")
    expect(output).to_contain_text("quorum quorum")
    expect(output).to_have_css("word-break", "normal")


def test_the_folded_first_cell_says_what_it_does_and_opens(served):
    desk, _ = served
    desk.chapter("01-environment")
    expect(desk.panel.locator("h1")).to_contain_text("1. The environment")
    expect(desk.code("Run this cell first")).not_to_contain_text("%load_ext")
    expect(desk.unfold("Run this cell first").locator(".cm-content")).to_contain_text("%load_ext")


def test_a_replay_with_fewer_points_stands_beside_the_grade(served):
    desk, overview = served
    desk.tab("welcome.md")
    replayed(overview, "02-corosync", 18, 24)
    row = desk.first_page.locator("tr", has_text="2. Corosync")
    expect(row).to_contain_text("20 of 24; replay: 18 of 24")
    expect(desk.first_page).to_contain_text("the last replay of your hand-in got 18")
    desk.shot("replay")


#: Presses Shift+Enter in the moment in which the selected cell has slipped out of sight.
RUN_OUT_OF_SIGHT = """cell => {
  cell.closest(".jp-WindowedPanel-outer").scrollTo(0, 0);
  const key = { key: "Enter", keyCode: 13, shiftKey: true, bubbles: true, cancelable: true };
  cell.dispatchEvent(new KeyboardEvent("keydown", key));
}"""


def test_go_on_with_shows_its_cell_before_it_can_run(served):
    desk, overview = served
    overview.paths.progress.mkdir(parents=True, exist_ok=True)
    bookmarks.write(overview.paths, Bookmark(chapter="07-fencing", cell=FAR_DOWN.cell))
    link = desk.first_page.get_by_role("link", name=re.compile("7. .*, at "))
    link.wait_for()
    desk.page.evaluate("() => { window.requestIdleCallback = () => 0; }")  # a browser that is busy
    link.click()
    selected = desk.panel.locator(".jp-Cell.jp-mod-active")
    expect(selected).to_contain_text(f"Exercise: {FAR_DOWN.exercise.name}", timeout=START)
    expect(selected).to_be_in_viewport(timeout=5000)
    selected.evaluate(RUN_OUT_OF_SIGHT)
    desk.page.wait_for_timeout(3000)  # the cells above still grow
    expect(selected).to_contain_text(f"Exercise: {FAR_DOWN.exercise.name}")
    expect(selected).to_be_in_viewport()
    desk.shot("go-on-with")


def test_the_file_list_leaves_the_live_picture_readable_in_a_small_window(served):
    desk, _ = served
    desk.files()
    desk.page.locator(".jp-SideBar [data-id='filebrowser']").click()
    expect(desk.page.locator("#filebrowser")).to_be_hidden()
    desk.page.set_viewport_size({"width": 900, "height": 700})
    desk.files()
    desk.page.wait_for_timeout(1500)
    desk.shot("small-window")
    picture = desk.page.locator('iframe[src*="/cluster/"]').bounding_box()
    assert picture["width"] >= 220 and picture["x"] + picture["width"] <= 900
    assert desk.panel.bounding_box()["width"] >= 300
