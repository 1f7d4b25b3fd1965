"""The steps of a check under its cell, in both themes. This needs JupyterLab, but no lab."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator

import nbformat
import pytest
from playwright.sync_api import Browser, expect

from tests.browser.desk import Desk
from tests.chromium import violations

#: A cell that tells what a check tells, and waits in the middle until a file exists.
CELL = """%load_ext halab
from pathlib import Path
from pydantic import TypeAdapter
from halab.core import progress_events
from halab.core.timeouts import eventually
from tests.unit.halab.desk.test_narration import History, failover
progress_events.publish(progress_events.Step("verdict", "✔ passed: A title with <b>tags</b>"))
progress_events.report_step("crashing pacemaker01")
progress_events.report_step("pacemaker01 is fenced after 4 s")
progress_events.publish(progress_events.Step("now", "checking: Each node is fenced"))
eventually(Path({go!r}).exists, within=60)
timeline = TypeAdapter(History).dump_json(failover(6)).decode()
progress_events.publish(progress_events.Step("timeline", timeline))"""


@pytest.fixture(scope="module")
def plain(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    """A JupyterLab whose kernels believe that `halab lab` started them."""
    home = tmp_path_factory.mktemp("steps")
    kernel = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    nbformat.write(nbformat.v4.new_notebook(metadata=kernel), home / "steps.ipynb")
    argv = [sys.executable, "-m", "jupyterlab", "--no-browser", "--allow-root", "--ip=127.0.0.1"]
    argv += ["--expose-app-in-browser", "--LabApp.news_url=None", "--port=18949"]
    argv += ["--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate"]
    env = os.environ | {"HALAB_DESK": "1", "HOME": str(home), "PYTHONPATH": os.getcwd()}
    with subprocess.Popen(argv, cwd=home, env=env, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr
            urls = (re.search(r"http://127\S+token=\w+", line) for line in server.stderr)
            desk = Desk.open(browser, next(filter(None, urls)).group())
            desk.page.set_viewport_size({"width": 1366, "height": 768})
            desk.chapter("steps")
            yield desk
        finally:
            server.terminate()


@pytest.mark.parametrize("theme", ["Light", "Dark"])
def test_steps_appear_then_fold_above_a_timeline(plain: Desk, theme: str, tmp_path) -> None:
    change = "theme => window.jupyterapp.commands.execute('apputils:change-theme', {theme})"
    plain.page.evaluate(change, f"JupyterLab {theme}")
    expect(plain.page.locator("body")).to_have_attribute(
        "data-jp-theme-name", f"JupyterLab {theme}"
    )
    cell = plain.begin(CELL.format(go=str(tmp_path / "go")))
    steps = cell.locator(".halab-steps")
    expect(steps).to_contain_text("checking: Each node is fenced …")
    expect(steps.get_by_text("A title with <b>tags</b>")).to_be_visible()
    assert not violations(plain.page, ".halab-steps")
    plain.shot(f"steps-running-{theme}")
    (tmp_path / "go").touch()
    plain.ended(cell)
    expect(cell.locator("img")).to_have_attribute("alt", re.compile("without the page was 7.0 s"))
    expect(steps.get_by_text("crashing pacemaker01")).to_be_hidden()
    steps.locator("summary").click()
    expect(steps.get_by_text("crashing pacemaker01")).to_be_visible()
    cell.locator("img").scroll_into_view_if_needed()
    plain.shot(f"steps-ended-{theme}")
