"""The zip file that a student hands in: the chapters, and a note on whose work they are."""

import io
import json
import zipfile
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path

import nbformat
from nbformat.v4 import new_code_cell, new_markdown_cell, new_notebook
from pydantic import BaseModel

from halab.course.variant import Variant

MANIFEST = "halab-submission.json"
#: A notebook in the student's folder that only runs `halab submit`.
HELPER = "hand-in.ipynb"
#: The notebooks of the course that are no chapters, and give no points.
UNGRADED = ("tour.ipynb", "rehearsal.ipynb")
INSTRUCTIONS = """# Hand in

1. Save all your chapters (File, Save All).
2. Write your id in the course, such as your login, in place of `YOUR-ID`. Run the cell.
3. The zip file appears in the list of files. Right-click it, choose Download, and hand it in.

The cell then replays the file in a second lab, as your teacher will, and shows those points beside
the ones on your first page. That takes a few minutes, and your own lab stays as it is. To stop the
replay, interrupt the kernel (■); to skip it, add `--no-replay`.
"""


class Manifest(BaseModel):
    """The note in a hand-in. `unanswered` maps each chapter to its exercises without an answer."""

    student: str
    edition: Variant
    unanswered: dict[str, list[str]]
    halab: str = version("halab")
    written: str = ""


def make_helper_notebook() -> str:
    """Return the text of the notebook with which a student hands in (`HELPER`)."""
    command = '!halab submit --student "YOUR-ID"'
    cells = [
        new_markdown_cell(INSTRUCTIONS, id="hand-in-0"),
        new_code_cell(command, id="hand-in-1"),
    ]
    kernel = {"display_name": "Python 3 (ipykernel)", "language": "python", "name": "python3"}
    return nbformat.writes(new_notebook(cells=cells, metadata={"kernelspec": kernel}))


def pack(manifest: Manifest, notebooks: dict[str, Path]) -> bytes:
    """Return the zip file for these notebooks (chapter -> path), without their outputs."""
    manifest.written = datetime.now(UTC).isoformat(" ", "seconds")
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr(MANIFEST, manifest.model_dump_json(indent=1))
        for chapter, path in notebooks.items():
            notebook = json.loads(path.read_bytes())
            for cell in notebook.get("cells", ()):
                if "outputs" in cell:
                    cell["outputs"] = []
            archive.writestr(f"{chapter}.ipynb", json.dumps(notebook, indent=1))
    return data.getvalue()
