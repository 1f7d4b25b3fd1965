"""Wait until a lab is at the end of a chapter, without running that chapter's checks."""

from halab.cluster import pacemaker
from halab.core.errors import HalabError
from halab.core.timeouts import eventually
from halab.course import chapters, prerequisites
from halab.drills.node_repair import CORES, find_cib_file_problem
from halab.grading import settled
from halab.grading.expect import describe
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


def list_missing_results(lab: Lab, chapter: str) -> list[str]:
    """Return a sentence for each result of this chapter, or an earlier one, that the lab lacks."""
    chapter_manifests = chapters.list_manifests_up_to(chapter)
    if chapter_manifests[-1].rebuilds:  # it has replaced what the earlier chapters built
        chapter_manifests = [chapter_manifests[-1]]
    sentences = []
    for manifest in chapter_manifests:
        if missing := prerequisites.make_prerequisite(manifest).missing(lab):
            sentences.append(
                f"{manifest.name} ends with {manifest.result}, but: {describe(missing)}"
            )
    return sentences


def wait_until_healthy(lab: Lab, chapter: str) -> None:
    """Wait until the lab is fit for a snapshot of the end of a chapter. Raises DeadlinePassed.

    This repairs nothing: a failure means that the cells did not build what they should.
    """
    eventually(
        lambda: _find_problems(lab, chapter),
        lambda problems: not problems,
        within="election",
        retry=(HalabError,),
        what=f"a healthy, settled cluster at the end of {chapter}",
    )


def _find_problems(lab: Lab, chapter: str) -> list[str]:
    """Return what keeps the lab from being healthy and settled at the end of a chapter."""
    views = settled.read_views(lab)
    if not views:
        return ["a service or the cluster is still busy"]
    problems = list_missing_results(lab, chapter)
    with_pacemaker = tuple(lab.node(name) for name, view in views.items() if view.cib)
    for name, node_problems in lab.each(_find_pacemaker_problems, with_pacemaker).items():
        problems += [f"{name}: {problem}" for problem in node_problems]
    if not problems and not (
        settled.will_stay_unchanged(lab, views) and settled.read_views(lab) == views
    ):
        return ["the cluster is still changing"]
    return problems


def _find_pacemaker_problems(node: Node) -> list[str]:
    """Return the failures, core files and irregular resources that one node shows."""
    status = pacemaker.status(node)
    problems = [*status.failures, *node.run(f"find {CORES} -name 'core*' -type f").stdout.split()]
    problems += [f"{name} is an orphan" for name in status.orphans]
    problems += [f"{name} is unmanaged" for name in status.unmanaged]
    problems += [f"{name} runs nowhere" for name, places in status.resources.items() if not places]
    # pacemaker writes its file a moment after a change, and a snapshot has only the file.
    if problem := find_cib_file_problem(node):
        problems.append(problem)
    return problems
