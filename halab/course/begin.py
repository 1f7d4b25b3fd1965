"""The start of a chapter in a notebook: `halab.begin`, `halab.remove_nodes` and `halab.reset`."""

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
from halab.lab.lab import Lab, current
lazy from halab.course import questions

SLOW = (
    "These machines are slow, because they are emulated: whatever the text gives in seconds "
    "takes several times as long here."
)
PRACTICE = (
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
    outline = outlines.read(str(chapter))
    before, own = outline.before, outline.manifest
    exercises.this_kernel.chapter = own.name
    lab = current(name, engine=engine, nodes=nodes)
    if lab.settings.capabilities.boots_kernel and seconds(1) > 1:
        print(SLOW)
    if own.optional:
        chapters.possible([own.name], lab.settings)
    batch_runs.admit(lab)
    lab_lock.catch_up(lab)
    end_tour(lab)
    if own.optional and batch_runs.on_own_cluster(lab):
        raise batch_runs.WOULD_UNDO
    if questions.is_interactive():
        _switch.ask(lab, outline, run_halab)
    clusters.take_over(lab)
    if _goes_on(lab, own.name):
        return lab
    if own.optional and not before:  # no chapter has made its nodes
        lab.up()
    if clusters.in_practice(lab):  # in a batch run, or in a chapter with incidents of its own
        notebook_wording.print_reworded(PRACTICE)
    if own.rebuilds and optional_packages.begun(lab, own):
        _print_how_to_go_on(lab, own, chapter)
        return lab
    for manifest in before:
        _require(lab, prerequisites.result_of(manifest), chapters.number(manifest.name), chapter)
    if before:
        mutual_ssh.allow(lab)
    optional_packages.offer(lab, own)
    if before and not clusters.in_practice(lab):
        advice = prerequisites.how_to_start(lab, own)
        if advice:
            print(f"Your cluster is down. To go on with it, {advice}.")
    _warn_if_chapter_is_done(lab, own, chapter)
    return lab


def _print_how_to_go_on(lab: Lab, manifest: manifests.Manifest, chapter: str) -> None:
    """Tell a student who returns to a chapter that rebuilds the cluster how to go on with it."""
    if bookmarks.read(lab.settings.paths).reached == manifest.after:
        return  # the student has only opened the chapter, and changed nothing
    advice = prerequisites.how_to_start(lab, manifest)
    step = f"Its cluster is down. First {advice}. Then go on" if advice else "Go on"
    print(f'This chapter has begun here. {step}, or start over with halab.reset("{chapter}").')


def _warn_if_chapter_is_done(lab: Lab, manifest: manifests.Manifest, chapter: str) -> None:
    """Print a notice if the cluster already has what the chapter is about to build."""
    result = prerequisites.result_of(manifest)
    with suppress(HalabError):  # a state that nobody can ask for yet has not been reached
        if prerequisites._is_observed(manifest) and not result.missing(lab):
            print(
                f"This lab is beyond the start of this chapter: it has {result.what}. "
                f'Go on where you stopped, or begin anew with halab.reset("{chapter}").'
            )


def _goes_on(lab: Lab, chapter: str) -> bool:
    """True if a person has begun this chapter on this cluster, whatever state that has left.

    `halab.desk._guide` then says where to go on.
    """
    if questions.is_interactive():
        mark = bookmarks.read(lab.settings.paths)
        return mark.chapter == chapter or mark.has_left(chapter)
    if clusters.in_command() and not batch_runs.on_own_cluster(lab):
        bookmarks.forget(lab.settings.paths)
    return False


def end_tour(lab: Lab) -> bool:
    """Bring the student's own cluster back, if the lab has the tour's. Returns whether it had."""
    if not clusters.on_tour(lab):
        return False
    if not clusters.in_command() and saved_clusters.in_a_run(lab.settings.paths):
        raise UsageError("a cell of the tour is still running", fix="wait for it, or interrupt it")
    lab.close()
    if run_halab("tour", "--end"):
        raise LabError("the tour has not ended; the lines above say why", fix="halab status")
    return True


def tools(chapter: str) -> ModuleType:
    """Return the code that only this chapter needs: its `chapter_NN.py`.

    Raises UsageError for an unknown chapter, and for one without code.
    """
    manifest = chapters.way_to(str(chapter))[-1]
    if not manifest.code.exists():
        raise UsageError(f"{manifest.name} has no code of its own", fix=f"write {manifest.code}")
    if not exercises.this_kernel.chapter:  # a notebook need not call `begin`
        exercises.this_kernel.chapter = manifest.name
    return manifests.import_course_module(manifest.code)


def _require(lab: Lab, needed: Prerequisite, number: int, chapter: str) -> None:
    """Raise NotThere unless the lab has the result of chapter `number`."""
    try:
        eventually(
            lambda: needed.missing(lab),
            lambda missing: not missing,
            within=3,
            retry=(StudentError,),
        )
    except DeadlinePassed as passed:
        ways = [f'halab.reset("{chapter}") in a cell (it keeps your cluster for `halab restore`)']
        seen = in_words(passed.seen)
        if number == 1 and all(node.state is NodeState.ABSENT for node in lab):
            aside = whose_cluster.left_aside(lab.settings.paths)
            seen = "this lab has no nodes" + (f"; {aside.how_to_get_back}" if aside else " yet")
        elif number == 1:
            ways.insert(0, "`halab up` in a terminal (it powers on the nodes that are off)")
        if clusters.in_practice(lab):
            ways.insert(0, "halab.incident.leave()")
        elif other := prerequisites._owner(lab):
            seen += f"; this lab has the cluster of chapter {other.name}"
        elif number > 1 and (down := prerequisites.how_to_start(lab)):
            seen += "; your cluster is down"
            ways.insert(0, f"{down}, and run this cell again")
        else:
            ways.append(f"go back to chapter {number:02d}")
        lab.close()
        raise NotThere(
            f"chapter {chapter} begins with {needed.what}",
            seen,
            ", or ".join(ways),
        ) from None


def remove_nodes(lab: Lab) -> None:
    """Remove the nodes and the network of an earlier run; `halab restore` brings them back.

    If there are nodes, ask first. A batch run cannot ask, so it only says what it removes. Raises
    UsageError when the student keeps the nodes.
    """
    network_guard.require_lab_host(lab.settings)
    batch_runs.admit(lab)
    end_tour(lab)
    nodes = [node.name for node in lab if node.state is not NodeState.ABSENT]
    if nodes:
        loss = f"{', '.join(nodes)} and your work from all chapters"
        can_ask = questions.is_interactive() or sys.stdin.isatty()
        stake = f"This cell removes {loss}." if can_ask else ""
        try:
            agreed = asking.agrees(stake, "Remove them?")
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
    chapter = chapters.named(str(chapter))
    try:
        status = run_halab("reset", chapter)
    except KeyboardInterrupt:
        if aside := whose_cluster.left_aside(current().settings.paths):
            print(f"Nothing is lost: {aside.how_to_get_back}.")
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


def run_halab(*words: str, quiet: bool = False) -> int:
    """Run a command of halab from a cell, show its lines, and return its exit status.

    With `quiet`, its lines are steps, which fold away. Only those of an error stay.
    """
    batch_runs.admit(current())  # also refuses a notebook outside the lab host
    if words[0] == "reset":  # the command itself has no input
        clusters.ask_at_limit(current())
    elif words == ("tour",) or words[:2] == ("incident", "start"):
        clusters.ask_at_limit(current(), saved_clusters.INCIDENT)
    with (
        progress_events.relay_from_child(os.environ | {text_layout.FOR_CELL: "1"}) as inherited,
        subprocess.Popen(
            build_python_command("halab", *words),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            **inherited,
        ) as work,
    ):
        assert work.stdout
        try:
            for line in work.stdout:
                if line.startswith(text_layout.MARK):
                    display(text := text_layout.Text.from_json(line[1:]))
                    for image in text.images():
                        display(image, raw=True)
                elif quiet and not line.startswith(("halab: ", "Traceback")):
                    progress_events.report_step(line.strip())
                else:
                    quiet = False  # the further lines of an error stay visible, too
                    print(_reword_for_notebook(line), end="", flush=True)
        except KeyboardInterrupt:
            work.terminate()
            with suppress(subprocess.TimeoutExpired):  # until it ends, it blocks the next command
                work.communicate(timeout=seconds("daemon"))
            raise
    return work.returncode


def _reword_for_notebook(line: str) -> str:
    """Return a line of a command's output in the wording for notebooks."""
    if line.startswith("halab: "):  # an error
        return notebook_wording.reword_as_sentence(line)
    return notebook_wording.reword(line)
