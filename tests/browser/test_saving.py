"""JupyterLab saves what ran and what was typed, and nothing older. No test here needs a lab."""

import json
from pathlib import Path

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_notebook
from playwright.sync_api import expect

from halab.course.own_answers import compute_fingerprint
from tests.browser.desk import SOON, Desk
from tests.live.hand_ins import save, solved
from tests.unit.halabctl.jupyter.test_first_page import grade

#: Without the timer for typing, only a cell's start or end can cause a save.
NO_TIMER = """() => {
  const plain = window.plainTimeout = window.setTimeout;
  window.setTimeout = (run, time, ...more) => time === 3000 ? null : plain(run, time, ...more);
}"""
WAIT = "import os, time\nwhile not os.path.exists('go'): time.sleep(0.1)\nprint('en' + 'ded')"


@pytest.fixture
def desk(served):
    desk, _ = served
    yield desk
    desk.page.evaluate("() => { window.setTimeout = window.plainTimeout ?? window.setTimeout }")
    expect(desk.page.locator(".jp-Dialog")).to_have_count(0)


@pytest.fixture
def notebook(served):
    def write_and_open(name: str, *cells: str) -> Path:
        desk, overview = served
        path = overview.page.with_name(f"0-{name}.ipynb")
        nbformat.write(new_notebook(cells=[new_code_cell(text) for text in (*cells, "")]), path)
        desk.files()
        desk.page.locator("[data-command='filebrowser:refresh']").click()
        desk.page.locator(".jp-DirListing-item", has_text=path.name).dblclick()
        expect(desk.page.locator(".lm-TabBar-tab.jp-mod-current")).to_contain_text(path.name)
        desk._ready()
        return path

    return write_and_open


