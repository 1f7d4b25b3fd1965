"""Keep a lab's cluster: record it while it runs, boot it again, set it aside, bring it back.

Runs in the lab's broker, as root. `halab.host._saved` describes the files.
"""

from __future__ import annotations

import shutil
import socket
import threading
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from pydantic import BaseModel

from halab.core.capabilities import NodeState
from halab.core.command import run_here
from halab.core.errors import HalabError, LabError, unknown
from halab.core.files import remove_tree
from halab.core.records import write_record
from halab.host import _saved, student_side
from halab.host._saved import ABOUT, CLUSTER, Cluster, Replaced
from halab.host.network import Network
from halab.lab import _incident_record
from halab.lab.fence_daemon import KEY, FenceDaemon

if TYPE_CHECKING:
    from halab.lab.engines.base import Engine

#: Seconds between two records. A crash loses what changed on the lab host during this time.
EVERY = 5
#: So many replaced clusters stay, with so many bytes at most: notebooks can ask for more, too.
MOST, LARGEST = 10, 10 * 10**9
#: The tables of faults are of other families, and must not come back.
RULES = "list ruleset ip; list ruleset ip6; list ruleset inet"
FORWARDING = Path("/proc/sys/net/ipv4/ip_forward")


class Resumed(BaseModel):
    """The nodes that boot, and sentences about what did not come back."""

    nodes: list[str] = []
    notes: list[str] = []
    #: False if there were only disks: then the key of the fence device is unknown.
    recorded: bool = True


