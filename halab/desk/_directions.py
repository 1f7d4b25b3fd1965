"""What halab tells a student who comes back or goes back, in Markdown with links to the cells."""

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
    """Show the paragraphs that are not empty."""
    if text := rename_nodes("\n\n".join(filter(None, paragraphs)), lab.settings.node_name):
        # For front ends without Markdown: each link becomes its title.
        plain = re.sub(r"\[([^]]*)\]\(\S+?\)", r"\1", text).replace("**", "")
        display({"text/markdown": text, "text/plain": plain}, raw=True)


def where_to_go_on(lab: Lab, mark: Bookmark) -> str:
    """For the first cells of the chapter that has the bookmark."""
    step = mark.find_next_step(lab.settings.paths)
    if not step:
        return "Your cluster has the work of this chapter. Its last cell shows your points."
    text = "You have begun this chapter, and your work is still there."
    link = f"[{step.place}]({step.url})"
    if step.number < mark.step_number:
        text += " But you stopped in the middle of an experiment, and your nodes have booted since."
        text += " That has ended what the next cells look at, such as a fault or a running program."
        text += f" **Go on with {link}**, which brings it back."
    else:
        text += f" **Go on with {link}.**"
    tasks = [one for one in outlines.read_steps(mark.chapter)[step.number :] if one.exercise]
    if tasks and tasks[0] != step:
        text += f" Your next task is {tasks[0].title}."
    return text


def what_is_down(lab: Lab, mark: Bookmark) -> str:
    """Name nodes without power, or a cluster that does not run, unless the chapter wants that."""
    step = mark.find_next_step(lab.settings.paths)
    if step and step.needs_previous:
        return ""
    if off := [node.name for node in lab if node.state == "shut off"]:
        return (
            f"Without power: {', '.join(off)}. Unless the next cells deal with that, click "
            "*Power on* in the live picture."
        )
    if all(node.state == "running" and node.placed for node in lab):
        down = prerequisites.explain_how_to_start(lab, chapters.all_manifests()[mark.chapter])
        return f"Your cluster is down. First {down}." if down else ""
    return ""


def moved_on(lab: Lab, mark: Bookmark) -> str:
    """For the first cells of an earlier chapter."""
    step = mark.find_next_step(lab.settings.paths)
    url = step.url if step else f"{quote(mark.chapter)}.ipynb"
    if mark.chapter:
        where = f"Your cluster has moved on to [chapter {mark.chapter}]({url})"
    else:
        where = f"This lab has {mark.whose}"
    return (
        f"{where}. You can reread this chapter and run its cells: halab asks before one of them "
        "changes the cluster."
    )


def other_cluster(chapter: Outline, whose: str) -> str:
    """For a cell that meets a cluster which does not fit its chapter."""
    first = chapter.first_cells[-1]
    text = f"**This lab has {whose}.** First run {first.link}, at the top of the chapter."
    return f"{text} It offers you the right cluster."


def stake(step: Step, mark: Bookmark, chapter: str, follow_ups: list[Step]) -> str:
    """What a student risks with this cell, now that the cluster is in `chapter`."""
    text = f"**Your cluster has moved on to chapter {chapter}.**"
    if not mark.chapter:
        text = f"**This lab has {mark.whose}, which has moved on from this chapter.**"
    if chapter == UNKNOWN:
        text = "**No node answers, so halab cannot tell how far your cluster is.**"
    text += f" This cell changes it as chapter {step.chapter[:2]} needs it, so it can undo or break"
    text += " what you have built since."
    if step.exercise and step.exercise.creates:
        text += f" It first removes {', '.join(step.exercise.creates)}, with your later settings "
        text += "and constraints for it, and then names the cells that bring those back."
    if follow_ups:
        text += f" Afterwards you must run {_listed(follow_ups)}."
    return f"{text}\n\nA yes holds for all cells of this notebook, until its kernel restarts."


def still_due(mark: Bookmark) -> str:
    """The cells that must run because the student has gone back; empty if there are none."""
    due = [step for chapter, cell in mark.due if (step := outlines.find(chapter, cell))]
    text = "You have gone back to an earlier step. When you are done with it, **run**"
    return f"{text} {_listed(due)}." if due else ""


def _listed(steps: list[Step]) -> str:
    return ", then ".join(f"{step.link} in chapter {step.chapter[:2]}" for step in steps)


def origin(what: str, maker: Step) -> str:
    """Which cell makes a variable or a measurement that the kernel lacks."""
    text = f"{what} comes from {maker.link}."
    if maker.changes and not maker.exercise:
        return f"{text} That cell changes your cluster, so if this one only draws, you may skip it."
    return f"{text} Run that cell, and then this one again."


def next_chapter(chapter: str, mark: Bookmark, paths: LabPaths) -> str:
    """Where a finished chapter leads."""
    text = "You have finished this chapter."
    if mark.chapter != chapter and (step := mark.find_next_step(paths)):
        return f"{text} **Next: [chapter {step.chapter}]({step.url})**"
    if mark.has_left(chapter):  # the chapter after this one is behind the student, too
        name = mark.made_for or mark.last_chapter
        return f"{text} Your cluster has moved on to [chapter {name}]({quote(name)}.ipynb)."
    if name := chapters.find_next(chapter):
        return f"{text} **Next: [chapter {name}]({quote(name)}.ipynb)**"
    return f"{text} Choose your next one on [the map](map.md)."
