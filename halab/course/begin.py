"""The start of a chapter in a notebook: `halab.begin`, `halab.remove_nodes` and `halab.reset`."""

import json
import os
import subprocess
import sys
from contextlib import suppress
from types import ModuleType

lazy from IPython.core.error import StdinNotImplementedError
lazy from IPython.display import display

from halab.access import network_guard
from halab.core import manifests, notebook_wording, progress_events
from halab.core.capabilities import NodeState
from halab.core.command import build_python_command
from halab.core.errors import DeadlinePassed, HalabError, LabError, StudentError, UsageError
from halab.core.plain_values import in_words
from halab.core.timeouts import eventually, seconds
from halab.course import (
    _switch,
    asking,
    batch_runs,
    bookmarks,
    chapters,
    clusters,
    exercises,
    optional_packages,
    outlines,
    prerequisites,
    text_layout,
    whose_cluster,
)
from halab.course.prerequisites import Prerequisite
from halab.drills import lab_lock
from halab.host import saved_clusters
from halab.lab import mutual_ssh
from halab.lab.lab import Lab, get_current_lab
lazy from halab.course import questions

SLOW_MACHINES_NOTICE = (
    "These machines are slow, because they are emulated: whatever the text gives in seconds "
    "takes several times as long here."
)
INCIDENT_CLUSTER_NOTICE = (
    "This lab has the cluster of an incident. halab.incident.leave() brings your own cluster "
    "back, and keeps this one among yours, for `halab restore`."
)


class NotThere(StudentError):
    """The lab is not in the state that a chapter begins with."""


def begin(
    chapter: str, name: str | None = None, *, engine: str | None = None, nodes: int | None = None
) -> Lab:
    """Return the lab (`halab.lab`), once it is in the state that this chapter begins with.

    `name`, `engine` and `nodes` override the settings. If the lab's cluster does not fit, a person
    is offered one that does (`halab.course._switch`). A chapter that a person has begun on this
    cluster goes on in any state.

    Raises UsageError for an unknown chapter, and if the person keeps another chapter's cluster.
    Raises NotThere with the way out when the cluster lacks something.
    """
    try:
        return _begin(chapter, name, engine, nodes)
    except HalabError as error:
        batch_runs.refuse(error)


def _begin(chapter: str, name: str | None, engine: str | None, nodes: int | None) -> Lab:
    """Do the work of `begin`, which adds what a batch run needs after an error."""
    outline = outlines.read(str(chapter))
    earlier_manifests, manifest = outline.before, outline.manifest
    exercises.this_kernel.chapter = manifest.name
    lab = get_current_lab(name, engine=engine, nodes=nodes)
    if lab.settings.capabilities.boots_kernel and seconds(1) > 1:
        print(SLOW_MACHINES_NOTICE)
    if manifest.optional:
        chapters.select_runnable([manifest.name], lab.settings)
    wait_for_own_cluster(lab)
    batch_runs.admit(lab)
    lab_lock.undo_killed_drill(lab)
    end_tour(lab)
    if manifest.optional and batch_runs.is_on_students_cluster(lab):
        raise batch_runs.WOULD_UNDO
    if questions.is_interactive():
        _switch.offer_fitting_cluster(lab, outline, run_halab)
    clusters.take_over(lab)
    if _is_resuming(lab, manifest.name):
        return lab
    if manifest.optional and not earlier_manifests:  # no chapter has made its nodes
        lab.up()
    # An incident's cluster is still here only in a batch run, or if the chapter has incidents.
    if clusters.is_practice_cluster(lab):
        notebook_wording.print_reworded(INCIDENT_CLUSTER_NOTICE)
    if manifest.rebuilds and optional_packages.has_begun(lab, manifest):
        _print_how_to_go_on(lab, manifest, chapter)
        return lab
    for earlier in earlier_manifests:
        _require_earlier_result(
            lab,
            prerequisites.make_prerequisite(earlier),
            chapters.parse_number(earlier.name),
            chapter,
        )
    if earlier_manifests:
        mutual_ssh.allow(lab)
    optional_packages.add_apt_source(lab, manifest)
    if earlier_manifests and not clusters.is_practice_cluster(lab):
        advice = prerequisites.explain_how_to_start(lab, manifest)
        if advice:
            print(f"Your cluster is down. To go on with it, {advice}.")
    _warn_if_chapter_is_done(lab, manifest, chapter)
    return lab


