"""At the start of a chapter: if the lab's cluster does not fit, offer one that does, and switch.

`halab.course.whose_cluster` decides which. Only a person is asked, and the present cluster is
always kept.
"""

from collections.abc import Callable
from contextlib import suppress

from halab.core.errors import LabError
from halab.course import asking, bookmarks, clusters, questions
from halab.course.outlines import Outline
from halab.course.whose_cluster import PRESENT, Fit, Offer, Standing
from halab.host import saved_clusters
from halab.lab import incident_record
from halab.lab.lab import Lab


def ask(lab: Lab, chapter: Outline, run_halab: Callable[..., int]) -> None:
    """Offer the right cluster, and switch to it after a yes. `run_halab` runs a command.

    Raises Declined if the chapter cannot go on after a no, LabError if the switch fails.
    """
    step = chapter.find(questions.running_cell())
    if step and step not in chapter.first_cells:  # a later cell only reconnects
        return
    # An interrupt may have kept the cluster from booting.
    if saved_clusters.stopped(lab.settings.paths).exists():
        run_halab("up", "--empty", quiet=True)
    now = Standing(lab, chapter)
    while offer := now.offer:
        present, stake = now.present, _stake(now, offer)
        agreed = False
        with suppress(EOFError):
            agreed = asking.agrees(stake, "Go ahead?")
        now = Standing(lab, chapter)
        if (now.present, now.offer) != (present, offer) or _stake(now, offer) != stake:
            continue  # another notebook has changed the lab meanwhile
        if agreed:
            _switch(now, offer, run_halab)
        elif not now.decline():
            raise asking.Declined(f"nothing has changed, and this lab still has {now.whose}")
        return


def _stake(now: Standing, offer: Offer) -> str:
    """Whose cluster the lab has, and what a yes does."""
    action = "set it aside, and give you" if clusters.has_cluster(now.lab) else "give you"
    lines = [
        f"This lab has {now.whose}.",
        f"For this chapter, halab can {action} {_in_words(offer, now.chapter)}.",
    ]
    if incident_record.current(now.paths):
        lines.append("That ends the open incident.")
    lines += [clusters.loss(now.lab, one) for one in _pushed_out(now.lab, offer)]
    if now.fit is Fit.START:
        lines.append(
            "If you answer no, you begin this chapter from its top, on the present cluster."
        )
    elif now.fit is Fit.BEYOND:
        lines.append("If you answer no, you can reread this chapter on the present cluster.")
    return "\n".join(lines)


def _in_words(offer: Offer, chapter: Outline) -> str:
    if offer.mark and offer.copies:
        if offer.number == PRESENT:
            return "a copy of it"
        return f"a copy of your own cluster from the end of chapter {offer.mark.reached}"
    if offer.mark:
        return offer.mark.whose if offer.mark.reached else "your cluster from before the incident"
    after = chapter.manifest.after
    return f"our cluster from the end of chapter {after}" if after else "new nodes"


def _pushed_out(lab: Lab, offer: Offer) -> list[saved_clusters.Replaced]:
    """The student's clusters that make room for the present one. An exchange needs no room."""
    if not clusters.has_cluster(lab) or (offer.mark and not offer.copies):
        return []
    return saved_clusters.pushed_out(lab.settings.paths, spare=offer.number or 0)


def _switch(now: Standing, offer: Offer, run_halab: Callable[..., int]) -> None:
    lab, paths, present, name = now.lab, now.paths, now.present, now.chapter.name
    if present and present.chapter:  # so that we find it again, if only its nodes knew that
        bookmarks.write(paths, present)
    clusters.give_up(lab, _pushed_out(lab, offer))
    lab.close()
    words = ["reset", name]
    if offer.mark:
        words = ["restore", str(offer.number)]
        if offer.copies:
            words.append("--copy")
    try:
        status = run_halab(*words, quiet=True)
    except KeyboardInterrupt:
        print("You have stopped the switch, so the lab may have no nodes now.")
        if present and present.chapter:
            print(f"Nothing is lost: {present.how_to_get_back}.")
        raise
    if status:
        problem = "halab could not switch the cluster; the lines above say why"
        raise LabError(problem, fix="run this cell again; `halab status` lists your clusters")
    paths.last_reset.unlink(missing_ok=True)  # no notebook needs a notice of that reset
    if offer.mark and offer.copies:
        bookmarks.write(paths, offer.mark.model_copy(update={"made_for": name, "visits": []}))
    what = "a copy of your cluster" if offer.number == PRESENT else _in_words(offer, now.chapter)
    print(f"This lab now has {what}.")
    if present and (present.chapter or present.visits):
        print("The cluster that it had is kept, and the first cell of its chapter brings it back.")
