"""Record a lab's cluster while it runs, boot it again, set it aside, and bring it back.

Runs in the lab's broker, as root. `halab.host.saved_clusters` describes the files, and
`halab.course.clusters` decides which clusters are set aside.

A cluster that was set aside is *kept* (or *replaced*), and has a number; 0 stands for the present
one. Its *maker* is the command of halab that built it, and is empty for a student's cluster. A
*practice* is an incident or the tour, after which the student's own cluster comes back. A parameter
`spare` is the number of a kept cluster that must not be removed, because it is about to be used.
"""

import os
import shutil
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path

from pydantic import BaseModel

from halab.core.capabilities import NodeState
from halab.core.command import run_here
from halab.core.errors import HalabError, LabError, UsageError, make_unknown_name_error
from halab.core.files import write_text
from halab.core.records import write_record
from halab.core.timeouts import seconds
from halab.host import saved_clusters
from halab.host.network import Network
from halab.host.saved_clusters import (
    ABOUT_FILE,
    CLUSTER_FILE,
    MAX_KEPT,
    MAX_KEPT_OF_HALAB,
    Cluster,
    Replaced,
)
from halab.lab import incident_record
from halabctl.file_trees import remove_tree
from halabctl.root_side.broker.fence_daemon import KEY, FenceDaemon
from halabctl.root_side.isolation import student_namespaces
lazy from halab.lab.engines.base import Engine

#: Seconds between two records. A crash loses what changed on the lab host during this time.
SAVE_INTERVAL = 5
#: Above so many bytes of kept clusters, we remove halab's own, and a hand-in can keep no more.
MAX_KEPT_BYTES = 10 * 10**9
#: Seconds that the copy of a cluster may take.
COPY_TIMEOUT = 300
#: The nft command for the rules that we save. Faults use the netdev family, so they are not saved.
LIST_RULES = "list ruleset ip; list ruleset ip6; list ruleset inet"
FORWARDING = Path("/proc/sys/net/ipv4/ip_forward")


class Resumed(BaseModel):
    """The nodes that boot, and sentences about what did not come back."""

    nodes: list[str] = []
    notes: list[str] = []
    #: False if there were only disks: then the key of the fence device is unknown.
    recorded: bool = True