class Keeper:
    """The clusters of one lab. Hold `lock` while a disk changes."""

    def __init__(self, engine: Engine, fence: FenceDaemon) -> None:
        self.lock = threading.RLock()
        self._engine, self._fence = engine, fence
        self._settings = engine.host.settings
        self._paths = self._settings.paths
        self._network = Network(engine.host)

    # -- record ---------------------------------------------------------------------------------

    def watch(self, ended: threading.Event) -> None:
        """Record the cluster until `ended` is set: a student changes the lab host in any shell."""
        self.save()
        while not ended.wait(EVERY):
            self.save()

    def save(self) -> None:
        """Record the cluster. Without libvirtd, or on a full disk, the last record stays."""
        with self.lock, suppress(HalabError, OSError):
            if not _saved.stopped(self._paths).exists():
                seen = self._seen()
                if seen != _saved.cluster(self._paths.records):
                    write_record(self._paths.records / CLUSTER, seen, mode=0o600)

    def _seen(self) -> Cluster:
        seen = Cluster()
        for node in self._settings.identities:
            if self._engine.state(node) is not NodeState.ABSENT:
                seen.nodes.append(node.name)
        seen.bridge = self._settings.bridge in [name for _, name in socket.if_nameindex()]
        if self._settings.capabilities.private_host:  # else these belong to the machine
            seen.forwarding = FORWARDING.read_text().strip() == "1"
            seen.rules = run_here("nft", "--stateless", RULES, timeout=10).check(LabError)
        with suppress(FileNotFoundError):
            seen.fence_key = Path(KEY).read_bytes().hex()
        return seen

    # -- boot -----------------------------------------------------------------------------------

    def resume(self) -> Resumed:
        """Boot the nodes from the disks in the lab's folder. Safe to repeat.

        Raises LabError for a damaged disk, before any node starts.
        """
        with self.lock:
            if not _saved.stopped(self._paths).exists():
                return Resumed()
            saved = _saved.cluster(self._paths.records)
            done = Resumed(recorded=saved is not None)
            self._unplug()
            self._attach(saved, done)
            if saved is None or not self._settings.capabilities.private_host:
                self._network.up()
            else:
                self._connect(saved, done)
            if saved and saved.fence_key and saved.bridge:
                self._fence.start(bytes.fromhex(saved.fence_key))
            nodes = [node for node in self._settings.identities if node.name in done.nodes]
            for node in nodes:
                self._engine.define(node)
            _saved.stopped(self._paths).unlink()
            for node in nodes:
                self._engine.start(node)
            return done

    def _attach(self, saved: Cluster | None, done: Resumed) -> None:
        """Attach every disk, and add the nodes that libvirt knew to `done`."""
        for node in self._settings.identities:
            known = saved is None or node.name in saved.nodes
            if not any(self._paths.nodes.glob(f"{node.name}*")):
                if saved and known:
                    done.notes.append(
                        f"the disk of {node.name} is gone; `halab up` makes a new one"
                    )
            elif known:
                self._engine.attach_disk(node)
                done.nodes.append(node.name)
            else:
                with suppress(LabError):  # the lab may have ended while this disk was made
                    self._engine.attach_disk(node)

    def _connect(self, saved: Cluster, done: Resumed) -> None:
        """Give the lab host its bridge, its forwarding and its rules."""
        if saved.bridge or done.nodes:
            self._network.create_bridge()
        self._network.set_forwarding(saved.forwarding)
        # A student wrote these rules, so they run with a student's privileges.
        flush = RULES.replace("list", "flush")
        command = student_side.command("nft", "--file", "-")
        loaded = run_here(*command, input=f"{flush}\n{saved.rules}".encode(), timeout=30)
        if not loaded.ok:
            done.notes.append(f"nft refused the lab host's rules: {loaded.stderr.strip()}")

    # -- set aside, bring back ------------------------------------------------------------------

    def set_aside(self, by: str, chapters: int = 0) -> list[str]:
        """Power the nodes off, and keep the cluster. The arguments are those of `Replaced`.

        Returns sentences about what was kept and dropped. Raises LabError before it changes
        anything, if it cannot keep the cluster.
        """
        with self.lock:
            lines = self._move_out(by, chapters) + self._drop_oldest()
            if by == _saved.INCIDENT:
                _saved.practice(self._paths).touch()
            return lines

    def bring_back(self, number: int, chapters: int = 0) -> list[str]:
        """Exchange the cluster for a replaced one, which `resume` then boots.

        Raises UsageError for an unknown number, and as `set_aside` does.
        """
        with self.lock:
            known = [one.number for one in _saved.replaced(self._paths)]
            if number not in known:
                raise unknown("cluster", str(number), [str(one) for one in known])
            lines = self._move_out("halab restore", chapters)
            folder = _saved.replaced_folder(self._paths) / str(number)
            _saved.stopped(self._paths).touch()
            (self._paths.records / CLUSTER).unlink(missing_ok=True)
            with suppress(FileNotFoundError):
                (folder / CLUSTER).rename(self._paths.records / CLUSTER)
            _move_all(folder / "nodes", self._paths.nodes)
            remove_tree(folder)
            return lines

    def _move_out(self, by: str, chapters: int) -> list[str]:
        """Leave the lab without nodes and without a fence device."""
        lines = []
        if _saved.has_disks(self._paths):
            self.save()
            number = max((one.number for one in _saved.replaced(self._paths)), default=0) + 1
            now = datetime.now().astimezone().isoformat(sep=" ", timespec="minutes")
            new = self._new_folder(Replaced(number=number, by=by, time=now, chapters=chapters))
            # From here on a crash leaves the record as it is, and the next start boots the disks.
            _saved.stopped(self._paths).touch()
            self._unplug()
            folder = new.rename(new.with_name(str(number)))
            _move_all(self._paths.nodes, folder / "nodes")
            lines.append(f"the old cluster is kept; `halab restore {folder.name}` brings it back")
        _incident_record.abandon(self._paths)
        _saved.practice(self._paths).unlink(missing_ok=True)
        self._fence.remove()
        _saved.stopped(self._paths).unlink(missing_ok=True)
        self.save()
        return lines

    def _new_folder(self, about: Replaced) -> Path:
        """Make the folder for the present cluster, with its records. Raises LabError."""
        top = _saved.replaced_folder(self._paths)
        if top.exists() and _saved.size(top) > LARGEST:
            problem = f"the replaced clusters of this lab take more than {LARGEST // 10**9} GB"
            raise LabError(problem, fix=f"as root, remove those that you do not need from {top}")
        folder = top / "new"  # it gets its number just before it gets the disks
        remove_tree(folder)
        try:
            folder.mkdir(parents=True)
            (folder / "nodes").mkdir(mode=0o700)
            write_record(folder / ABOUT, about)
            if saved := _saved.cluster(self._paths.records):
                write_record(folder / CLUSTER, saved, mode=0o600)
        except (OSError, LabError) as error:
            shutil.rmtree(folder, ignore_errors=True)
            reason = error.one_line if isinstance(error, LabError) else error.strerror
            problem = f"halab cannot keep your cluster, so it stays as it is: {reason}"
            raise LabError(problem, fix="free some disk space") from None
        return folder

    def _unplug(self) -> None:
        """Take all nodes away from their disks."""
        for node in self._settings.identities:
            self._engine.sync_disk(node)
        for node in self._settings.identities:
            if self._engine.state(node) is not NodeState.ABSENT:
                self._engine.power_off(node)
                self._engine.undefine(node)
        for node in self._settings.identities:  # a container holds the mounts of the others
            self._engine.detach_disk(node)

    def _drop_oldest(self) -> list[str]:
        """Remove the replaced clusters beyond the limit. Our notebooks can repeat their own."""
        ours = _saved.untouched(self._paths).exists()
        lines = []
        for one in _saved.replaced(self._paths)[: -1 if ours else -MOST]:
            remove_tree(_saved.replaced_folder(self._paths) / str(one.number))
            if not ours:
                lines.append(f"a lab keeps {MOST} clusters, so that of {one.time} was removed")
        return lines


def _move_all(source: Path, target: Path) -> None:
    """Move what is in a folder. `nodes` itself stays: a mount on it hides it from notebooks."""
    target.mkdir(exist_ok=True)
    for path in list(source.glob("*")):
        path.rename(target / path.name)
