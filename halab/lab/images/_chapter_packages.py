"""The packages of an optional chapter. halab downloads them when that chapter first needs them.

They lie in a repository of their own, below that of the image. So the image stays as it is, and the
other chapters keep their versions.
"""

import hashlib
import subprocess
from collections.abc import Callable
from pathlib import Path

from halab.core._course import Record
from halab.core.errors import ImageError
from halab.core.settings import Settings
from halab.lab.images.builder import build_once
from halab.lab.images.root_file_system import HEADS

#: An apt that reads the image's state, and writes only to the folder in which it runs. It keeps the
#: machine's own options, such as a proxy (apt.conf(5)). The loop lists what the image lacks.
DOWNLOAD = """
rootfs=$1; shift
mkdir -p lists/partial archives/partial
apt() {
    apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null \
        -o Dir::Etc::Preferences=/dev/null -o Dir::Etc::PreferencesParts=/dev/null \
        -o Dir::State::Lists="$PWD/lists" -o Dir::State::status="$rootfs/var/lib/dpkg/status" \
        -o Dir::State::extended_states="$PWD/states" -o Dir::Cache="$PWD" \
        -o Dir::Cache::Archives="$PWD/archives" -o APT::Sandbox::User=root \
        -o Acquire::Languages=none -o Acquire::Retries=3 "$@"
}
apt --error-on=any update
apt install --yes --no-install-recommends --download-only "$@"
cd archives
rm -r partial lock
for file in *.deb; do
    if test -e "$rootfs/../repo/$file"; then rm "$file"; continue; fi
    dpkg-deb --field "$file"
    echo "Filename: ./$file"
    echo "Size: $(stat --format %s "$file")"
    echo "SHA256: $(sha256sum < "$file" | cut -c -64)"
    echo
done > Packages
chmod -R a+rX .
"""


def name_of(record: Record) -> str:
    """The name of a chapter's repository. It changes with the list of packages."""
    return f"{record.name}-{hashlib.sha256(' '.join(record.packages).encode()).hexdigest()[:8]}"


def wanted(record: Record) -> bool:
    """True if a chapter has packages that the image lacks."""
    return record.optional and bool(record.packages)


def fetch(
    image: Path, settings: Settings, record: Record, line: Callable[[str], None] = print
) -> None:
    """Download a chapter's packages for the image in this folder, unless they are there.

    Needs root, and the machine's own network. Raises ImageError.
    """
    target = image / "repo" / name_of(record)
    if not wanted(record) or target.exists():
        return

    def download(work: Path, held: int) -> None:
        line(f"downloading the packages of {record.name}: {', '.join(record.packages)}")
        (work / "sources.list").write_text(_sources(image, settings))
        # The nodes have HEADS by then, and their dependencies must fit the new packages.
        argv = ["sh", "-ec", DOWNLOAD, "sh", str(image / "rootfs"), *HEADS, *record.packages]
        done = subprocess.run(argv, cwd=work, capture_output=True, text=True, check=False)
        if done.returncode:
            raise ImageError(
                f"could not download the packages of {record.name}: {done.stderr.strip()[-400:]}",
                fix=f"repair the network, then run `halab image --chapter {record.name[:2]}`",
            )
        (work / "archives").rename(target)

    build_once(settings.cache, line, target.exists, download)


def _sources(image: Path, settings: Settings) -> str:
    """The sources that mmdebstrap(1) took for the image."""
    release, own = settings.release, "http://deb.debian.org/debian"
    places = [f"{settings.mirror or own} {release}"]
    if not settings.mirror:
        places += [f"{own} {release}-updates", f"{own}-security {release}-security"]
    keys = image / "rootfs/usr/share/keyrings/debian-archive-keyring.gpg"
    return "".join(f"deb [signed-by={keys}] {place} main\n" for place in places)
