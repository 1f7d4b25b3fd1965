"""Run tests through sudo, and leave no file of root's in the user's checkout.

python -m tests.as_root COMMAND…
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from halab.core.files import get_calling_user
from halabctl.root_side.images import mirror_access

ROOT = Path(__file__).parents[1]
#: The variables that the tests read. sudo(8) would drop them.
KEPT = re.compile("CI|(HALAB|PYTEST|TESTS)_.*")


def through_sudo(command: list[str]) -> list[str]:
    """Return the command that runs this one as root; unchanged for root, and without sudo.

    If sudo needs a password, it asks now.
    """
    if os.geteuid() == 0 or not shutil.which("sudo"):
        return command
    print("The tests on labs need root, so they run with sudo.", flush=True)
    sudo = ["sudo", *mirror_access.sudo_options(), "env"]
    if subprocess.run([*sudo, "true"], check=False).returncode:
        return command
    variables = [f"{name}={value}" for name, value in os.environ.items() if KEPT.fullmatch(name)]
    return [*sudo, *variables, sys.executable, "-B", "-m", "tests.as_root", *command]


def give_back(folder: Path, since: float, user: int, group: int) -> None:
    """Give this user whatever root has written below a folder since then."""
    for _, folders, files, here in os.fwalk(folder):  # it follows no link
        for name in (*folders, *files):
            seen = os.lstat(name, dir_fd=here)
            if seen.st_uid == 0 and seen.st_mtime >= since:
                os.chown(name, user, group, dir_fd=here, follow_symlinks=False)


def main(command: list[str]) -> int:
    if os.geteuid() or "SUDO_UID" not in os.environ:
        command = through_sudo(command)
        os.execvp(command[0], command)
    signal.signal(signal.SIGINT, lambda *_: None)  # pytest gets Ctrl-C too, and ends its labs
    since, user = time.time(), get_calling_user()
    status = subprocess.run(command, check=False).returncode
    give_back(ROOT, since, user.pw_uid, user.pw_gid)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
