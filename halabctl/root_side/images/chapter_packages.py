"""The packages of an optional chapter. halab downloads them when that chapter first needs them.

They lie in a repository of their own, below that of the image. So the image stays as it is, and the
other chapters keep their versions. The same holds for those of `halab image --package`.
"""

import re
from collections.abc import Callable
from pathlib import Path

from halab.core.command import run_here
from halab.core.errors import DeadlinePassed, ImageError, UsageError
from halab.core.files import write_text
from halab.core.manifests import Manifest
from halab.core.settings import Settings
from halab.core.timeouts import seconds
from halab.course.optional_packages import has_extra_packages, name_repository
from halabctl.root_side.images import mirror_access
from halabctl.root_side.images.builder import build_once
from halabctl.root_side.package_server import OWN

#: An apt that writes only to the folder `work` (apt.conf(5)). It does not read the machine's
#: configuration: a default release, pins and hooks are meant for the machine's own packages.
CONFIGURATION = """
Dir::Etc { Main "/dev/null"; Parts "/dev/null"; };
Dir::Etc { Preferences "/dev/null"; PreferencesParts "/dev/null"; };
Dir::Etc { SourceList "%(work)s/sources.list"; SourceParts "/dev/null"; };
Dir::State "%(work)s" { status "%(work)s/status"; };
Dir::Cache "%(work)s";
APT::Sandbox::User "root";
Acquire::Retries "3";
"""
#: Writes the index of the packages in the folder $1 (deb-control(5)). There may be none.
INDEX = """
cd "$1"
rm -rf partial lock
for file in *.deb; do
    test -e "$file" || continue
    dpkg-deb --field "$file"
    echo "Filename: ./$file"
    echo "Size: $(stat --format %s "$file")"
    echo "SHA256: $(sha256sum < "$file" | cut -c -64)"
    echo
done > Packages
chmod -R a+rX .
"""
#: With this option, `apt-get update` fetches only a small file from each source.
NO_LISTS = "--option=Acquire::IndexTargets::deb::Packages::DefaultEnabled=false"
#: Seconds that one step of a download may take. Other downloads wait for it.
DOWNLOAD_TIMEOUT = 3600


def fetch(
    image: Path, settings: Settings, manifest: Manifest, line: Callable[[str], None] = print
) -> None:
    """Download a chapter's packages for the image in this folder, unless they are there.

    Several labs may do so at once: they take turns. Needs root, and the machine's own network.
    Raises ImageError.
    """
    target = image / "repo" / name_repository(manifest)
    if not has_extra_packages(manifest) or target.exists():
        return

    def download(work: Path, lock_fd: int) -> None:
        line(f"downloading the packages of {manifest.name}: {', '.join(manifest.packages)}")
        _configure(work, image, settings)
        try:
            _download(work, manifest.packages)
        except ImageError as error:
            raise ImageError(
                f"could not download the packages of {manifest.name}: {error}",
                fix=f"repair the network, then run `halab image --chapter {manifest.name[:2]}`",
            ) from None
        (work / "archives").rename(target)

    build_once(settings.cache, line, target.exists, download)


def fetch_own(
    image: Path, settings: Settings, names: tuple[str, ...], line: Callable[[str], None] = print
) -> None:
    """Download packages into the user's own repository. Raises UsageError, ImageError."""
    target = image / "repo" / OWN
    for name in names:
        if not re.fullmatch(r"[a-z0-9][a-z0-9+.-]*[a-z0-9+]", name):  # Debian Policy, 5.6.1
            raise UsageError(f'"{name}" is not the name of a Debian package')

    def has_all_packages() -> bool:
        return all(any(target.glob(f"{name}_*.deb")) for name in names)

    def download(work: Path, lock_fd: int) -> None:
        line(f"downloading {', '.join(names)}")
        _configure(work, image, settings)
        for file in target.glob("*.deb"):
            (work / "archives" / file.name).hardlink_to(file)
        try:
            _download(work, names)
        except ImageError as error:
            fix = "check the names at packages.debian.org, and the network"
            raise ImageError(f"could not download {', '.join(names)}: {error}", fix=fix) from None
        if target.exists():
            target.rename(work / "replaced")
        (work / "archives").rename(target)

    build_once(settings.cache, line, has_all_packages, download)


def _configure(work: Path, image: Path, settings: Settings) -> None:
    """Write the files of an apt that sees a node with all packages of the image installed.

    It then takes a newer version of one of them only if the chapter's packages need that.
    """
    for name in ("lists", "archives"):
        (work / name / "partial").mkdir(parents=True)
    (work / "sources.list").write_text(_render_sources(image, settings))
    installed = (image / "rootfs/var/lib/dpkg/status").read_bytes()
    offered = (image / "repo/Packages").read_bytes()
    offered = re.sub(rb"(?m)^Package: .*\n", rb"\g<0>Status: install ok installed\n", offered)
    (work / "status").write_bytes(installed + b"\n" + offered)
    text = CONFIGURATION % {"work": work} + mirror_access.apt_options()
    write_text(work / "apt.conf", text, mode=0o600)  # it may have the password of a proxy


def _download(work: Path, packages: tuple[str, ...]) -> None:
    """Make `work/archives` a repository. Raises ImageError with the bare reason."""

    def run_apt(*argv: str, timeout: float = DOWNLOAD_TIMEOUT) -> None:
        config_variable = f"APT_CONFIG={work}/apt.conf"
        no_translations = "--option=Acquire::Languages=none"
        try:
            result = run_here(
                "env", config_variable, "apt-get", "-qq", no_translations, *argv, timeout=timeout
            )
        except DeadlinePassed:
            raise ImageError(f"no answer from the mirror or proxy within {timeout:g} s") from None
        if not result.ok:
            raise ImageError(result.stderr.strip()[:600])

    # Where a firewall drops our requests, apt itself would go on trying for twelve minutes.
    run_apt(
        "update", "--error-on=any", NO_LISTS, "--option=Acquire::Retries=2", timeout=seconds(20)
    )
    run_apt("update", "--error-on=any")
    run_apt(
        "install", "--yes", "--download-only", "--no-upgrade", "--no-install-recommends", *packages
    )
    run_here("sh", "-ec", INDEX, "sh", str(work / "archives"), timeout=DOWNLOAD_TIMEOUT).check(
        ImageError
    )


def _render_sources(image: Path, settings: Settings) -> str:
    """Return a sources.list with the sources that mmdebstrap(1) used for the image."""
    release, debian = settings.release, mirror_access.DEBIAN
    sources = [f"{settings.mirror or debian} {release}"]
    if not settings.mirror:
        sources += [f"{debian} {release}-updates", f"{debian}-security {release}-security"]
    keys = image / "rootfs/usr/share/keyrings/debian-archive-keyring.gpg"
    return "".join(f"deb [signed-by={keys}] {source} main\n" for source in sources)