class Keeper:
    """Manages the present and the kept clusters of one lab. Hold `lock` while a disk changes."""

    def __init__(self, engine: Engine, fence: FenceDaemon) -> None:
        self.lock = threading.RLock()
        self._engine, self._fence = engine, fence
        self._settings = engine.host.settings
        self._paths = self._settings.paths
        self._network = Network(engine.host)
        with suppress(OSError), self._end_arrival():
            self._move_arriving_in()  # the lab may have been killed in the middle of `bring_back`

    # -- record ---------------------------------------------------------------------------------

    def watch(self, ended: threading.Event) -> None:
        """Record the cluster regularly until `ended` is set, since students may change it."""
        self.save()
        while not ended.wait(SAVE_INTERVAL):
            self.save()

    def save(self) -> None:
        """Record the cluster. Without libvirtd, or on a full disk, the last record stays."""
        with self.lock, suppress(HalabError, OSError):
            if not saved_clusters.stopped_mark(self._paths).exists():
                cluster = self._inspect()
                if cluster != saved_clusters.read_cluster(self._paths.records):
                    write_record(self._paths.records / CLUSTER_FILE, cluster, mode=0o600)

    def _inspect(self) -> Cluster:
        """Return the present state of the nodes, the network and the fence device."""
        cluster = Cluster()
        for node in self._settings.identities:
            if self._engine.state(node) is not NodeState.ABSENT:
                cluster.nodes.append(node.name)
        cluster.bridge = self._settings.bridge in [name for _, name in socket.if_nameindex()]
        if self._settings.capabilities.private_host:  # else these belong to the machine
            cluster.forwarding = FORWARDING.read_text().strip() == "1"
            cluster.rules = run_here("nft", "--stateless", LIST_RULES, timeout=10).check(LabError)
        with suppress(FileNotFoundError):
            cluster.fence_key = Path(KEY).read_bytes().hex()
        return cluster

    # -- boot -----------------------------------------------------------------------------------

    def resume(self) -> Resumed:
        """Boot the nodes from the disks in the lab's folder. Safe to repeat.

        Raises LabError for a damaged disk, before any node starts.
        """
        with self.lock:
            if not saved_clusters.stopped_mark(self._paths).exists():
                return Resumed()
            saved = saved_clusters.read_cluster(self._paths.records)
            resumed = Resumed(recorded=saved is not None)
            self._release_disks()
            self._discard_copies()
            self._attach_disks(saved, resumed)
            if saved is None or not self._settings.capabilities.private_host:
                self._network.up()
            else:
                self._restore_network(saved, resumed)
            if saved and saved.fence_key and saved.bridge:
                self._fence.start(bytes.fromhex(saved.fence_key))
            nodes = [node for node in self._settings.identities if node.name in resumed.nodes]
            for node in nodes:
                self._engine.define(node)
            with suppress(OSError):  # a full disk must not keep the cluster from booting
                write_text(
                    saved_clusters.boot_mark(self._paths), datetime.now().astimezone().isoformat()
                )
            saved_clusters.stopped_mark(self._paths).unlink()
            for node in nodes:
                self._engine.start(node)
            return resumed

    def _attach_disks(self, saved: Cluster | None, resumed: Resumed) -> None:
        """Attach every disk, and add the nodes that were defined in libvirt to `resumed`."""
        for node in self._settings.identities:
            was_defined = saved is None or node.name in saved.nodes
            if not any(self._paths.nodes.glob(f"{node.name}*")):
                if saved and was_defined:
                    resumed.notes.append(
                        f"the disk of {node.name} is gone; `halab up` makes a new one"
                    )
            elif was_defined:
                self._engine.attach_disk(node)
                resumed.nodes.append(node.name)
            else:
                with suppress(LabError):  # the lab may have ended while this disk was made
                    self._engine.attach_disk(node)

    def _restore_network(self, saved: Cluster, resumed: Resumed) -> None:
        """Give the lab host its bridge, its forwarding and its rules."""
        if saved.bridge or resumed.nodes:
            self._network.create_bridge()
        self._network.set_forwarding(saved.forwarding)
        # A student wrote these rules, so they run with a student's privileges.
        flush = LIST_RULES.replace("list", "flush")
        command = student_namespaces.build_command("nft", "--file", "-")
        result = run_here(*command, input=f"{flush}\n{saved.rules}".encode(), timeout=30)
        if not result.ok:
            resumed.notes.append(f"nft refused the lab host's rules: {result.stderr.strip()}")

    # -- set aside, bring back ------------------------------------------------------------------

    def mark(self, maker: str) -> None:
        """Note which command has made the cluster. Without one, the cluster is a student's."""
        with self.lock:
            if maker:
                write_text(saved_clusters.maker_mark(self._paths), maker)
            else:
                saved_clusters.maker_mark(self._paths).unlink(missing_ok=True)

    def set_aside(self, by: str, chapters: int = 0) -> list[str]:
        """Power the nodes off, and keep the cluster. The arguments are those of `Replaced`.

        Returns sentences about what was kept and dropped. Before it changes anything, it raises
        LabError if it cannot keep the cluster, and UsageError if that would push out a student's.
        """
        with self.lock:
            self._require_agreement(by)
            practice_mark = saved_clusters.practice_mark(self._paths)
            was_practising, returning_number = (
                practice_mark.exists(),
                saved_clusters.find_cluster_before_practice(self._paths),
            )
            kept = self._move_out(by, chapters)
            if by == saved_clusters.INCIDENT and not was_practising:
                write_text(practice_mark, str(kept.number if kept else 0))
                return ["your own cluster is kept; it comes back afterwards"] if kept else []
            if by == saved_clusters.INCIDENT:
                write_text(practice_mark, str(returning_number))
            return [_describe_kept(kept), *self._drop_oldest(kept)] if kept else []

    def bring_back(self, number: int, chapters: int = 0, by: str = "halab restore") -> list[str]:
        """Exchange the cluster for a replaced one, which `resume` then boots.

        Raises UsageError for an unknown number, and as `set_aside` does.
        """
        with self.lock:
            kept_clusters = {
                cluster.number: cluster for cluster in saved_clusters.list_kept(self._paths)
            }
            if number not in kept_clusters:
                raise make_unknown_name_error(
                    "cluster", str(number), [str(key) for key in kept_clusters]
                )
            with self._end_arrival():
                kept = self._move_out(by, chapters, spare=number, arriving=number)
                self._move_arriving_in()
            if not kept:
                return []
            dropped = self._drop_oldest(kept) if kept.maker else []
            return [_describe_kept(kept), *dropped]

    @contextmanager
    def _end_arrival(self) -> Iterator[None]:
        """Remove the mark of an arriving cluster after the block, so that only a kill leaves it.

        After an error the lab goes on, and a later move would overwrite its new cluster.
        """
        mark = saved_clusters.arriving_mark(self._paths)
        try:
            yield
        except Exception:
            mark.unlink(missing_ok=True)
            raise
        mark.unlink(missing_ok=True)

    def _move_arriving_in(self) -> None:
        """Move the kept cluster that `_move_out` has marked as arriving into the empty lab.

        Every step is safe to repeat, so the next start of the lab host finishes what a kill ended.
        """
        if arriving := saved_clusters.find_arriving_cluster(self._paths):
            folder = saved_clusters.replaced_folder(self._paths) / str(arriving.number)
            saved_clusters.practice_mark(self._paths).unlink(missing_ok=True)
            self._move_in(folder)
            for file in (saved_clusters.bookmark_file, saved_clusters.drill_note_file):
                with suppress(OSError):
                    file(self._paths, arriving.number).rename(file(self._paths))
            self.mark(arriving.maker)
            emptied_folder = folder.with_name("new")
            remove_tree(emptied_folder)
            remove_tree(folder.rename(emptied_folder))  # the rename ends the move in one step

    def bring_copy(self, number: int, chapters: int = 0) -> list[str]:
        """Set the cluster aside, and replace it by a copy of the kept cluster `number`.

        The original stays kept. Number 0 means the present cluster. Returns sentences for the
        student.
        """
        with self.lock:
            if saved_clusters.is_grading_lab(self._paths):
                raise UsageError("halab copies no cluster while it grades a hand-in")
            numbers = [cluster.number for cluster in saved_clusters.list_kept(self._paths)]
            if number not in numbers and (number or not saved_clusters.has_disks(self._paths)):
                raise make_unknown_name_error("cluster", str(number), [str(key) for key in numbers])
            self._require_agreement("halab restore", spare=number)
            kept = self._move_out("halab restore", chapters, spare=number)
            number = number or (kept.number if kept else 0)
            kept_folder = saved_clusters.replaced_folder(self._paths)
            copy = kept_folder / "new"
            remove_tree(copy)
            command = (
                "cp",
                "--archive",
                "--reflink=auto",
                str(kept_folder / str(number)),
                str(copy),
            )
            result = run_here(*command, timeout=seconds(COPY_TIMEOUT))
            if result.ok:
                self._move_in(copy)
                with suppress(OSError):  # the copy has the same faults
                    notes = [
                        saved_clusters.drill_note_file(self._paths, key) for key in (number, 0)
                    ]
                    os.link(*notes, follow_symlinks=False)
            remove_tree(copy)
            if not result.ok:
                problem = f"cluster {number} is kept, but its copy failed: {result.stderr.strip()}"
                raise LabError(problem, fix=f"free some disk space, or `halab restore {number}`")
            return [_describe_kept(kept), *self._drop_oldest(kept, spare=number)] if kept else []

    def give_up(self, number: int) -> None:
        """Let this replaced cluster go once the lab needs its place. Raises UsageError."""
        with self.lock:
            numbers = [cluster.number for cluster in saved_clusters.list_kept(self._paths)]
            if number not in numbers:
                raise make_unknown_name_error("cluster", str(number), [str(key) for key in numbers])
            saved_clusters.given_up_mark(self._paths, number).touch()

    def _require_agreement(self, by: str, spare: int = 0) -> None:
        """Raise UsageError if we would remove a cluster that its student has not given up."""
        surplus = saved_clusters.list_needing_consent(self._paths, by, spare)
        if surplus and saved_clusters.has_disks(self._paths):
            names = " and ".join(
                f"cluster {cluster.number} of {cluster.time}" for cluster in surplus
            )
            raise UsageError(
                f"a lab keeps {MAX_KEPT} clusters of yours, so keeping the present one "
                f"would remove {names}; nothing was changed",
                fix="run this command in a terminal, where halab can ask you",
            )

    def _discard_copies(self) -> None:
        """Remove the disks of a reset that was interrupted before it had nodes."""
        if saved_clusters.copying_mark(self._paths).exists():
            for node in self._settings.identities:
                self._engine.remove_disk(node)
            saved_clusters.copying_mark(self._paths).unlink()

    def _move_in(self, folder: Path) -> None:
        """Give an empty lab the disks and the record in this folder."""
        saved_clusters.stopped_mark(self._paths).touch()
        (self._paths.records / CLUSTER_FILE).unlink(missing_ok=True)
        with suppress(FileNotFoundError):
            os.link(folder / CLUSTER_FILE, self._paths.records / CLUSTER_FILE)
        _move_all(folder / "nodes", self._paths.nodes)

    def _move_out(
        self, by: str, chapters: int, spare: int = 0, arriving: int = 0
    ) -> Replaced | None:
        """Move the cluster among the kept ones, and return its record; None without disks.

        `arriving` is the number of the kept cluster that takes its place, if any.
        """
        kept = None
        self._discard_copies()
        if saved_clusters.has_disks(self._paths):
            self.save()
            number = (
                max(
                    (cluster.number for cluster in saved_clusters.list_kept(self._paths)), default=0
                )
                + 1
            )
            now = datetime.now().astimezone().isoformat(sep=" ", timespec="minutes")
            maker = saved_clusters.read_maker(self._paths)
            if not maker and saved_clusters.untouched_mark(self._paths).exists():
                maker = saved_clusters.EARLIER
            kept = Replaced(number=number, by=by, time=now, chapters=chapters, maker=maker)
            kept.incident = saved_clusters.practice_mark(self._paths).exists()
            self._require_room(spare)
            new_folder = self._make_kept_folder(kept)
            # From here on a crash leaves the record as it is, and the next start boots the disks.
            saved_clusters.stopped_mark(self._paths).touch()
            self._release_disks()
            folder = new_folder.rename(new_folder.with_name(str(number)))
            _move_all(self._paths.nodes, folder / "nodes")
            self._move_bookmark(0, number)
        with suppress(OSError):
            saved_clusters.bookmark_file(self._paths).unlink()
        incident_record.abandon(self._paths)
        if arriving:  # before the practice's mark goes, which is the only other trace of it
            with suppress(OSError):
                saved_clusters.drill_note_file(self._paths).unlink()
            # A link needs no free block, so a full disk cannot stop the exchange here.
            saved_clusters.arriving_mark(self._paths).symlink_to(str(arriving))
        saved_clusters.practice_mark(self._paths).unlink(missing_ok=True)
        self.mark("")
        self._fence.remove()
        saved_clusters.stopped_mark(self._paths).unlink(missing_ok=True)
        self.save()
        return kept

    def _move_bookmark(self, old: int, new: int) -> None:
        """Let the bookmark and a drill's note follow their cluster, without opening them."""
        for file in (saved_clusters.bookmark_file, saved_clusters.drill_note_file):
            with suppress(OSError):
                file(self._paths, new).unlink(missing_ok=True)
                file(self._paths, old).rename(file(self._paths, new))

    def _require_room(self, spare: int) -> None:
        """Remove halab's own kept clusters, except number `spare`, until the rest fits.

        A student's clusters stay, and never block a command: a move takes no space. Raises LabError
        only if a hand-in would add one more.
        """
        kept_folder = saved_clusters.replaced_folder(self._paths)
        expendable = [
            cluster
            for cluster in self._list_removable()
            if cluster.maker and cluster.number != spare
        ]
        while kept_folder.exists() and saved_clusters.measure_size(kept_folder) > MAX_KEPT_BYTES:
            if expendable:
                remove_tree(kept_folder / str(expendable.pop(0).number))
            elif saved_clusters.is_grading_lab(self._paths) and not spare:
                limit = f"{MAX_KEPT_BYTES // 10**9} GB"
                raise LabError(f"the replaced clusters of this lab take more than {limit}")
            else:
                return

    def _make_kept_folder(self, record: Replaced) -> Path:
        """Make the folder for the present cluster, with its records. Raises LabError."""
        kept_folder = saved_clusters.replaced_folder(self._paths)
        folder = kept_folder / "new"  # it gets its number just before it gets the disks
        remove_tree(folder)
        try:
            folder.mkdir(parents=True)
            (folder / "nodes").mkdir(mode=0o700)
            write_record(folder / ABOUT_FILE, record)
            if saved := saved_clusters.read_cluster(self._paths.records):
                write_record(folder / CLUSTER_FILE, saved, mode=0o600)
        except (OSError, LabError) as error:
            shutil.rmtree(folder, ignore_errors=True)
            reason = error.one_line if isinstance(error, LabError) else error.strerror
            problem = f"halab cannot keep your cluster, so it stays as it is: {reason}"
            raise LabError(problem, fix="free some disk space") from None
        return folder

    def _release_disks(self) -> None:
        """Power all nodes off, undefine them, and detach their disks."""
        for node in self._settings.identities:
            self._engine.sync_disk(node)
        for node in self._settings.identities:
            if self._engine.state(node) is not NodeState.ABSENT:
                self._engine.power_off(node)
                self._engine.undefine(node)
                self._engine.power_off(node)  # the fence device may have been faster
        for node in self._settings.identities:  # a container holds the mounts of the others
            self._engine.detach_disk(node)

    def _drop_oldest(self, new: Replaced, spare: int = 0) -> list[str]:
        """Remove the oldest kept clusters beyond the limit, and return a sentence for each.

        The `new` cluster only displaces those of its own kind: halab's or the student's.
        """
        same_kind = [
            cluster for cluster in self._list_removable() if bool(cluster.maker) == bool(new.maker)
        ]
        limit, whose = (
            (MAX_KEPT_OF_HALAB, "that halab made") if new.maker else (MAX_KEPT, "of yours")
        )
        # If nobody has entered the lab, our notebooks can rebuild every cluster, so one is enough.
        is_untouched = saved_clusters.untouched_mark(self._paths).exists()
        needs_no_consent = new.maker or saved_clusters.is_grading_lab(self._paths)
        lines = []
        for cluster in saved_clusters.select_surplus(
            same_kind, keep=1 if is_untouched else limit, spare=spare
        ):
            if not (
                needs_no_consent
                or saved_clusters.given_up_mark(self._paths, cluster.number).exists()
            ):
                continue
            remove_tree(saved_clusters.replaced_folder(self._paths) / str(cluster.number))
            if not is_untouched:
                lines.append(
                    f"a lab keeps {limit} clusters {whose}, so that of {cluster.time} was removed"
                )
        return lines

    def _list_removable(self) -> list[Replaced]:
        """Return the kept clusters, except the one that comes back after an incident."""
        returning_number = saved_clusters.find_cluster_before_practice(self._paths)
        return [
            cluster
            for cluster in saved_clusters.list_kept(self._paths)
            if cluster.number != returning_number
        ]


def _describe_kept(kept: Replaced) -> str:
    """Return the sentence that tells the student how to get this cluster back."""
    which = "the incident's" if kept.incident else "the old"
    return f"{which} cluster is kept; `halab restore {kept.number}` brings it back"


def _move_all(source: Path, target: Path) -> None:
    """Move what is in a folder. `nodes` itself stays: a mount on it hides it from notebooks."""
    target.mkdir(exist_ok=True)
    for path in list(source.glob("*")):
        path.rename(target / path.name)
