"""The verbs of the broker: every action on the lab's nodes that the student's side may request.

    python -m halabctl.root_side.broker.verbs FOLDER

Runs as root in the lab host (`halabctl.root_side.daemons`); `FOLDER` is the lab's. A verb names a
node of this lab, and the lab's engine does the work: it renders all XML, paths and commands itself.
"""

import base64
import os
import shutil
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Literal
from uuid import UUID

from pydantic import Base64Bytes, Field

from halab.access.addresses import Place
from halab.core import manifests
from halab.core.capabilities import NodeState, make_unsupported_error
from halab.core.command import build_python_command
from halab.core.errors import LabError, UsageError, make_unknown_name_error
from halab.core.paths import LabPaths
from halab.core.settings import PREFIX, Identity
from halab.core.timeouts import SCALE_VARIABLE
from halab.host import saved_clusters, virsh_address
from halab.host.lab_host import INSIDE_VARIABLE, LIBVIRT_READ_ONLY, Host
from halab.lab import incident_record, predictions
from halab.lab.disk_files import render_disk_files
from halab.lab.lab import Lab
from halabctl.file_trees import remove_tree
from halabctl.root_side import replays
from halabctl.root_side.broker import snapshot_cache
from halabctl.root_side.broker.cluster_keeper import Keeper, Resumed
from halabctl.root_side.broker.fence_daemon import FenceDaemon
from halabctl.root_side.broker.listener import Broker, Program
from halabctl.root_side.broker.space_guard import watch
from halabctl.root_side.broker.virsh_socket import VirshSocket
from halabctl.root_side.engines.selection import make_engine
from halabctl.root_side.isolation.student_namespaces import FILTERED_LIBVIRT_FOLDER
from halabctl.root_side.supervisor import read_record_and_settings

#: A private key as OpenSSH writes it (PROTOCOL.key), and a public one (sshd(8), AUTHORIZED_KEYS).
PrivateKey = Annotated[
    str,
    Field(
        max_length=1000,
        pattern=r"^-----BEGIN OPENSSH PRIVATE KEY-----\n([A-Za-z0-9+/=]+\n)+"
        r"-----END OPENSSH PRIVATE KEY-----\n$",
    ),
]
PublicKey = Annotated[str, Field(max_length=100, pattern=r"^ssh-ed25519 [A-Za-z0-9+/=]+$")]
#: A chapter and a digest, as `halabctl.run.snapshots` names snapshots.
SnapshotName = Annotated[str, Field(pattern=rf"^{manifests.NAME}-[0-9a-f]{{12}}$")]
#: A chapter, and a check's id, as reports name them.
ChapterName = Annotated[str, Field(pattern=rf"^{manifests.NAME}$")]
CheckName = Annotated[
    str, Field(max_length=300, pattern=rf"^{manifests.NAME}/[\w/-]+(\[[ -~]*\])?$")
]
#: The largest number of copies of the nodes' disks, and the free space that the machine must have
#: before another copy, in bytes. Without these limits, a notebook could fill the machine's disk.
MAX_SNAPSHOTS, MIN_FREE_BYTES = 16, 10 * 10**9
#: The name of a process. It begins like no option.
ProgramName = Annotated[str, Field(max_length=64, pattern=r"^[A-Za-z0-9][A-Za-z0-9_.-]*$")]
#: The fence device's key, in base64 (fence_xvm(8): at most 4096 bytes).
FenceKey = Annotated[Base64Bytes, Field(max_length=4096)]
#: What replaces a cluster, for the list in `halab status`.
Reason = Annotated[str, Field(max_length=80, pattern=r"^[A-Za-z0-9_ -]+$")]
#: A number of chapters.
Count = Annotated[int, Field(ge=0, le=99)]
#: Seconds that somebody predicts.
Bound = Annotated[float, Field(gt=0, le=86400)]
#: The names of a prediction's answers.
_Questions = Annotated[
    tuple[Annotated[str, Field(max_length=40, pattern=r"^\w+$")], ...], Field(max_length=20)
]
#: Seconds between two observations.
Interval = Annotated[float, Field(ge=0.02, le=10)]


