"""Files that the released versions of halab wrote."""

import subprocess
from pathlib import Path

DATA = Path(__file__).parent / "unit" / "released" / "data"


def unpack(name, folder):
    """Unpack an archive into a folder, and return the folder. Only root keeps the owners."""
    folder.mkdir(parents=True, exist_ok=True)
    tar = ["tar", "--extract", "--numeric-owner", "--xattrs", "--xattrs-include=*"]
    subprocess.run([*tar, "--file", DATA / f"{name}.tar.xz", "--directory", folder], check=True)
    return folder
