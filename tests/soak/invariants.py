"""What must hold after each operation, whatever it was."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from halab.core.timeouts import eventually
from halab.host import cgroup_tree, saved_clusters
from halabctl.file_trees import read_mount_points
from tests.live.livelab import Live

#: The beginnings of the names of temporary folders: ours, those of Python, those of mmdebstrap.
TEMPORARY = ("halab-", "tmp", "mmdebstrap")


def status_tells_the_truth(live: Live) -> None:
    """`halab status` says that the lab runs, or does not, or what is broken and how to mend it."""
    before = live.lab.host.find_holder()
    done = live.halab("status")
    after = live.lab.host.find_holder()
    if (before is None) != (after is None):
        return  # a killed command still started or ended the lab
    if done.ok:
        assert after, f"no lab runs, but status says: {done.stdout}"
    elif "not running" in done.stdout:
        assert not after, "a lab runs, but status says that it does not"
    else:
        said = done.stdout + done.stderr
        assert "fix: " in said or "halab up" in said, said


def the_next_commands_work(live: Live) -> None:
    """`halab up` gives three nodes, if need be after `halab down`, as its error message says."""
    done = live.halab("up", timeout=200)
    if not done.ok:
        assert "fix: " in done.stderr, done.stderr
        assert live.halab("down", "--yes").ok
        live.up()
    assert len(live.answering()) == 3


@contextmanager
def a_synced_file_survives(live: Live, number: int, text: str) -> Iterator[None]:
    """A file that a node has synced before the block is there after it, and after `halab up`."""
    the_next_commands_work(live)
    name = live.settings.identity(number).name
    assert live.halab("ssh", name, f"echo {text} > /root/witness && sync /root/witness").ok
    yield
    done = live.halab("up", timeout=200)
    assert done.ok, done.stderr
    assert live.halab("ssh", name, "cat /root/witness").stdout == f"{text}\n"


def no_branch_is_left(live: Live, run: int) -> None:
    """The other labs of the run with this process id end, and so does its part in this lab."""
    state, paths = live.settings.state, live.settings.paths
    eventually(
        lambda: [*state.glob(f"branch-*-pid{run}"), saved_clusters.is_run_in_progress(paths)],
        lambda left: not any(left),
        within=60,
        what="no branch of the run is left",
    )


def nothing_is_left(live: Live, before: set[str]) -> None:
    """After `halab down`, the machine has nothing more than `before` (see `traces`)."""
    done = live.halab("down", "--yes")
    assert done.ok, done.stderr
    eventually(
        lambda: sorted(traces(live) - before),
        lambda left: not left,
        within=10,  # processes of a killed command may still be about to end
        what="nothing of the lab is left",
    )


def traces(live: Live) -> set[str]:
    """What the machine has now of everything that a lab could leave behind, one text for each."""
    found = {f"interface {name}" for name in psutil.net_if_addrs()}
    found |= {f"mount {point}" for point in read_mount_points()}
    found |= {f"cgroup {path}" for path in cgroup_tree.list_folders(live.name) if path.exists()}
    found |= {f"file {path}" for path in live.settings.state.glob(f"*{live.name}*")}
    for top in (Path("/tmp"), Path("/var/tmp")):
        found |= {f"file {path}" for path in top.iterdir() if path.name.startswith(TEMPORARY)}
    inside = cgroup_tree.list_pids(live.name)
    for process in psutil.process_iter():
        with suppress(psutil.Error):  # it has just ended
            if process.pid in inside or process.environ().get("HALAB_NAME") == live.name:
                found.add(f"process {process.pid} {process.name()}")
    return found
