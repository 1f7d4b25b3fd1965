"""The commands about this machine: what it has and lacks, what halab installs and removes."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import click
from rich.table import Table

from halab.core.command import build_python_command, run_here
from halab.core.errors import ImageError, LabError, UsageError, WrongSetting
from halab.core.files import get_calling_user
from halab.core.paths import IN_CHECKOUT, ROOT
from halab.core.settings import (
    PREFIX,
    Settings,
    find_config_file,
    load,
    require_course,
)
from halab.core.timeouts import seconds
from halab.course import chapters
from halab.host.lab_host import Host, readable_umask
from halab.lab.lab import get_current_lab
from halabctl.cli.lab_host_entry import become_root, build_image, make_printer, remove_lab, screen
from halabctl.machine import programs, uninstalling
from halabctl.machine.doctor import IMAGE, MACHINE_IMAGE, examine, require_for_image
from halabctl.migrations import kernel
from halabctl.root_side.engines.selection import make_engine
from halabctl.root_side.images import archive, chapter_packages
from halabctl.root_side.images.root_file_system import Image
from halabctl.root_side.package_server import OWN

#: Installs the named Debian packages. `install/setup` calls it too, before there is a Python.
INSTALL_SCRIPT = programs.TABLE.with_name("install-packages.sh")
#: In a checkout: downloads everything that `install/setup` installs.
DOWNLOAD_SCRIPT = ROOT / "install" / "download"
#: The type of an option that names a file.
FILE = click.Path(path_type=Path, dir_okay=False)


@click.command()
def setup() -> int:
    """Install the Debian packages that a lab needs.

    Your settings decide which packages. Uses sudo unless you are root. Leaves installed packages as
    they are, and starts no service.

    Example: HALAB_ENGINE=vm halab setup
    """
    kernel.migrate()  # this command ends every update
    names = _list_packages(*programs.list_groups(load()))
    code = subprocess.run(["sh", str(INSTALL_SCRIPT), *names], check=False).returncode
    if code == 0:
        screen.print("setup: every Debian package that a lab needs is installed")
    return code


def _list_packages(*groups: str) -> list[str]:
    """Return the Debian packages that these groups in `programs.txt` need."""
    return [package.name for package in programs.read_packages() if package.needed_by in groups]


@click.command()
@click.option("--json", "as_json", is_flag=True, help="print JSON")
@click.option("--settings", "show", is_flag=True, help="list the settings and what they mean")
def doctor(as_json: bool, show: bool) -> int:
    """List what this machine has and lacks for a lab.

    Shows a fix for each thing that is missing. Root also sees whether the kernel allows what a lab
    mounts and filters. The exit code is 3 if something other than the image is missing.

    Example: halab doctor --json
    """
    try:
        settings = load()
    except WrongSetting as error:
        if not show:
            raise
        if not as_json:
            _print_defaults()
        fix = f"correct or remove it, in the variables {PREFIX}… or in {find_config_file()}"
        raise UsageError(error.expected, fix=fix) from None
    if settings.course:
        require_course(settings.course)
    if show:
        _print_settings(settings, as_json=as_json)
        return 0
    findings = examine(settings)
    if as_json:
        click.echo(json.dumps([finding.json() for finding in findings], indent=1))
    else:
        for finding in findings:
            mark = "[green]✔[/]" if finding.ok else "[red]✘[/]"
            screen.print(f"{mark} {finding.what}: {finding.seen}")
            if not finding.ok:
                screen.print(f"    fix: {finding.fix}")
    complete = all(finding.ok for finding in findings if finding.what not in (IMAGE, MACHINE_IMAGE))
    return 0 if complete else LabError.exit_code


def _print_defaults() -> None:
    """Print a table of the settings with their defaults, for when the given ones are invalid."""
    table = Table("setting", "default", "meaning")
    for name, field in Settings.model_fields.items():
        table.add_row(f"{PREFIX}{name.upper()}", str(field.default), field.description or "")
    screen.print(table)


def _print_settings(settings: Settings, *, as_json: bool) -> None:
    """Print each setting with the value in force: a table with meanings, or JSON."""
    if as_json:
        click.echo(settings.model_dump_json(indent=1))
        return
    table = Table("setting", "value", "meaning")
    for name, field in Settings.model_fields.items():
        value = str(getattr(settings, name))
        table.add_row(f"{PREFIX}{name.upper()}", value, field.description or "")
    screen.print(table)


@click.command()
@click.option("--json", "as_json", is_flag=True, help="print JSON")
@click.option(
    "--export", "target", type=FILE, help="write the image to this file, for other machines"
)
@click.option("--import", "source", type=FILE, help="take the image from this file")
@click.option("--chapter", help='also download the packages of this optional chapter, or of "all"')
@click.option(
    "--package", "packages", multiple=True, help="let the lab's nodes install this Debian package"
)
def image(
    as_json: bool,
    target: Path | None,
    source: Path | None,
    packages: tuple[str, ...],
    chapter: str = "",
) -> int:
    """Build the image that the nodes start from.

    Does nothing if the image is built already. In a checkout, an exported file also holds all that
    `make setup` and the chapters download. With it, a machine without a network can set up a lab.

    Example: halab image --export class.tar.gz
    """
    if target and not target.absolute().parent.is_dir():
        raise UsageError(f"no such folder: {target.parent}", fix="name another FILE")
    golden = Image(load())
    names = [chapters.resolve_name(chapter)] if chapter and chapter != "all" else []
    if target or chapter == "all":
        names = [
            candidate
            for candidate in chapters.names()
            if not chapters.describe_lacking_settings(candidate, load())
        ]
    become_root()
    screen.stderr = as_json
    engine = make_engine(Host(golden.settings))
    with readable_umask():
        if source:
            archive.load(golden, source, make_printer())
        if not golden.built:
            require_for_image(golden.settings)
            build_image(golden)
        engine.prepare(golden, build_image)
        for name in names:
            manifest = chapters.all_manifests()[name]
            chapter_packages.fetch(golden.folder, golden.settings, manifest, make_printer())
        if packages:
            chapter_packages.fetch_own(golden.folder, golden.settings, packages, make_printer())
        if target:
            _export(golden, target.absolute())
    if packages:
        _add_apt_source(golden.settings)
    description = {"folder": str(golden.folder), **golden.about}
    if as_json:
        click.echo(json.dumps(description))
    else:
        count = len(description["packages"])
        click.echo(f"{golden} in {golden.folder}, {count} packages to install from")
    return 0


def _add_apt_source(settings: Settings) -> None:
    """Make the user's extra packages available to apt on each node. Raises LabError.

    New nodes do not get this source, so it never ends up in halab's own clusters.
    """
    source = f"deb [trusted=yes] http://{settings.host_address}/{OWN} ./"
    command = f"echo '{source}' > /etc/apt/sources.list.d/{OWN}.list && apt-get -qq update"
    for node in settings.identities:
        result = run_here(
            *build_python_command("halab", "ssh", node.name, command), timeout=seconds(120)
        )
        if not result.ok:
            message = f"the packages are downloaded, but {node.name} could not learn of them"
            fix = "start the lab and all its nodes, then repeat this command"
            raise LabError(message, fix=fix)


def _export(image_to_export: Image, target: Path) -> None:
    """Write an image to a file of the user who called halab. Raises ImageError."""
    with tempfile.TemporaryDirectory(
        prefix=".export-", dir=image_to_export.settings.cache
    ) as folder:
        downloads = Path(folder) / archive.MACHINE if IN_CHECKOUT else None
        if downloads:
            screen.print("downloading what `make setup` installs")
            names = _list_packages("setup", *programs.list_groups(image_to_export.settings))
            result = subprocess.run(
                ["sh", str(DOWNLOAD_SCRIPT), str(downloads), *names], check=False
            )
            if result.returncode:
                raise ImageError("could not download the packages", fix="repair the network")
        screen.print(f"writing {target}", markup=False)
        archive.write(image_to_export, target, downloads)
    user = get_calling_user()
    os.chown(target, user.pw_uid, user.pw_gid)


@click.command()
@click.option("--yes", "agreed", is_flag=True, help="do not ask before removing")
def uninstall(agreed: bool) -> int:
    """Remove all labs and all images.

    Lists what it will remove, with sizes, and asks. Then ends the labs and removes everything. The
    Debian packages, the Python package, `runs/` and your copies of the chapters stay.

    Example: halab uninstall --yes
    """
    if get_current_lab().host.inside:
        raise UsageError(
            "halab uninstall cannot run inside the lab host, which it ends",
            fix="run it in another terminal",
        )
    become_root()
    settings = load()
    labs = uninstalling.find_labs(settings)
    files = uninstalling.find_cache_files(settings)
    if not labs and not files:
        screen.print(f"nothing to remove in {settings.state} and {settings.cache}")
        return 0
    for host in labs:
        state = "running lab" if host.process else "lab"
        screen.print(
            f"  {uninstalling.measure_size(host.folder):>9}  {host.folder} ({state})", markup=False
        )
    for path in files:
        screen.print(f"  {uninstalling.measure_size(path):>9}  {path}", markup=False)
    try:
        agreed = agreed or click.confirm("End these labs and remove all of this?")
    except click.Abort:
        if sys.stdin.isatty():
            raise
        raise UsageError("nothing was removed, because nobody answered", fix="add --yes") from None
    if not agreed:
        screen.print("nothing was removed")
        return 0
    for host in labs:
        remove_lab(host)
        screen.print(f"lab {host.settings.name} has ended")
    for remaining in uninstalling.remove(settings):
        screen.print(f"{remaining} stays: it has files that halab did not make", markup=False)
    screen.print("removed; `pip uninstall halab` removes the Python package")
    return 0


COMMANDS = (setup, doctor, image, uninstall)
