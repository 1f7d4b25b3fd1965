"""Make the pictures of the README and the book: `make pictures`, or

    python -m tests.pictures failover      # the timeline of a power cut, from chapter 06's outputs
    python -m tests.pictures desk          # JupyterLab beside a real cluster

The second one needs root and Chromium, and uses a lab of its own. The pictures are written to
docs/images/. A palette of colours keeps the files small. tests/outputs.py takes the pictures of a
class's results.
"""

import io
import os
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import nbformat
from PIL import Image
from playwright.sync_api import expect, sync_playwright

from halab.core.paths import NOTEBOOKS
from tests.browser.conftest import started
from tests.browser.desk import CHAPTER, LAPTOP, Desk
from tests.chromium import FLAGS
from tests.live.livelab import labs
from tests.live.test_further import hand_in
from tools.book import MARKER, power_cut

ROOT = Path(__file__).parent.parent
IMAGES = ROOT / "docs" / "images"
#: The pages that describe a picture in full. The README has no room for that.
PAGES = (ROOT / "docs" / "index.md",)
#: Largest size of each picture, in bytes.
LARGEST = {"failover": 100_000, "desk": 150_000, "class": 100_000, "feedback": 100_000}
POWER_CUT = '--watch "power cut"'


def failover() -> bytes:
    """Return the first timeline that chapter 06 draws after it cut a node's power, as PNG.

    The pages that show it get its sentence as alternative text.
    """
    data = power_cut(nbformat.read(NOTEBOOKS / "06-drills.ipynb", as_version=4))
    describe("failover", data["text/plain"])
    return drawn(data["text/html"])


def describe(name: str, sentence: str) -> None:
    """Make this sentence the alternative text of a picture on all pages."""
    for page in PAGES:
        image = re.compile(rf"!\[[^\]]*\](\(\S*images/{name}\.png\))")
        page.write_text(image.sub(lambda found: f"![{sentence}]{found[1]}", page.read_text()))


def drawn(html: str) -> bytes:
    """Return what a browser shows of a cell's picture, as PNG at twice its size."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=FLAGS)
        page = browser.new_page(device_scale_factor=2)
        page.set_content(html)
        return page.locator("img:visible").screenshot()


def answered(name: str) -> nbformat.NotebookNode:
    """A student's copy with our answers."""
    notebook = hand_in(name, "crm")
    for cell in notebook.cells:
        cell.source = MARKER.sub("", cell.source).rstrip()
    return notebook


def desk() -> bytes:
    """Return a student's JupyterLab right after the power cut of chapter 05, as PNG."""
    with labs() as make, TemporaryDirectory() as folder:
        live = make(name=os.environ.get("HALAB_NAME", "demo"))
        done = live.halab("reset", "05", timeout=1800)
        assert done.ok, done.stdout + done.stderr
        with started(live, Path(folder) / "work") as url, sync_playwright() as driver:
            nbformat.write(answered("05-apache"), Path(folder) / "work/05-apache.ipynb")
            browser = driver.chromium.launch(executable_path="/usr/bin/chromium", args=FLAGS)
            opened = Desk.open(browser, url, LAPTOP)
            panel = opened.chapter("05-apache")
            opened.page.keyboard.press("Control+b")  # close the list of files
            opened.code(POWER_CUT).locator(".cm-content").click()
            opened.menu("Run", "Run All Above Selected Cell")
            indicator = panel.locator(".jp-Notebook-ExecutionIndicator")
            expect(indicator).to_have_attribute("data-status", "busy")
            expect(indicator).to_have_attribute("data-status", "idle", timeout=CHAPTER)
            cell = opened.run(opened.code(POWER_CUT))
            expect(cell).to_contain_text("The page was gone")
            cell.evaluate("cell => cell.scrollIntoView()")
            expect(cell.locator("img:visible")).to_be_in_viewport(ratio=1)
            return opened.page.screenshot()


def save(name: str, picture: bytes) -> None:
    """Write a picture with 256 colours. Raises AssertionError when the file is too large."""
    path = IMAGES / f"{name}.png"
    with Image.open(io.BytesIO(picture)) as image:
        image.convert("RGB").quantize(256).save(path, optimize=True)
    size = path.stat().st_size
    print(f"{path}: {image.width} x {image.height}, {size} bytes")
    assert size <= LARGEST[name], f"{path} is larger than {LARGEST[name]} bytes"


if __name__ == "__main__":
    makers = {"failover": failover, "desk": desk}
    for name in sys.argv[1:] or makers:
        save(name, makers[name]())
