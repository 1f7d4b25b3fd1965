"""Update the kernel that halab 0.5 has installed, because it starts a module that has moved."""

import json
from pathlib import Path

lazy from jupyter_core.paths import jupyter_data_dir

from halab.core.files import write_text
from halabctl.code_folders import TEMPLATES


def migrate() -> None:
    """Give such a kernel today's arguments. It keeps its Python, and whatever its user added."""
    path = Path(jupyter_data_dir(), "kernels", "halab", "kernel.json")
    if path.is_file() and b'"halab.cli._kernel"' in path.read_bytes():
        spec = json.loads(path.read_bytes())
        spec["argv"][1:] = json.loads((TEMPLATES / "kernel.json").read_text())["argv"][1:]
        write_text(path, json.dumps(spec, indent=1))
