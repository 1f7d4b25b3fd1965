"""Decide what happens to the lab's cluster when something else needs its place.

A cluster in which a person may have worked is never removed without a copy. So halab removes only
a cluster that the running command has made, and that nobody has entered. A command therefore sets
only the cluster aside that it found, unless somebody enters another one meanwhile. The one
exception is the tour's cluster, on which no cell of a chapter runs.

A cluster that a command has made is halab's until a person takes it over. Copies of halab's
clusters have a limit of their own, so they never push out a student's
(`halabctl.root_side.broker.cluster_keeper`). At the limit for a student's, one goes only after a
yes.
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
COMMAND = "HALAB_COMMAND"
#: Shows one line of text to the user.
Line = Callable[[str], None]


# -- who works here --------------------------------------------------------------------------------


def new_command() -> str:
    """An id for `one_command`."""
    return secrets.token_hex(8)


@contextmanager
def one_command(command: str = "") -> Iterator[None]:
    """Let the block and its programs count as one command, or as a part of the running one."""
    if in_command():
        yield
        return
    os.environ[COMMAND] = command or new_command()
    try:
        yield
    finally:
        del os.environ[COMMAND]


def in_command() -> bool:
    """True if halab runs this code, such as a cell of a batch run. False if a person does."""
    return COMMAND in os.environ


def take_over(lab: Lab) -> None:
    """Note that the cluster is now a student's, unless a command says this."""
    if saved_clusters.maker(lab.settings.paths) and not in_command():
        broker_of(lab).ask("mark_cluster", maker="")


def enter(lab: Lab) -> None:
    """Note that a person enters the lab. Watching a run or repairing an incident is no takeover."""
    lab_lock.catch_up(lab)
    paths = lab.settings.paths
    if not saved_clusters.maker(paths) or in_command():
        return
    visit = in_practice(lab) or saved_clusters.in_a_run(paths)
    with suppress(HalabError):  # SSH works without the broker, and the cluster gets a copy anyway
        broker_of(lab).ask("mark_cluster", maker=saved_clusters.EARLIER if visit else "")


def in_practice(lab: Lab) -> bool:
    """True if the cluster in the lab was made for an incident, or for the tour."""
    return saved_clusters.practice(lab.settings.paths).exists()


def on_tour(lab: Lab) -> bool:
    """True if the lab has the tour's cluster, except for the command that is still building it."""
    with suppress(OSError, ValueError):
        return in_practice(lab) and read_text(_tour_mark(lab)) != os.environ.get(COMMAND)
    return False


def refuse_tour(lab: Lab) -> None:
    """Raise UsageError on the tour's cluster, where a chapter's work would be lost."""
    if on_tour(lab):
        fix = "run `halab tour --end`, which brings your own nodes back"
        raise UsageError("the lab has the tour's cluster, not yours", fix=fix)


def _tour_mark(lab: Lab) -> Path:
    return lab.settings.paths.progress / "tour"


def is_empty(lab: Lab) -> bool:
    """True if the lab has no nodes."""
    return all(node.state is NodeState.ABSENT for node in lab)


# -- what replaces a cluster -----------------------------------------------------------------------


def make_room(lab: Lab, by: str, line: Line) -> None:
    """Leave the lab without nodes; `by` names what replaces them. Raises LabError."""
    own = saved_clusters.before_practice(lab.settings.paths)
    if on_tour(lab) and own and by != saved_clusters.INCIDENT:
        line(f"this ends the tour; `halab restore {own}` brings your own cluster back")
    if made_by_this_command(lab) or on_tour(lab):
        lab.down()
    set_aside(lab, by, line)


def remove_nodes(lab: Lab, by: str, line: Line) -> None:
    """The same for a cell. If a command runs that cell, the next nodes serve the same purpose."""
    empty = in_command() and is_empty(lab)
    ours = made_by_this_command(lab) or (empty and saved_clusters.maker(lab.settings.paths))
    if ours or not lab.settings.capabilities.makes_nodes:
        lab.down()  # raises UsageError for nodes of an inventory
    else:
        set_aside(lab, by, line)


