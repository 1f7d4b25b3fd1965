"""Bring a lab to the start of a chapter: do the chapters before it again, or restore a snapshot."""

import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from halab.core import progress_events
from halab.core.errors import HalabError, LabError
from halab.core.files import write_text
from halab.course import bookmarks, chapters, clusters
from halab.host.lab_host import RESTART
from halabctl import chapter_choice
from halabctl.run import chain, snapshots
lazy from halab.lab.lab import Lab

#: Removes the cluster from a machine that halab did not make, as at the start of chapter 02.
REMOVE_CLUSTER = (
    "systemctl stop pacemaker corosync 2> /dev/null; "
    "rm -f /etc/corosync/corosync.conf /etc/corosync/authkey /var/lib/pacemaker/cib/*"
    " 2> /dev/null; true"
)
#: What to do when a reset failed.
RETRY_ADVICE = f"{RESTART}, then reset again; `halab restore` brings your own cluster back"


def reset_to(lab: Lab, chapter: str, line: Callable[[str], None]) -> None:
    """Bring the lab to the start of a chapter; `line` is called with each line of progress.

    The lab's cluster is kept for `halab restore`.

    The newest snapshot is restored, and the chapters after it are run again. Nodes of an
    inventory lose their cluster instead, and all chapters from 02 on are run again. A chapter
    runs without the cells that it marks as lessons. Its disks are kept only if it passes its
    checks or, where it skips those too, if the cluster is healthy and has settled.

    Raises UsageError for an unknown chapter, LabError when a chapter on the way fails.
    """
    (name,) = chapters.select_runnable([chapters.resolve_name(chapter)], lab.settings)
    with clusters.act_as_command():
        clusters.make_room(lab, f"halab reset {name}", line)
        build_to_end_of(lab, chapter_choice.list_notebooks_up_to(name)[:-1], line)
    lab.settings.paths.progress.mkdir(exist_ok=True, parents=True)
    built = chapters.all_manifests()[name].after or ""
    bookmarks.write(lab.settings.paths, bookmarks.Bookmark(built=built, made_for=name))
    write_text(lab.settings.paths.last_reset, name)  # open notebooks look at it


def build_to_end_of(lab: Lab, way: list[Path], line: Callable[[str], None]) -> None:
    """Bring an empty lab to the end of the last of these chapters, given as notebooks.

    An interrupt leaves the lab empty, because half a cluster would later pass for the student's.
    """
    try:
        _build(lab, way, line)
    except KeyboardInterrupt:
        if clusters.is_made_by_this_command(lab):
            with suppress(HalabError):
                lab.down()
        raise


def _build(lab: Lab, way: list[Path], line: Callable[[str], None]) -> None:
    """Restore the newest snapshot on the way, and run the chapters after it. Raises LabError.

    `way` are the notebooks of all chapters to reach, in order.
    """
    names = [path.stem for path in way]
    if not lab.settings.capabilities.makes_nodes:
        names = names[1:]  # chapter 01 makes nodes
        lab.each(lambda node: node.check_output(REMOVE_CLUSTER))
    lab.settings.paths.attempts.unlink(missing_ok=True)  # attempts are counted anew
    folder = lab.settings.paths.reset
    shutil.rmtree(folder, ignore_errors=True)
    done_count = (
        snapshots.count_covered_chapters(lab, chapter_choice.list_notebooks_up_to(names[-1]))
        if names
        else 0
    )
    if done_count and not _restore(lab, names[done_count - 1], line):
        done_count = 0
    if not done_count and names and lab.settings.capabilities.outlives_host:
        lab.up(line)  # instead of chapter 01, which switches the host's network off
        done_count = 1
    run = chain.Run(lab, names[done_count:], folder=folder)
    run.keeps_disks = run.skips_lessons = True
    run.on_cell = _report_cell
    if run.names and run.execute(line):
        raise LabError(
            f"the lab did not reach the end of {names[-1]}: a chapter failed; see {folder}",
            fix=RETRY_ADVICE,
        )
    if run.names:
        # Replace the last cell's step, because the start of an incident goes on from here.
        progress_events.publish(progress_events.Step("now", "working"))


def _report_cell(chapter: str, done: int, cells: int) -> None:
    progress_events.publish(
        progress_events.Step("now", f"running {chapter}: cell {done + 1} of {cells}")
    )


def _restore(lab: Lab, chapter: str, line: Callable[[str], None]) -> bool:
    """Restore the snapshot of the end of `chapter`, and return whether that has worked."""
    line(f"the end of {chapter}, from a snapshot …")
    # On a busy machine one boot may go wrong. A second one costs far less than the chapters.
    for _ in range(2):
        try:
            snapshots.restore(lab, chapter_choice.list_notebooks_up_to(chapter), line)
            return True
        except HalabError as error:
            reason = error.one_line
            # This is a step and no line, because the start of an incident shows only steps.
            progress_events.report_step(f"this boot failed: {reason}")
            lab.down()
    line(f"the snapshot failed twice, so the chapters run again: {reason}")
    return False
