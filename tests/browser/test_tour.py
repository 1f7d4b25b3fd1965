"""A new student's first minutes: the tour, the buttons of the live picture, and chapter 01."""

import re

import httpx
import pytest
from playwright.sync_api import expect

from halabctl.checker.busy import mark_busy
from tests.browser.conftest import started
from tests.browser.desk import LAPTOP, START, Desk
from tests.live.livelab import labs, owners_folder
from tests.needs import require_lab


@pytest.fixture(scope="module")
def live():
    """The other modules leave nodes in their lab."""
    require_lab()
    with labs() as make:
        yield make().up("--empty")


@pytest.fixture(scope="module")
def opened(browser, live):
    with owners_folder() as folder, started(live, folder / "work") as url:
        desk = Desk.open(browser, url, LAPTOP)
        yield desk
        desk.page.close()


def test_the_first_link_leads_to_a_failover(desk):
    desk.first_page.locator("p a").first.click()
    desk._ready()
    desk.code("tour.start").locator(".cm-content").click()
    desk.page.keyboard.press("Control+Enter")
    expect(desk.panel).to_contain_text("The cluster is ready", timeout=5 * START)
    expect(desk.run(desk.code("curl"))).to_contain_text("My Test Site")
    expect(desk.live.locator("#answer")).to_contain_text("comes from pacemaker")
    cell = desk.run(desk.code("pull_the_plug"))
    picture = cell.locator(".halab-picture img")
    expect(picture).to_have_attribute("alt", re.compile("detection.*consensus.*recovery"))
    picture.scroll_into_view_if_needed()
    assert picture.bounding_box()["width"] > 0.8 * cell.bounding_box()["width"]
    expect(desk.live.locator("#strip .bad").first).to_be_visible()


def test_the_keyboard_cuts_the_power_and_the_last_node_shows_its_lost_quorum(desk):
    desk.theme("Dark")
    desk.node("WebSite").get_by_role("button", name="Power off").press("Enter")
    expect(desk.live.locator(".node.off")).to_have_count(2)
    expect(desk.live.locator(".node.lonely")).to_contain_text("no quorum")
    expect(desk.live.locator("#answer")).to_contain_text("does not answer")
    desk.shot("tour-without-quorum")
    desk.page.keyboard.press("Space")  # the same button has kept the focus
    expect(desk.live.locator("#answer")).to_contain_text("comes from", timeout=START)


def test_the_buttons_need_the_login_and_the_key_and_rest_during_a_check(desk, live):
    off = desk.live.locator(".node.off")
    url = f"{desk.base}/cluster/power/{off.locator('.name').inner_text()}/on"
    key = {"X-Halab-Key": desk.page.request.get(f"{desk.base}/cluster/now").json()["key"]}
    assert httpx.post(url, headers=key, trust_env=False).status_code == 403
    assert desk.page.request.post(url).status == 403
    with mark_busy(live.lab.settings.paths):
        expect(desk.live.locator("button[aria-disabled=false]")).to_have_count(0)
        assert desk.page.request.post(url, headers=key).status == 409
    expect(off.get_by_role("button", name="Power on")).to_be_enabled()


def test_a_button_opens_a_shell_with_the_variables_and_the_tools(desk):
    heard = []
    desk.page.on("websocket", lambda link: link.on("framereceived", lambda one: heard.append(one)))

    def shows(text):
        for _ in range(120):
            if text in str(heard):
                return True
            desk.page.wait_for_timeout(500)
        return False

    name = desk.node("WebSite").locator(".name").inner_text()
    desk.node("WebSite").get_by_role("button", name="Terminal").click()
    assert shows(f"root@{name}")
    desk.page.keyboard.type("tcpdump -nc 1 udp && complete -p -D && echo =$VIP=; exit\n")
    assert shows("=192.168.100.100=")
    assert shows(f"The connection to {name} has ended")
    desk.menu("File", "New", "Terminal")
    desk.page.wait_for_timeout(3000)  # until it has the focus
    desk.page.keyboard.type(f"ssh {name} 'echo =$HOSTNAME='\n")
    assert shows(f"={name}=")
    expect(desk.node(name)).to_be_visible()


def test_chapter_01_ends_the_tour_and_asks_nothing(desk):
    desk.tab("tour.ipynb")
    desk.chapter("01-environment")
    desk.run(desk.unfold("Run this cell first"))
    expect(desk.run(desk.code("start_over"))).to_contain_text("there are no nodes to remove")
