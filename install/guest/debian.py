"""Download and verify Debian's packages on any Linux, also without apt or Debian's keys."""

import hashlib
import io
import lzma
import re
import subprocess
import tarfile
import tempfile
from pathlib import Path
from urllib.request import urlopen

from install.guest import CACHE, MIRROR, Failure

RELEASE = "trixie"
#: The fingerprint of that release's key (https://ftp-master.debian.org/keys.html).
KEY = "41587F7DB8C774BCCF131416762F67A0B2C39DE4"
KEYRING = "./usr/share/keyrings/debian-archive-keyring.pgp"
INDEX = "main/binary-amd64/Packages.xz"
FIELD = re.compile(r"(?m)^(Package|Essential|Depends|Pre-Depends|Filename|SHA256): (.*)")
Package = dict[str, str]


def index() -> dict[str, Package]:
    """Name -> fields of each package, from an index that the release's key has signed."""
    packed = _get(f"dists/{RELEASE}/{INDEX}")
    packages = {}
    for paragraph in lzma.decompress(packed).decode().strip().split("\n\n"):
        fields = dict(FIELD.findall(paragraph))
        packages[fields["Package"]] = fields
    # Nothing vouches for this keyring yet, so only its key with our fingerprint counts.
    keys = contents(_get(packages["debian-archive-keyring"]["Filename"]))
    with tarfile.open(fileobj=io.BytesIO(keys)) as archive:
        keyring = archive.extractfile(KEYRING)
        release = signed(_get(f"dists/{RELEASE}/InRelease"), keyring.read() if keyring else b"")
    if not re.search(rf"(?m)^ {hashlib.sha256(packed).hexdigest()} +\d+ {INDEX}$", release):
        raise Failure(f"Debian has not signed the index of {MIRROR}; try another HALAB_MIRROR")
    return packages


def signed(message: bytes, keyring: bytes) -> str:
    """The text of a message if KEY has signed it; otherwise nothing."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "keys").write_bytes(keyring)
        argv = ["gpgv", "--homedir=.", "--keyring=./keys", "--status-fd=1", "--output=text"]
        done = subprocess.run(argv, input=message, cwd=folder, capture_output=True, check=False)
        good = not done.returncode and f"\n[GNUPG:] VALIDSIG {KEY} ".encode() in done.stdout
        return Path(folder, "text").read_text() if good else ""


def needs(package: Package) -> list[str]:
    """The first choice of each dependency."""
    wanted = f"{package.get('Pre-Depends', '')},{package.get('Depends', '')}"
    return re.findall(r"(?:^|,) *([\w.+-]+)", wanted)


def base(packages: dict[str, Package], *names: str) -> list[str]:
    """These packages, the essential ones, and all that they need, except for virtual packages."""
    essential = [name for name, fields in packages.items() if "Essential" in fields]
    found = list(dict.fromkeys([*names, *essential]))
    for name in found:  # the list grows meanwhile
        for other in needs(packages[name]):
            if other in packages and other not in found:
                found.append(other)
    return found


def download(package: Package) -> bytes:
    """A package's file, from the cache if it is there."""
    path = CACHE / "packages" / package["SHA256"]
    if path.exists() and hashlib.sha256(deb := path.read_bytes()).hexdigest() == path.name:
        return deb
    deb = _get(package["Filename"])
    if hashlib.sha256(deb).hexdigest() != path.name:
        raise Failure(f"{package['Filename']} is not what Debian signed; try another HALAB_MIRROR")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(deb)
    return deb


def contents(deb: bytes) -> bytes:
    """The tar archive in a package, which is the third member of an ar archive (deb(5))."""
    start, size = len("!<arch>\n"), 0
    for _ in range(3):
        header = start + size + size % 2
        start, size = header + 60, int(deb[header + 48 : header + 58])
    member = deb[start : start + size]
    return lzma.decompress(member) if member.startswith(b"\xfd7zXZ") else member


def _get(path: str) -> bytes:
    try:
        with urlopen(f"{MIRROR}/{path}", timeout=120) as answer:
            return bytes(answer.read())
    except OSError as error:
        fix = "check the network, or set http_proxy or HALAB_MIRROR"
        raise Failure(f"cannot download {MIRROR}/{path}: {error}; {fix}") from None
