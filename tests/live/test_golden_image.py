"""The golden image is either complete or missing. A script replaces mmdebstrap in most tests."""

import os
import subprocess
from pathlib import Path

import psutil
import pytest

from halab.core.timeouts import eventually

#: Takes the arguments of the real one: … RELEASE ROOTFS [MIRROR]. Waits while there is a file
#: `hold` beside it, and fills the disk if there is a file `fill`.
FAKE = """\
#!/bin/bash
while [ "${1#-}" != "$1" ]; do shift; done
release=$1 rootfs=$2
mkdir -p $rootfs/sbin $rootfs/halab-repo $rootfs/tmp $rootfs/usr/sbin
touch $rootfs/usr/sbin/policy-rc.d
printf 'Package: %s\\nVersion: 1\\n\\n' crmsh corosync > $rootfs/halab-repo/Packages
echo "I: at work in $rootfs"
echo $BASHPID >> FOLDER/builds
while [ -e FOLDER/hold ]; do sleep 0.05; done
[ ! -e FOLDER/fill ] || head -c 30M /dev/zero > $rootfs/filler || exit 1
"""


@pytest.fixture
def fake(tmp_path: Path) -> dict[str, str]:
    """An environment in which `mmdebstrap` is the script."""
    program = tmp_path / "mmdebstrap"
    program.write_text(FAKE.replace("FOLDER", str(tmp_path)))
    program.chmod(0o755)
    return {"PATH": f"{tmp_path}:{os.environ['PATH']}"}


def builds(tmp_path: Path) -> list[int]:
    """Return the process ids of the script's calls."""
    file = tmp_path / "builds"
    return [int(line) for line in file.read_text().split()] if file.exists() else []


def images(cache: Path) -> list[Path]:
    """Return the records of the complete images."""
    return sorted(cache.glob("*/image.json"))


def test_an_image_of_a_killed_build_is_never_used_and_the_next_build_removes_it(
    new_lab, tmp_path, fake
):
    cache = tmp_path / "cache"
    lab = new_lab(cache=cache)
    (tmp_path / "hold").touch()
    first = lab.start("image", **fake)
    eventually(lambda: builds(tmp_path), within=20, every=0.02)
    first.kill()
    assert len(list(cache.glob(".building-*"))) == 1 and images(cache) == []
    orphan = builds(tmp_path)[0]
    eventually(lambda: not psutil.pid_exists(orphan), within=10, what="mmdebstrap ends with halab")
    (tmp_path / "hold").unlink()
    done = lab.halab("image", **fake)
    assert done.ok, done.stderr
    assert "2 packages" in done.stdout
    assert len(images(cache)) == 1 and list(cache.glob(".building-*")) == []


def test_two_builds_at_once_make_one_image(new_lab, tmp_path, fake):
    lab = new_lab(cache=tmp_path / "cache")
    (tmp_path / "hold").touch()
    first = lab.start("image", **fake)
    eventually(lambda: builds(tmp_path), within=20, every=0.02)
    second = lab.start("image", **fake)
    assert "another build" in second.stdout.readline() + second.stdout.readline()
    (tmp_path / "hold").unlink()
    assert first.wait(30) == second.wait(30) == 0
    assert len(builds(tmp_path)) == 1


def test_each_release_has_an_image_of_its_own(new_lab, tmp_path, fake):
    lab, cache = new_lab(cache=tmp_path / "cache"), tmp_path / "cache"
    for release in ("trixie", "bookworm", "trixie"):
        assert lab.halab("image", HALAB_RELEASE=release, **fake).ok
    assert [path.parent.name.split("-")[0] for path in images(cache)] == ["bookworm", "trixie"]
    assert len(builds(tmp_path)) == 2


def test_an_error_names_a_disk_that_fills_during_the_build(small_disk, new_lab, tmp_path, fake):
    lab = new_lab(cache=small_disk("20m"))
    (tmp_path / "fill").touch()
    done = lab.halab("image", **fake)
    assert done.status == 3 and "No space left" in done.stderr and "halab image" in done.stderr
    assert list(lab.settings.cache.iterdir()) == []
    done = lab.halab("up", **fake)
    assert done.status == 3 and "No space left" in done.stderr


def test_without_mmdebstrap_the_error_names_make_setup(new_lab, tmp_path):
    tools = tmp_path / "bin"
    tools.mkdir()
    done = new_lab(cache=tmp_path / "cache").halab("image", PATH=str(tools))
    assert done.status == 3 and "halab setup" in done.stderr


@pytest.mark.slow
def test_an_error_names_a_full_disk_with_the_real_mmdebstrap_too(small_disk, new_lab):
    lab = new_lab(cache=small_disk("20m"))
    done = lab.halab("image", timeout=300)
    assert done.status == 3 and "space" in done.stderr, done
    assert list(lab.settings.cache.iterdir()) == []


@pytest.mark.inside
def test_a_fresh_node_has_pcs_and_no_warning_in_its_journal(live):
    for node in live.lab:
        assert node.check_output("pcs --version").startswith("0.12")
        assert node.check_output("journalctl --quiet --priority warning") == ""


def test_the_packages_of_the_chapters_install_without_internet_access(live):
    def install():
        node = live.lab.node(1)
        assert not node.run("ping -c 1 -W 1 9.9.9.9").ok
        node.check_output(
            "apt-get update && apt-get install -y corosync pacemaker crmsh apache2 wget",
            timeout=120,
        )
        return node.check_output("crm --version; pacemakerd --version")

    seen = live.within(install)
    assert "crm 5" in seen and "Pacemaker 3" in seen


def test_the_labs_mounts_are_not_visible_on_the_machine_and_the_image_stays_unchanged(live, image):
    mounts = subprocess.run(["findmnt", "-rn"], capture_output=True, text=True, check=True).stdout
    assert str(live.settings.folder) not in mounts
    assert live.within(lambda: live.lab.node(1).run("touch /lower-probe").ok)
    assert not (image.rootfs / "lower-probe").exists()
