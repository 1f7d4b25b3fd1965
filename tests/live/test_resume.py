"""A student's cluster survives: a stop, a crash, a reset, and the errors on the way back."""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import suppress

import pexpect
import pytest

from halab.core.timeouts import eventually
from halab.host import saved_clusters
from halab.lab.fence_device import FenceDevice
from halabctl.root_side.broker import snapshot_cache
from tests.live.livelab import labs

OWN_RULE = 'oifname "eth0" snat to 203.0.113.1'
#: What a lab must not share with another one.
KEYS = "cat /etc/ssh/ssh_host_ed25519_key /root/.ssh/authorized_keys | sha256sum; "
KEYS += "sha256sum /etc/corosync/authkey"


def ok(live, *argv):
    done = live.halab(*argv, timeout=900)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


def status(live):
    return json.loads(live.halab("status", "--json").stdout)


def write_notes(live, text="mine"):
    ok(live, "ssh", "pacemaker02", f"echo {text} > /root/notes && sync /root/notes")


def notes(live):
    return live.halab("ssh", "pacemaker02", "cat /root/notes").stdout.strip()


@pytest.fixture(scope="module")
def cluster():
    """The end of chapter 05, with a file and a rule for NAT of the student's own."""
    with labs() as make:
        live = make().after("05")
        write_notes(live)
        rule = f"flush chain ip halab postrouting; add rule ip halab postrouting {OWN_RULE}"
        ok(live, "exec", "--", "nft", rule)
        eventually(
            lambda: OWN_RULE in saved_clusters.read_cluster(live.settings.paths.records).rules,
            within=15,
        )
        yield live


def assert_the_same_cluster(live):
    assert notes(live) == "mine"
    assert OWN_RULE in ok(live, "exec", "--", "nft", "list", "ruleset")
    assert "pacemaker0" in ok(live, "exec", "--", "curl", "-s", str(live.settings.virtual_ip))


def test_a_killed_lab_resumes_with_all_points(cluster):
    instance = status(cluster)["instance"]
    cluster.kill()
    seen = status(cluster)
    assert seen["stopped"] and seen["size"] > 10**7 and not seen["running"]
    cluster.up()
    assert_the_same_cluster(cluster)
    assert status(cluster)["instance"] == instance  # the attempts and the report belong to it
    ok(cluster, "check", "01", "02", "03", "04", "05")


def test_stop_ends_every_process_and_jupyterlabs_start_resumes(cluster):
    ok(cluster, "stop")
    assert cluster.lab.host.find_holder() is None
    assert "MB of disk" in cluster.halab("status").stdout
    ok(cluster, "stop")
    cluster.up("--empty")
    assert_the_same_cluster(cluster)


def test_a_reset_keeps_the_cluster_and_takes_disks_with_new_keys(cluster):
    assert "halab restore 1" in ok(cluster, "reset", "06")
    assert notes(cluster) == ""
    assert re.search("halab reset 06-drills .* of chapter 05", ok(cluster, "status"))
    ok(cluster, "exec", "--", "halab", "down")
    ok(cluster, "restore", "1")
    assert_the_same_cluster(cluster)
    assert [one["number"] for one in status(cluster)["replaced"]] == [2]


def test_labs_from_the_cache_share_no_key(cluster, new_lab):
    other = new_lab()
    said = ok(other, "reset", "03")
    assert "from a snapshot" in said and "02-corosync:" not in said
    mine, theirs = (ok(lab, "ssh", "pacemaker01", KEYS).splitlines() for lab in (cluster, other))
    assert len(mine) == 2 and not set(mine) & set(theirs)
    ok(other, "ssh", "pacemaker03", "systemctl restart corosync")  # it joins with the new key
    report = ok(other, "check", "02")
    assert "warning" not in report, report


def test_a_hand_in_gets_no_disks_from_the_cache(cluster, new_lab):
    """`halabctl.classroom.graders.sandbox.confine` sets the mark."""
    live = new_lab().up("--empty")
    ask = "import halab; from halabctl import chapter_choice; "
    ask += "from halabctl.run import snapshots as c; lab = halab.lab(); "
    take = (
        ask
        + "c._take_from_cache(lab, c.make_name(chapter_choice.list_notebooks_up_to('02-corosync')))"
    )
    ok(live, "exec", "--", "python", "-c", take)
    saved_clusters.grading_lab_mark(live.settings.paths).touch()
    with live.start("exec", "--", "python", "-c", take) as refused:
        assert "the cache has no disks" in refused.communicate(timeout=60)[1]


def test_disks_that_a_student_could_change_never_reach_the_cache(new_lab):
    live = new_lab(nodes=2, node_name="mine").up("--empty")
    cache = live.settings.cache / snapshot_cache.FOLDER
    before = set(cache.glob("01-*"))
    ok(live, "exec", "--", "true")
    ok(live, "run", "--to", "01")
    assert list(live.settings.paths.snapshots.iterdir())
    assert set(cache.glob("01-*")) <= before


