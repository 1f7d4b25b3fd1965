"""Building an image: one build at a time, in a folder that is renamed as the last step."""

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
#: Lines of mmdebstrap's output that say what went wrong begin so.
WRONG = ("E:", "W:", "E ")
#: Options of tar(1). File capabilities are extended attributes (capabilities(7)).
ATTRIBUTES = ("--numeric-owner", "--xattrs", "--xattrs-include=*")


def build_once(
    cache: Path,
    line: Callable[[str], None],
    built: Callable[[], bool],
    build: Callable[[Path, int], None],
) -> None:
    """Wait for other builds, then call `build` with a folder, unless the image is `built` by now.

    `build` also gets the descriptor of the lock. The folder is removed at the end, unless `build`
    renamed it. `line` is called with what we wait for. Raises ImageError when a file cannot be
    written."""
    try:
        cache.mkdir(parents=True, exist_ok=True)
        wait = "I: another build is in progress; waiting for it"
        with lock_or_wait(cache / ".lock", lambda: line(wait)) as held:
            if built():
                return
            for left in cache.glob(f"{PREFIX}*"):  # only the holder of the lock builds
                remove_tree(left)
            work = Path(tempfile.mkdtemp(prefix=PREFIX, dir=cache))
            try:
                work.chmod(0o755)
                build(work, held.fileno())
            finally:
                remove_tree(work)
    except OSError as error:
        raise ImageError(
            f"could not write the image: {error}",
            fix="free some disk space, then run `halab image`",
        ) from None


def run_mmdebstrap(
    *argv: str, held: int, line: Callable[[str], None], mirror: str | None = None
) -> None:
    """Run mmdebstrap(1) as root. `line` gets each line of its output.

    `held` is the lock's descriptor. When this process is killed, so is mmdebstrap; until it has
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
        pass_fds=(held,),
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
        raise _failure(lines)


def _failure(lines: list[str]) -> ImageError:
    """A package's script says why it fails just before dpkg does, and long before mmdebstrap."""
    wrong = [text for text in lines if text.startswith(WRONG) or "No space left" in text]
    failed = next((k for k, text in enumerate(lines) if text.startswith("dpkg: error")), None)
    shown, fix = (wrong or lines)[-6:], "free some disk space or repair the network"
    if failed is not None:
        shown, fix = lines[max(failed - 4, 0) : failed + 2] + wrong[-2:], "remove this cause"
    problem = "\n".join(["mmdebstrap could not build the image:", *shown])
    return ImageError(problem, fix=f"{fix}, then run `halab image`")


def unpack(packed: IO[bytes], folder: Path, *parts: str) -> None:
    """Unpack an archive of tar(1), or only these parts of it, with owners and attributes.

    `packed` is a file, which is read from its start. Raises ImageError.
    """
    done = subprocess.run(
        ["tar", "--extract", "--file=/dev/stdin", *ATTRIBUTES, f"--directory={folder}", *parts],
        stdin=packed,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        raise ImageError(
            f"could not unpack the image: {done.stderr.strip()[-500:]}",
            fix="free some disk space, then run `halab image`",
        )


def write_policy(root: Path) -> None:
    """Let no package of this root file system start a daemon when it is installed."""
    policy = root / "usr" / "sbin" / "policy-rc.d"
    policy.write_text(POLICY)
    policy.chmod(0o755)
