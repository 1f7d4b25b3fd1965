"""Fill the cache of snapshots from a second lab, in which the student cannot interfere."""

import hashlib

from halab.core.command import build_python_command
from halab.course import chapters
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.cli.lab_host_entry import announce_wait, make_printer, remove_lab, screen
from halabctl.root_side.broker import snapshot_cache
from halabctl.root_side.images.root_file_system import Image
from halabctl.run import other_labs
lazy from halabctl.run import snapshots


def fill_cache(host: Host, chapter: str) -> None:
    """Cache the snapshot for a chapter's start, unless this lab has it or can make it itself.

    If the second lab fails, for example for lack of memory, the first one runs the chapters.
    """
    earlier_notebooks = chapter_choice.list_notebooks_up_to(chapter)[:-1]
    if not earlier_notebooks or not host.settings.capabilities.private_host:
        return
    name = snapshots.make_name(earlier_notebooks)
    if name in snapshot_cache.list_names(host) or (host.paths.snapshots / name).exists():
        return
    # A second lab is of no use if nobody has worked in this one, which can then make the snapshot
    # itself. Nor is it if this lab has another image, or if the disk is too full.
    has_older_image = host.record.image != str(Image(host.settings).folder)
    if (
        saved_clusters.untouched_mark(host.paths).exists()
        or has_older_image
        or not snapshots.has_room(host)
    ):
        return
    screen.print("a second lab runs the earlier chapters once; later resets use its disks")
    with host.locked(announce_wait):
        remove(host)
        try:
            if not _reset(_make_second_host(host), chapter):
                screen.print("the second lab failed, so this lab runs the chapters")
        finally:
            remove(host)


def fill_cache_to_end(host: Host, chapter: str) -> None:
    """Cache the snapshot from the end of a chapter, if another chapter starts there."""
    following = [
        manifest.name for manifest in chapters.all_manifests().values() if manifest.after == chapter
    ]
    if following:
        fill_cache(host, following[0])


def remove(host: Host) -> None:
    """End the second lab of this one, if there is one. Needs root."""
    second = _make_second_host(host)
    if second.folder.exists():
        remove_lab(second)


def _make_second_host(host: Host) -> Host:
    """Return the lab host of this lab's second lab, which need not be running."""
    digest = hashlib.sha256(host.settings.name.encode()).hexdigest()[:8]
    return Host(host.settings.model_copy(update={"name": f"reference-{digest}"}))


def _reset(second: Host, chapter: str) -> bool:
    """Run `halab reset` in the second lab, show its lines, and return whether it succeeded."""
    command = build_python_command("halab", "reset", chapter)
    env = {"HALAB_NAME": second.settings.name}
    with other_labs.run_in_background(
        command, lambda text: make_printer()(f"  {text}"), env=env
    ) as process:
        return not process.wait()
