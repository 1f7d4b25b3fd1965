"""The engine ssh on existing machines. Here these machines are the three nodes of another lab."""

import json
import shlex
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from halab.access.keys import Keys, derive_public_key
from halab.grading.report import Report
from tests.live.livelab import Live, newest

POWER = Path(__file__).with_name("power.py")
#: Add a user who may use sudo without a password, as in a cloud's images.
ADMIN = """set -e
    useradd --create-home --shell /bin/bash admin
    echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin
    cp -r /root/.ssh ~admin/; chown -R admin: ~admin/.ssh"""
Machines = list[dict[str, str]]


@pytest.fixture
def machines(live: Live) -> Machines:
    """The inventory, as the setting `machines`."""
    keys = Keys(live.settings.paths.keys)
    return [
        {
            "address": str(node.address),
            "key": str(keys.user),
            "host_key": derive_public_key(keys.host(node)).strip(),
            "power": shlex.join([sys.executable, str(POWER), live.name, node.name]),
        }
        for node in live.settings.identities
    ]


@pytest.fixture
def inner(live: Live, machines: Machines) -> Iterator[Live]:
    """A lab of these machines, before its first command. Its commands run in their network."""
    host = live.lab.host.process
    assert host
    env = {
        "HALAB_NAME": f"{live.name}-i",
        "HALAB_ENGINE": "ssh",
        "HALAB_MACHINES": json.dumps(machines),
    }
    lab = Live(env, through=("nsenter", f"--net=/proc/{host.children[0]}/ns/net"))
    yield lab
    assert lab.halab("down", "--yes").ok


def refused(lab: Live, status: int, *words: str, **env: str) -> None:
    """Assert that `halab up` ends with this status and that its error contains these words."""
    done = lab.halab("up", "--yes", **env)
    assert done.status == status, done.stderr
    assert [word for word in words if word not in done.stderr] == [], done.stderr


def test_machines_are_not_changed_before_the_user_agrees(inner: Live, live: Live) -> None:
    for command in ("up", "run"):
        done = inner.halab(command)
        assert done.status == 2, done.stderr
        assert "--yes" in done.stderr and "pacemaker03 (192.168.100.12)" in done.stderr
    changed = live.within(lambda: live.lab.each(lambda node: node.run("test -e /etc/corosync").ok))
    assert not any(changed.values())


@pytest.mark.parametrize(
    ("change", "status", "words"),
    [
        (
            lambda m: m[1].update(address="192.168.100.77"),
            3,
            ("pacemaker02", "SSH", "halab status"),
        ),
        (lambda m: m[1].update(address=m[0]["address"]), 2, ("192.168.100.10", "twice")),
        (
            lambda m: m[2].update(host_key=m[0]["host_key"]),
            3,
            ("pacemaker03", "host_key"),
        ),
        (lambda m: m[0].update(key="/etc/passwd"), 2, ("/etc/passwd", "private key")),
        (
            lambda m: m[0].update(key="/nowhere/id"),
            2,
            ("/nowhere/id", "No such file", "key"),
        ),
        (lambda m: m[0].update(key="id_ed25519"), 2, ("absolute",)),
        (
            lambda m: m[0].update(user="nobody"),
            3,
            ("pacemaker01", "nobody", "Authentication", "user"),
        ),
        (lambda m: m.reverse(), 2, ("pacemaker01", "hostnamectl")),
        (lambda m: m[0].update(colour="red"), 2, ("colour",)),
    ],
)
def test_an_error_names_the_machine_that_cannot_be_a_node(
    inner: Live,
    machines: Machines,
    change: Callable[[Machines], None],
    status: int,
    words: tuple[str, ...],
) -> None:
    change(machines)
    refused(inner, status, *words, HALAB_MACHINES=json.dumps(machines))


def test_another_distribution_is_refused(inner: Live, live: Live) -> None:
    refused(inner, 2, "Debian 12", "debian 13", HALAB_RELEASE="bookworm")
    node = live.lab.node("pacemaker02")
    live.within(lambda: node.check_output("cp /etc/os-release /etc/os-release.before"))
    try:
        for change in ("s/trixie/plucky/", "s/^ID=debian/ID=raspbian/"):
            edit = "sed %s /etc/os-release.before > /etc/os-release"
            live.within(partial(node.check_output, edit, change))
            refused(inner, 3, "pacemaker02 (192.168.100.11)", "Debian 13")
    finally:
        live.within(lambda: node.check_output("cp /etc/os-release.before /etc/os-release"))


def test_the_chapters_that_need_no_hypervisor_pass_with_full_points(
    inner: Live, live: Live, machines: Machines
) -> None:
    # An ordinary machine starts a service when it installs the package.
    start_services = "rm -f /usr/sbin/policy-rc.d"
    live.within(lambda: live.lab.each(lambda node: node.check_output(start_services)))
    machines[1]["user"] = "admin"
    live.within(lambda: live.lab.node("pacemaker02").check_output(ADMIN))
    inner.env["HALAB_MACHINES"] = json.dumps(machines)
    done = inner.halab("up", "--yes")
    assert done.ok, done.stderr
    done = inner.halab("run", timeout=1200)
    assert done.ok, done.stdout + done.stderr
    assert "01-environment, 06-drills, 07-fencing" in done.stdout  # the chapters left out
    report = Report.load(newest(inner) / "report.json")
    assert [(c.name[:2], c.points == c.max_points > 0) for c in report.chapters] == [
        (name, True) for name in ("02", "03", "04", "05")
    ]
    assert report.lab.engine == "ssh"
    for command in (("drill", "power-cut"), ("console", "pacemaker01")):
        done = inner.halab(*command)  # both need a hypervisor
        assert done.status == 2 and "engine ssh cannot" in done.stderr, done.stderr
    assert inner.halab("down", "--yes").ok
    # The machines still run.
    assert sorted(live.answering()) == [node.name for node in live.settings.identities]


def test_without_a_fence_agent_power_off_hard_reboots_the_machine_and_says_so(
    inner: Live, machines: Machines, capfd: pytest.CaptureFixture[str]
) -> None:
    for machine in machines:
        del machine["power"]
    inner.env["HALAB_MACHINES"] = json.dumps(machines)
    assert inner.halab("up", "--yes").ok
    node = inner.lab.node("pacemaker02")

    def cut() -> tuple[str, str]:
        start_of_init = "cut -d ' ' -f 22 /proc/1/stat"  # proc(5)
        before = node.check_output(start_of_init)
        node.power_off()
        node.start()
        node.wait_for_ssh()
        return before, node.check_output(start_of_init)

    before, after = inner.within(cut)
    assert before != after
    assert "fence agent" in capfd.readouterr().out
