"""What a lab's folder keeps of its cluster when no process of the lab is left.

    nodes/                  the disks
    records/cluster.json    the rest of the cluster: what the chapters made on the lab host
    records/stopped         exists from a new start of the lab host until the cluster runs again
    records/boot            when the cluster last booted from these disks
    records/untouched       exists until somebody enters the lab, or runs notebooks of their own
    records/confined        exists in a lab that grades a hand-in
    records/maker           the id of the command that made the cluster, until it is a student's
    records/practice        exists while the nodes belong to an incident; it has the number of the
                            cluster that comes back afterwards, or 0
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

CLUSTER, ABOUT = "cluster.json", "about.json"
#: What replaces a cluster for the time of incidents.
INCIDENT = "halab incident"
#: The maker of a cluster of halab's that no running command may remove without a copy.
EARLIER = "earlier"
#: So many of a student's clusters stay, and so many of halab's beside them.
MOST, MOST_OF_HALAB = 10, 3


class Cluster(BaseModel):
    """All of a cluster but its disks."""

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


def cluster(folder: Path) -> Cluster | None:
    """The record in this folder; None if it is missing or damaged."""
    with suppress(LabError):
        return read_record(folder / CLUSTER, Cluster, fix="")
    return None


def stopped(paths: LabPaths) -> Path:
    """The mark of disks that no node uses yet."""
    return paths.records / "stopped"


def boot_mark(paths: LabPaths) -> Path:
    """The file with `last_boot`."""
    return paths.records / "boot"


def last_boot(paths: LabPaths) -> str:
    """A text that changes whenever a stopped or replaced cluster boots again."""
    return _text(boot_mark(paths))


def bookmark(paths: LabPaths, number: int = 0) -> Path:
    """The owner's place in the course, with the lab's cluster or with a replaced one."""
    return paths.progress / f"bookmark-{number}.json"


def drill_note(paths: LabPaths, number: int = 0) -> Path:
    """What a drill has to take back in the lab's cluster, or in a replaced one."""
    return paths.progress / f"drill-{number}.json"


def untouched(paths: LabPaths) -> Path:
    """The mark of a lab in which only halab and its own notebooks have worked."""
    return paths.records / "untouched"


def grading_lab_mark(paths: LabPaths) -> Path:
    """The mark of a lab that grades a hand-in, which must not get our solutions."""
    return paths.records / "confined"


def is_grading_lab(paths: LabPaths) -> bool:
    """Whether this lab grades a hand-in."""
    return grading_lab_mark(paths).exists()


def practice(paths: LabPaths) -> Path:
    """The mark of a cluster that halab built for an incident."""
    return paths.records / "practice"


def before_practice(paths: LabPaths) -> int:
    """Return the number of the kept cluster that comes back after the incidents, or 0."""
    recorded_number = _text(practice(paths))
    for kept in replaced(paths):
        if str(kept.number) == recorded_number:
            return kept.number
    return 0


def maker_mark(paths: LabPaths) -> Path:
    """The mark of a cluster that is halab's."""
    return paths.records / "maker"


def maker(paths: LabPaths) -> str:
    """The command that made the lab's cluster; empty for a student's, and for a damaged mark."""
    return _text(maker_mark(paths))


def _text(mark: Path) -> str:
    with suppress(OSError, ValueError):
        return mark.read_text(encoding="ascii")
    return ""


def branches_lock(paths: LabPaths) -> Path:
    """Held by a run in several labs, also while none of its branches runs in this one."""
    return paths.records / "branches.lock"


def in_a_run(paths: LabPaths) -> bool:
    """True while a command that changes the cluster is in progress."""
    return is_held(paths.run_lock) or is_held(branches_lock(paths))


def replaced_folder(paths: LabPaths) -> Path:
    """The folder of the replaced clusters."""
    return paths.folder / "replaced"


def replaced(paths: LabPaths) -> list[Replaced]:
    """The replaced clusters, the oldest first. One with a damaged record has no description."""
    found = []
    for folder in replaced_folder(paths).glob("[0-9]*"):
        about = None
        with suppress(LabError):
            about = read_record(folder / ABOUT, Replaced, fix="")
        if folder.name.isdigit():
            found.append(about or Replaced(number=int(folder.name), by="?", time="?"))
    return sorted(found, key=lambda one: one.number)


def oldest(clusters: list[Replaced], *, keep: int, spare: int = 0) -> list[Replaced]:
    """Those that must go so that only `keep` stay. The one with the number `spare` is none."""
    others = [one for one in clusters if one.number != spare]
    return others[: max(len(clusters) - keep, 0)]


def given_up(paths: LabPaths, number: int) -> Path:
    """The mark of a student's replaced cluster that may go when the lab needs its place."""
    return replaced_folder(paths) / str(number) / "given-up"


def pushed_out(paths: LabPaths, by: str = "", spare: int = 0) -> list[Replaced]:
    """The clusters that a student must still give up before `by` can set the present one aside."""
    if maker(paths) or untouched(paths).exists() or is_grading_lab(paths):
        return []
    if by == INCIDENT and not practice(paths).exists():  # it only waits, and comes back
        return []
    waiting = before_practice(paths)
    own = [one for one in replaced(paths) if not one.maker and one.number != waiting]
    going = oldest(own, keep=MOST - 1, spare=spare)
    return [one for one in going if not given_up(paths, one.number).exists()]


def copying(paths: LabPaths) -> Path:
    """The mark of disks that are only copies, perhaps incomplete, and that no node has had."""
    return paths.records / "copying"


def has_disks(paths: LabPaths) -> bool:
    """True if there is a disk of a node. The student's side sees none."""
    return any(paths.nodes.glob("*")) and not copying(paths).exists()


def resumable(paths: LabPaths) -> bool:
    """True if a new lab in this folder would destroy something."""
    if has_disks(paths) or replaced(paths):
        return True
    record = cluster(paths.records)
    return record is not None and record.bridge


def has_work(paths: LabPaths) -> bool:
    """True if the lab may hold something that our notebooks cannot make again."""
    return not untouched(paths).exists() and (has_disks(paths) or bool(replaced(paths)))


def size(folder: Path) -> int:
    """The bytes of disk that a folder takes. What is mounted below it does not count."""
    command = ("du", "--summarize", "--one-file-system", "--block-size=1", str(folder))
    # du(1) fails for files that vanish while it counts, and prints the sum anyway.
    return int(run_here(*command, timeout=60).stdout.partition("\t")[0] or 0)
