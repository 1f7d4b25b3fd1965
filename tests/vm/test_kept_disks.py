"""Emulated machines keep their disks, and those from the cache get keys of their own."""

from tests.live.livelab import labs

#: Seconds after which a command counts as hanging, on the busiest machine.
TIME_LIMIT = 3600
MACHINES = {"engine": "vm", "accel": "tcg", "nodes": 2}
KEYS = "sha256sum /etc/ssh/ssh_host_ed25519_key /root/.ssh/authorized_keys"


def ok(live, *argv):
    done = live.halab(*argv, timeout=TIME_LIMIT)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


def test_files_survive_a_stop_a_kill_and_a_reset():
    with labs() as make:
        live = make(**MACHINES)
        ok(live, "reset", "02")
        keys = ok(live, "ssh", "pacemaker02", KEYS).splitlines()
        ok(live, "ssh", "pacemaker02", "echo stopped > /root/notes")  # `halab stop` syncs it
        ok(live, "stop")
        ok(live, "up")
        ok(live, "ssh", "pacemaker02", "echo killed >> /root/notes && sync /root/notes")
        live.kill()
        ok(live, "reset", "01")
        ok(live, "restore")
        assert ok(live, "ssh", "pacemaker02", "cat /root/notes") == "stopped\nkilled\n"
        ok(live, "down", "--yes")
        assert "from a snapshot" in ok(live, "reset", "02")
        assert not set(keys) & set(ok(live, "ssh", "pacemaker02", KEYS).splitlines())
        ok(live, "check", "01")
