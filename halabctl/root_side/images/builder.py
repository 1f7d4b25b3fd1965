"""Helpers for building images: one build at a time, in a folder that is renamed at the end."""

import os
import signal
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import IO

from halab.core.errors import ImageError
from halab.core.locks import lock_or_wait
from halabctl.file_trees import remove_tree
from halabctl.root_side.images import mirror_access

#: The folders of builds; those that an ended build left behind are removed by the next one.
PREFIX = ".building-"
#: Debian starts what it installs, and a cluster daemon must not start before it is configured
#: (invoke-rc.d(8), "policy-rc.d"). mmdebstrap has its own such file, and removes it at the end.
POLICY = "#!/bin/sh\nexit 101\n"
#: The prefixes of the lines in which mmdebstrap says what went wrong.
ERROR_PREFIXES = ("E:", "W:", "E ")
#: Options of tar(1). File capabilities are extended attributes (capabilities(7)).
TAR_OPTIONS = ("--numeric-owner", "--xattrs", "--xattrs-include=*")


def build_once(
    cache: Path,
    line: Callable[[str], None],
    is_built: Callable[[], bool],
    build: Callable[[Path, int], None],
) -> None:
    """Wait for other builds, then call `build` with a work folder, unless `is_built()` by now.

    `build` also gets the descriptor of the lock. The folder is removed at the end, unless `build`
    renamed it. `line` is called with what we wait for. Raises ImageError when a file cannot be
    written."""
    try:
        cache.mkdir(parents=True, exist_ok=True)
        waiting_message = "I: another build is in progress; waiting for it"
        with lock_or_wait(cache / ".lock", lambda: line(waiting_message)) as lock_file:
            if is_built():
                return
            for leftover in cache.glob(f"{PREFIX}*"):  # only the holder of the lock builds
                remove_tree(leftover)
            work = Path(tempfile.mkdtemp(prefix=PREFIX, dir=cache))
            try:
                work.chmod(0o755)
                build(work, lock_file.fileno())
            finally:
                remove_tree(work)
    except OSError as error:
        raise ImageError(
            f"could not write the image: {error}",
            fix="free some disk space, then run `halab image`",
        ) from None


def run_mmdebstrap(
    *argv: str, lock_fd: int, line: Callable[[str], None], mirror: str | None = None
) -> None:
    """Run mmdebstrap(1) as root. `line` gets each line of its output.

    `lock_fd` is the lock's descriptor. When this process is killed, so is mmdebstrap; until it has
    ended, it holds the lock too. An interruption ends all processes of mmdebstrap: the first one
    would only wait for the others. Raises ImageError."""
    command = ["setpriv", "--pdeathsig", "TERM", "mmdebstrap", "--mode=root", *argv]
    if mirror:
        command.append(mirror)
    # mmdebstrap ignores the machine's apt.conf, and its --aptopt would stay in the image.
    proxy = mirror_access.apt_proxy(mirror or mirror_access.DEBIAN)
    process = subprocess.Popen(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, **proxy, "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"},
        pass_fds=(lock_fd,),
        start_new_session=True,
    )
    assert process.stdout
    lines = []
    try:
        for text in process.stdout:
            lines.append(text.rstrip())
            line(lines[-1])
    except BaseException:
        os.killpg(process.pid, signal.SIGTERM)
        try:
            process.wait(3)
        except subprocess.TimeoutExpired:  # one of them ignores the signal
            os.killpg(process.pid, signal.SIGKILL)
        raise
    finally:
        process.wait()
    if process.returncode:
        raise _explain_failure(lines)


def _explain_failure(lines: list[str]) -> ImageError:
    """Return the error for a failed build, with the lines of output that explain it.

    If a package's script has failed, its reason comes just before dpkg's error, and long before the
    end.
    """
    error_lines = [
        text for text in lines if text.startswith(ERROR_PREFIXES) or "No space left" in text
    ]
    dpkg_index = next(
        (index for index, text in enumerate(lines) if text.startswith("dpkg: error")), None
    )
    excerpt, fix = (error_lines or lines)[-6:], "free some disk space or repair the network"
    if dpkg_index is not None:
        excerpt, fix = (
            lines[max(dpkg_index - 4, 0) : dpkg_index + 2] + error_lines[-2:],
            "remove this cause",
        )
    problem = "\n".join(["mmdebstrap could not build the image:", *excerpt])
    return ImageError(problem, fix=f"{fix}, then run `halab image`")


def unpack(packed: IO[bytes], folder: Path, *parts: str) -> None:
    """Unpack an archive of tar(1), or only these parts of it, with owners and attributes.

    `packed` is a file, which is read from its start. Raises ImageError.
    """
    process = subprocess.run(
        ["tar", "--extract", "--file=/dev/stdin", *TAR_OPTIONS, f"--directory={folder}", *parts],
        stdin=packed,
        capture_output=True,
        text=True,
        check=False,
    )
    if process.returncode:
        raise ImageError(
            f"could not unpack the image: {process.stderr.strip()[-500:]}",
            fix="free some disk space, then run `halab image`",
        )


def write_policy(root: Path) -> None:
    """Let no package of this root file system start a daemon when it is installed."""
    policy = root / "usr" / "sbin" / "policy-rc.d"
    policy.write_text(POLICY)
    policy.chmod(0o755)
