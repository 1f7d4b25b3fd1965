"""A student works from the first page to the page at the virtual IP without leaving the browser.

The tests share one lab and run in this order.
"""

import re

import pytest
from playwright.sync_api import expect

from halabctl.jupyter.live.live_picture import NODE_PAGE_POLICY
from tests.browser.desk import SHOTS
from tests.chromium import violations

FIRST, LAST = "01-environment", "05-apache"
#: The same number twice: full points.
FULL = re.compile(r"\b(\d+) of \1 points")


def test_the_first_page_links_to_chapter_01(desk):
    page = desk.page.locator(".jp-MarkdownViewer")
    expect(page.locator("h1")).to_contain_text("Linux high availability, hands on")
    expect(page.locator("table a").first).to_have_text("1. The environment")
    expect(desk.node("pacemaker03").locator(".state")).to_have_text("not made")
    assert violations(desk.page, ".jp-MarkdownViewer") == []


def test_a_chapter_run_too_early_offers_its_cluster_and_enter_means_no(desk):
    panel = desk.chapter("03-pacemaker")
    desk.menu("Run", "Run All Cells")
    expect(panel.locator(".jp-Stdin-input")).to_be_visible(timeout=60_000)
    expect(panel).to_contain_text("give you our cluster from the end of chapter 02-corosync")
    panel.locator(".jp-Stdin-input").press("Enter")
    expect(panel).to_contain_text("Nothing has changed, and this lab still has no cluster.")
    expect(panel.locator("caption")).to_have_count(0)
    expect(panel).not_to_contain_text("Traceback")
    desk.shot("too-early")
    desk.close_notebook()


@pytest.mark.parametrize("name", [FIRST, LAST])
def test_a_chapter_run_by_the_menu_gets_full_points(desk, live, name):
    if name == LAST:
        assert live.halab("reset", LAST, timeout=600).ok
    last = desk.run_all(desk.chapter(name))
    expect(last.locator("caption")).to_have_text(FULL)
    expect(last.get_by_role("link", name=f"chapter {int(name[:2]) + 1:02d}")).to_be_visible()
    assert desk.pictures() or name == "02-corosync"
    desk.shot(name)
    desk.close_notebook()


def test_the_first_page_has_the_points_without_a_restart(desk):
    desk.tab("welcome.md")
    expect(desk.first_page.locator("tr", has_text="5. Apache")).to_contain_text("✔ 28 of 28")
    expect(desk.first_page).to_contain_text("Go on with 6.")


def test_the_live_picture_shows_the_cluster(desk):
    for name in ("pacemaker01", "pacemaker02", "pacemaker03"):
        expect(desk.node(name).locator(".state")).to_have_text("online · sees 3 of 3, quorum")
    expect(desk.live.locator(".pill.dc")).to_have_count(1)
    holder = desk.live.locator(".node", has_text="holds 192.168.100.100")
    expect(holder).to_have_count(1)
    expect(holder).to_contain_text("WebSite")


def holder(desk):
    """Return the name of the virtual IP's holder, from the live picture."""
    return (
        desk.live.locator(".node", has_text="holds 192.168.100.100").locator(".name").inner_text()
    )


def page_at_the_virtual_ip(desk):
    """Click the live picture's link. Returns the tab that it opens."""
    with desk.page.expect_popup() as popup:
        desk.live.get_by_role("link", name="192.168.100.100").click()
    popup.value.wait_for_load_state()
    return popup.value


def test_the_virtual_ip_shows_the_page_of_its_holder(desk):
    page = page_at_the_virtual_ip(desk)
    expect(page.locator("body")).to_have_text(f"My Test Site - {holder(desk)}")
    page.close()


#: Each part tries to start a kernel as the student, or to leave the sandbox. If a script runs, it
#: replaces the text of the page.
ATTACK = """<!doctype html>
<meta http-equiv="refresh" content="0; url=/cluster/">
<body><p>as served</p>
<form method="post" action="/api/kernels"><button>start a kernel</button></form>
<img src="nothing" onerror="document.body.textContent = 'a handler ran'">
<script>
document.body.textContent = "a script ran";
const xsrf = document.cookie.match(/_xsrf=([^;]+)/)[1];
fetch("/api/kernels", {method: "POST", headers: {"X-XSRFToken": xsrf}})
    .then(answer => document.body.textContent = "asked for a kernel: " + answer.status);
</script>
"""


def kernels(desk):
    """Return the ids of the kernels that run."""
    return {kernel["id"] for kernel in desk.page.request.get(f"{desk.base}/api/kernels").json()}


