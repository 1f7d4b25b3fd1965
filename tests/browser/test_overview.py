"""The first page follows the student's grades while JupyterLab runs. No test here needs a lab."""

import os
import shutil
import socket
import subprocess
from collections.abc import Iterator

import pytest
from playwright.sync_api import expect

from halab.core.command import python
from halab.core.settings import load
from halab.core.timeouts import eventually
from halab.desk import jupyterlab
from halab.desk._overview import Overview
from tests.browser.desk import LAPTOP, Desk
from tests.chromium import violations
from tests.unit.desk.test_overview import grade, incidents


@pytest.fixture(scope="module")
def served(browser, tmp_path_factory) -> Iterator[tuple[Desk, Overview]]:
    """JupyterLab as `halab lab` configures it, but on a port, and for a lab that is not up."""
    top = tmp_path_factory.mktemp("overview")
    with pytest.MonkeyPatch.context() as patch, socket.socket() as free:
        patch.setenv("HALAB_NAME", f"page{os.getpid()}")
        patch.setenv("HALAB_STATE", str(top / "state"))
        settings, folder = load(), top / "work"
        own = jupyterlab.own_folder(folder)
        free.bind(("127.0.0.1", 0))
        address = free.getsockname()
        base = f"http://127.0.0.1:{address[1]}"
        jupyterlab.configure(settings, own)
        jupyterlab.arrange(own / jupyterlab.WORKSPACE, base)
        jupyterlab.lay_out(settings, folder, base, "student")
        overview, env = Overview(settings, folder), jupyterlab._environment(own, top, "secret")

    def listens() -> bool:
        with socket.socket() as link:
            return link.connect_ex(address) == 0

    command = python("jupyterlab", "--ip=127.0.0.1", f"--port={address[1]}")
    with subprocess.Popen(command, env=env, cwd=folder, stdin=subprocess.DEVNULL) as server:
        try:
            eventually(listens, within="boot")
            desk = Desk.open(browser, f"{base}/lab?token=secret", LAPTOP)
            yield desk, overview
            desk.page.context.close()
        finally:
            server.terminate()
            shutil.rmtree(overview.grades, ignore_errors=True)


def test_points_and_incidents_appear_without_a_restart(served):
    desk, overview = served
    page = desk.first_page
    expect(page).to_contain_text("Begin with 1. The environment")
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
    output = cell.locator(".jp-RenderedText pre")
    expect(output).to_contain_text("quorum quorum")
    expect(output).to_have_css("word-break", "normal")
