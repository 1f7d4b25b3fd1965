"""Exchange the lab's cluster for a kept one, by the rules of `halab.course.clusters`."""

from halab.core import progress_events
from halab.core.errors import UsageError
from halab.course.clusters import (
    Line,
    broker_of,
    close_connections,
    in_practice,
    made_by_this_command,
    make_room,
    on_tour,
)
from halab.host import saved_clusters
from halabctl.run import booting
lazy from halab.lab.lab import Lab


def end_practice(lab: Lab, line: Line) -> None:
    """Exchange an incident's cluster for the one that the lab had before. Raises LabError."""
    by = "halab incident leave"
    if not in_practice(lab):
        line("the lab has your own cluster")
    elif own := saved_clusters.before_practice(lab.settings.paths):
        progress_events.tell(progress_events.Step("now", "booting your own cluster"))
        _exchange(lab, own, by, line)
        booting.resume(lab, lambda text: None)
        line("your own cluster is back")
    else:
        make_room(lab, by, line)
        broker_of(lab).ask("mark_cluster", maker="")
        line("the lab has no nodes, as before")


def choose(lab: Lab, number: int | None) -> int:
    """The number of a kept cluster; by default the student's newest. Raises UsageError."""
    kept = saved_clusters.replaced(lab.settings.paths)
    if not kept:
        raise UsageError(
            f"lab {lab.settings.name} has no cluster that a reset or a run has replaced",
            fix="`halab status` shows what the lab has",
        )
    if number is None:
        students = [one for one in kept if not one.maker]
        return (students or kept)[-1].number
    if number not in [one.number for one in kept]:
        raise UsageError(f"there is no cluster {number}", fix="`halab status` lists them")
    return number


def restore(lab: Lab, number: int, line: Line) -> None:
    """Exchange the cluster for a kept one, which is then a student's. Raises LabError."""
    _exchange(lab, number, "halab restore", line)
    broker_of(lab).ask("mark_cluster", maker="")
    booting.resume(lab, line)


def start_from(lab: Lab, number: int, line: Line) -> None:
    """The same with a copy of that cluster; 0 stands for the present one. Raises LabError."""
    about = {"number": number, "chapters": close_connections(lab)}
    for text in broker_of(lab).ask("bring_cluster_copy", list[str], **about):
        line(text)
    booting.resume(lab, line)


def _exchange(lab: Lab, number: int, by: str, line: Line) -> None:
    if made_by_this_command(lab) or on_tour(lab):
        lab.down()
    about = {"number": number, "chapters": close_connections(lab), "by": by}
    for text in broker_of(lab).ask("bring_cluster_back", list[str], **about):
        line(text)