def test_a_damaged_disk_is_named_and_stays_until_down(new_lab):
    live = new_lab(nodes=2).up()
    write_notes(live)
    ok(live, "stop")
    nodes = live.settings.paths.nodes
    broken = nodes / "pacemaker01.ext4"
    if broken.exists():
        os.truncate(broken, 4096)
    else:  # a machine without loop devices
        shutil.rmtree(nodes / "pacemaker01" / "upper")
    before = sorted(nodes.iterdir())
    for command in (["up"], ["up", "--empty"], ["exec", "--up", "true"]):
        done = live.halab(*command)
        assert done.status == 3 and "disk of pacemaker01 is damaged" in done.stderr, done.stderr
    assert sorted(nodes.iterdir()) == before
    ok(live, "reset", "01")
    kept = live.settings.folder / "replaced" / "1" / "nodes"
    assert sorted(path.name for path in kept.iterdir()) == [path.name for path in before]
    live.up()


def test_a_synced_file_survives_a_power_cut_of_the_machine(new_lab):
    """A copy of a mounted file system holds only what the kernel has written to its disk."""
    live = new_lab(nodes=2).up()
    disk = live.settings.paths.nodes / "pacemaker02.ext4"
    if not disk.exists():
        pytest.skip("this machine has no loop devices")
    write_notes(live)
    copy = live.settings.folder / "copy"
    subprocess.run(["cp", "--sparse=always", disk, copy], check=True)
    live.kill()
    copy.replace(disk)
    assert notes(live.up()) == "mine"


def test_other_settings_a_missing_image_and_a_full_disk_delete_nothing(small_disk, new_lab, image):
    cache = image.folder.parent / f"test-{os.getpid()}"
    shutil.copytree(image.folder, cache / image.folder.name, symlinks=True, copy_function=os.link)
    try:
        live = new_lab(nodes=2, state=small_disk("400m"), cache=cache).up()
        write_notes(live)
        live.kill()
        done = live.halab("up", HALAB_NODES="3")
        assert done.status == 2 and "nodes=2" in done.stderr
        cache.rename(cache.with_suffix(".away"))
        done = live.halab("up")
        cache.with_suffix(".away").rename(cache)
        assert done.status == 3 and "lost its image" in done.stderr
        filler = live.settings.state / "other"
        with suppress(OSError):
            filler.write_bytes(bytes(400 << 20))
        done = live.halab("up")
        assert done.status == 3 and "MiB are left" in done.stderr
        filler.unlink()
        assert notes(live.up()) == "mine"
        live.close()
    finally:
        shutil.rmtree(cache)


def test_without_its_record_the_fence_device_takes_the_key_of_a_node(new_lab):
    live = new_lab(nodes=2).up()
    ok(live, "ssh", "pacemaker01", "mkdir /etc/cluster; echo key > /etc/cluster/fence_xvm.key")
    ok(live, "stop")
    (live.settings.paths.records / saved_clusters.CLUSTER_FILE).unlink()
    live.up()
    live.kill()  # now the record has it
    live.up()
    assert live.within(lambda: FenceDevice(live.lab).running)
    assert saved_clusters.read_cluster(live.settings.paths.records).fence_key == b"key\n".hex()


def test_down_asks_a_person_and_refuses_a_script(new_lab):
    live = new_lab(nodes=2).up()
    write_notes(live)
    down = f"{sys.executable} -m halab down"

    def at_a_terminal(command):
        return pexpect.spawn(command, env=os.environ | live.env, encoding="utf-8", timeout=60)

    person = at_a_terminal(down)
    person.expect("Remove them")
    person.sendline("")
    person.expect("nothing was removed")
    assert notes(live) == "mine"
    for before in ("status", "stop"):
        ok(live, before)
        at_a_terminal(f"sh -c '{down} < /dev/null'").expect("add --yes")
    at_a_terminal(f"sh -c '{down} --yes < /dev/null'").expect("has ended")
    assert not live.settings.folder.exists()


def test_a_reset_works_beside_a_server_that_up_has_started_again(new_lab):
    """`ip netns exec` gives that server a mount namespace, with copies of the nodes' mounts."""
    live = new_lab(nodes=2).up()
    write_notes(live)
    server = "pgrep -f 'halabctl[.]root_side[.]outside_world'"
    assert live.lab.host.run(f"kill -KILL $({server})").ok
    eventually(lambda: not live.lab.host.run(server).ok, within=10)
    live.up()
    ok(live, "reset", "01")
    ok(live, "restore")
    assert notes(live) == "mine"


def test_a_cluster_with_fencing_resumes_with_its_own_settings_and_fences_nobody(new_lab):
    live = new_lab()
    ok(live, "reset", "10")
    ok(live, "ssh", "pacemaker01", "crm configure property dc-deadtime=10min && sleep 2 && sync")
    ok(live, "stop")
    live.up("--empty")  # it would not wait for ten minutes
    assert "pacemaker0" in ok(live, "exec", "--", "curl", "-s", str(live.settings.virtual_ip))
    options = ok(live, "ssh", "pacemaker02", "crm configure show type:property")
    assert "dc-deadtime=10min" in options and "startup-fencing" not in options
    assert "reboot" not in ok(live, "ssh", "pacemaker02", "stonith_admin --history '*' --verbose")
