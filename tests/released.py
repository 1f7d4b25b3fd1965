"""Files that the released versions of halab wrote."""

import lzma
import re
import subprocess
from pathlib import Path

DATA = Path(__file__).parent / "unit" / "released" / "data"


def without_our_lines(answer):
    """An answered cell without the lines that we gave, which an update may change."""
    answer = re.sub(r"\A%%.*\n|\Aguess = halab.predict\(\n( *#.*\n)*", "", answer)
    return answer.removesuffix("\ncorosync -t")


def unpack(name, folder):
    """Unpack an archive into a folder, and return the folder. Only root keeps the owners."""
    folder.mkdir(parents=True, exist_ok=True)
    tar = ["tar", "--extract", "--numeric-owner", "--xattrs", "--xattrs-include=*"]
    # tar would call the program xz, which a minimal Debian lacks.
    archive = lzma.decompress((DATA / f"{name}.tar.xz").read_bytes())
    subprocess.run([*tar, "--file=-", "--directory", folder], input=archive, check=True)
    return folder
