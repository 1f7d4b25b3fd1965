"""End a lab host, and remove what it has left on the machine."""

from halab.core.errors import UsageError
from halab.core.timeouts import eventually
from halab.host.lab_host import Host
from halabctl.file_trees import remove_tree
from halabctl.root_side.isolation import cgroups


def end(host: Host) -> None:
    """Kill the lab host, and with it everything in it. Needs root; safe when there is none."""
    eventually(
        lambda: _kill(host),
        within=15,
        every=0.02,
        what=f"the first process of lab {host.settings.name} has ended",
    )


def _kill(host: Host) -> bool:
    """Kill what holds the namespaces; True when nothing does."""
    living = host.holders()
    for process in living:
        process.kill()
    return not living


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
