"""The file system of a stock minimal Debian."""

import subprocess
from collections.abc import Iterable
from pathlib import Path

#: What leads pip to its packages on this machine, if it is configured.
PIPS_OWN = Path("/etc/pip.conf")
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"


def bootstrap(release: str, target: Path, packages: Iterable[str], *hooks: str) -> None:
    """Build it with these packages, in a folder or a tar archive.

    It has this machine's certificates, and its settings for pip. `hooks` run last (mmdebstrap(1)).
    """
    argv = ["mmdebstrap", "--variant=minbase", f"--include=ca-certificates,{','.join(packages)}"]
    argv += _apt_options()
    argv.append(f"--customize-hook=upload {CERTIFICATES} {CERTIFICATES}")
    if PIPS_OWN.exists():
        argv.append(f"--customize-hook=upload {PIPS_OWN} {PIPS_OWN}")
    argv += [f"--customize-hook={hook}" for hook in hooks]
    done = subprocess.run(
        [*argv, release, str(target)], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-4000:]


def _apt_options() -> list[str]:
    """Give the new system this machine's way to its mirror: proxies, and checks of dates."""
    options = []
    for name in ("http", "https", "Check-Valid-Until", "Check-Date"):
        argv = ["apt-config", "dump", f"Acquire::{name}"]
        found = subprocess.run(argv, capture_output=True, text=True, check=True)
        options += [f"--aptopt={line.rstrip(';')}" for line in found.stdout.splitlines()]
    return options
