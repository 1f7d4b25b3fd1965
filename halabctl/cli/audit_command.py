"""`halab audit`: read the user's files, and judge them with the tools of the nodes' image."""

import json
import sys
from contextlib import closing
from pathlib import Path

import click

from halab.core.errors import ImageError, UsageError
from halab.core.settings import load
from halab.core.unicode_files import decode_unicode
from halabctl.checker.image_shell import ImageShell
from halabctl.cli.lab_host_entry import as_owner, become_root
from halabctl.root_side.images.root_file_system import Image
lazy from halab.audit import agents, judge, saved_cib, votes
lazy from halab.audit.crm_text import CrmText
lazy from halab.cluster.pacemaker import Element

FILE = click.Path(path_type=Path, readable=False)


@click.command()
@click.argument("file", type=FILE, default="-")
@click.option("--corosync-conf", type=FILE, help="take the votes from this copy of corosync.conf")
@click.option("--quorum-device", is_flag=True, help="the cluster has one, which no CIB shows")
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def audit(file: Path, corosync_conf: Path | None, quorum_device: bool, as_json: bool) -> int:
    """Judge whether the cluster of a saved CIB would survive.

    Shows what the loss of each node would do and why, and lists faults and remarks. FILE has the
    CIB or the output of `crm configure show`, and may be compressed; `-` is standard input. The
    audit runs pacemaker's tools from the nodes' image, so it needs sudo and `halab image`, but no
    lab. The exit code is 0 only if every service runs and survives each loss, without a fault.

    Example: halab audit cib.xml
    """
    if corosync_conf and quorum_device:
        problem = "--quorum-device and --corosync-conf exclude each other"
        raise UsageError(problem, fix="leave out --quorum-device, since corosync.conf shows one")
    image = Image(load())
    become_root()  # first, because it may start this command anew, and a pipe can be read only once
    with as_owner():
        saved = _read_cib(file)
        corosync_options = _read_corosync_conf(corosync_conf) if corosync_conf else None
    if not image.built:
        message = "the audit runs pacemaker's tools from the nodes' image, which is not built"
        raise ImageError(message, fix="halab image")
    packages = [*agents.PACKAGES, *(["crmsh"] if isinstance(saved, CrmText) else [])]
    with closing(ImageShell(image.folder, *packages)) as shell:
        report = judge.audit(
            shell, saved, has_quorum_device=quorum_device, corosync_options=corosync_options
        )
    click.echo(json.dumps(report.json, indent=1) if as_json else repr(report))
    return 0 if report.survives else 1


def _read_cib(file: Path) -> Element | CrmText:
    if str(file) not in ("-", "/dev/stdin"):
        return saved_cib.read(file)
    if sys.stdin.isatty():
        raise UsageError("the audit needs a file or a pipe", fix="halab audit cib.xml")
    return saved_cib.parse(sys.stdin.buffer.read(saved_cib.MOST_BYTES + 1), "standard input")


def _read_corosync_conf(file: Path) -> dict[str, str]:
    return votes.parse_conf(decode_unicode(saved_cib.read_bytes(file), errors="replace"), str(file))
