"""Turn the file system of a container into a distribution for WSL.

    docker export CONTAINER | python3 install/wsl.py > ha-workbook.wsl

A .wsl file is a compressed tar archive of a root file system with two configuration files
(https://learn.microsoft.com/windows/wsl/build-custom-distro).
"""

import io
import sys
import tarfile

CONFIGURATION = {
    # The user of the container image has this id.
    "etc/wsl-distribution.conf": "[oobe]\ndefaultUid = 1000\ndefaultName = ha-workbook\n",
    # `wsl --import` does not read the file above.
    "etc/wsl.conf": "[user]\ndefault = student\n",
}
#: What the container engine made for its container. Windows writes its own.
LEFT_OUT = {".dockerenv", "etc/hostname", "etc/hosts", "etc/resolv.conf", *CONFIGURATION}


def main() -> None:
    """Copy the archive from standard input to standard output."""
    with (
        tarfile.open(fileobj=sys.stdin.buffer, mode="r|") as old,
        tarfile.open(fileobj=sys.stdout.buffer, mode="w|gz", format=tarfile.PAX_FORMAT) as new,
    ):
        for member in old:
            if member.name.removeprefix("./") not in LEFT_OUT:
                new.addfile(member, old.extractfile(member) if member.isreg() else None)
        for name, text in CONFIGURATION.items():
            about = tarfile.TarInfo(name)
            about.size = len(text)
            new.addfile(about, io.BytesIO(text.encode()))


if __name__ == "__main__":
    main()
