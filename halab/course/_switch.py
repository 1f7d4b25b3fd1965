"""At the start of a chapter, offer another cluster if the lab's does not fit, and switch to it.

`halab.begin` calls this module, and `halab.course.whose_cluster` decides which cluster to offer.
Only a person is asked, never a batch run, and the present cluster is always kept.
"""

from collections.abc import Callable
from contextlib import suppress

from halab.core.errors import LabError
from halab.course import asking, bookmarks, clusters, questions
from halab.course.outlines import Outline
from halab.course.whose_cluster import PRESENT, ClusterAssessment, Fit, Offer
from halab.host import saved_clusters
from halab.lab import incident_record
from halab.lab.lab import Lab


def offer_fitting_cluster(lab: Lab, chapter: Outline, run_halab: Callable[..., int]) -> None:
    """Offer the right cluster, and switch to it after a yes. `run_halab` runs a halab command.

    Raises Declined if the chapter cannot go on after a no, LabError if the switch fails.
    """
    step = chapter.find(questions.get_running_cell_id())
    if step and step not in chapter.first_cells:  # a later cell only reconnects
        return
    # An interrupt may have kept the cluster from booting.
    if saved_clusters.stopped_mark(lab.settings.paths).exists():
        run_halab("up", "--empty", quiet=True)
    assessment = ClusterAssessment(lab, chapter)
    while offer := assessment.offer:
        present_when_asked, consequences = (
            assessment.present,
            _describe_consequences(assessment, offer),
        )
        agreed = False
        with suppress(EOFError):
            agreed = asking.confirm(consequences, "Go ahead?")
        # The student may have taken long. The answer counts only if the question is still the same;
        # otherwise we ask again.
        assessment = ClusterAssessment(lab, chapter)
        if (assessment.present, assessment.offer) != (
            present_when_asked,
            offer,
        ) or _describe_consequences(assessment, offer) != consequences:
            continue  # another notebook has changed the lab meanwhile
        if agreed:
            _switch_cluster(assessment, offer, run_halab)
        elif not assessment.decline():
            raise asking.Declined(f"nothing has changed, and this lab still has {assessment.whose}")
        return


def _describe_consequences(assessment: ClusterAssessment, offer: Offer) -> str:
    """Return the text of the question: whose cluster the lab has, and what each answer does."""
    action = "set it aside, and give you" if clusters.has_cluster(assessment.lab) else "give you"
    lines = [
        f"This lab has {assessment.whose}.",
        f"For this chapter, halab can {action} {_describe_offer(offer, assessment.chapter)}.",
    ]
    if incident_record.find_open_attempt(assessment.paths):
        lines.append("That ends the open incident.")
    lines += [
        clusters.describe_loss(assessment.lab, kept)
        for kept in _list_clusters_to_drop(assessment.lab, offer)
    ]
    if assessment.fit is Fit.START:
        lines.append(
            "If you answer no, you begin this chapter from its top, on the present cluster."
        )
    elif assessment.fit is Fit.BEYOND:
        lines.append("If you answer no, you can reread this chapter on the present cluster.")
    return "\n".join(lines)


def _describe_offer(offer: Offer, chapter: Outline) -> str:
    """Name the offered cluster, as in "halab can give you …"."""
    if offer.bookmark and offer.is_copy:
        if offer.number == PRESENT:
            return "a copy of it"
        return f"a copy of your own cluster from the end of chapter {offer.bookmark.last_chapter}"
    if offer.bookmark:
        return (
            offer.bookmark.whose
            if offer.bookmark.last_chapter
            else "your cluster from before the incident"
        )
    previous_chapter = chapter.manifest.after
    return (
        f"our cluster from the end of chapter {previous_chapter}"
        if previous_chapter
        else "new nodes"
    )


def _list_clusters_to_drop(lab: Lab, offer: Offer) -> list[saved_clusters.Replaced]:
    """Return the kept clusters that must go to make room for the present one.

    There are none if the present cluster only changes places with a kept one.
    """
    if not clusters.has_cluster(lab) or (offer.bookmark and not offer.is_copy):
        return []
    return saved_clusters.list_needing_consent(lab.settings.paths, spare=offer.number or 0)


def _switch_cluster(
    assessment: ClusterAssessment, offer: Offer, run_halab: Callable[..., int]
) -> None:
    """Set the present cluster aside, and restore or build the offered one. Raises LabError."""
    lab, paths, present, chapter_name = (
        assessment.lab,
        assessment.paths,
        assessment.present,
        assessment.chapter.name,
    )
    if present and present.chapter:  # the chapter may be known only from the nodes' disks
        bookmarks.write(paths, present)
    clusters.give_up(lab, _list_clusters_to_drop(lab, offer))
    lab.close()
    arguments = ["reset", chapter_name]
    if offer.bookmark:
        arguments = ["restore", str(offer.number)]
        if offer.is_copy:
            arguments.append("--copy")
    try:
        status = run_halab(*arguments, quiet=True)
    except KeyboardInterrupt:
        print("You have stopped the switch, so the lab may have no nodes now.")
        if present and present.chapter:
            print(f"Nothing is lost: {present.how_to_get_back}.")
        raise
    if status:
        problem = "halab could not switch the cluster; the lines above say why"
        raise LabError(problem, fix="run this cell again; `halab status` lists your clusters")
    paths.last_reset.unlink(missing_ok=True)  # no notebook needs a notice of that reset
    if offer.bookmark and offer.is_copy:
        bookmarks.write(
            paths, offer.bookmark.model_copy(update={"made_for": chapter_name, "visits": []})
        )
    description = (
        "a copy of your cluster"
        if offer.number == PRESENT
        else _describe_offer(offer, assessment.chapter)
    )
    print(f"This lab now has {description}.")
    if present and (present.chapter or present.visits):
        print("The cluster that it had is kept, and the first cell of its chapter brings it back.")