def set_aside(lab: Lab, by: str, line: Line) -> None:
    """The same with a copy in any case. The next cluster belongs to whoever asks for this."""
    if not lab.settings.capabilities.makes_nodes:
        return
    broker = broker_of(lab)
    ask_at_limit(lab, by)
    for text in broker.ask("set_cluster_aside", list[str], by=by, chapters=close_connections(lab)):
        line(text)
    if in_command():
        broker.ask("mark_cluster", maker=os.environ[COMMAND])
    lab.down()  # removes the network, which the broker has left in place


def ask_at_limit(lab: Lab, by: str = "") -> None:
    """Ask if keeping the present cluster would remove an old one. Raises UsageError after a no.

    Where nobody can answer, this does nothing, and the broker then refuses to keep the cluster.
    """
    going = saved_clusters.pushed_out(lab.settings.paths, by)
    if not going or not has_cluster(lab):
        return
    if not (questions.is_interactive() or sys.stdin.isatty()):
        return
    agreed = False
    with suppress(EOFError):
        agreed = asking.agrees("\n".join(loss(lab, one) for one in going), "Go ahead?")
    if not agreed:
        raise asking.Declined("nothing was changed", fix="`halab status` lists your clusters")
    give_up(lab, going)


def has_cluster(lab: Lab) -> bool:
    """True if the lab has nodes, or disks that wait for their boot."""
    paths = lab.settings.paths
    return (
        saved_clusters.has_disks(paths)
        or saved_clusters.stopped(paths).exists()
        or not is_empty(lab)
    )


def loss(lab: Lab, kept: saved_clusters.Replaced) -> str:
    """The sentence of a question that names a cluster which would go."""
    mark = bookmarks.read(lab.settings.paths, kept.number)
    return (
        f"A lab keeps {saved_clusters.MOST} clusters of yours, so a yes removes for good "
        f"{mark.whose if mark.reached else 'your cluster'} that was kept on {kept.time} "
        f"(number {kept.number})."
    )


def give_up(lab: Lab, clusters: list[saved_clusters.Replaced]) -> None:
    """Pass a student's yes on. These clusters go only when the present one has been kept."""
    for one in clusters:
        broker_of(lab).ask("give_up_cluster", number=one.number)


def begin_practice(lab: Lab, line: Line) -> None:
    """Make room for an incident's cluster. The cluster before the first one waits for its end."""
    if in_practice(lab):
        make_room(lab, saved_clusters.INCIDENT, line)
        _tour_mark(lab).unlink(missing_ok=True)
    else:
        _tour_mark(lab).unlink(missing_ok=True)
        set_aside(lab, saved_clusters.INCIDENT, line)


def begin_tour(lab: Lab, line: Line) -> None:
    """The same for the tour's cluster, which the running command is about to build."""
    if in_practice(lab):
        make_room(lab, saved_clusters.INCIDENT, line)
    # This file has no effect until the cluster is set aside. We write it first, so that an
    # interrupted tour can still be ended.
    _tour_mark(lab).write_text(os.environ[COMMAND])
    if not in_practice(lab):
        set_aside(lab, saved_clusters.INCIDENT, line)


def open_tour(lab: Lab) -> None:
    """Note that the tour's cluster is built."""
    _tour_mark(lab).write_text("")


def made_by_this_command(lab: Lab) -> bool:
    return saved_clusters.maker(lab.settings.paths) == os.environ.get(COMMAND)


def close_connections(lab: Lab) -> int:
    """Close the connections to the nodes. Returns how far the cluster is, for `halab status`."""
    chapters = 0
    with suppress(HalabError):
        if all(node.state is NodeState.RUNNING for node in lab):
            chapters = prerequisites.reached(lab)
    lab.close()
    return chapters


def broker_of(lab: Lab) -> Client:
    return Client(lab.settings.paths.broker)