class Verbs:
    """Every public method is a verb. `Engine` has a method of the same name for most of them."""

    def __init__(self, host: Host) -> None:
        self._host, self._settings = host, host.settings
        self._engine = make_engine(host)
        self._fence = FenceDaemon(host)
        self._nodes = {node.name: node for node in host.settings.identities}
        self.keeper = Keeper(self._engine, self._fence)
        # A node that starts while its disk is made could lead root's files elsewhere.
        self._disk_lock = self.keeper.lock

    def _find_node(self, name: str) -> Identity:
        """Return the node of that name. Raises UsageError for any other text."""
        if name not in self._nodes:
            raise make_unknown_name_error("node", name, self._nodes)
        return self._nodes[name]

    @contextmanager
    def _keep_off(self, *nodes: Identity) -> Iterator[None]:
        """Keep these nodes off while root writes to their disks. Hold `_disk_lock` for this.

        The fence device starts nodes without that lock, but none that libvirt does not know.
        """
        if not self._settings.capabilities.makes_nodes:
            raise make_unsupported_error(self._settings.engine, "change disks")
        defined = [node for node in nodes if self._engine.state(node) is not NodeState.ABSENT]
        try:
            for node in defined:
                self._engine.power_off(node)
                self._engine.undefine(node)
                self._engine.power_off(node)  # the fence device may have been faster
            yield
        finally:
            for node in defined:
                self._engine.define(node)

    @contextmanager
    def _keep_off_for_copy(self) -> Iterator[None]:
        """Keep all nodes off while a snapshot replaces their disks, and mark unused copies."""
        nodes = self._nodes.values()
        is_empty = all(self._engine.state(node) is NodeState.ABSENT for node in nodes)
        with self._keep_off(*nodes):
            self._forget_faults()
            if is_empty:
                saved_clusters.copying_mark(self._settings.paths).touch()
            yield

    def _forget_faults(self) -> None:
        """End an incident, and drop a drill's note, because other disks take their place."""
        incident_record.abandon(self._settings.paths)
        with suppress(OSError):
            saved_clusters.drill_note_file(self._settings.paths).unlink()

    # -- make it, power -------------------------------------------------------------------------

    def make_disk(
        self, node: str, host_key: PrivateKey, user_key: PublicKey, configured: bool
    ) -> None:
        """Make a fresh disk that carries these keys."""
        with self._disk_lock, self._keep_off(self._find_node(node)):
            self._engine.make_disk(self._find_node(node), host_key, user_key, configured=configured)

    def remove_disk(self, node: str) -> None:
        """Forget what the node wrote."""
        with self._disk_lock, self._keep_off(self._find_node(node)):
            self._forget_faults()
            self._engine.remove_disk(self._find_node(node))

    def keep_disks(self, name: SnapshotName) -> None:
        """Keep copies of all nodes' disks. Raises LabError if the machine's disk could get full."""
        with self._disk_lock:
            # Remove this chapter's outdated snapshots, whose names differ in the 12-digit digest.
            for old in self._settings.paths.snapshots.glob(f"{name[:-12]}*"):
                if old.name != name:
                    remove_tree(old)
            others = set(self._engine.kept_disks()) - {name}
            if len(others) >= MAX_SNAPSHOTS:
                message = f"a lab keeps at most {MAX_SNAPSHOTS} copies of its disks"
                raise LabError(message, fix="halab down")
            if shutil.disk_usage(self._settings.state).free < MIN_FREE_BYTES:
                raise LabError(f"less than {MIN_FREE_BYTES // 10**9} GB of disk space is free")
            self._engine.keep_disks(name)

    def kept_disks(self) -> list[str]:
        """Return the names under which disks are kept."""
        return self._engine.kept_disks()

    def restore_disks(self, name: SnapshotName) -> None:
        """Replace all nodes' disks by kept ones."""
        with self._disk_lock:
            if name not in self._engine.kept_disks():
                raise LabError(f"this lab has kept no disks {name}")
            with self._keep_off_for_copy():
                self._engine.restore_disks(name)

    def define(self, node: str) -> None:
        """Let libvirt know the machine."""
        with self._disk_lock:
            identity = self._find_node(node)
            saved_clusters.copying_mark(self._settings.paths).unlink(missing_ok=True)
            self._engine.define(identity)
        self.keeper.save()

    def console(self, node: str) -> Program:
        """Open the machine's console."""
        return Program(self._engine.console_program(self._find_node(node)))

    def undefine(self, node: str) -> None:
        """Let libvirt forget the machine."""
        self._engine.undefine(self._find_node(node))
        self.keeper.save()

    def remove_others(self) -> None:
        """Remove every domain that is no node."""
        self._engine.remove_others()

    def start(self, node: str) -> None:
        """Power on."""
        with self._disk_lock:
            self._engine.start(self._find_node(node))

    def power_off(self, node: str) -> None:
        """Cut the power."""
        self._engine.power_off(self._find_node(node))
        predictions.record_power_cut(self._settings)

    def suspend(self, node: str) -> None:
        """Stop the node's clock."""
        self._engine.suspend(self._find_node(node))

    def resume(self, node: str) -> None:
        """Let a paused node run on."""
        self._engine.resume(self._find_node(node))

    # -- whole clusters (`Keeper`, `snapshot_cache`) --------------------------------------------

    def save_cluster(self) -> None:
        """Write out all that the end of the lab host would lose."""
        for node in self._nodes.values():
            self._engine.sync_disk(node)
        self.keeper.save()

    def resume_cluster(self) -> Resumed:
        """Boot the nodes of a stopped lab."""
        return self.keeper.resume()

    def set_cluster_aside(self, by: Reason, chapters: Count) -> list[str]:
        """Keep the cluster, and leave the lab without nodes."""
        return self.keeper.set_aside(by, chapters)

    def bring_cluster_back(
        self, number: int, chapters: Count, by: Reason = "halab restore"
    ) -> list[str]:
        """Exchange the cluster for one that was set aside."""
        return self.keeper.bring_back(number, chapters, by)

    def bring_cluster_copy(self, number: int, chapters: Count) -> list[str]:
        """Keep the cluster, and go on with a copy of it or of one that was set aside."""
        return self.keeper.bring_copy(number, chapters)

    def give_up_cluster(self, number: int) -> None:
        """Note that a student's replaced cluster may go once the lab needs its place."""
        self.keeper.give_up(number)

    def mark_cluster(self, maker: Annotated[str, Field(pattern=r"^[a-z0-9]{0,32}$")]) -> None:
        """Note which command has made the cluster; none for a student's."""
        self.keeper.mark(maker)

    def reference_disks(self) -> list[str]:
        """Return the names of the disks that the cache has for this lab."""
        return snapshot_cache.list_names(self._host)

    def take_reference_disks(
        self, name: SnapshotName, host_keys: dict[str, PrivateKey], user_key: PublicKey
    ) -> None:
        """Replace all nodes' disks by those of the cache, with these keys on them."""
        if host_keys.keys() != self._nodes.keys():
            raise UsageError("every node needs a host key, and no other machine gets one")
        with (
            self._disk_lock,
            snapshot_cache.use_snapshot(self._host, name) as folder,
            self._keep_off_for_copy(),
        ):
            self._engine.restore_disks(str(folder))
            for node in self._nodes.values():
                key = host_keys[node.name]
                files = render_disk_files(self._host, node, key, user_key, configured=False)
                self._engine.replace_files(node, files)

    # -- observe --------------------------------------------------------------------------------

    def state(self, node: str) -> NodeState:
        """Return what the engine sees of the node."""
        return self._engine.state(self._find_node(node))

    def addresses(self, node: str) -> dict[str, Place] | None:
        """Return the addresses that the node's kernel holds."""
        return self._engine.addresses(self._find_node(node))

    def runs(self, node: str, program: ProgramName) -> bool | None:
        """Tell whether a process of that name runs there."""
        return self._engine.runs(self._find_node(node), program)

    def observe(self, address: IPv4Address, every: Interval) -> Program:
        """Report who holds an address, until the client hangs up."""
        return Program(self._engine.observer(list(self._nodes), address, every))

    def own_files(self, node: str) -> list[str]:
        """Return the paths of the files on the node's own disk."""
        return self._engine.own_files(self._find_node(node))

    def packet_filter(self, node: str) -> str:
        """Return the rules in the node's kernel."""
        return self._engine.packet_filter(self._find_node(node))

    def diagnose(self, node: str) -> str:
        """Return what the node's processes are doing, and the end of its log."""
        return self._engine.diagnose(self._find_node(node))

    def screenshot(self, node: str) -> str:
        """Return the node's screen as a PNG, in base64."""
        return base64.b64encode(self._engine.screenshot(self._find_node(node))).decode()

    # -- predict and grade ----------------------------------------------------------------------

    def predict(self, seconds: Bound | None, questions: _Questions = ()) -> None:
        """Register a prediction: for how many seconds at most the page will be gone."""
        lab = Lab(self._settings)
        try:
            predictions.register(lab, seconds, questions)
        finally:
            lab.close()

    def check(
        self,
        chapters: Annotated[list[ChapterName], Field(min_length=1, max_length=20)],
        only: Annotated[list[CheckName], Field(max_length=100)],
    ) -> Program:
        """Run the checks of these chapters, and print the verdicts."""
        only_options = [f"--only={check}" for check in only]
        return Program(build_python_command("halabctl.checker.service", *chapters, *only_options))

    def replay(self) -> Program:
        """Read a hand-in, grade it in a second lab, and print the outcome."""
        path = self._host.folder / replays.SOCKET
        if saved_clusters.is_grading_lab(self._host.paths) or not path.exists():
            fix = "run `halab submit` in a terminal of your machine"
            raise UsageError("this lab cannot start a second one", fix=fix)
        return Program(build_python_command(replays.__name__, str(path)))

    def incident(
        self,
        action: Literal["after", "start", "ticket", "hint", "check", "explain", "give-up"],
        name: Annotated[str, Field(max_length=40, pattern=r"^([a-z][a-z0-9-]*)?$")],
        seed: Annotated[int, Field(ge=0, le=10**9)],
    ) -> Program:
        """Cause, judge or explain an incident, and print a text."""
        return Program(
            build_python_command("halabctl.run.incident_service", action, name, str(seed))
        )

    # -- the fence device (`FenceDaemon`) -------------------------------------------------------

    def fence_start(self, key: FenceKey | None) -> None:
        """Start the daemon, with a new key or the one that it had."""
        with self._disk_lock:  # or the keeper could record half a key, or start the daemon, too
            self._fence.start(key)
        self.keeper.save()

    def fence_stop(self) -> None:
        """End the daemon."""
        self._fence.stop()

    def fence_remove(self) -> None:
        """End the daemon, and remove its key."""
        self._fence.remove()

    def fence_running(self) -> bool:
        """Tell whether the daemon runs."""
        return self._fence.running

    def fence_powers(self) -> dict[str, bool]:
        """Try what the daemon's user may do with its libvirt socket."""
        return self._fence.powers()

    def define_stranger(self) -> None:
        """Define a machine that is no node, to try what is refused."""
        self._fence.define_stranger()

    def remove_stranger(self) -> None:
        """Remove the machine that is no node."""
        self._fence.remove_stranger()


