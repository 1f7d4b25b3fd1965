"""End a lab host, and remove what it has left on the machine."""

from halab.core.errors import UsageError
from halab.core.timeouts import eventually
from halab.host.lab_host import Host
from halabctl.file_trees import remove_tree
from halabctl.root_side.isolation import cgroups


def end(host: Host) -> None:
    """Kill the lab host, and with it everything in it. Needs root; safe when there is none."""
    eventually(
        lambda: _kill_holders(host),
        within=15,
        every=0.02,
        what=f"the first process of lab {host.settings.name} has ended",
    )


def _kill_holders(host: Host) -> bool:
    """Kill the processes that hold the namespaces, and return True if there were none."""
    holders = host.holders()
    for process in holders:
        process.kill()
    return not holders


def remove(host: Host) -> None:
    """End the lab host, and remove what it kept. Needs root; safe when there is none.

    Raises UsageError when the folder has something else in it.
    """
    if host.folder.is_dir() and any(host.folder.iterdir()) and not host.paths.holds_a_lab:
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
        lambda: _try_remove_cgroups(host),
        within=15,
        what=f"the cgroup folders of lab {host.settings.name} removed",
    )


def _try_remove_cgroups(host: Host) -> bool:
    """Try to remove the lab's cgroups, and return whether that worked."""
    try:
        cgroups.remove(host.settings.name)
    except OSError:
        return False  # the kernel is still ending the last processes
    return True
