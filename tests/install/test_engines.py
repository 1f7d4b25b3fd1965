"""The manual's ways into the container, with Docker and Podman as a stock Debian 13 installs them.

The machine's own engine builds the images at full speed, and so fills its build cache. Each way
then runs on a new copy of that machine, emulated and without a network. Only the timeouts differ
from what the manual says. `docker run` also gets a command, because nobody opens a notebook here.
"""

import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.install import laptop
from tests.install.debian import bootstrap

pytestmark = pytest.mark.slow

INSTALL = {
    "docker": """\
apt-get install --yes --install-recommends docker.io docker-compose
apt-get install --yes curl nftables npm
npm install --global @devcontainers/cli
adduser student docker
""",
    "podman": "apt-get install --yes --install-recommends podman\n",
}
#: Makes the folder "$0" the root of new namespaces. An engine's builds do not work in a chroot.
ENTER = """\
mount --bind "$0" "$0"
cd "$0"
mount -t proc proc proc
mount -t tmpfs run run
mount --rbind /dev dev
mount --rbind /sys sys
pivot_root . mnt
umount --lazy /mnt
exec env -i PATH=/usr/sbin:/usr/bin sh -exc "$1"
"""
#: An engine remembers the network and the cgroups that it found, so each script removes that state.
#: Docker's cache depends on `--network`, so its builds go through its bridge.
BUILD = {
    "docker": """\
nft 'add table nat; add chain nat out { type nat hook postrouting priority srcnat; }'
nft add rule nat out oifname tap0 masquerade
dockerd --iptables=false --ip6tables=false > /run/dockerd.log 2>&1 &
timeout 60 sh -c 'until docker version; do sleep 1; done' || cat /run/dockerd.log
docker image inspect debian:13 || docker import /srv/debian.tar debian:13
runuser -l student -c 'cd ha-workbook && make image && devcontainer build --workspace-folder .'
kill $!
wait
rm -r /var/lib/docker/network
""",
    "podman": """\
podman='podman --cgroup-manager=cgroupfs --events-backend=file'
$podman image exists debian:13 || $podman import /srv/debian.tar docker.io/library/debian:13
# crun refuses mixed cgroups, and root may be unable to raise its limits.
[ ! -d /sys/fs/cgroup/unified ] || mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup
options="--network=host --ulimit=nofile=$(ulimit -Hn) --ulimit=nproc=4096"
make -C /home/student/ha-workbook image ENGINE="$podman" OPTIONS="$options"
rm -r /var/lib/containers/storage/db.sql
""",
}
#: `open_address LOG COMMAND…` waits for JupyterLab's address, and fetches chapter 01 from there.
#: The program that writes the log runs in the background.
PRELUDE = r"""
cd ha-workbook
open_address() {
    log=$1
    shift
    until address=$(grep -Eo 'http://127.0.0.1:[0-9]+/lab[^ ]*token=\w+' "$log"); do
        kill -0 $!
        sleep 5
    done 2> /dev/null
    chapter=$(echo "$address" | sed 's|/lab.*token=|/api/contents/01-environment.ipynb?token=|')
    "$@" curl --fail --silent --show-error --output /dev/null "$address"
    "$@" curl --fail --silent --show-error "$chapter" > "$log.chapter"
}
"""
#: script(1) is the terminal that `-it` needs.
DOCKER_RUN = """\
make image
script --quiet --return --command {command} ../log
cp work/runs/latest/report.json ..
"""
COMPOSE = """\
echo 'services: {workbook: {environment: [HALAB_TIMEOUT_SCALE=10]}}' > compose.override.yaml
up() {
    : > "$1"
    docker compose up > "$1" 2>&1 &
    tail --follow --lines=+1 --pid=$! "$1" &
    open_address "$1"
}
inside() { docker compose exec -T workbook ha-workbook "$@"; }
up ../first
inside up
inside ssh pacemaker02 'echo mine > /root/notes'
docker compose stop
wait
up ../second
inside ssh pacemaker02 cat /root/notes > ../notes
docker compose down
"""
MAKE_RUN = """\
podman info --format '{{.Host.Security.Rootless}}' > ../rootless
echo 'timeout_scale = 10' > halab.toml
make run TO=01 CONTAINER=1
cp runs/latest/report.json ..
"""
#: The reference CLI forwards no ports, so the request comes from inside the container.
DEVCONTAINER = """\
: > ../log
devcontainer up --workspace-folder . --remote-env HALAB_TIMEOUT_SCALE=10 > ../log 2>&1 &
tail --follow --lines=+1 --pid=$! ../log &
open_address ../log devcontainer exec --workspace-folder .
"""