def build_verb_table(host: Host) -> dict[str, Callable[..., object]]:
    """Return the verbs of a lab by name."""
    return _index_verbs(Verbs(host))


def _index_verbs(verbs: Verbs) -> dict[str, Callable[..., object]]:
    return {name: getattr(verbs, name) for name in vars(Verbs) if not name.startswith("_")}


def _offer_libvirt(host: Host, verbs: dict[str, Callable[..., object]]) -> None:
    """Serve the socket of `virsh`, and the one that notebooks take for libvirt's read-only one."""
    settings, record = host.settings, host.record
    nodes = {UUID(node.uuid): node.name for node in settings.identities}
    sockets = {virsh_address.get_socket_path(settings): nodes}
    if record.has_two_sides:
        sockets[FILTERED_LIBVIRT_FOLDER / Path(LIBVIRT_READ_ONLY).name] = {}
    for path, switchable_nodes in sockets.items():
        uri = settings.capabilities.libvirt_uri
        server = VirshSocket(path, record.student, verbs, uri, switchable_nodes)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def main() -> None:
    """Serve until killed."""
    paths = LabPaths(Path(sys.argv[1]))
    record, settings = read_record_and_settings(paths)
    os.environ |= {
        INSIDE_VARIABLE: settings.name,
        SCALE_VARIABLE: str(settings.timeout_scale),
        f"{PREFIX}NAME": settings.name,
        f"{PREFIX}STATE": str(settings.state),
    }
    if settings.course:
        os.environ[f"{PREFIX}COURSE"] = str(settings.course)
    host = Host(settings)
    verbs = Verbs(host)
    if settings.capabilities.makes_nodes:
        ended = threading.Event()  # never set: the threads end with this process
        threading.Thread(target=verbs.keeper.watch, args=(ended,), daemon=True).start()
        threading.Thread(target=watch, args=(make_engine(host), ended), daemon=True).start()
        threading.Thread(target=incident_record.watch, args=(settings, ended), daemon=True).start()
        _offer_libvirt(host, _index_verbs(verbs))
    with Broker(paths.starting_broker, record.student, _index_verbs(verbs)) as broker:
        broker.serve_forever()


if __name__ == "__main__":
    main()
