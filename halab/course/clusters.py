"""Decide what happens to the lab's cluster when something else needs its place.

halab never removes a cluster in which a person may have worked. It sets that cluster aside, so that
`halab restore` can bring it back. Without a copy, it removes only the tour's cluster, and a cluster
that the running command has made and that nobody has entered.

A cluster that a command has made belongs to halab until a person takes it over. The lab keeps a
limited number of clusters, and counts halab's and the student's separately, so ours never push out
a student's (`halabctl.root_side.broker.cluster_keeper`). One of the student's is removed only after
the student has agreed.
"""

import os
import secrets
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, UsageError
from halab.core.files import read_text
from halab.drills import lab_lock
from halab.host import saved_clusters
from halab.host.broker import Client

# These imports are slow, and `halab ssh` needs this module without them.
lazy from halab.course import asking, bookmarks, prerequisites, questions
lazy from halab.lab.lab import Lab

#: The id of the command that may make clusters. Its kernels and their programs inherit it.
COMMAND_VARIABLE = "HALAB_COMMAND"
#: Shows one line of text to the user.
LinePrinter = Callable[[str], None]


# -- who works here --------------------------------------------------------------------------------


def make_command_id() -> str:
    """Return a new id for `act_as_command`."""
    return secrets.token_hex(8)


@contextmanager
def act_as_command(command_id: str = "") -> Iterator[None]:
    """Let the block and its child processes count as one command, or as part of the running one."""
    if is_in_command():
        yield
        return
    os.environ[COMMAND_VARIABLE] = command_id or make_command_id()
    try:
        yield
    finally:
        del os.environ[COMMAND_VARIABLE]


def is_in_command() -> bool:
    """Tell whether a halab command runs this code, as in a batch run, rather than a person."""
    return COMMAND_VARIABLE in os.environ


def take_over(lab: Lab) -> None:
    """Record that the cluster now belongs to the student. Does nothing inside a command."""
    if saved_clusters.read_maker(lab.settings.paths) and not is_in_command():
        make_broker_client(lab).ask("mark_cluster", maker="")


def enter(lab: Lab) -> None:
    """Record that a person enters the lab, so that its cluster is never removed without a copy.

    The cluster becomes the student's, unless the person only watches a run or repairs an incident.
    """
    lab_lock.undo_killed_drill(lab)
    paths = lab.settings.paths
    if not saved_clusters.read_maker(paths) or is_in_command():
        return
    # The cluster's maker is the command that has built it. An empty maker means the student. With
    # EARLIER, it stays halab's, but no command may remove it without a copy.
    is_visit = is_practice_cluster(lab) or saved_clusters.is_run_in_progress(paths)
    with suppress(HalabError):  # SSH works without the broker, and the cluster gets a copy anyway
        make_broker_client(lab).ask(
            "mark_cluster", maker=saved_clusters.EARLIER if is_visit else ""
        )


def is_practice_cluster(lab: Lab) -> bool:
    """Tell whether the lab's cluster was made for an incident or for the tour."""
    return saved_clusters.practice_mark(lab.settings.paths).exists()


def is_tour_cluster(lab: Lab) -> bool:
    """Tell whether the lab has the tour's cluster. False for the command that is building it.

    The tour's file has the id of that command during the build, and is empty afterwards.
    """
    with suppress(OSError, ValueError):  # without that file, there is no tour
        return is_practice_cluster(lab) and read_text(_tour_file(lab)) != os.environ.get(
            COMMAND_VARIABLE
        )
    return False


def refuse_tour(lab: Lab) -> None:
    """Raise UsageError on the tour's cluster, where a chapter's work would be lost."""
    if is_tour_cluster(lab):
        fix = "run `halab tour --end`, which brings your own nodes back"
        raise UsageError("the lab has the tour's cluster, not yours", fix=fix)


def _tour_file(lab: Lab) -> Path:
    """Return the file that marks the tour's cluster, and names the command that builds it."""
    return lab.settings.paths.progress / "tour"


def is_empty(lab: Lab) -> bool:
    """Tell whether the lab has no nodes."""
    return all(node.state is NodeState.ABSENT for node in lab)


# -- what replaces a cluster -----------------------------------------------------------------------


def make_room(lab: Lab, replaced_by: str, print_line: LinePrinter) -> None:
    """Leave the lab without nodes, and keep the cluster unless it is disposable.

    `replaced_by` names what takes its place, such as "chapter 01". Raises LabError.
    """
    students_number = saved_clusters.find_cluster_before_practice(lab.settings.paths)
    if is_tour_cluster(lab) and students_number and replaced_by != saved_clusters.INCIDENT:
        print_line(
            f"this ends the tour; `halab restore {students_number}` brings your own cluster back"
        )
    if is_made_by_this_command(lab) or is_tour_cluster(lab):
        lab.down()
    set_aside(lab, replaced_by, print_line)