def test_a_page_of_a_node_cannot_start_a_kernel(desk, live):
    """A kernel runs as root in the lab host, and the node's administrator can serve any page."""
    node = live.lab[holder(desk)]
    index = "/var/www/html/index.html"
    original = live.within(lambda: node.get(index))
    live.within(lambda: node.put(ATTACK, index))
    before = kernels(desk)
    page = page_at_the_virtual_ip(desk)
    expect(page.locator("p")).to_have_text("as served")
    page.get_by_role("button").click()
    expect(page).to_have_url(f"{desk.base}/cluster/page/")
    expect(page.locator("p")).to_have_text("as served")
    assert kernels(desk) == before
    page.screenshot(path=SHOTS / "attack.png")
    page.close()
    live.within(lambda: node.put(original, index))


def test_the_launcher_opens_the_page_at_the_virtual_ip_in_a_new_tab(desk):
    desk.menu("File", "New Launcher")
    with desk.page.expect_popup() as popup:
        desk.page.locator(".jp-LauncherCard", has_text="The virtual IP").click()
    expect(popup.value).to_have_url(f"{desk.base}/cluster/page/")
    popup.value.close()
    desk.menu("File", "Close Tab")


@pytest.mark.parametrize("accept", ["text/html", "text/event-stream"])
def test_the_proxy_keeps_the_header_of_the_sandbox(desk, accept):
    """jupyter-server-proxy copies headers in two places: for event streams, and for the rest."""
    url = f"{desk.base}/cluster/page/"
    headers: dict[str, list[str]] = {}
    for header in desk.page.request.get(url, headers={"Accept": accept}).headers_array:
        headers.setdefault(header["name"].lower(), []).append(header["value"])
    assert headers["content-security-policy"] == [NODE_PAGE_POLICY]
    assert "set-cookie" not in headers


@pytest.mark.parametrize(
    "path", ["page@127.0.0.1/", "page%40127.0.0.1/", "page:81/", "page%3A81/", "page.evil/"]
)
def test_a_path_cannot_name_another_host(desk, path):
    assert desk.page.request.get(f"{desk.base}/cluster/{path}").status == 404


def test_the_live_picture_shows_the_effect_of_a_cell(desk):
    desk.new_notebook()
    desk.type_and_run("%load_ext halab\nimport halab\nlab = halab.lab()")
    desk.type_and_run('lab["pacemaker02"].check_output("crm node standby")')
    expect(desk.node("pacemaker02").locator(".state")).to_contain_text("standby")
    desk.shot("standby")
    desk.type_and_run('lab["pacemaker02"].check_output("crm node online")')
    expect(desk.node("pacemaker02").locator(".state")).to_contain_text("online")


def test_a_mistake_gets_a_hint_and_its_correction_passes(desk):
    desk.type_and_run('first = lab["pacemaker01"]')
    desk.type_and_run('first.check_output("crm configure rsc_defaults resource-stickiness=0")')
    failed = desk.type_and_run('halab.check("04-virtual-ip")')
    expect(failed.locator("td", has_text="✘ failed")).to_have_count(1)
    expect(failed).to_contain_text("ClusterIP has a stickiness of 0")
    expect(failed).to_contain_text("Set resource-stickiness in rsc_defaults to the task's 100")
    desk.shot("hint")
    desk.type_and_run('first.check_output("crm configure rsc_defaults resource-stickiness=100")')
    passed = desk.type_and_run('halab.check("04-virtual-ip")')
    expect(passed.locator("caption")).to_have_text(FULL)


def test_a_long_cell_shows_that_it_still_runs(desk):
    cell = desk.begin('lab.host.run("sleep 6").ok')
    expect(cell).to_contain_text("running for")
    desk.ended(cell)
    expect(cell).not_to_contain_text("running for")
    expect(cell).to_contain_text("True")


def test_after_a_hanging_cell_was_interrupted_the_next_one_runs(desk):
    cell = desk.begin('lab["pacemaker01"].run("sleep 1000", timeout=1000)')
    expect(cell).to_contain_text("running for")
    desk.menu("Kernel", "Interrupt Kernel")
    desk.ended(cell)
    expect(cell).to_contain_text("The cell was interrupted")
    expect(desk.type_and_run('lab["pacemaker01"].check_output("hostname")')).to_contain_text(
        "pacemaker01"
    )


def test_a_second_halab_lab_in_the_same_folder_names_the_address_of_the_first(live, folder, url):
    again = live.halab("lab", str(folder), "--no-browser")
    assert again.status == 2
    assert url in again.stderr


def test_only_the_proxy_listens_on_the_machine_and_only_on_127_0_0_1(live, url, listeners):
    port = url.split(":")[2].split("/")[0]
    assert listeners(live) == {f"127.0.0.1:{port}"}


def test_a_cell_that_fails_leaves_the_cursor_where_somebody_types(desk):
    failing = desk.begin("import time; time.sleep(2); 1 / 0")
    text = "answer = 42  # typed while another cell fails"
    desk.page.keyboard.type(text, delay=100)  # Shift+Enter has made a new cell
    expect(failing).to_contain_text("ZeroDivisionError")
    expect(desk.panel.locator(".jp-CodeCell .cm-content").last).to_have_text(text)
