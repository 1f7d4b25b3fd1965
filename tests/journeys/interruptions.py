"""Where a journey is interrupted, and how. Needs no lab."""

import random
import re

from halab.course import chapters, outlines
from halab.course.outlines import Step

KERNEL, STOP, BACK = KINDS = ("kernel", "stop", "back")
#: The id of a cell -> what happens before it.
Plan = dict[str, str]


def drawn(seed: int, chapter: str) -> Plan:
    """One interruption of each kind. Half of the draws fall into the middle of an experiment."""
    steps = outlines.read_steps(chapter)
    begun = next(step.number for step in steps if step.changes)
    chance, plan = random.Random(f"{seed} {chapter}"), Plan()
    for kind in KINDS if chapters.all_manifests()[chapter].after else (KERNEL, STOP):
        free = [step for step in steps[begun + 1 : -1] if step.cell not in plan]
        delicate = [step for step in free if step.needs_previous]
        plan[chance.choice(delicate if delicate and chance.random() < 0.5 else free).cell] = kind
    return plan


def look_back(journey: str, chapter: str, cell: str) -> list[Step]:
    """Two cells of an earlier chapter: one that changes the cluster, and one that only shows."""
    chance = random.Random(f"{journey} {cell}")
    steps = outlines.read_steps(chance.choice(chapters.list_manifests_up_to(chapter)[:-1]).name)
    showing = [step for step in steps if not step.changes and step.source.startswith("%%")]
    return [chance.choice([step for step in steps if step.changes]), chance.choice(showing)]


def linked(markdown: str) -> list[Step]:
    """The cells to which the links in an output lead."""
    found = []
    for chapter, anchor in re.findall(r"\(([\w-]+)\.ipynb#cell-id=([\w-]+)\)", markdown):
        found += [step for step in outlines.read_steps(chapter) if step.anchor == anchor]
    return found
