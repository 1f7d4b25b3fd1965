"""Wait until a lab is at the end of a chapter, without running that chapter's checks."""

from halab.cluster import pacemaker
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.course import chapters, prerequisites
from halab.drills.node_repair import CORES, cib_file_problem
from halab.grading import settled
from halab.grading.expect import describe
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


def missing_results(lab: Lab, chapter: str) -> list[str]:
    """What the lab lacks of the results of this chapter, and of those that it builds on."""
    records = chapters.way_to(chapter)
    if records[-1].rebuilds:  # it has replaced what the earlier chapters built
        records = [records[-1]]
    found = []
    for record in records:
        if missing := prerequisites.result_of(record).missing(lab):
            found.append(f"{record.name} ends with {record.result}, but: {describe(missing)}")
    return found


def until_healthy(lab: Lab, chapter: str) -> None:
    """Wait until the disks are fit to be kept as the end of a chapter. Raises DeadlinePassed.

    This repairs nothing: a failure means that the cells did not build what they should.
    """
    eventually(
        lambda: _problems(lab, chapter),
        lambda problems: not problems,
        within="election",
        retry=(HalabError,),
        what=f"a healthy, settled cluster at the end of {chapter}",
    )


def _problems(lab: Lab, chapter: str) -> list[str]:
    before = settled.views(lab)
    if not before:
        return ["a service or the cluster is still busy"]
    found = missing_results(lab, chapter)
    with_pacemaker = tuple(lab.node(name) for name, view in before.items() if view.cib)
    for name, problems in lab.each(_pacemaker_problems, with_pacemaker).items():
        found += [f"{name}: {problem}" for problem in problems]
    if not found and not (settled.nothing_follows(lab, before) and settled.views(lab) == before):
        return ["the cluster is still changing"]
    return found


def _pacemaker_problems(node: Node) -> list[str]:
    status = pacemaker.status(node)
    found = [*status.failures, *node.run(f"find {CORES} -name 'core*' -type f").stdout.split()]
    found += [f"{name} is an orphan" for name in status.orphans]
    found += [f"{name} is unmanaged" for name in status.unmanaged]
    found += [f"{name} runs nowhere" for name, places in status.resources.items() if not places]
    # pacemaker writes its file a moment after a change, and a snapshot has only the file.
    if problem := cib_file_problem(node):
        found.append(problem)
    return found
