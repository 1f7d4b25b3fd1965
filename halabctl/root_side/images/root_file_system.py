"""The golden root file system: built once by mmdebstrap, kept under the digest of its recipe.

It holds systemd, sshd and everything that the cluster packages depend on. The cluster packages
themselves are installed while building, so that every package they need is downloaded, and then
removed again. A student's `apt-get install pacemaker corosync` is a real one, and takes seconds.
All packages stay in `repo/`, which the lab host serves on the bridge.

Nothing in it depends on a lab's addresses, so that all labs of a release share one image.
"""

import hashlib
import json
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from pydantic import BaseModel

from halab.core import manifests
from halab.core.command import run_here
from halab.core.errors import ImageError, MachineLacks
from halab.core.paths import NOTEBOOKS
from halab.core.records import read_record
from halab.core.settings import CONSOLE_PASSWORD, Settings
from halabctl.file_trees import remove_tree
from halabctl.root_side.images.builder import build_once, run_mmdebstrap, unpack, write_policy

#: What the image has. No chapter installs pcs, and it must also work when an incident has broken
#: the network. libpam-systemd is left out: without logind, it reports an error at each login.
BASE_PACKAGES = (
    "systemd-sysv dbus openssh-server ifupdown iproute2 iputils-ping iputils-arping "
    "procps psmisc less vim-tiny nano python3 python3-lxml apt-utils debconf curl tree "
    "ca-certificates sudo man-db manpages pcs bash-completion tcpdump"
).split()
#: What the chapters install on the nodes. Optional chapters have repositories of their own.
CLUSTER_PACKAGES = [
    name
    for manifest in manifests.read(NOTEBOOKS).values()
    if not manifest.optional
    for name in manifest.packages
]
#: Packages that no chapter installs, but that the package repository has, by release: what the
#: cluster tests of crmsh and pacemaker need. Debian 12 has no pacemaker-cts.
OFFERED = {"trixie": ("iptables", "pacemaker-cts"), "bookworm": ("iptables",)}
#: Units that a node does not need, or that cannot work in a container.
MASKED = (
    "systemd-resolved.service systemd-networkd.service systemd-timesyncd.service "
    "systemd-logind.service systemd-modules-load.service getty-static.service "
    "e2scrub_all.timer e2scrub_reap.service fstrim.timer dpkg-db-backup.timer "
    "apt-daily.timer apt-daily-upgrade.timer sys-kernel-debug.mount sys-kernel-tracing.mount"
).split()
#: Raise this for a change of the image that does not show in the recipe below.
VERSION = 3
#: Where the container image of this project keeps packed golden images (Containerfile).
PACKED = Path("/usr/share/halab")

#: Runs in the new root. `{heads}` are `CLUSTER_PACKAGES`. Some of its lines need a reason:
#: sources.list: it names the lab host's address, so each node's own disk has it
#: (`halab.lab.disk_files`).
#: ShowStatus=no: a container whose console nobody reads stops in the middle of its boot or shutdown
#: when some 4 KB are waiting there.
#: man-db: its index would slow down every installation, and man(1) finds pages without it.
#: force-unsafe-io: dpkg does not wait for the disk, which makes an installation quick (dpkg(1)).
#: DefaultTimeoutStopSec: on cgroup v1, systemd 252 sometimes misses that a service in a container
#: has ended, and would wait 90 s for it at every reboot.
#: /etc/default/locale: without this file, pam_env reports an error at each login.
#: pam_unix.so quiet: sshd logs each login itself, and PAM would add two lines (pam_unix(8)).
#: COROSYNC_OPTIONS: Debian's unit uses this variable, and systemd warns if it is not set.
#: CREDENTIALS_DIRECTORY: agetty warns if this variable names a folder that does not exist.
#: pcsd: only a few commands of pcs need it, so it starts on demand (`halab.lab.mutual_pcs`).
CUSTOMIZE = """\
set -e
echo 'man-db man-db/auto-update boolean false' | debconf-set-selections
rm -f /var/lib/man-db/auto-update
apt-get install -y --no-install-recommends {heads}
apt-get install -y --no-install-recommends --download-only {offered}
mkdir -p /halab-repo
mv /var/cache/apt/archives/*.deb /halab-repo/
cd /halab-repo
apt-ftparchive packages . > Packages
apt-ftparchive -o APT::FTPArchive::Release::Label=halab release . > /tmp/Release
mv /tmp/Release Release
apt-get purge -y {heads}
rm -rf /var/log/apt /var/log/*.log /var/lib/apt/lists/*
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/*
echo 'APT::Install-Recommends "false";' > /etc/apt/apt.conf.d/90halab
echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/halab
rm -f /etc/ssh/ssh_host_* /etc/machine-id /etc/hostname /etc/hosts /etc/resolv.conf
rm -f /etc/network/interfaces
: > /etc/machine-id
echo debian > /etc/hostname
echo '127.0.0.1       localhost' > /etc/hosts
echo 'debconf debconf/frontend select Noninteractive' | debconf-set-selections
echo 'root:{password}' | chpasswd
cat > /etc/ssh/sshd_config.d/halab.conf <<END
PermitRootLogin prohibit-password
PasswordAuthentication no
UseDNS no
MaxSessions 64
MaxStartups 64
END
mkdir -p /etc/systemd/system.conf.d
cat > /etc/systemd/system.conf.d/halab.conf <<END
[Manager]
ShowStatus=no
DefaultTimeoutStopSec=5s
DefaultEnvironment=COROSYNC_OPTIONS=
END
touch /etc/default/locale
sed -i '/^session/s/pam_unix.so/& quiet/' /etc/pam.d/common-session
for unit in console-getty getty@ serial-getty@; do
    mkdir -p /etc/systemd/system/$unit.service.d
    cat > /etc/systemd/system/$unit.service.d/halab.conf <<END
[Service]
UnsetEnvironment=CREDENTIALS_DIRECTORY
END
done
systemctl mask {masked} 2>/dev/null
systemctl disable logd.service pcsd.service pcsd-ruby.service 2>/dev/null
systemctl enable ssh.service networking.service 2>/dev/null
"""