def _print_how_to_go_on(lab: Lab, manifest: manifests.Manifest, chapter: str) -> None:
    """Tell a student who returns to a chapter that rebuilds the cluster how to go on with it."""
    if bookmarks.read(lab.settings.paths).last_chapter == manifest.after:
        return  # the student has only opened the chapter, and changed nothing
    advice = prerequisites.explain_how_to_start(lab, manifest)
    step = f"Its cluster is down. First {advice}. Then go on" if advice else "Go on"
    print(f'This chapter has begun here. {step}, or start over with halab.reset("{chapter}").')


def _warn_if_chapter_is_done(lab: Lab, manifest: manifests.Manifest, chapter: str) -> None:
    """Print a notice if the cluster already has what the chapter is about to build."""
    result = prerequisites.make_prerequisite(manifest)
    with suppress(HalabError):  # if the nodes cannot answer, the chapter is not done
        if prerequisites.can_examine_result(manifest) and not result.missing(lab):
            print(
                f"This lab is beyond the start of this chapter: it has {result.what}. "
                f'Go on where you stopped, or begin anew with halab.reset("{chapter}").'
            )


def _is_resuming(lab: Lab, chapter: str) -> bool:
    """Tell whether a person has begun this chapter on this cluster, and so may go on in any state.

    `halab.desk._guide` then says where to go on. A command's run removes the bookmark instead,
    because it moves the cluster on without it.
    """
    if questions.is_interactive():
        bookmark = bookmarks.read(lab.settings.paths)
        return bookmark.chapter == chapter or bookmark.has_left(chapter)
    if clusters.is_in_command() and not batch_runs.is_on_students_cluster(lab):
        bookmarks.forget(lab.settings.paths)
    return False


def wait_for_own_cluster(lab: Lab) -> None:
    """Bring the student's cluster back, if an incident has ended in a terminal. Raises LabError."""
    if not saved_clusters.is_own_cluster_due(lab.settings.paths):
        return
    print("Your incident is over, so this cell waits until your own cluster is back.")
    lab.close()
    if run_halab("incident", "leave", quiet=True):
        problem = "your own cluster is kept, but it is not back; the lines above say why"
        raise LabError(problem, fix="halab.incident.leave()")


def end_tour(lab: Lab) -> bool:
    """End a running tour, and bring the student's cluster back. Return whether one ran."""
    if not clusters.is_tour_cluster(lab):
        return False
    if not clusters.is_in_command() and saved_clusters.is_run_in_progress(lab.settings.paths):
        raise UsageError("a cell of the tour is still running", fix="wait for it, or interrupt it")
    lab.close()
    if run_halab("tour", "--end"):
        raise LabError("the tour has not ended; the lines above say why", fix="halab status")
    return True


def tools(chapter: str) -> ModuleType:
    """Return the code that only this chapter needs: its `chapter_NN.py`.

    Raises UsageError for an unknown chapter, and for one without code.
    """
    manifest = chapters.list_manifests_up_to(str(chapter))[-1]
    if not manifest.code.exists():
        raise UsageError(f"{manifest.name} has no code of its own", fix=f"write {manifest.code}")
    if not exercises.this_kernel.chapter:  # a notebook need not call `begin`
        exercises.this_kernel.chapter = manifest.name
    return manifests.import_course_module(manifest.code)


def _require_earlier_result(lab: Lab, needed: Prerequisite, number: int, chapter: str) -> None:
    """Raise NotThere unless the lab has the result of the chapter with this `number`.

    `chapter` is the one that needs this result. The error lists the ways to get it.
    """
    try:
        eventually(
            lambda: needed.missing(lab),
            lambda missing: not missing,
            within=3,
            retry=(StudentError,),
        )
    except DeadlinePassed as timeout:
        fixes = [f'halab.reset("{chapter}") in a cell (it keeps your cluster for `halab restore`)']
        observed = in_words(timeout.seen)
        if number == 1 and all(node.state is NodeState.ABSENT for node in lab):
            last_cluster = whose_cluster.find_cluster_left_aside(lab.settings.paths)
            observed = "this lab has no nodes" + (
                f"; {last_cluster.how_to_get_back}" if last_cluster else " yet"
            )
        elif number == 1:
            fixes.insert(0, "`halab up` in a terminal (it powers on the nodes that are off)")
        if clusters.is_practice_cluster(lab):
            fixes.insert(0, "halab.incident.leave()")
        elif owner := prerequisites.find_owning_chapter(lab):
            observed += f"; this lab has the cluster of chapter {owner.name}"
        elif number > 1 and (advice := prerequisites.explain_how_to_start(lab)):
            observed += "; your cluster is down"
            fixes.insert(0, f"{advice}, and run this cell again")
        else:
            fixes.append(f"go back to chapter {number:02d}")
        lab.close()
        raise NotThere(
            f"chapter {chapter} begins with {needed.what}",
            observed,
            ", or ".join(fixes),
        ) from None


