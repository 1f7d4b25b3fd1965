"""`halab audit`. What it looks for is part of the course, so that code is chapter 16's."""

import json
from contextlib import closing
from pathlib import Path

import click

from halab import our_checks
from halab.core import manifests
from halab.core.errors import ImageError
from halab.core.settings import load
from halabctl.checker.image_shell import ImageShell
from halabctl.cli.lab_host_entry import as_owner, become_root
from halabctl.root_side.images.root_file_system import Image

FOLDER = our_checks.get_chapter_folder("16-placement")


@click.command()
@click.argument("file", type=click.Path(path_type=Path, readable=False))
@click.option("--quorum-device", is_flag=True, help="the cluster has one, which no CIB shows")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def audit(file: Path, quorum_device: bool, as_json: bool) -> int:
    """Judge whether the cluster of a saved CIB would survive.

    Shows what the loss of each node would do, and lists the flaws of the configuration. It runs
    pacemaker's tools from the nodes' image, so it needs sudo and `halab image`, but no lab. The
    exit code is 1 if something would stay down, or if there is a finding.

    Example: halab audit cib.xml
    """
    with as_owner():
        cib = manifests.import_course_module(FOLDER / "saved_cib.py").read(file)
    image = Image(load())
    become_root()
    if not image.built:
        message = "the audit runs pacemaker's tools from the nodes' image, which is not built"
        raise ImageError(message, fix="halab image")
    with closing(ImageShell(image.folder)) as shell:
        found = manifests.import_course_module(FOLDER / "audit.py").audit(
            shell, cib, quorum_device=quorum_device
        )
    click.echo(json.dumps(found.json, indent=1) if as_json else repr(found))
    return int(bool(found.fatal or found.flaws))
