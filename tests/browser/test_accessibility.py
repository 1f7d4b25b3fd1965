"""What axe-core says about our pages in JupyterLab. No test here needs a lab."""

from pathlib import Path

import pytest
from playwright.sync_api import Browser

from halab.core.template import render
from halab.desk import colours
from halab.grading.report import Chapter, Check
from halabctl.jupyter.closed_page import explain_end
from tests.chromium import violations

NODE = {"address": "192.168.100.10", "silent": None, "members": [1, 2], "quorate": True}
NODE |= {"further": []}
PICTURE = {
    "lab": "lab",
    "virtual_ip": "192.168.100.100",
    "holders": ["pacemaker01"],
    "unobserved": ["pacemaker02"],
    "quorum": True,
    "dc": "pacemaker01",
    "reporter": "pacemaker01",
    "resources": {"ClusterIP": ["pacemaker01"], "WebSite": []},
    "stopped": {"WebSite": "stopped"},
    "addresses": {"192.168.100.100": ["pacemaker01"]},
    "bridge": "ubuntu_br",
    "failures": ["WebSite: start failed on pacemaker01"],
    "nodes": [
        {**NODE, "name": "pacemaker01", "state": "online", "dc": True, "resources": ["ClusterIP"]}
        | {"sight": "held"},
        {**NODE, "name": "pacemaker02", "state": "offline", "dc": False, "resources": []}
        | {"sight": "unknown"},
        {**NODE, "name": "pacemaker03", "state": "off", "dc": False, "resources": []}
        | {"sight": "not held"},
    ],
}


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_live_picture(browser: Browser, scheme: str) -> None:
    page = browser.new_page(color_scheme=scheme)
    text = render("live.html.j2", nonce="x", colours=colours)
    page.route("**/cluster/", lambda route: route.fulfill(content_type="text/html", body=text))
    page.route("**/cluster/now", lambda route: route.fulfill(json=PICTURE))
    page.goto("http://lab.invalid/cluster/")
    page.locator(".node").first.wait_for()
    page.wait_for_timeout(500)  # colours change slowly
    assert violations(page) == []


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_page_after_the_end_of_the_lab(browser: Browser, scheme: str) -> None:
    page = browser.new_page(color_scheme=scheme)
    page.set_content(render("closed.html.j2", sentences=explain_end(Path("/work"))))
    assert violations(page) == []


@pytest.mark.parametrize("paper", ["#fff", "#111"])
def test_the_table_of_verdicts(browser: Browser, paper: str) -> None:
    """On the backgrounds of JupyterLab's light and dark theme."""
    verdicts = ("passed", "failed", "skipped", "warning", "error")
    checks = [Check(id=one, title=one, verdict=one, points=1, message="why") for one in verdicts]
    table = Chapter(name="05-apache", checks=checks)._repr_html_()
    ink = "#000" if paper == "#fff" else "#fff"
    style = f"background: {paper}; color: {ink}"
    page = browser.new_page()
    page.set_content(f"<!doctype html><main style='{style}'>{table}</main>")
    assert violations(page, "main") == []
