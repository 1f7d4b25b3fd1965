"""The messages for a student who returns to a chapter, or goes back to an earlier one.

They are Markdown with links to the cells. `halab.desk._guide` decides when to show them.
"""

import re
from urllib.parse import quote

from IPython.display import display

from halab.core.paths import LabPaths
from halab.course import chapters, outlines, prerequisites
from halab.course.bookmarks import UNKNOWN, Bookmark
from halab.course.outlines import Outline, Step
from halab.course.variant import rename_nodes
from halab.lab.lab import Lab

OUTDATED = (
    "This demonstration no longer applies: it needs the cluster as it was at this point of the "
    "course, and yours has moved on."
)


def show(lab: Lab, *paragraphs: str) -> None:
    """Show the paragraphs that are not empty, with the names of the student's nodes."""
    if text := rename_nodes("\n\n".join(filter(None, paragraphs)), lab.settings.node_name):
        # For front ends without Markdown: each link becomes its title.
        plain = re.sub(r"\[([^]]*)\]\(\S+?\)", r"\1", text).replace("**", "")
        display({"text/markdown": text, "text/plain": plain}, raw=True)


def describe_where_to_go_on(lab: Lab, bookmark: Bookmark) -> str:
    """Say where to go on in the chapter that the student has begun on this cluster."""
    step = bookmark.find_next_step(lab.settings.paths)
    if not step:
        return "Your cluster has the work of this chapter. Its last cell shows your points."
    text = "You have begun this chapter, and your work is still there."
    link = f"[{step.place}]({step.url})"
    if step.number < bookmark.step_number:
        text += " But you stopped in the middle of an experiment, and your nodes have booted since."
        text += " That has ended what the next cells look at, such as a fault or a running program."
        text += f" **Go on with {link}**, which brings it back."
    else:
        text += f" **Go on with {link}.**"
    tasks = [
        later for later in outlines.read_steps(bookmark.chapter)[step.number :] if later.exercise
    ]
    if tasks and tasks[0] != step:
        text += f" Your next task is {tasks[0].title}."
    return text


def describe_what_is_down(lab: Lab, bookmark: Bookmark) -> str:
    """Name nodes without power, or a cluster that does not run, unless the chapter wants that."""
    step = bookmark.find_next_step(lab.settings.paths)
    if step and step.needs_previous:
        return ""
    if powered_off := [node.name for node in lab if node.state == "shut off"]:
        return (
            f"Without power: {', '.join(powered_off)}. Unless the next cells deal with that, click "
            "*Power on* in the live picture."
        )
    if all(node.state == "running" and node.has_address for node in lab):
        advice = prerequisites.explain_how_to_start(lab, chapters.all_manifests()[bookmark.chapter])
        return f"Your cluster is down. First {advice}." if advice else ""
    return ""


def describe_moved_on(lab: Lab, bookmark: Bookmark) -> str:
    """Say that the cluster has left the chapter that the student has opened."""
    step = bookmark.find_next_step(lab.settings.paths)
    url = step.url if step else f"{quote(bookmark.chapter)}.ipynb"
    if bookmark.chapter:
        where = f"Your cluster has moved on to [chapter {bookmark.chapter}]({url})"
    else:
        where = f"This lab has {bookmark.whose}"
    return (
        f"{where}. You can reread this chapter and run its cells: halab asks before one of them "
        "changes the cluster."
    )


def describe_unfit_cluster(chapter: Outline, whose: str) -> str:
    """Say that the lab's cluster does not fit this chapter, and how to get the right one."""
    connecting_step = chapter.first_cells[-1]
    text = f"**This lab has {whose}.** First run {connecting_step.link}, at the top of the chapter."
    return f"{text} It offers you the right cluster."


def describe_risk(step: Step, bookmark: Bookmark, chapter: str, follow_ups: list[Step]) -> str:
    """Say what the student risks with this step, now that the cluster is in a later `chapter`."""
    text = f"**Your cluster has moved on to chapter {chapter}.**"
    if not bookmark.chapter:
        text = f"**This lab has {bookmark.whose}, which has moved on from this chapter.**"
    if chapter == UNKNOWN:
        text = "**No node answers, so halab cannot tell how far your cluster is.**"
    text += f" This cell changes it as chapter {step.chapter[:2]} needs it, so it can undo or break"
    text += " what you have built since."
    if step.exercise and step.exercise.creates:
        text += f" It first removes {', '.join(step.exercise.creates)}, with your later settings "
        text += "and constraints for it, and then names the cells that bring those back."
    if follow_ups:
        text += f" Afterwards you must run {_join_links(follow_ups)}."
    return f"{text}\n\nA yes holds for all cells of this notebook, until its kernel restarts."


def describe_due_cells(bookmark: Bookmark) -> str:
    """Name the cells that must run because the student has gone back; empty if there are none."""
    due = [step for chapter, cell in bookmark.due if (step := outlines.find(chapter, cell))]
    text = "You have gone back to an earlier step. When you are done with it, **run**"
    return f"{text} {_join_links(due)}." if due else ""


def _join_links(steps: list[Step]) -> str:
    return ", then ".join(f"{step.link} in chapter {step.chapter[:2]}" for step in steps)


def describe_origin(subject: str, maker: Step) -> str:
    """Say which cell makes a variable or a measurement that the kernel lacks."""
    text = f"{subject} comes from {maker.link}."
    if maker.changes and not maker.exercise:
        return f"{text} That cell changes your cluster, so if this one only draws, you may skip it."
    return f"{text} Run that cell, and then this one again."


def describe_next_chapter(chapter: str, bookmark: Bookmark, paths: LabPaths) -> str:
    """Say where to go on after this chapter, which the student has just finished."""
    text = "You have finished this chapter."
    if bookmark.chapter != chapter and (step := bookmark.find_next_step(paths)):
        return f"{text} **Next: [chapter {step.chapter}]({step.url})**"
    if bookmark.has_left(chapter):  # the chapter after this one is behind the student, too
        name = bookmark.made_for or bookmark.last_chapter
        return f"{text} Your cluster has moved on to [chapter {name}]({quote(name)}.ipynb)."
    if name := chapters.find_next(chapter):
        return f"{text} **Next: [chapter {name}]({quote(name)}.ipynb)**"
    return f"{text} Choose your next one on [the map](map.md)."
