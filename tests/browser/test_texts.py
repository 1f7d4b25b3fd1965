"""Tickets, debriefings, the specification and errors in a real JupyterLab. No lab is needed."""

import json
import os
import socket
import subprocess
import sys
from urllib.request import ProxyHandler, build_opener

import nbformat
import pytest
from playwright.sync_api import expect

from halab.core.paths import ROOT
from halab.core.timeouts import eventually
from tests.browser.desk import Desk
from tests.chromium import violations
from tests.debriefings import MARKUP

CELLS = {
    "ticket": "text_layout.lay_out_titled('Incident emden, level 3, seed 1\\n\\n'"
    " + find('emden').ticket)",
    "hints": "text_layout.lay_out_prose('\\n\\n'.join(find('aarhus').hints))",
    "debriefing": "debriefings.lay_out(STORED)",
    "specification": "exam.lay_out_specification(exam.draw_specification(Settings()))",
    "markup": "debriefings.lay_out(WITH_MARKUP)",
    # This proves that MathJax is at work on the page.
    "formula": "from IPython.display import HTML; HTML('$x$')",
    "slip": "halab.predict(helps=false)",
}
START = """\
%load_ext halab
import halab
from halab.core.settings import Settings
from halab.course import text_layout
from halab.course.incident_files import find
from halabctl.migrations import debriefings
from tests.debriefings import STORED, WITH_MARKUP
exam = halab.tools("09")"""
#: The words that lie on two lines. A browser may break a word at a hyphen or a slash.
BROKEN = """root => {
  const found = [], texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) for (const word of texts.currentNode.data.matchAll(/\\w+/g)) {
    const range = new Range();
    range.setStart(texts.currentNode, word.index);
    range.setEnd(texts.currentNode, word.index + word[0].length);
    if (range.getClientRects().length > 1) found.push(word[0]);
  }
  return found;
}"""


@pytest.fixture(scope="module")
def notebook(browser, tmp_path_factory):
    """A JupyterLab on the loopback address, which has run the cells."""
    folder = tmp_path_factory.mktemp("texts")
    cells = [nbformat.v4.new_code_cell(text) for text in (START, *CELLS.values())]
    kernel = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    nbformat.write(nbformat.v4.new_notebook(cells=cells, metadata=kernel), folder / "texts.ipynb")
    settings = {
        "apputils-extension/themes": {"adaptive-theme": True},
        "apputils-extension/notification": {"fetchNews": "false", "checkForUpdates": False},
        "notebook-extension/tracker": {"windowingMode": "none"},
    }
    for name, values in settings.items():
        path = folder / f".config/lab/user-settings/@jupyterlab/{name}.jupyterlab-settings"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(values))
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    token = os.urandom(16).hex()
    argv = [sys.executable, "-m", "jupyterlab", "--allow-root", "--no-browser", "--ip=127.0.0.1"]
    argv += [f"--port={port}", "--LabApp.extension_manager=readonly"]
    env = {"JUPYTER_CONFIG_DIR": f"{folder}/.config", "JUPYTER_DATA_DIR": f"{folder}/.data"}
    env |= {"JUPYTER_TOKEN": token, "PYTHONPATH": str(ROOT), "HALAB_STATE": f"{folder}/.state"}
    with subprocess.Popen(argv, cwd=folder, env=os.environ | env) as server:
        try:
            base, direct = f"http://127.0.0.1:{port}", build_opener(ProxyHandler({}))
            eventually(lambda: direct.open(f"{base}/api").read(), within=120, retry=(OSError,))
            desk = Desk.open(browser, f"{base}/lab?token={token}")
            desk.page.set_viewport_size({"width": 1366, "height": 768})
            desk.run_all(desk.chapter("texts"))
            yield desk
            desk.page.close()
        finally:
            server.terminate()


def output(desk, name):
    cell = desk.panel.locator(".jp-CodeCell").nth(list(CELLS).index(name) + 1)
    return cell.locator(".jp-OutputArea-output")


@pytest.mark.parametrize("theme", ["light", "dark"])
def test_each_text_fits_and_can_be_read(notebook, theme):
    page = notebook.page
    page.emulate_media(color_scheme=theme)
    expect(page.locator("body")).to_have_attribute(
        "data-jp-theme-light", str(theme == "light").lower()
    )
    expect(page.locator("#jupyterlab-splash")).to_have_count(0)
    for name in ("ticket", "hints", "debriefing", "specification", "markup"):
        text = output(notebook, name).locator(".halab-text")
        text.evaluate("one => one.scrollIntoView({block: 'center'})")
        notebook.shot(f"text-{name}-{theme}")
        for width in ("", "330px"):  # also beside the live picture
            text.evaluate("(one, width) => { one.style.width = width }", width)
            assert text.evaluate(BROKEN) == []
            assert text.evaluate("one => one.scrollWidth <= one.clientWidth")
        text.evaluate("one => { one.style.width = '' }")
    assert violations(page, ".halab-text") == []


def test_a_debriefing_has_its_picture(notebook):
    picture = output(notebook, "debriefing").get_by_alt_text("time to repair 0:12")
    assert picture.evaluate("one => one.naturalWidth") > 300


def test_markup_stays_text(notebook):
    expect(output(notebook, "formula").locator("mjx-container")).to_have_count(1)
    shown = output(notebook, "markup")
    assert shown.inner_text().count(MARKUP) == 3
    expect(shown.locator("a, mjx-container, img:not(.dark-light)")).to_have_count(0)


def test_a_slip_is_a_sentence(notebook):
    shown = output(notebook, "slip")
    expect(shown).to_have_text("Python writes False, not false. halab.predict(helps=false)")
    shown.scroll_into_view_if_needed()
    notebook.shot("text-slip")