@contextmanager
def network() -> Iterator[str]:
    """Give the file of a network namespace with an uplink, which needs no firewall rule."""
    name = f"halab-engines-{os.getpid()}"
    subprocess.run(["ip", "netns", "add", name], check=True)
    file = f"/run/netns/{name}"
    argv = ["slirp4netns", "--configure", "--mtu=65520", "--disable-host-loopback", "--ready-fd=1"]
    uplink = subprocess.Popen([*argv, "--netns-type=path", file, "tap0"], stdout=subprocess.PIPE)
    try:
        uplink.stdout.read(1)
        yield file
    finally:
        uplink.terminate()
        uplink.communicate()
        subprocess.run(["ip", "netns", "delete", name], check=True)


def install(project: Path, root: Path, engine: str) -> None:
    """Make a machine with this engine, and an archive that stands for the image debian:13."""
    laptop.install(project, root, INSTALL[engine])
    bootstrap("trixie", root / "srv/debian.tar", [])
    (root / "etc/resolv.conf").write_text("nameserver 10.0.2.3\n")  # slirp4netns(1)


def build(root: Path, engine: str) -> None:
    """Let the machine's engine build the images from the user's checkout."""
    with network() as file:
        argv = ["nsenter", f"--net={file}", "unshare", "--mount", "--pid", "--kill-child"]
        subprocess.run([*argv, "sh", "-ec", ENTER, root, BUILD[engine]], check=True)


def machine(project: Path, engine: str) -> Iterator[Path]:
    with laptop.room() as folder:
        install(project, folder / "root", engine)
        build(folder / "root", engine)
        yield folder / "root"


@pytest.fixture(scope="module")
def docker(project: Path) -> Iterator[Path]:
    yield from machine(project, "docker")


@pytest.fixture(scope="module")
def podman(project: Path) -> Iterator[Path]:
    yield from machine(project, "podman")


def run(root: Path, session: str, console: Path) -> Path:
    """Type a session on a new copy of a machine, and return its disk. It must reach its end."""
    disk = root.with_name("disk")
    disk.unlink(missing_ok=True)
    (root / "srv/session").write_text(f"{PRELUDE}{session}echo yes > ../ended\n")
    laptop.boot(root, disk, console)
    assert laptop.read(disk, "ended"), console.read_text(errors="replace")[-6000:]
    return disk


def readme_command(root: Path) -> str:
    """The README's `docker run`, with longer timeouts."""
    readme = (root / "home/student/ha-workbook/README.md").read_text().replace("\\\n", "")
    (options,) = re.findall(r"(?m)^ +docker run (.*)", readme)
    return f"docker run --env HALAB_TIMEOUT_SCALE=10 {options}"


def passed_chapters(disk: Path) -> list[str]:
    chapters = json.loads(laptop.read(disk, "report.json"))["chapters"]
    assert {check["verdict"] for chapter in chapters for check in chapter["checks"]} == {"passed"}
    return [chapter["name"] for chapter in chapters]


def served_cells(disk: Path, log: str) -> list[dict]:
    return json.loads(laptop.read(disk, f"{log}.chapter"))["content"]["cells"]


def test_the_readmes_docker_run_grades_two_chapters(docker, tmp_path):
    command = shlex.quote(f"{readme_command(docker)} run --to 02")
    disk = run(docker, DOCKER_RUN.format(command=command), tmp_path / "console")
    assert passed_chapters(disk) == ["01-environment", "02-corosync"]
    assert "unpacking the image" in laptop.read(disk, "log")


def test_compose_opens_jupyterlab_and_a_restart_resumes_the_lab(docker, tmp_path):
    disk = run(docker, COMPOSE, tmp_path / "console")
    assert served_cells(disk, "first") and served_cells(disk, "second")
    assert "resuming your lab" in laptop.read(disk, "second")
    assert laptop.read(disk, "notes") == "mine\n"


def test_the_devcontainer_opens_jupyterlab(docker, tmp_path):
    disk = run(docker, DEVCONTAINER, tmp_path / "console")
    assert served_cells(disk, "log")
    assert "Rebuild Container" not in laptop.read(disk, "log")


def test_make_run_works_with_rootless_podman_as_the_only_engine(podman, tmp_path):
    disk = run(podman, MAKE_RUN, tmp_path / "console")
    assert laptop.read(disk, "rootless") == "true\n"
    assert passed_chapters(disk) == ["01-environment"]
