"""Start a new or a stopped lab host, or repair one that runs. Needs root."""

import grp
import os
import platform
import pwd
import secrets
import shutil
import subprocess
from contextlib import suppress
from datetime import UTC, datetime
from importlib import metadata
from pathlib import Path
from typing import Any, Protocol
lazy from collections.abc import Callable

from halab.core.command import build_python_command, run_here
from halab.core.errors import DeadlinePassed, ImageError, LabError, UsageError
from halab.core.files import is_private_group
from halab.core.records import write_record
from halab.core.timeouts import eventually, seconds
from halab.host import saved_clusters
from halab.host.host_record import REVISION, HostRecord
from halab.host.lab_host import PROXY, RESTART, START_AFRESH
from halab.host.user_ids import STUDENTS
from halabctl.root_side import ending
lazy from halab.host.lab_host import Host

#: MiB without which nodes do not even boot (`halab doctor` asks for what the chapters need).
MIN_FREE_MIB = 64
#: The longest path of a Unix socket, in bytes (unix(7)).
LONGEST_SOCKET = 107
LOST_IMAGE = (
    "put the image back, or build it with `halab image`; "
    "to give up the nodes' disks instead: halab down, then halab up"
)
NO_ROOM = "free some disk space, or set HALAB_STATE to a folder on another one"


class BuiltImage(Protocol):
    """What a lab host records of the image that its nodes have."""

    @property
    def folder(self) -> Path:
        """Where it lies."""

    @property
    def contents(self) -> str:
        """A digest of what it holds."""

    @property
    def versions(self) -> dict[str, str]:
        """Package -> version, of those that the chapters are about."""


def start(
    host: Host,
    image: BuiltImage | None,
    owner: pwd.struct_passwd,
    facts: dict[str, Any],
) -> None:
    """Start the lab host, or repair one that is half there. The disks of a stopped lab stay.

    `facts` of the engine are recorded; those of existing machines stand for an image's. Raises
    LabError; UsageError when the lab belongs to another user, or when its path is too long.
    """
    _refuse_other_owners(host, owner)
    _refuse_long_path(host)
    if host.nodes_outlive_it and not host.process:
        # A damaged record is made anew.
        record = host.readable_record or _build_record(host, image, owner, facts)
        owner = pwd.getpwuid(record.uid)
        _make_folders(host, owner)
        _save_record(host, record, owner)
        _launch(host)
        return
    _refuse_full_disk(host)
    if process := host.process:
        # It may be starting still: the command that started it may have been killed.
        # Wait for what is left of a boot's time, but at least 5 s. `seconds(1)` is the factor for
        # all waits. We divide by it, because the wait multiplies by it again.
        remaining = max(seconds("boot") - process.age, seconds(5)) / seconds(1)
        _wait_until_ready(host, remaining, lambda: host.process is not None)
        _repair(host, owner)
        return
    if saved_clusters.is_resumable(host.paths):
        _start_again(host, owner)
        return
    ending.remove(host)
    try:
        _make_folders(host, owner)
        saved_clusters.untouched_mark(host.paths).touch()
        _save_record(host, _build_record(host, image, owner, facts), owner)
        _launch(host)
    except BaseException as error:
        ending.remove(host)
        if isinstance(error, OSError):
            raise LabError(
                f"cannot write the lab's files in {host.folder}: {error.strerror or error}",
                fix=NO_ROOM,
            ) from None
        raise


def _start_again(host: Host, owner: pwd.struct_passwd) -> None:
    """Start the lab host of a stopped lab, with its image. Its broker can then boot the nodes."""
    _require_keys_and_image(host)
    ending.stop(host)
    _make_folders(host, owner)
    record = host.record
    versions = record.versions | {"kernel": platform.release()}
    group = grp.getgrgid(owner.pw_gid).gr_name
    changes = {"versions": versions, "uid": owner.pw_uid, "group": group, "gid": owner.pw_gid}
    # A teacher's folder leaves no trace on the nodes, so it may change between two starts.
    changes["settings"] = record.settings | host.settings.model_dump(
        mode="json", include={"course"}
    )
    _save_record(host, record.model_copy(update=changes), owner)
    saved_clusters.stopped_mark(host.paths).touch()
    _launch(host)


