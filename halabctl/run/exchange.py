"""Exchange the lab's cluster for a kept one, by the rules of `halab.course.clusters`."""

from halab.core import progress_events
from halab.core.errors import UsageError
from halab.course.clusters import (
    LinePrinter,
    close_connections,
    is_made_by_this_command,
    is_practice_cluster,
    is_tour_cluster,
    make_broker_client,
    make_room,
)
from halab.host import saved_clusters
from halabctl.run import booting
lazy from halab.lab.lab import Lab


def end_practice(lab: Lab, line: LinePrinter) -> None:
    """Exchange an incident's cluster for the one that the lab had before. Raises LabError."""
    by = "halab incident leave"
    if not is_practice_cluster(lab):
        line("the lab has your own cluster")
    elif own_number := saved_clusters.find_cluster_before_practice(lab.settings.paths):
        progress_events.publish(progress_events.Step("now", "booting your own cluster"))
        _exchange(lab, own_number, by, line)
        booting.resume(lab, lambda text: None)
        line("your own cluster is back")
    else:
        make_room(lab, by, line)
        make_broker_client(lab).ask("mark_cluster", maker="")
        line("the lab has no nodes, as before")


def choose(lab: Lab, number: int | None) -> int:
    """Return the number of the kept cluster to restore. Raises UsageError if there is no such one.

    Without `number`, choose the newest that a person made, or else the newest of all.
    """
    kept = saved_clusters.list_kept(lab.settings.paths)
    if not kept:
        raise UsageError(
            f"lab {lab.settings.name} has no cluster that a reset or a run has replaced",
            fix="`halab status` shows what the lab has",
        )
    if number is None:
        made_by_people = [cluster for cluster in kept if not cluster.maker]
        return (made_by_people or kept)[-1].number
    if number not in [cluster.number for cluster in kept]:
        raise UsageError(f"there is no cluster {number}", fix="`halab status` lists them")
    return number


def restore(lab: Lab, number: int, line: LinePrinter) -> None:
    """Exchange the cluster for a kept one, which is then a student's. Raises LabError."""
    _exchange(lab, number, "halab restore", line)
    make_broker_client(lab).ask("mark_cluster", maker="")
    booting.resume(lab, line)


def start_from(lab: Lab, number: int, line: LinePrinter) -> None:
    """Boot a copy of a kept cluster; 0 stands for the present one. Raises LabError."""
    arguments = {"number": number, "chapters": close_connections(lab)}
    for text in make_broker_client(lab).ask("bring_cluster_copy", list[str], **arguments):
        line(text)
    booting.resume(lab, line)


def _exchange(lab: Lab, number: int, by: str, line: LinePrinter) -> None:
    """Let the broker swap the lab's cluster for a kept one. `by` names the command that asks."""
    if is_made_by_this_command(lab) or is_tour_cluster(lab):
        lab.down()
    arguments = {"number": number, "chapters": close_connections(lab), "by": by}
    for text in make_broker_client(lab).ask("bring_cluster_back", list[str], **arguments):
        line(text)
