"""The files in which a lab's folder stores its clusters, so that they outlast the lab host.

    nodes/                  the disks
    records/cluster.json    the rest of the cluster: what the chapters made on the lab host
    records/stopped         exists from a new start of the lab host until the cluster runs again
    records/boot            when the cluster last booted from these disks
    records/untouched       exists until somebody enters the lab, or runs notebooks of their own
    records/confined        exists in a lab that grades a hand-in
    records/maker           the id of the command that made the cluster, until it is a student's
    records/practice        exists while the nodes belong to an incident; it has the number of the
                            cluster that comes back afterwards, or 0
    records/arriving        a link to the number of the kept cluster that is being brought back
    records/copying         exists from the start of a copy of a snapshot until a node has them
    records/incidents.json  the attempts at incidents (`halab.lab.incident_record`)
    replaced/N/             a cluster that a reset or a run replaced, in the same form
    replaced/N/given-up     exists once its student has agreed that it goes at the limit

Only root writes these files. `halabctl.root_side.broker.cluster_keeper` moves and boots the
clusters.
"""

from contextlib import suppress
from pathlib import Path

from pydantic import BaseModel

from halab.core.command import run_here
from halab.core.errors import LabError
from halab.core.locks import is_held
from halab.core.paths import LabPaths
from halab.core.records import read_record

CLUSTER_FILE, ABOUT_FILE = "cluster.json", "about.json"
#: The value of `Replaced.by` for a cluster that is set aside during incidents.
INCIDENT = "halab incident"
#: The maker of a cluster that an earlier command made. No command may remove it without a copy.
EARLIER = "earlier"
#: How many clusters a lab keeps: of the student's, and of those that halab made.
MAX_KEPT, MAX_KEPT_OF_HALAB = 10, 3


class Cluster(BaseModel):
    """Everything about a cluster except its disks: what the chapters made on the lab host."""

    #: The nodes that libvirt knows.
    nodes: list[str] = []
    bridge: bool = False
    forwarding: bool = False
    #: The lab host's tables for IP, as nft(8) lists them.
    rules: str = ""
    #: In hexadecimal; None without a fence device.
    fence_key: str | None = None


class Replaced(BaseModel):
    """A cluster that waits for `halab restore`: what replaced it, and when (ISO 8601)."""

    number: int
    by: str
    time: str
    #: How many chapters had left their result in it; 0 if that is unknown.
    chapters: int = 0
    #: The command of halab that made it; empty for a student's cluster.
    maker: str = ""
    #: True if it was made for an incident. It may be broken, so `chapters` says little.
    incident: bool = False


def read_cluster(folder: Path) -> Cluster | None:
    """Return the cluster's record in this folder, or None if it is missing or damaged."""
    with suppress(LabError):
        return read_record(folder / CLUSTER_FILE, Cluster, fix="")
    return None


def stopped_mark(paths: LabPaths) -> Path:
    """Return the file that exists from a start of the lab host until the cluster runs again."""
    return paths.records / "stopped"


def boot_mark(paths: LabPaths) -> Path:
    """Return the file that records when the cluster last booted from its disks."""
    return paths.records / "boot"


def read_last_boot(paths: LabPaths) -> str:
    """Return a text that changes whenever a stopped or kept cluster boots again."""
    return _read_mark(boot_mark(paths))


def bookmark_file(paths: LabPaths, number: int = 0) -> Path:
    """Return the file with the student's place in the course. Number 0 is the lab's cluster."""
    return paths.progress / f"bookmark-{number}.json"


def drill_note_file(paths: LabPaths, number: int = 0) -> Path:
    """Return the file with what a drill must still undo. Number 0 is the lab's cluster."""
    return paths.progress / f"drill-{number}.json"


def untouched_mark(paths: LabPaths) -> Path:
    """Return the file that exists while only halab's own notebooks have worked in the lab."""
    return paths.records / "untouched"


def grading_lab_mark(paths: LabPaths) -> Path:
    """Return the file that exists in a grading lab, which must not get our solutions."""
    return paths.records / "confined"


def is_grading_lab(paths: LabPaths) -> bool:
    """Tell whether this lab grades a hand-in."""
    return grading_lab_mark(paths).exists()


def practice_mark(paths: LabPaths) -> Path:
    """Return the file that exists while the cluster is one that halab built for an incident."""
    return paths.records / "practice"


def find_cluster_before_practice(paths: LabPaths) -> int:
    """Return the number of the student's cluster that waits during incidents or the tour, or 0."""
    recorded_number = _read_mark(practice_mark(paths))
    for kept in list_kept(paths):
        if str(kept.number) == recorded_number:
            return kept.number
    return 0


def arriving_mark(paths: LabPaths) -> Path:
    """Return the link that exists while a kept cluster moves into the lab."""
    return paths.records / "arriving"


