"""A second lab that runs our chapters for the cache, where the student cannot interfere."""

import hashlib

from halab.core.command import build_python_command
from halab.course import chapters
from halab.host import saved_clusters
from halab.host.lab_host import Host
from halabctl import chapter_choice
from halabctl.cli.lab_host_entry import end, printer, screen, waiting
from halabctl.root_side.broker import snapshot_cache
from halabctl.root_side.images.root_file_system import Image
from halabctl.run import other_labs
lazy from halabctl.run import snapshots


def fill_cache(host: Host, chapter: str) -> None:
    """Put the start of a chapter into the cache, unless this running lab has it or can do that.

    If the second lab fails, for example for lack of memory, the first one runs the chapters.
    """
    before = chapter_choice.list_notebooks_up_to(chapter)[:-1]
    if not before or not host.settings.capabilities.private_host:
        return
    name = snapshots.make_name(before)
    if name in snapshot_cache.names(host) or (host.paths.snapshots / name).exists():
        return
    older_image = host.record.image != str(Image(host.settings).folder)
    if (
        saved_clusters.untouched_mark(host.paths).exists()
        or older_image
        or not snapshots.has_room(host)
    ):
        return
    screen.print("a second lab runs the earlier chapters once; later resets use its disks")
    with host.locked(waiting):
        remove(host)
        try:
            if not _reset(_second(host), chapter):
                screen.print("the second lab failed, so this lab runs the chapters")
        finally:
            remove(host)


def fill_cache_to_end(host: Host, chapter: str) -> None:
    """The same for the end of a chapter, if another chapter starts there."""
    following = [one.name for one in chapters.all_manifests().values() if one.after == chapter]
    if following:
        fill_cache(host, following[0])


def remove(host: Host) -> None:
    """End the second lab of this one, if there is one. Needs root."""
    second = _second(host)
    if second.folder.exists():
        end(second)


def _second(host: Host) -> Host:
    digest = hashlib.sha256(host.settings.name.encode()).hexdigest()[:8]
    return Host(host.settings.model_copy(update={"name": f"reference-{digest}"}))


def _reset(second: Host, chapter: str) -> bool:
    """Run `halab reset` there, and show its lines. True if it succeeded."""
    command = build_python_command("halab", "reset", chapter)
    env = {"HALAB_NAME": second.settings.name}
    with other_labs.run_in_background(
        command, lambda text: printer()(f"  {text}"), env=env
    ) as process:
        return not process.wait()
