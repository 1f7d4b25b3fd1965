"""Convert the folder of a lab that an earlier release has left, before the lab starts."""

import os
from contextlib import suppress

from pydantic import TypeAdapter

from halab.core.errors import LabError
from halab.core.files import write_text
from halab.core.records import read_record, write_record
from halab.core.settings import Settings
from halab.host import saved_clusters
from halab.host.host_record import REVISION, HostRecord
from halab.host.lab_host import Host


def migrate(host: Host) -> None:
    """Bring a lab that does not run into today's format. Needs root, and the lab's lock.

    No disk changes, and each file is replaced in one step, so it is safe to repeat after a crash.
    """
    if host.holders():
        return
    paths = host.paths
    if not paths.host_record.exists():
        _migrate_from_0_1(host)
    # During an incident, this mark has the number of the student's own cluster, which is kept
    # aside. halab 0.2 left the mark empty.
    with suppress(FileNotFoundError):
        if not saved_clusters.practice_mark(paths).read_bytes():
            waiting = [
                cluster.number
                for cluster in saved_clusters.list_kept(paths)
                if cluster.by == saved_clusters.INCIDENT
            ]
            write_text(saved_clusters.practice_mark(paths), str(max(waiting, default=0)))
    if old := host.readable_record:
        # A setting that a release did not know had its default.
        unknown = Settings.model_fields.keys() - old.settings.keys()
        defaults = {key: Settings.model_fields[key].default for key in unknown}
        defaults = TypeAdapter(dict).dump_python(defaults, mode="json")
        new = old.model_copy(update={"revision": REVISION, "settings": old.settings | defaults})
        if new != old:
            status = os.stat(paths.host_record)  # it may contain a fence agent's password
            owner = status.st_uid, status.st_gid
            write_record(paths.host_record, new, mode=status.st_mode & 0o777, owner=owner)


def _migrate_from_0_1(host: Host) -> None:
    """Move the record of a lab of halab 0.1 into today's folder, and give its keys to the student.

    The notebooks of that release ran as the lab's owner.
    """
    path, record = host.folder / "host.json", None
    with suppress(LabError):  # a damaged one stays, and `halab down` removes it
        record = read_record(path, HostRecord, fix="")
    if not record:
        return
    for key in host.paths.keys.glob("*") if record.has_two_sides else ():
        os.chown(key, record.student, record.student, follow_symlinks=False)
    host.paths.records.mkdir(exist_ok=True)
    path.rename(host.paths.host_record)