def _refuse_long_path(host: Host) -> None:
    excess = len(os.fsencode(host.settings.paths.starting_broker)) - LONGEST_SOCKET
    if excess > 0:
        raise UsageError(
            f"the path of the lab's folder is {excess} characters too long: {host.folder}",
            fix="choose a shorter folder with HALAB_STATE",
        )


def _refuse_other_owners(host: Host, owner: pwd.struct_passwd) -> None:
    record = host.readable_record
    if not record or record.uid == owner.pw_uid:
        return
    if host.running or (record.has_two_sides and saved_clusters.is_resumable(host.paths)):
        with suppress(KeyError):  # in a new container, the same student may have another id
            raise UsageError(
                f"lab {host.settings.name} belongs to {pwd.getpwuid(record.uid).pw_name}",
                fix="start your own: HALAB_NAME=another halab up",
            )


def _refuse_full_disk(host: Host) -> None:
    free = shutil.disk_usage(host.settings.state).free >> 20
    if free < MIN_FREE_MIB:
        raise LabError(
            f"{free} MiB are left on the disk of {host.settings.state}; "
            f"a lab needs {MIN_FREE_MIB} MiB",
            fix=NO_ROOM,
        )


def _make_folders(host: Host, owner: pwd.struct_passwd) -> None:
    """Make the folders of the lab that are missing: root's, and those that notebooks write to."""
    paths = host.paths
    user, group = get_notebook_ids(host, owner)
    for folder in (paths.records, paths.logs):
        folder.mkdir(parents=True, exist_ok=True)
    # Snapshots have the modes that the nodes chose, and root copies them back.
    paths.snapshots.mkdir(exist_ok=True)
    paths.snapshots.chmod(0o700)
    for folder in (paths.keys, paths.progress, paths.locks, paths.desk):
        folder.mkdir(mode=0o700, exist_ok=True)
        os.chown(folder, user, group, follow_symlinks=False)
    # Both sides use its sockets: `halabctl.root_side.isolation.student_mounts` shows it as the
    # student's own.
    os.chown(paths.desk, owner.pw_uid, owner.pw_gid, follow_symlinks=False)


def get_notebook_ids(host: Host, owner: pwd.struct_passwd) -> tuple[int, int]:
    """Return the user id and the group id that notebooks have on the machine."""
    if host.settings.capabilities.private_host:
        return STUDENTS.outside, STUDENTS.outside
    return owner.pw_uid, owner.pw_gid


def _build_record(
    host: Host,
    image: BuiltImage | None,
    owner: pwd.struct_passwd,
    facts: dict[str, Any],
) -> HostRecord:
    settings = host.settings.scale_timeouts(float(facts.get("slowness", 1)))
    versions = {"halab": metadata.version("halab"), "kernel": platform.release()}
    fields: dict[str, Any] = {
        "revision": REVISION,
        "settings": settings.model_dump(mode="json"),
        "versions": versions,
        "uid": owner.pw_uid,
        "group": grp.getgrgid(owner.pw_gid).gr_name,
        "gid": owner.pw_gid,
        "instance": secrets.token_hex(4),
        "start": datetime.now(UTC).isoformat(timespec="seconds"),
    }
    if image:
        versions |= image.versions
        fields |= {"image": str(image.folder), "image_digest": image.contents}
    return HostRecord(**fields | facts)


