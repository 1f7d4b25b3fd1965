"""The page of a run, opened from its file. No lab is needed."""

import pytest
from playwright.sync_api import expect

from halabctl.run.page import write
from tests.chromium import violations
from tests.run_folder import MARKUP, NAMES, fill


@pytest.fixture
def page(browser, tmp_path):
    fill(tmp_path)
    with browser.new_context(offline=True) as context:
        asked = []
        context.on("request", lambda request: asked.append(request.url))
        yield context.new_page()
    assert [url for url in asked if not url.startswith(("file:", "data:"))] == []


def test_a_failing_run_shows_its_failure_first_and_as_text(page, tmp_path):
    write(tmp_path, NAMES, print)
    page.goto((tmp_path / "index.html").as_uri())
    expect(page.locator("h1")).to_contain_text("did not pass")
    rows = ["06-drills ✘ stopped early 2/5 61 s", "05-apache ✔ passed 2/2 61 s", "not run"]
    expect(page.locator("#chapters tbody tr")).to_contain_text(rows)
    expect(page.get_by_text(MARKUP)).to_have_count(2)
    assert violations(page) == []


def test_a_passing_run_leads_from_its_failover_to_the_cell_and_back(page, tmp_path):
    write(tmp_path, NAMES[:1], print)
    page.goto((tmp_path / "index.html").as_uri())
    assert violations(page) == []
    expect(page.locator("#outages tr:has(td)").first).to_contain_text(
        "→ pacemaker02 3.0 s", use_inner_text=True
    )
    page.get_by_role("link", name="power cut").click()
    expect(page.locator(":target")).to_contain_text(MARKUP)
    assert page.title() == NAMES[0]  # no script ran
    page.get_by_role("link", name="All results").click()
    expect(page.locator("h1")).to_contain_text("The run passed")


def test_a_phone_shows_every_outage_without_scrolling_sideways(page, tmp_path):
    write(tmp_path, NAMES, print)
    page.set_viewport_size({"width": 320, "height": 640})
    page.goto((tmp_path / "index.html").as_uri())
    right_edges = page.locator("td").evaluate_all(
        "cells => cells.map(cell => cell.getBoundingClientRect().right)"
    )
    assert page.locator("#outages td.points").count() == 3
    assert max(right_edges) <= 320
    assert page.evaluate("document.documentElement.scrollWidth") <= 320
