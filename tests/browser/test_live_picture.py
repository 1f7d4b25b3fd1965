"""The live picture, fed with captured output of pacemaker. No test here needs a lab."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from halab.access.addresses import Sight
from halab.cluster.pacemaker import parse, parse_status
from halab.core.settings import Settings
from halab.core.template import render
from halab.desk import colours
from halab.lab.lab import Lab
from halabctl.jupyter.live import live_state
from tests.browser.desk import SHOTS, SOON
from tests.chromium import violations
from tests.unit.conftest import CAPTURED

#: The picture's panel on a screen of 1366 x 768.
PANEL = {"width": 298, "height": 670}
INCIDENT = {"name": "aarhus", "started": 1.0, "seconds": 3597}
TICKET = "Incident aarhus, level 1, seed 1\n\nThe page is <b>gone</b>\n*since* noon.\n\n<script>"


def now(file, address="192.168.100.100", **first):
    """What `/now` says if all nodes report this file of `crm_mon`, and the CIB has this address.

    `first` is what is observed of the first node.
    """
    status, cib = ((CAPTURED / "trixie" / name).read_text() for name in (file, "cib.xml"))
    cib = cib.replace("192.168.100.100", address)
    view = live_state.NodeView("running", Sight.NOT_HELD, (1, 2, 3), True, parse_status(status), 0)
    view = replace(view, configured=live_state._find_configured_addresses(parse(cib, "cib")))
    lab = Lab(Settings())
    views = {node.name: view for node in lab} | {"pacemaker01": replace(view, **first)}
    return live_state.make_picture(lab, views, 0) | {"incident": None}


@pytest.fixture
def show(browser, request):
    """Open the picture. It follows later changes of the dictionary that it gets."""
    page = browser.new_page(viewport=PANEL)
    expect.set_options(timeout=SOON)

    def opened(seen, scheme="light", tickets=None):
        tickets = [{"body": TICKET}] if tickets is None else tickets
        text = render("live.html.j2", nonce="x", colours=colours)
        page.emulate_media(color_scheme=scheme)
        page.route("**/cluster/", lambda route: route.fulfill(content_type="text/html", body=text))
        page.route("**/cluster/now", lambda route: route.fulfill(json=seen))
        page.route("**/cluster/ticket", lambda route: route.fulfill(**tickets.pop(0)))
        page.goto("http://lab.invalid/cluster/")
        expect(page.locator("h1")).to_have_text("Live cluster")
        return page

    yield opened
    page.screenshot(path=SHOTS / f"{request.node.name}.png")
    page.close()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_an_incident_has_its_ticket_as_text_and_a_clock_that_runs(show, scheme):
    seen = now("crm_mon-no-quorum.xml") | {"incident": INCIDENT | {"seconds": 75}}
    page = show(seen, scheme)
    paragraphs = ["The page is <b>gone</b> *since* noon.", "<script>"]
    expect(page.locator("#ticket p")).to_have_text(paragraphs)
    expect(page.locator("#clock")).to_contain_text("1:1")
    expect(page.locator("#facts")).to_contain_text("192.168.100.100 on no node")
    expect(page.locator("#facts")).to_contain_text("WebSite stopped")
    seen["pages"] = [None] * 10 + ["pacemaker01"] * 40 + [""] * 10
    expect(page.locator("#strip span")).to_have_text(["", "pacemaker01", "10 s"])
    assert violations(page) == []
    seen["incident"] = INCIDENT
    expect(page.locator("#clock")).to_contain_text("59:5")
    page.route("**/cluster/now", lambda route: None)  # no answer, as while a node hangs
    expect(page.locator("#clock")).to_contain_text("1:00:0")


def test_a_ticket_that_fails_is_asked_for_again_and_goes_with_its_incident(show):
    seen = now("crm_mon.xml") | {"incident": INCIDENT}
    page = show(seen, tickets=[{"status": 503}, {"body": TICKET}])
    expect(page.locator("#ticket")).to_contain_text("has not given the ticket")
    expect(page.locator("#ticket")).to_contain_text("The page is")
    seen["incident"] = None
    expect(page.locator("#incident")).to_be_hidden()


def test_it_follows_an_address_other_than_the_virtual_ip(show):
    cluster = "crm_mon.xml", "192.168.100.222"
    seen = now(*cluster, further=("10.9.0.10", "192.168.100.222"))
    page = show(seen)
    expect(page.locator("#facts")).to_contain_text("Address 192.168.100.222 on pacemaker01")
    expect(page.locator(".pill.address")).to_have_text(["holds 192.168.100.222"])
    expect(page.locator(".node").first).to_contain_text("10.9.0.10")
    expect(page.locator("main")).not_to_contain_text("192.168.100.100")
    seen.update(now(*cluster))
    expect(page.locator("#facts")).to_contain_text("Address 192.168.100.222 on no node")


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_roles_differ_and_a_database_fits_the_panel(show, scheme):
    seen = now("crm_mon-promoted.xml", sight=Sight.HELD, further=("192.168.100.201",))
    page = show(seen, scheme)
    expect(page.locator("#facts")).to_contain_text("Db on all nodes; promoted on pacemaker01")
    fills = set()
    for text in ("Db (promoted)", "Db (unpromoted)"):
        pill = page.locator(".pill", has_text=text).first
        fills.add(pill.evaluate("pill => getComputedStyle(pill).backgroundColor"))
    assert len(fills) == 2
    expect(page.locator(".node").last).to_be_in_viewport(ratio=1)
    assert violations(page) == []


def test_a_stopped_instance_of_a_clone_is_shown(show):
    page = show(now("crm_mon-clones.xml", sight=Sight.HELD))
    expect(page.locator("#facts .pill.bad")).to_have_text(["1 of 3 stopped"])
