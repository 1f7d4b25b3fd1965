"""Choose the folders of the working directory that an installed halab lends to notebooks.

`work` and `runs` are common names, so a folder of that name may hold anything.
"""

import os
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from halab.core.errors import UsageError
from halab.core.paths import IN_CHECKOUT
from halab.host.lab_host import Host
from halabctl.root_side import lending, lent_folders

#: Marks a folder that halab made. It is an extended attribute (xattr(7)) and no file, because
#: `halab student` needs an empty folder.
MADE_ATTRIBUTE = "user.halab.made"
#: Files that together show a folder of ours without that attribute: an edition, or results.
TELLTALE_FILES = (
    ("map.md", "glossary.md", "[0-9][0-9]-*.ipynb"),
    ("latest/report.json", "latest/[0-9][0-9]-*.ipynb"),
    ("latest/report.json", "latest/index.html"),
    ("????-??-??T??-??-??*/junit.xml", "latest/index.html"),  # a run that has only begun
    ("checks/*/[0-9][0-9]-*.json",),
)


def lend(host: Host, usual: Sequence[Path], named: Sequence[Path]) -> None:
    """Let notebooks write to the `named` folders, and to those `usual` ones that are halab's.

    The user has `named` the former in an option. The `usual` ones are `work` and `runs` in the
    working directory, which count as halab's if they are new, or if halab has made them.
    """
    if not host.record.has_two_sides:
        return
    new_folders = [folder for folder in usual if not os.path.lexists(folder)]
    halabs_folders = []
    for folder in usual:
        if folder in new_folders or is_made_by_halab(folder):
            halabs_folders.append(folder)
        elif not any(folder.is_relative_to(other) for other in named):
            print(
                f"halab did not make {folder}, so it does not open it to notebooks; "
                f"to allow that: halab up --empty --work {shlex.quote(str(folder))}",
                file=sys.stderr,
            )
    lending.share(host, *halabs_folders, *named)
    for folder in new_folders:
        with suppress(OSError):  # not every file system has such attributes
            os.setxattr(folder, MADE_ATTRIBUTE, b"", follow_symlinks=False)


def refuse_foreign(folder: Path, fix: str) -> None:
    """Raise UsageError if this folder has files of somebody else, and the user has not lent it."""
    if IN_CHECKOUT or not folder.is_dir() or folder.is_mount() or is_made_by_halab(folder):
        return
    if any(folder.iterdir()) and folder not in lent_folders.list_lent():
        message = f"{folder} has files that halab did not make, and notebooks could change them"
        raise UsageError(message, fix=f"run halab in another folder, or {fix}")


def is_made_by_halab(folder: Path) -> bool:
    """Tell whether halab has made this existing folder."""
    with suppress(OSError):
        if MADE_ATTRIBUTE in os.listxattr(folder):
            return True
    with suppress(OSError):
        if folder.is_mount() and not any(folder.iterdir()):  # as `halab grade` prepares them
            return True
    return any(_has_all(folder, patterns) for patterns in TELLTALE_FILES)


def _has_all(folder: Path, patterns: Sequence[str]) -> bool:
    """Tell whether each of these glob patterns matches something in the folder."""
    return all(any(folder.glob(pattern)) for pattern in patterns)