def find_arriving_cluster(paths: LabPaths) -> Replaced | None:
    """Return the kept cluster whose move into the lab has begun and not ended, or None."""
    if not arriving_mark(paths).is_symlink():
        return None
    number = arriving_mark(paths).readlink().name
    return next((kept for kept in list_kept(paths) if str(kept.number) == number), None)


def return_mark(paths: LabPaths) -> Path:
    """Return the file that exists from an incident's end until the student's cluster is back."""
    return paths.progress / "own-cluster-due"


def is_own_cluster_due(paths: LabPaths) -> bool:
    """Tell whether a command must first bring the student's cluster back after an incident."""
    return return_mark(paths).exists() and not is_grading_lab(paths)


def maker_mark(paths: LabPaths) -> Path:
    """Return the file that names the command which made the cluster, if halab made it."""
    return paths.records / "maker"


def read_maker(paths: LabPaths) -> str:
    """Return the id of the command that made the cluster; "" for a student's cluster."""
    return _read_mark(maker_mark(paths))


def _read_mark(mark: Path) -> str:
    """Return a mark's text, which is empty if the file is missing or damaged."""
    with suppress(OSError, ValueError):
        return mark.read_text(encoding="ascii")
    return ""


def branches_lock(paths: LabPaths) -> Path:
    """Return the lock that a run in several labs holds, even while this lab is idle."""
    return paths.records / "branches.lock"


def is_run_in_progress(paths: LabPaths) -> bool:
    """Tell whether a command that changes the cluster is in progress."""
    return is_held(paths.run_lock) or is_held(branches_lock(paths))


def replaced_folder(paths: LabPaths) -> Path:
    """Return the folder of the kept clusters."""
    return paths.folder / "replaced"


def list_kept(paths: LabPaths) -> list[Replaced]:
    """Return the kept clusters, oldest first. A damaged record gives "?" for `by` and `time`."""
    clusters = []
    for folder in replaced_folder(paths).glob("[0-9]*"):
        record = None
        with suppress(LabError):
            record = read_record(folder / ABOUT_FILE, Replaced, fix="")
        if folder.name.isdigit():
            clusters.append(record or Replaced(number=int(folder.name), by="?", time="?"))
    return sorted(clusters, key=lambda kept: kept.number)


def select_surplus(clusters: list[Replaced], *, keep: int, spare: int = 0) -> list[Replaced]:
    """Return the oldest clusters that must go so that `keep` remain, but never number `spare`."""
    others = [kept for kept in clusters if kept.number != spare]
    return others[: max(len(clusters) - keep, 0)]


def given_up_mark(paths: LabPaths, number: int) -> Path:
    """Return the file that exists once the student has agreed that this kept cluster may go."""
    return replaced_folder(paths) / str(number) / "given-up"


def list_needing_consent(paths: LabPaths, by: str = "", spare: int = 0) -> list[Replaced]:
    """Return the student's kept clusters that must go before the present one can be set aside.

    Those that the student has given up already are left out. `by` is the command that replaces the
    present cluster, and the cluster with the number `spare` stays in any case.
    """
    if read_maker(paths) or untouched_mark(paths).exists() or is_grading_lab(paths):
        return []
    if by == INCIDENT and not practice_mark(paths).exists():  # the cluster comes back afterwards
        return []
    returning_number = find_cluster_before_practice(paths)
    student_clusters = [
        kept for kept in list_kept(paths) if not kept.maker and kept.number != returning_number
    ]
    # One place must stay free for the present cluster.
    surplus = select_surplus(student_clusters, keep=MAX_KEPT - 1, spare=spare)
    return [kept for kept in surplus if not given_up_mark(paths, kept.number).exists()]


def copying_mark(paths: LabPaths) -> Path:
    """Return the file that exists while the disks are unused, perhaps incomplete, copies."""
    return paths.records / "copying"


def has_disks(paths: LabPaths) -> bool:
    """Tell whether any node has a disk. The student's side cannot see the disks."""
    return any(paths.nodes.glob("*")) and not copying_mark(paths).exists()


def is_resumable(paths: LabPaths) -> bool:
    """Tell whether the folder has a cluster that a new lab would destroy."""
    if has_disks(paths) or list_kept(paths):
        return True
    record = read_cluster(paths.records)
    return record is not None and record.bridge


def has_work(paths: LabPaths) -> bool:
    """Tell whether the lab may hold something that our notebooks cannot make again."""
    return not untouched_mark(paths).exists() and (has_disks(paths) or bool(list_kept(paths)))


def measure_size(folder: Path) -> int:
    """Return the bytes of disk space that a folder takes, without the mounts below it."""
    command = ("du", "--summarize", "--one-file-system", "--block-size=1", str(folder))
    # du(1) fails for files that vanish while it counts, and prints the sum anyway.
    return int(run_here(*command, timeout=60).stdout.partition("\t")[0] or 0)
