"""Describe what a node does when it fails to boot, as far as root sees it from the lab host."""

import time
from contextlib import suppress
from pathlib import Path

import psutil

from halab.core.capabilities import Capabilities

#: libvirt keeps `DRIVER/NODE.pid` and `DRIVER/NODE.log` in these folders.
RUN, LOGS = Path("/run/libvirt"), Path("/var/log/libvirt")
#: Seconds over which we measure the use of the processor.
SAMPLE_SECONDS = 0.3
#: How many processes and lines of the log we show, and how many characters of each line.
PROCESSES, LINES, WIDTH = 8, 5, 200


def diagnose(capabilities: Capabilities, node: str) -> str:
    """Tell what the node's processes are doing, and quote the end of libvirt's log of it."""
    driver, lines = capabilities.libvirt_driver, []
    if capabilities.private_host:  # the machine's own libvirtd has process ids that we cannot see
        lines += _describe_processes(RUN / driver / f"{node}.pid") or ["it has no process"]
    with suppress(OSError):
        log = (LOGS / driver / f"{node}.log").read_text(errors="replace")
        if last := log.strip().splitlines()[-LINES:]:
            lines += ["libvirt's log of it ends with:", *(f"  {line}" for line in last)]
    # A node chooses the names of its processes, and they must not control the user's terminal.
    return "\n".join("".join(filter(str.isprintable, line))[:WIDTH] for line in lines)


def _describe_processes(pid_file: Path) -> list[str]:
    """Describe the process that runs a node, and the first ones that it has started."""
    try:
        first = psutil.Process(int(pid_file.read_text()))
        processes = [first, *first.children(recursive=True)][:PROCESSES]
    except OSError, ValueError, psutil.Error:
        return []
    for process in processes:
        with suppress(psutil.Error):
            process.cpu_percent()  # the next call measures from here
    time.sleep(SAMPLE_SECONDS)
    lines = []
    for process in processes:
        with suppress(psutil.Error):
            use = f"{process.cpu_percent():.0f}% of a core"
            lines.append(f"process {process.name()}: {process.status()}, {use}")
    return lines
