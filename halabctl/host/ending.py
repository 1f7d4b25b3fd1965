"""End a lab host, and remove what it has left on the machine."""

from contextlib import suppress

from halab.core.errors import LabError, UsageError
from halab.core.files import remove_tree
from halab.core.process import Process
from halab.core.records import read_record
from halab.core.timeouts import eventually
from halab.host.lab_host import START_AFRESH, Host
from halabctl.host.isolation import cgroups


def end(host: Host) -> None:
    """Kill the lab host, and with it everything in it. Needs root; safe when there is none."""
    eventually(
        lambda: _kill(host),
        within=15,
        every=0.02,
        what=f"the first process of lab {host.settings.name} has ended",
    )


def _kill(host: Host) -> bool:
    """Kill what holds the namespaces, recorded or not; True when nothing does.

    A zombie does not hold them: where process 1 does not reap, as in a container, it stays.
    """
    recorded = None
    with suppress(LabError):
        recorded = read_record(host.paths.process_record, Process, fix=START_AFRESH)
    holders = [process for process in (recorded, host.find_holder()) if process]
    living = [process for process in holders if process.alive]
    for process in living:
        process.kill()
    return not living


def remove(host: Host) -> None:
    """End the lab host, and remove what it kept. Needs root; safe when there is none.

    Raises UsageError when the folder has something else in it.
    """
    if host.folder.is_dir() and any(host.folder.iterdir()) and not host.paths.are_a_labs:
        raise UsageError(
            f"{host.folder} is not the folder of a lab, so it is not removed",
            fix="choose another `state` or another `name`",
        )
    stop(host)
    remove_tree(host.folder)


def stop(host: Host) -> None:
    """End the lab host, and remove all of it but its folder. Needs root; safe to repeat."""
    end(host)
    eventually(
        lambda: _no_cgroups(host),
        within=15,
        what=f"the cgroup folders of lab {host.settings.name} removed",
    )


def _no_cgroups(host: Host) -> bool:
    try:
        cgroups.remove(host.settings.name)
    except OSError:
        return False  # the kernel is still ending the last processes
    return True
