"""Export a golden image to one file, and import it on a machine that has no network.

The file is a compressed tar archive: the parts of the image, and beside them the folder `machine`,
which `install/setup` installs from. The gzip format has a checksum, so a damaged copy is noticed.
"""

import gzip
import json
import os
import subprocess
import tarfile
import tempfile
import zlib
from collections.abc import Callable
from pathlib import Path, PurePosixPath
from typing import IO

from halab.core.errors import ImageError, UsageError
from halab.core.files import open_file
from halabctl.file_trees import remove_tree
from halabctl.root_side.images.builder import TAR_OPTIONS, build_once, unpack
from halabctl.root_side.images.root_file_system import Image

#: What the folder of an image consists of.
PARTS = ("image.json", "repo", "rootfs")
#: What `install/setup` installs on a machine without a network.
MACHINE = "machine"


def write(image: Image, file: Path, machine: Path | None = None) -> None:
    """Write an image that is built, and the folder `machine`, to an archive.

    An existing file is replaced at the end. Device nodes are left out: each node makes its own.
    Raises ImageError.
    """
    argv = ["tar", "--create", "--use-compress-program=gzip -1", *TAR_OPTIONS]
    argv += ["--exclude=rootfs/dev/*", f"--directory={image.folder}", *PARTS]
    if machine:
        argv += [f"--directory={machine.parent}", MACHINE]
    descriptor, temporary = tempfile.mkstemp(prefix=f".{file.name}.", dir=file.parent)
    try:
        with os.fdopen(descriptor, "wb") as output:
            process = subprocess.run(argv, stdout=output, stderr=subprocess.PIPE, check=False)
            if process.returncode:
                why = process.stderr.decode(errors="replace").strip()[-400:]
                fix = "free some disk space, then try again"
                raise ImageError(f"could not write {file}: {why}", fix=fix)
            os.fchmod(descriptor, 0o644)
        os.replace(temporary, file)
    except BaseException:
        os.unlink(temporary)
        raise


def load(image: Image, file: Path, line: Callable[[str], None] = lambda text: None) -> None:
    """Take an image from an archive instead of building it. `line` gets each step.

    If the image is built already, it only gets the chapters' packages that it lacks. Needs root,
    who owns the files of an image. Raises UsageError when the archive is damaged, holds anything
    else, or has another image.
    """
    try:
        archive = open_file(file, os.O_RDONLY)
    except OSError as error:
        raise UsageError(f"cannot read {file}: {error.strerror or error}") from None
    with archive:
        line(f"I: checking {file}")
        about = examine(archive, file)
        if about.get("digest") != image.digest:
            other_image = f"{about.get('release')} {about.get('digest')}"
            raise UsageError(
                f"{file} has the image {other_image}, not {image.settings.release} {image.digest}",
                fix="export it again, with this version of halab and the same HALAB_RELEASE",
            )

        def build(work: Path, lock_fd: int) -> None:
            line("I: unpacking the image")
            unpack(archive, work, *PARTS)
            remove_tree(image.folder)
            work.rename(image.folder)

        def add_packages(work: Path, lock_fd: int) -> None:
            unpack(archive, work, "repo")
            for folder in (work / "repo").glob("*/"):
                if not (image.folder / "repo" / folder.name).exists():
                    folder.rename(image.folder / "repo" / folder.name)

        if not image.built:
            build_once(image.settings.cache, line, lambda: image.built, build)
        elif about.get("packages") == image.about["packages"]:  # other versions would not fit
            build_once(image.settings.cache, line, lambda: False, add_packages)


def examine(archive: IO[bytes], file: Path) -> dict:
    """Read a whole archive; return what its `image.json` says.

    Raises UsageError when it is damaged, when a name leads out of the folder that it is unpacked
    in, or when it holds anything but files, folders and links.
    """
    about: dict = {}
    links: set[PurePosixPath] = set()
    try:
        with gzip.open(archive) as content, tarfile.open(fileobj=content, mode="r:") as tar:
            for member in tar:
                name = _validate_path(member.name, links)
                if (
                    member.islnk() and _validate_path(member.linkname, links) in links
                ) or member.issym():
                    links.add(name)
                elif not (member.isreg() or member.isdir() or member.islnk()):
                    raise ValueError(f"{name} is neither a file nor a folder nor a link")
                if str(name) == "image.json" and (text := tar.extractfile(member)):
                    about = dict(json.loads(text.read()))
            while content.read(1 << 20):  # the checksum is behind the last member
                pass
    except (OSError, EOFError, ValueError, TypeError, tarfile.TarError, zlib.error) as error:
        fix = "copy the file again, or export it again"
        raise UsageError(f"{file} is not an image that halab exported: {error}", fix=fix) from None
    return about


def _validate_path(name: str, links: set[PurePosixPath]) -> PurePosixPath:
    """Return a member's path. Raises ValueError if it could lead out of the archive's folder."""
    path = PurePosixPath(name)
    if path.parts[:1] not in [(part,) for part in (*PARTS, MACHINE)] or ".." in path.parts:
        raise ValueError(f"unexpected name {name!r}")
    if links.intersection(path.parents):
        raise ValueError(f"{name!r} is behind a link")
    return path
