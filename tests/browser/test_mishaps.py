"""Small mishaps of a student who is at the end of chapter 04. The tests run in order."""

import re

import pytest
from playwright.sync_api import expect

from halab.core.paths import RUNS
from halab.core.timeouts import eventually
from halab.course import bookmarks
from halab.course.bookmarks import Bookmark
from tests.browser.conftest import started
from tests.browser.desk import LAPTOP, START, Desk
from tests.live.livelab import owners_folder

FOUR = "04-virtual-ip"
KEPT = f"your cluster of chapter {FOUR} is kept"
RED = "[data-mime-type='application/vnd.jupyter.stderr']"


@pytest.fixture(scope="module")
def opened(browser, live):
    """Our cluster from the end of chapter 04 stands in for the student's, and saves minutes."""
    live.after("04")
    bookmarks.write(live.settings.paths, Bookmark(chapter=FOUR, cell="04-32"))
    with owners_folder() as folder, started(live, folder / "work", "--solved") as url:
        desk = Desk.open(browser, url, LAPTOP)
        yield desk
        desk.page.close()


def start_first_cell(desk):
    """Run the first two cells of the notebook in front, and return the second when it asks."""
    for comment in ("Settings for batch runs", "Run this cell first"):
        cell = desk.code(comment)
        if cell.locator(".jp-InputPlaceholder:visible").count():
            desk.unfold(comment)
        cell.locator(".cm-content").click()
        desk.page.keyboard.press("Control+Enter")
    expect(cell.locator(".jp-Stdin-input")).to_be_focused(timeout=START)
    return cell


def reply(desk, answer):
    desk.page.keyboard.type(f"{answer}\n")


def test_a_check_without_a_node_says_so_and_takes_nothing_away(desk, live):
    row = desk.first_page.locator("tr", has_text="4. A virtual IP")
    desk.chapter(FOUR)
    expect(desk.run(desk.code(f'halab.check("{FOUR}")'))).to_contain_text("23 of 23")
    desk.node("pacemaker01").get_by_role("button", name="Power off").click()
    expect(desk.node("pacemaker01")).to_contain_text("Power on")
    desk.code(f'halab.check("{FOUR}")').locator(".jp-InputPrompt").click()
    desk.page.keyboard.press("b")
    added = desk.panel.locator(".jp-CodeCell.jp-mod-active")
    expect(added).not_to_contain_text("halab.check")
    cell = desk.answer(added, f'halab.check("{FOUR}", only="stickiness")')
    expect(cell).to_contain_text(
        'could not check the exercise "stickiness", because pacemaker01 is shut off'
    )
    expect(cell).not_to_contain_text("not right yet")
    cell.evaluate("cell => cell.scrollIntoView()")
    desk.shot("could-not-check")
    desk.tab("welcome.md")
    desk.page.wait_for_timeout(5000)  # the first page would have changed by now
    expect(row).to_contain_text("✔ 23 of 23")
    assert live.halab("up", timeout=300).ok
    # The first page leads only into a chapter that is not finished.
    for report in (RUNS / "checks" / live.name).glob("04-*.json"):
        report.unlink()


def test_a_no_to_a_switch_gets_one_calm_sentence(desk):
    desk.chapter("06-drills")
    cell = start_first_cell(desk)
    reply(desk, "no")
    expect(desk.ended(cell)).to_contain_text(
        f"Nothing has changed, and this lab still has your cluster of chapter {FOUR}."
    )
    expect(cell.locator(RED)).to_have_count(0)


def test_after_a_reload_an_open_question_blocks_nothing(desk):
    start_first_cell(desk)
    desk.page.wait_for_timeout(1500)  # JupyterLab notes its open tabs with a delay
    desk.page.reload()
    expect(desk.page.get_by_text("the answer was no")).to_be_visible(timeout=START)
    desk.shot("lost-question")
    cell = start_first_cell(desk)
    desk.page.wait_for_timeout(2500)  # nobody answers this question for the student
    reply(desk, "surely not")
    expect(desk.ended(cell)).to_contain_text("surely not")


def test_after_a_stopped_switch_everything_says_where_the_cluster_is(desk, live):
    cell = start_first_cell(desk)
    reply(desk, "yes")
    eventually(lambda: not bookmarks.read(live.settings.paths).last_chapter, within="boot")
    desk.menu("Kernel", "Interrupt Kernel")
    expect(desk.ended(cell)).to_contain_text(f"Nothing is lost: {KEPT}")
    expect(desk.live.locator("#kept")).to_contain_text(KEPT)
    desk.shot("stopped-switch")
    desk.tab("welcome.md")
    expect(desk.first_page).to_contain_text(KEPT)
    desk.shot("stopped-switch-first-page")
    desk.first_page.get_by_role("link", name=re.compile('4. A virtual IP.*"stickiness"')).click()
    expect(desk.run(desk.code("--exercise stickiness"))).to_contain_text(KEPT)
    desk.panel.locator(".jp-WindowedPanel-outer").evaluate("panel => panel.scrollTo(0, 0)")
    cell = start_first_cell(desk)
    reply(desk, "yes")
    expect(desk.ended(cell)).to_contain_text(f"This lab now has your cluster of chapter {FOUR}")
    expect(desk.node("pacemaker01")).to_contain_text("online")
    expect(desk.live.locator("#kept")).to_be_hidden()