def _save_record(host: Host, record: HostRecord, owner: pwd.struct_passwd) -> None:
    """Write the record, which root obeys.

    That of existing machines may contain a fence agent's password: only root and the owner may read
    it. An owner without a private group can also write it.
    """
    path, (uid, gid) = host.paths.host_record, get_notebook_ids(host, owner)
    if host.settings.capabilities.private_host:
        write_record(path, record, owner=(0, 0))  # the owner and notebooks read it, too
    elif uid != os.geteuid() and is_private_group(uid, gid):
        write_record(path, record, mode=0o640, owner=(0, gid))
    else:
        write_record(path, record, mode=0o600, owner=(uid, gid))


def _launch(host: Host) -> None:
    """Start the process that holds the namespaces, and wait until the lab host is ready."""
    host.paths.broker.unlink(missing_ok=True)  # that of an earlier lab host on this machine itself
    # The holder has the lock until it has recorded itself: nobody can kill us in between.
    with _get_log_path(host).open("wb") as output:
        holder = subprocess.Popen(
            build_python_command(
                "halabctl.root_side.supervisor", str(host.folder), "hold", *map(str, host.lock)
            ),
            cwd="/",
            env={name: value for name, value in os.environ.items() if not PROXY.fullmatch(name)},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
            pass_fds=host.lock,
        )
    _wait_until_ready(host, "boot", lambda: holder.poll() is None)


def _wait_until_ready(host: Host, within: str | float, is_alive: Callable[[], bool]) -> None:
    """Wait until the lab host has opened its broker. Raises LabError when it does not, or ends."""
    name, broker = host.settings.name, host.paths.broker
    try:
        eventually(lambda: not is_alive() or broker.exists(), within=within, every=0.02)
    except DeadlinePassed:
        problem = f"lab {name} runs and does not answer: its socket {broker} is missing"
        fix = RESTART if host.settings.capabilities.private_host else START_AFRESH
        raise LabError(f"{problem}\n{_read_tail(_get_log_path(host))}".rstrip(), fix=fix) from None
    if not is_alive():
        problem = f"the lab host of {name} ended while it started"
        raise LabError(f"{problem}\n{_read_tail(_get_log_path(host))}", fix="halab doctor")


def _repair(host: Host, owner: pwd.struct_passwd) -> None:
    """Start the daemons that are gone again: nodes survive them. Make missing folders anew."""
    _require_keys_and_image(host)
    _make_folders(host, owner)
    command = build_python_command("halabctl.root_side.supervisor", str(host.folder), "repair")
    run_here(*command, timeout=seconds("boot"), where="host").check(LabError)


def _require_keys_and_image(host: Host) -> None:
    """Raise LabError when the owner's keys are gone and nodes were made with them; ImageError."""
    name = host.settings.name
    if key := _find_lost_key(host):
        raise LabError(
            f"lab {name} has lost its SSH key: {key} is missing, and the nodes accept no other",
            fix=START_AFRESH,
        )
    record, parts = host.record, []
    if host.settings.capabilities.makes_nodes:
        parts.append(Path(record.image, "rootfs", "sbin"))
    if record.machine_image:
        parts.append(Path(record.machine_image, "disk.qcow2"))
    for part in parts:
        if not part.exists():
            raise ImageError(f"lab {name} has lost its image: {part} is gone", fix=LOST_IMAGE)


def _find_lost_key(host: Host) -> Path | None:
    """Return the path of the owner's key if it is missing although nodes need it; else None."""
    keys, nodes = host.paths.keys, host.paths.nodes
    key = keys / "id_ed25519"
    if not nodes.exists() or not any(nodes.iterdir()):
        return None
    # Chapter 01 makes disks before it needs the key, which is there before `known_hosts`.
    is_needed = not keys.exists() or (keys / "known_hosts").exists()
    return key if is_needed and not key.exists() else None


def _get_log_path(host: Host) -> Path:
    return host.paths.logs / "supervisor.log"


def _read_tail(log: Path) -> str:
    """Return the last five lines of a log."""
    if not log.exists():
        return ""
    return "\n".join(log.read_text(errors="replace").splitlines()[-5:])