def until(desk: Desk, condition) -> None:
    """Playwright handles its events only while it waits itself."""
    for _ in range(SOON // 100):
        if condition():
            return
        desk.page.wait_for_timeout(100)
    assert condition()


def saved(desk: Desk, path: Path, text: str) -> None:
    until(desk, lambda: text in path.read_text())


def type_into(desk: Desk, text: str) -> None:
    desk.panel.locator(".cm-content").last.click()
    desk.page.keyboard.insert_text(text)


def test_a_cell_is_saved_at_its_start_and_at_its_end_behind_other_tabs(desk, notebook):
    desk.page.evaluate(NO_TIMER)
    path = notebook("ran")
    desk.begin(WAIT)
    saved(desk, path, "os.path.exists")
    notebook("other")
    desk.menu("File", "New", "Terminal")
    desk.page.locator(".jp-Terminal").click()
    path.with_name("go").touch()
    saved(desk, path, "ended")
    checkpoint = path.parent / ".ipynb_checkpoints/0-ran-checkpoint.ipynb"
    assert "os.path.exists" not in checkpoint.read_text()


def test_typing_is_saved_even_during_a_slow_save(desk, notebook):
    path, held = notebook("typed"), []

    def hold(route):
        if not held and "first" in (route.request.post_data or ""):
            held.append(route)
        else:
            route.continue_()

    desk.page.route(f"**/api/contents/{path.name}*", hold)
    type_into(desk, "# first")
    until(desk, lambda: held)
    type_into(desk, " second")
    held[0].continue_()
    saved(desk, path, "# first second")
    desk.page.unroute_all()


def test_run_all_and_save_all_save_one_at_a_time(desk, notebook):
    path, steps = notebook("all", *(f"print('cell', {n})" for n in range(30))), []

    def count(request, step):
        if request.method == "PUT" and path.name in request.url:
            steps.append(step)

    desk.page.on("request", lambda request: count(request, "("))
    desk.page.on("response", lambda response: count(response.request, ")"))
    desk.menu("Run", "Run All Cells")
    desk.page.keyboard.press("Control+s")
    desk.menu("File", "Save All")
    saved(desk, path, "cell 29")
    assert steps and "((" not in "".join(steps)


def test_a_renamed_notebook_is_saved_under_its_new_name(desk, notebook):
    path = notebook("old")
    saved(desk, path, "language_info")
    desk.menu("File", "Rename Notebook…")
    desk.page.locator(".jp-Dialog input").fill("0-new.ipynb")
    desk.page.keyboard.press("Enter")
    until(desk, path.with_stem("0-new").exists)
    desk.type_and_run("'renamed'")
    saved(desk, path.with_stem("0-new"), "renamed")
    assert not path.exists()


def test_save_all_leaves_the_first_page_alone(served, desk, notebook):
    _, overview = served
    path = notebook("front")
    save(solved("01-environment"), path.parent, "01-environment")
    grade(overview, "01-environment", 16, 16)
    saved(desk, overview.page, "16 of 16")
    desk.menu("File", "Save All")
    desk.type_and_run("'afterwards'")
    saved(desk, path, "afterwards")
    assert "16 of 16" in overview.page.read_text()


def test_an_older_copy_in_a_second_tab_asks_first(browser, desk, notebook):
    path = notebook("twice")
    saved(desk, path, "codemirror_mode")
    second = Desk.open(browser, f"{desk.base}/lab/workspaces/second?token=secret")
    second.chapter(path.stem)
    desk.type_and_run("'newer'")
    saved(desk, path, "execute_result")
    second.begin("'older'")
    question = second.page.locator(".jp-Dialog")
    expect(question).to_contain_text("has changed on disk")
    expect(question.get_by_role("button", name="Cancel").last).to_be_focused()
    second.page.keyboard.press("Shift+Enter")  # meant for the next cell
    second.page.wait_for_timeout(4000)
    expect(question).to_have_count(0)
    assert json.loads(path.read_text())["cells"][0]["source"] == ["'newer'"]
    second.begin("'again'")
    question.get_by_role("button", name="Reload from Disk").click()
    expect(second.panel).to_contain_text("newer")
    type_into(second, "# goes on")
    saved(second, path, "goes on")
    assert "newer" in path.read_text()
    second.page.context.close()


@pytest.mark.parametrize("failure", ["full", "silent"])
def test_a_save_that_fails_opens_one_dialog_and_warns_until_one_works(desk, notebook, failure):
    path, refused = notebook(failure), []
    saved(desk, path, "codemirror_mode")

    def refuse(route):
        if route.request.method != "PUT":
            return route.continue_()
        refused.append(route)
        if failure == "silent":
            return route.abort()
        return route.fulfill(status=500, json={"message": "No space left on device"})

    desk.page.route(f"**/api/contents/{path.name}*", refuse)
    type_into(desk, "# my work")
    dialog, warning = desk.page.locator(".jp-Dialog"), desk.page.locator(".halab-warning")
    expect(dialog).to_contain_text("File Save Error")
    dialog.locator(".jp-Dialog-button").click()
    before = len(refused)
    until(desk, lambda: len(refused) >= before + 2)
    expect(dialog).to_have_count(0)
    expect(warning).to_be_in_viewport()
    expect(warning).to_contain_text(f"{path.name} is not saved")
    desk.page.unroute_all()
    saved(desk, path, "my work")
    expect(warning).to_have_count(0)


@pytest.mark.parametrize("typed", ["", "# typed meanwhile"])
def test_a_fetch_replaces_its_cell_only_if_nobody_has_typed_there(desk, notebook, typed):
    path = notebook(f"fetch{len(typed)}")
    flag, fetch = path.with_suffix(".go"), "%node one --file /etc/hosts"
    desk.type_and_run(
        "import os, time; from unittest.mock import Mock; from halab.desk import magics; "
        "magics.LabMagics._enter_lab = Mock(**{'return_value.settings.node_name': 'web'}); "
        f"magics._file_cells.fetch = lambda *_: time.sleep(0.1) or ('fetched' "
        f"if os.path.exists({flag.name!r}) else magics._file_cells.fetch())"
    )
    cell = desk.begin(fetch)
    if typed:
        cell.locator(".cm-content").click()
        desk.page.keyboard.press("Control+End")
        desk.page.keyboard.insert_text(typed)
    flag.touch()
    fetched = f"%{fetch} --fetched {compute_fingerprint('fetched', 'web')}\nfetched"

    def sources() -> list[str]:
        return [one.source for one in nbformat.read(path, 4).cells[1:] if one.source]

    until(desk, lambda: path.read_text().endswith("}\n") and fetched in sources())
    until(desk, lambda: sources() == ([fetch + typed, fetched] if typed else [fetched]))
