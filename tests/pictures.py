"""Make the pictures of the README and the book: `make pictures`, or

    python -m tests.pictures failover      # the timeline of a power cut, from chapter 06's outputs
    python -m tests.pictures desk          # JupyterLab beside a real cluster

The second one needs root and Chromium, and uses a lab of its own. The pictures are written to
docs/images/. A palette of colours keeps the files small.
"""

import io
import os
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import nbformat
from PIL import Image
from playwright.sync_api import Locator, Page, expect, sync_playwright

from halab.core.paths import NOTEBOOKS
from tests.browser.conftest import started
from tests.browser.desk import Desk
from tests.chromium import FLAGS
from tests.live.livelab import labs
from tests.live.test_further import hand_in
from tools.book import MARKER, power_cut

ROOT = Path(__file__).parent.parent
IMAGES = ROOT / "docs" / "images"
#: The pages that describe a picture in full. The README has no room for that.
PAGES = (ROOT / "docs" / "index.md",)
#: Largest size of each picture, in bytes.
LARGEST = {"failover": 100_000, "desk": 150_000}
#: Size of the browser's window, in pixels.
WINDOW = {"width": 1280, "height": 800}
#: Left edge of the live picture, in pixels.
LIVE = 760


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


def answered(name: str, last: str) -> nbformat.NotebookNode:
    """A student's copy up to this cell: a later one would make the live picture differ from it."""
    notebook = hand_in(name, "crm")
    del notebook.cells[[cell.id for cell in notebook.cells].index(last) + 1 :]
    for cell in notebook.cells:
        cell.source = MARKER.sub("", cell.source).rstrip()
    return notebook


def desk() -> bytes:
    """Return a student's JupyterLab with an exercise of chapter 05 and the live picture, as PNG."""
    with labs() as make, TemporaryDirectory() as folder:
        live = make(name=os.environ.get("HALAB_NAME", "demo"))
        done = live.halab("run", "--to", "04", timeout=1800)
        assert done.ok, done.stdout + done.stderr
        with started(live, Path(folder) / "work") as url, sync_playwright() as driver:
            nbformat.write(answered("05-apache", "05-21"), Path(folder) / "work/05-apache.ipynb")
            browser = driver.chromium.launch(executable_path="/usr/bin/chromium", args=FLAGS)
            opened = Desk.open(browser, url)
            page = opened.page
            page.set_viewport_size(WINDOW)
            panel = opened.chapter("05-apache")
            opened.run_all(panel)
            page.keyboard.press("Control+b")  # close the list of files
            _drag(page, page.locator(".lm-DockPanel-handle:not(.lm-mod-hidden)"), to=LIVE)
            task = panel.locator(".jp-MarkdownCell", has_text="Exercise: order.")
            task.evaluate("cell => cell.scrollIntoView()")
            expect(task).to_be_in_viewport()
            expect(opened.node("holds 192.168.100.100")).to_be_visible()
            return page.screenshot()


def _drag(page: Page, handle: Locator, to: int) -> None:
    """Drag the line between two panels to x = `to`, in pixels."""
    box = handle.bounding_box()
    assert box
    page.mouse.move(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2)
    page.mouse.down()
    page.mouse.move(to, box["y"] + box["height"] / 2, steps=5)
    page.mouse.up()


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