def remove_nodes(lab: Lab, replaced_by: str, print_line: LinePrinter) -> None:
    """Leave the lab without nodes for a cell, and keep the cluster unless it is disposable.

    If a command runs the cell, the next cluster has the same maker as the removed one.
    """
    is_empty_in_command = is_in_command() and is_empty(lab)
    is_disposable = is_made_by_this_command(lab) or (
        is_empty_in_command and saved_clusters.read_maker(lab.settings.paths)
    )
    if is_disposable or not lab.settings.capabilities.makes_nodes:
        lab.down()  # raises UsageError for nodes of an inventory
    else:
        set_aside(lab, replaced_by, print_line)


def set_aside(lab: Lab, replaced_by: str, print_line: LinePrinter) -> None:
    """Keep the lab's cluster for `halab restore`, and leave the lab without nodes.

    The next cluster belongs to the command or the person that calls this.
    """
    if not lab.settings.capabilities.makes_nodes:
        return
    broker = make_broker_client(lab)
    ask_at_limit(lab, replaced_by)
    for text in broker.ask(
        "set_cluster_aside", list[str], by=replaced_by, chapters=close_connections(lab)
    ):
        print_line(text)
    if is_in_command():
        broker.ask("mark_cluster", maker=os.environ[COMMAND_VARIABLE])
    lab.down()  # removes the network, which the broker has left in place


def ask_at_limit(lab: Lab, replaced_by: str = "") -> None:
    """Ask the student if keeping the present cluster would remove an old one.

    Raises UsageError after a no. Where nobody can answer, this does nothing, and the broker then
    refuses to keep the cluster.
    """
    to_remove = saved_clusters.list_needing_consent(lab.settings.paths, replaced_by)
    if not to_remove or not has_cluster(lab):
        return
    if not (questions.is_interactive() or sys.stdin.isatty()):
        return
    agreed = False
    with suppress(EOFError):
        agreed = asking.confirm(
            "\n".join(describe_loss(lab, kept) for kept in to_remove), "Go ahead?"
        )
    if not agreed:
        raise asking.Declined("nothing was changed", fix="`halab status` lists your clusters")
    give_up(lab, to_remove)


def has_cluster(lab: Lab) -> bool:
    """Tell whether the lab has nodes, or disks from which nodes will boot."""
    paths = lab.settings.paths
    return (
        saved_clusters.has_disks(paths)
        or saved_clusters.stopped_mark(paths).exists()
        or not is_empty(lab)
    )


def describe_loss(lab: Lab, kept: saved_clusters.Replaced) -> str:
    """Return the sentence that warns the student that a yes removes this kept cluster."""
    bookmark = bookmarks.read(lab.settings.paths, kept.number)
    cluster = bookmark.whose if bookmark.last_chapter else "your cluster"
    return (
        f"A lab keeps {saved_clusters.MAX_KEPT} clusters of yours, so a yes removes for good "
        f"{cluster} that was kept "
        f"on {kept.time} (number {kept.number})."
    )


def give_up(lab: Lab, clusters: list[saved_clusters.Replaced]) -> None:
    """Tell the broker that the student agrees to lose these kept clusters.

    The broker removes them only after it has kept the present one.
    """
    for kept in clusters:
        make_broker_client(lab).ask("give_up_cluster", number=kept.number)


def begin_practice(lab: Lab, print_line: LinePrinter) -> None:
    """Make room for an incident's cluster. The student's own is kept, and comes back afterwards."""
    if is_practice_cluster(lab):
        make_room(lab, saved_clusters.INCIDENT, print_line)
        _tour_file(lab).unlink(missing_ok=True)
    else:
        _tour_file(lab).unlink(missing_ok=True)
        set_aside(lab, saved_clusters.INCIDENT, print_line)


def begin_tour(lab: Lab, print_line: LinePrinter) -> None:
    """Make room for the tour's cluster, which the running command is about to build."""
    if is_practice_cluster(lab):
        make_room(lab, saved_clusters.INCIDENT, print_line)
    # This file has no effect until the cluster is set aside. We write it first, so that an
    # interrupted tour can still be ended.
    _tour_file(lab).write_text(os.environ[COMMAND_VARIABLE])
    if not is_practice_cluster(lab):
        set_aside(lab, saved_clusters.INCIDENT, print_line)


def mark_tour_built(lab: Lab) -> None:
    """Record that the tour's cluster is complete."""
    _tour_file(lab).write_text("")


def is_made_by_this_command(lab: Lab) -> bool:
    """Tell whether the running command has made the cluster, and nobody has entered it since."""
    return saved_clusters.read_maker(lab.settings.paths) == os.environ.get(COMMAND_VARIABLE)


def close_connections(lab: Lab) -> int:
    """Close the connections to the nodes, and return how many chapters the cluster has finished.

    `halab status` shows that number for a kept cluster. It is 0 if a node does not answer.
    """
    chapter_count = 0
    with suppress(HalabError):
        if all(node.state is NodeState.RUNNING for node in lab):
            chapter_count = prerequisites.count_finished_chapters(lab)
    lab.close()
    return chapter_count


def make_broker_client(lab: Lab) -> Client:
    """Return a client for the broker of this lab."""
    return Client(lab.settings.paths.broker)