def remove_nodes(lab: Lab) -> None:
    """Remove the nodes and the network of an earlier run; `halab restore` brings them back.

    If there are nodes, ask first. A batch run cannot ask, so it only says what it removes. Raises
    UsageError when the student keeps the nodes.
    """
    network_guard.require_lab_host(lab.settings)
    wait_for_own_cluster(lab)
    batch_runs.admit(lab)
    end_tour(lab)
    nodes = [node.name for node in lab if node.state is not NodeState.ABSENT]
    if nodes:
        loss = f"{', '.join(nodes)} and your work from all chapters"
        can_ask = questions.is_interactive() or sys.stdin.isatty()
        warning = f"This cell removes {loss}." if can_ask else ""
        try:
            agreed = asking.confirm(warning, "Remove them?")
        except StdinNotImplementedError, EOFError:
            print(f"removing {loss}")
            agreed = True
        if not agreed:
            raise asking.Declined("your nodes are kept", fix="go on with the next cell")
    else:
        print("there are no nodes to remove")
    with lab_lock.lock_lab(lab, "a cell of chapter 01"):
        clusters.remove_nodes(lab, "chapter 01", notebook_wording.print_reworded)


def reset(chapter: str) -> None:
    """Run `halab reset CHAPTER` from a cell, and show its lines.

    An interrupt ends the reset, and leaves the lab without nodes. Raises UsageError for an unknown
    chapter, LabError when the reset fails.
    """
    chapter = chapters.resolve_name(str(chapter))
    try:
        status = run_halab("reset", chapter)
    except KeyboardInterrupt:
        if last_cluster := whose_cluster.find_cluster_left_aside(get_current_lab().settings.paths):
            print(f"Nothing is lost: {last_cluster.how_to_get_back}.")
        raise
    if status:
        raise LabError(
            f"the lab did not reach the start of {chapter}; the lines above say why",
            fix="halab status",
        )
    if chapter == exercises.this_kernel.chapter:
        print("Run this chapter from its top now.")
    else:
        print(f"Now open chapter {chapter}, and run it from its top.")


def run_halab(*arguments: str, quiet: bool = False) -> int:
    """Run a command of halab from a cell, show its lines, and return its exit status.

    With `quiet`, its lines are steps, which fold away, unless the command fails.
    """
    batch_runs.admit(get_current_lab())  # also refuses a notebook outside the lab host
    if arguments[0] == "reset":  # the command itself has no input
        clusters.ask_at_limit(get_current_lab())
    elif arguments == ("tour",) or arguments[:2] == ("incident", "start"):
        clusters.ask_at_limit(get_current_lab(), saved_clusters.INCIDENT)
    with (
        progress_events.relay_from_child(os.environ | {text_layout.FOR_CELL: "1"}) as popen_options,
        subprocess.Popen(
            build_python_command("halab", *arguments),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            **popen_options,
        ) as process,
    ):
        assert process.stdout
        held_lines = []  # the steps of a quiet command, and any command's error
        try:
            for line in process.stdout:
                if line.startswith(text_layout.ERROR_MARK):
                    held_lines.append(json.loads(line[1:]) + "\n")
                elif line.startswith(text_layout.MARK):
                    display(text := text_layout.Text.from_json(line[1:]))
                    for image in text.images():
                        display(image, raw=True)
                elif quiet:
                    held_lines.append(notebook_wording.reword(line))
                    progress_events.report_step(line.strip())
                else:
                    print(notebook_wording.reword(line), end="", flush=True)
        except KeyboardInterrupt:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):  # until it ends, it blocks the next command
                process.communicate(timeout=seconds("daemon"))
            raise
    if process.returncode:
        print("".join(held_lines), end="", flush=True)
    return process.returncode
