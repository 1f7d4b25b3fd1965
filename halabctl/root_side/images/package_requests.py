"""Download the packages that a notebook requests (`halab.course.optional_packages`)."""

import os
import select
from contextlib import suppress
from pathlib import Path

from halab.core import manifests
from halab.core.errors import HalabError, MachineLacks
from halab.core.files import write_text
from halab.core.process import pidfd_open
from halab.course.optional_packages import FAILURE_SUFFIX, SERVED_VARIABLE
from halabctl.root_side.images import chapter_packages
lazy from halab.host.lab_host import Host


def serve(host: Host) -> None:
    """Start a process that downloads what this lab's notebooks request. Needs root.

    It ends with the calling process, also if that one becomes another program first.
    """
    os.environ[SERVED_VARIABLE] = "1"
    caller_pidfd = pidfd_open(os.getpid())
    if child := os.fork():
        os.close(caller_pidfd)
        os.waitpid(child, 0)
        return
    try:
        # An orphan: the program that the caller becomes expects no child of ours.
        os.setsid()
        if os.fork():
            return
        # It must hold neither the caller's locks nor its pipes.
        devnull = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(devnull, stream)
        os.dup2(caller_pidfd, 3)
        os.closerange(4, os.sysconf("SC_OPEN_MAX"))
        while not select.select([3], [], [], 0.3)[0]:  # readable once the caller has ended
            with suppress(HalabError, OSError):  # the lab may end at any moment
                for request in list(host.paths.progress.glob("*.packages")):
                    _handle_request(host, request)
    finally:
        os._exit(0)


def _handle_request(host: Host, request: Path) -> None:
    """Download the packages of the chapter that a request names, or write the error beside it.

    The list of packages comes from root's manifest of that chapter, and never from the notebook.
    """
    if not request.is_file():
        return
    try:
        manifest = manifests.read_all().get(request.stem)
        if manifest is None:
            raise MachineLacks(f"the command that opened this lab knows no chapter {request.stem}")
        chapter_packages.fetch(Path(host.record.image), host.settings, manifest)
    except Exception as error:  # whatever it is, a notebook waits for it, and we have no terminal
        reason = error.one_line if isinstance(error, HalabError) else repr(error)
        write_text(request.with_suffix(FAILURE_SUFFIX), reason)
    finally:
        request.unlink(missing_ok=True)
