"""How much memory and how many processes a lab may use. `cgroups` enforces it."""

from dataclasses import dataclass

from halab.core.settings import Settings

#: For the lab host's daemons, the checks, JupyterLab and its kernels: MiB, and processes.
HOST_MEMORY, HOST_PROCESSES = 2048, 3000
#: The MiB that QEMU needs beside its guest's memory: for devices, and for translated code.
QEMU_MEMORY = 768
#: The processes for each node. A container usually has about 150, and QEMU has a few threads.
CONTAINER_PROCESSES, QEMU_PROCESSES = 1000, 250


@dataclass(frozen=True)
class Limits:
    """The limits of one lab. The kernel counts threads as processes (cgroups(7), "pids")."""

    #: Bytes for the whole lab, with its nodes and notebooks.
    memory: int
    #: Processes of the whole lab.
    processes: int
    #: Processes of all nodes together.
    node_processes: int


def compute_limits(settings: Settings) -> Limits:
    """Return limits that leave room for every node to use all of its own memory."""
    node_memory, node_processes = settings.memory, CONTAINER_PROCESSES
    if settings.capabilities.boots_kernel:
        node_memory, node_processes = settings.memory + QEMU_MEMORY, QEMU_PROCESSES
    return Limits(
        memory=(HOST_MEMORY + settings.nodes * node_memory) * 2**20,
        processes=HOST_PROCESSES + settings.nodes * node_processes,
        node_processes=settings.nodes * node_processes,
    )
