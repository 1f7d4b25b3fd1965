"""Find out whether halab itself runs in a container of Docker or Podman."""

from contextlib import suppress
from pathlib import Path

lazy import psutil

#: Files that Docker and Podman put into each of their containers.
MARKS = (Path("/.dockerenv"), Path("/run/.containerenv"))
#: The programs that start a container's command as their first child, and end when it ends.
INITS = ("tini", "tini-static", "docker-init", "podman-init", "catatonit", "dumb-init")


def is_inside() -> bool:
    """Tell whether this process runs in a container of Docker or Podman."""
    return any(mark.exists() for mark in MARKS)


def is_tied_to_this_process() -> bool:
    """Tell whether the container ends with this process, as with the command of `docker run`."""
    return is_inside() and _is_main_command()


def _is_main_command() -> bool:
    """True for process 1, and for the command that it runs through nothing but INITS.

    The parent alone does not tell, because process 1 also adopts every orphan.
    """
    process = psutil.Process()
    with suppress(psutil.Error):
        while process.pid != 1:
            parent = process.parent()
            if not parent or parent.name() not in INITS:
                return False
            oldest = min(parent.children(), key=lambda child: (child.create_time(), child.pid))
            if process != oldest:
                return False
            process = parent
    return process.pid == 1