class About(BaseModel):
    """What `image.json` says about an image; `packages` is name -> version."""

    release: str
    digest: str
    packages: dict[str, str]


@dataclass(frozen=True)
class Image:
    """A golden image: its recipe, and where it is kept. `built` tells whether it exists."""

    settings: Settings

    def __repr__(self) -> str:
        state = "built" if self.built else "packed" if self.packed.exists() else "not built"
        return f"<image {self.settings.release} {self.digest}: {state}>"

    @cached_property
    def script(self) -> str:
        """The shell script that runs in the new root."""
        return CUSTOMIZE.format(
            heads=" ".join(CLUSTER_PACKAGES),
            offered=" ".join(OFFERED[self.settings.release]),
            masked=" ".join(MASKED),
            password=CONSOLE_PASSWORD,
        )

    @cached_property
    def digest(self) -> str:
        """Twelve hexadecimal digits of the SHA-256 of the recipe."""
        recipe = json.dumps([VERSION, self.settings.release, BASE_PACKAGES, self.script])
        return hashlib.sha256(recipe.encode()).hexdigest()[:12]

    @property
    def folder(self) -> Path:
        """Where the image is kept, whether it is built or not."""
        return self.settings.cache / f"{self.settings.release}-{self.digest}"

    @property
    def packed(self) -> Path:
        """The archive that `build` unpacks where it exists."""
        return PACKED / f"{self.folder.name}.tar.zst"

    @property
    def rootfs(self) -> Path:
        """The root file system's folder."""
        return self.folder / "rootfs"

    @property
    def built(self) -> bool:
        """True only for a whole image: the folder is renamed into place as the last step."""
        return (self.folder / "image.json").is_file() and (self.rootfs / "sbin").exists()

    @property
    def contents(self) -> str:
        """Digest of the recipe and of the packages' versions: what the nodes really run."""
        packages = json.dumps(self.about["packages"], sort_keys=True)
        return f"{self.digest}-{hashlib.sha256(packages.encode()).hexdigest()[:12]}"

    @property
    def versions(self) -> dict[str, str]:
        """name -> version of the packages that the chapters install."""
        packages = self.about["packages"]
        return {name: version for name, version in packages.items() if name in CLUSTER_PACKAGES}

    @property
    def about(self) -> dict:
        """The content of `image.json`: release, digest and packages. Raises LabError."""
        path = self.folder / "image.json"
        fix = f"end all labs, remove {self.folder}, then run `halab image`"
        about = read_record(path, About, fix=fix)
        if about is None:
            raise ImageError(f"{path} is missing", fix=fix)
        return about.model_dump()

    def build(self, line: Callable[[str], None] = lambda text: None) -> None:
        """Build the image if it is not there, or unpack it. `line` gets each step. Needs root.

        Raises ImageError, MachineLacks."""
        if self.built:
            return
        if not shutil.which("mmdebstrap"):
            raise MachineLacks("mmdebstrap is not installed", fix="halab setup")

        def build(work: Path, lock_fd: int) -> None:
            if self.packed.exists():
                with self.packed.open("rb") as archive:
                    unpack(archive, work)
            else:
                self._bootstrap(work, lock_fd, line)
                self._finish(work)
            run_here("sync", "--file-system", str(work), timeout=600).check(ImageError)
            remove_tree(self.folder)
            work.rename(self.folder)

        build_once(self.settings.cache, line, lambda: self.built, build)

    def _bootstrap(self, work: Path, lock_fd: int, line: Callable[[str], None]) -> None:
        script = work / "customize"
        script.write_text(self.script)
        argv = [
            "--variant=minbase",
            "--dpkgopt=force-unsafe-io",  # we write the whole image to the disk once, at the end
            f"--include={','.join(BASE_PACKAGES)}",
            "--customize-hook=copy-in %s /tmp" % script,
            '--customize-hook=chroot "$1" sh /tmp/customize',
            self.settings.release,
            str(work / "rootfs"),
        ]
        run_mmdebstrap(*argv, lock_fd=lock_fd, line=line, mirror=self.settings.mirror)

    def _finish(self, work: Path) -> None:
        """Move the packages to `repo/`, remove the build's leftovers, and write `image.json`."""
        rootfs = work / "rootfs"
        (rootfs / "halab-repo").rename(work / "repo")
        (work / "customize").unlink()
        (rootfs / "tmp" / "customize").unlink(missing_ok=True)
        (rootfs / "etc/dpkg/dpkg.cfg.d/99mmdebstrap").unlink(missing_ok=True)  # from --dpkgopt
        write_policy(rootfs)
        packages = dict(parse_packages((work / "repo" / "Packages").read_text()))
        about = {"release": self.settings.release, "digest": self.digest, "packages": packages}
        (work / "image.json").write_text(json.dumps(about, indent=1))


def parse_packages(text: str) -> Iterator[tuple[str, str]]:
    """Yield (name, version) for each stanza of a Packages file (deb-control(5)).

    Raises ImageError for a stanza without these fields."""
    for stanza in text.strip().split("\n\n"):
        fields = {}
        for line in stanza.splitlines():
            name, colon, value = line.partition(": ")
            if colon and not line.startswith(" "):
                fields[name] = value
        if not fields.keys() >= {"Package", "Version"}:
            raise ImageError(f"a package in a list has no name or version: {stanza[:80]!r}")
        yield fields["Package"], fields["Version"]
