"""Give the nodes the packages of an optional chapter, when it begins.

The lab host has no way to the Internet. So the notebook leaves an empty file as its request. A
process outside the lab host downloads the packages, and removes that file. If the download fails,
it first leaves the reason in another file.
"""

import hashlib
import os
from contextlib import suppress
from pathlib import Path

from halab.core.errors import DeadlinePassed, MachineLacks
from halab.core.files import read_text
from halab.core.manifests import Manifest
from halab.core.settings import Settings
from halab.core.timeouts import eventually
lazy from halab.course import questions
lazy from halab.lab.lab import Lab

#: Tells the programs inside that a process outside serves their requests.
SERVED_VARIABLE = "HALAB_DOWNLOADS"
#: Seconds that a download may take: a little less than a cell of a batch run.
DOWNLOAD_TIMEOUT = 280
#: The suffix of the file that says why a download failed.
FAILURE_SUFFIX = ".failed"


def name_repository(manifest: Manifest) -> str:
    """Return the name of a chapter's apt repository. It changes with the list of packages."""
    digest = hashlib.sha256(" ".join(manifest.packages).encode()).hexdigest()
    return f"{manifest.name}-{digest[:8]}"


def has_extra_packages(manifest: Manifest) -> bool:
    """Tell whether a chapter needs packages that the image lacks."""
    return manifest.optional and bool(manifest.packages)


def add_apt_source(lab: Lab, manifest: Manifest) -> None:
    """Make a chapter's packages available to apt on every node. Raises MachineLacks."""
    if not has_extra_packages(manifest) or not lab.settings.capabilities.makes_nodes:
        return
    url = f"http://{lab.settings.host_address}/{name_repository(manifest)}"

    def is_served() -> bool:
        return lab.nodes[0].run("curl --fail --head %s", f"{url}/Packages").ok

    if not is_served() and SERVED_VARIABLE in os.environ:
        _request_download(lab.settings, manifest)
    if not is_served():
        raise MachineLacks(
            f"the packages of {manifest.name} could not be downloaded",
            fix=f"run `halab image --chapter {manifest.name[:2]}` outside the lab, and try again",
        )
    source = f"deb [trusted=yes] {url} ./"
    command = "echo %s > %s && apt-get -qq update"
    lab.each(lambda node: node.check_output(command, source, _source_list_file(manifest)))


def _request_download(settings: Settings, manifest: Manifest) -> None:
    """Request a chapter's packages, and wait for the answer. Raises MachineLacks."""
    if questions.is_interactive():  # a batch run must print the same each time
        print("downloading the packages of this chapter")
    request = _request_file(settings, manifest)
    failure = request.with_suffix(FAILURE_SUFFIX)
    failure.unlink(missing_ok=True)
    request.touch()
    command = f"`halab image --chapter {manifest.name[:2]}`"
    try:
        eventually(lambda: not request.exists(), within=DOWNLOAD_TIMEOUT)
    except DeadlinePassed:
        raise MachineLacks(
            f"the download of the packages of {manifest.name} has not ended yet",
            fix=f"try again in some minutes; outside the lab, {command} waits for its end",
        ) from None
    with suppress(FileNotFoundError):
        fix = f"remove the cause and try again, or run {command} outside the lab"
        raise MachineLacks(read_text(failure), fix=fix)


def has_begun(lab: Lab, manifest: Manifest) -> bool:
    """Tell whether a chapter has begun on this cluster: a node has the chapter's apt source."""
    running = [node for node in lab if node.state == "running"]
    return any(node.run("test -e %s", _source_list_file(manifest)).ok for node in running)


def _request_file(settings: Settings, manifest: Manifest) -> Path:
    return settings.paths.progress / f"{manifest.name}.packages"


def _source_list_file(manifest: Manifest) -> str:
    return f"/etc/apt/sources.list.d/{manifest.name}.list"
