"""Give the nodes the packages of an optional chapter, when it begins.

The lab host has no way to the Internet. So the notebook leaves an empty file as its request. A
process outside the lab host downloads the packages, and removes that file. If the download fails,
it first leaves the reason in another file.
"""

from __future__ import annotations

import os
import select
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from halab.core import _course
from halab.core._course import Record
from halab.core.errors import DeadlinePassed, HalabError, MachineLacks
from halab.core.files import read_text, write_text
from halab.core.process import _pidfd_open
from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halab.lab.images import _chapter_packages

if TYPE_CHECKING:
    from halab.host.lab_host import Host
    from halab.lab.lab import Lab

#: Tells the programs inside that a process outside serves their requests.
SERVED = "HALAB_DOWNLOADS"
#: Seconds that a download may take: a little less than a cell of a batch run.
LONGEST = 280
#: The suffix of the file that says why a download failed.
FAILED = ".failed"


def offer(lab: Lab, record: Record) -> None:
    """Let apt on every node know a chapter's packages. Raises MachineLacks."""
    if not _chapter_packages.wanted(record) or not lab.settings.capabilities.makes_nodes:
        return
    url = f"http://{lab.settings.host_address}/{_chapter_packages.name_of(record)}"

    def there() -> bool:
        return lab.nodes[0].run("curl --fail --head %s", f"{url}/Packages").ok

    if not there() and SERVED in os.environ:
        _ask(lab.settings, record)
    if not there():
        raise MachineLacks(
            f"the packages of {record.name} could not be downloaded",
            fix=f"run `halab image --chapter {record.name[:2]}` outside the lab, and try again",
        )
    source = f"deb [trusted=yes] {url} ./"
    command = "echo %s > %s && apt-get -qq update"
    lab.each(lambda node: node.check_output(command, source, _source_list(record)))


def _ask(settings: Settings, record: Record) -> None:
    """Request a chapter's packages, and wait for the answer. Raises MachineLacks."""
    from halab.course import questions  # slow to import, and commands do not need it

    if questions._interactive():  # a batch run must print the same each time
        print("downloading the packages of this chapter")
    request = _request(settings, record)
    failure = request.with_suffix(FAILED)
    failure.unlink(missing_ok=True)
    request.touch()
    command = f"`halab image --chapter {record.name[:2]}`"
    try:
        eventually(lambda: not request.exists(), within=LONGEST)
    except DeadlinePassed:
        raise MachineLacks(
            f"the download of the packages of {record.name} has not ended yet",
            fix=f"try again in some minutes; outside the lab, {command} waits for its end",
        ) from None
    with suppress(FileNotFoundError):
        fix = f"remove the cause and try again, or run {command} outside the lab"
        raise MachineLacks(read_text(failure), fix=fix)


def begun(lab: Lab, record: Record) -> bool:
    """True if a chapter has begun on this cluster, because a node knows its packages."""
    running = [node for node in lab if node.state == "running"]
    return any(node.run("test -e %s", _source_list(record)).ok for node in running)


def serve(host: Host) -> None:
    """Start a process that downloads what this lab's notebooks request. Needs root.

    It ends with the calling process, also if that one becomes another program first.
    """
    os.environ[SERVED] = "1"
    caller = _pidfd_open(os.getpid())
    if child := os.fork():
        os.close(caller)
        os.waitpid(child, 0)
        return
    try:
        # An orphan: the program that the caller becomes expects no child of ours.
        os.setsid()
        if os.fork():
            return
        # It must hold neither the caller's locks nor its pipes.
        nothing = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(nothing, stream)
        os.dup2(caller, 3)
        os.closerange(4, os.sysconf("SC_OPEN_MAX"))
        while not select.select([3], [], [], 0.3)[0]:
            with suppress(HalabError, OSError):  # the lab may end at any moment
                for request in list(host.paths.progress.glob("*.packages")):
                    _answer(host, request)
    finally:
        os._exit(0)


def _answer(host: Host, request: Path) -> None:
    """A request only names a chapter. The packages come from root's record of that chapter."""
    if not request.is_file():
        return
    try:
        record = _course.records().get(request.stem)
        if record is None:
            raise MachineLacks(f"the command that opened this lab knows no chapter {request.stem}")
        _chapter_packages.fetch(Path(host.record.image), host.settings, record)
    except Exception as error:  # whatever it is, a notebook waits for it, and we have no terminal
        reason = error.one_line if isinstance(error, HalabError) else repr(error)
        write_text(request.with_suffix(FAILED), reason)
    finally:
        request.unlink(missing_ok=True)


def _request(settings: Settings, record: Record) -> Path:
    return settings.paths.progress / f"{record.name}.packages"


def _source_list(record: Record) -> str:
    return f"/etc/apt/sources.list.d/{record.name}.list"
