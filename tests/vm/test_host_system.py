"""`host = "system"`: the nodes are machines of the machine's own libvirtd, on its own network.

Another lab's host is the machine here. It has a libvirtd, a virtual machine of another user, and no
node of its own. The tests run in this order.
"""

import json
from collections.abc import Iterator

import psutil
import pytest

from halab.core.paths import LabPaths
from halab.core.timeouts import eventually
from halab.grading.report import Report
from tests.live.livelab import REPOSITORY, Live, labs, newest

#: Seconds after which a step of these tests counts as hanging, on the busiest machine.
TIME_LIMIT = 3600
#: libvirt's machines, interfaces, IP forwarding, tables of nftables.
Facts = tuple[list[str], set[str], str, str]
SOMEBODYS = """<domain type='qemu'><name>somebodys</name><memory unit='MiB'>64</memory>
<os><type arch='x86_64'>hvm</type></os></domain>"""


@pytest.fixture(scope="module")
def machine() -> Iterator[Live]:
    """The outer lab, whose host is the machine. Its package server occupies port 80."""
    with labs() as make:
        one = make(engine="vm", accel="tcg")
        done = one.halab("up", "--empty", timeout=TIME_LIMIT)
        assert done.ok, done.stderr
        one.lab.host.check_output("virsh define /dev/stdin", input=SOMEBODYS.encode())
        one.lab.host.check_output("sysctl -q -w net.ipv4.ip_forward=1")
        eventually(
            lambda: one.lab.host.run("ss -Hltn 'sport = :80'").stdout,
            within="daemon",
            what="the package server listens",
        )
        yield one


@pytest.fixture(scope="module")
def live(machine: Live) -> Iterator[Live]:
    """The inner lab, whose nodes are machines of the outer lab's libvirtd."""
    given = {
        "HALAB_NAME": f"{machine.name}-in",
        "HALAB_HOST": "system",
        "HALAB_ENGINE": "vm",
        "HALAB_ACCEL": "tcg",
    }
    one = Live(given, through=there(machine, given))
    try:
        yield one
    finally:
        one.close()


def there(machine: Live, given: dict[str, str]) -> tuple[str, ...]:
    """Return a command that runs another one as the machine's root, with only these settings."""
    # The student's side of the outer lab may not start a lab.
    enter = machine.lab.host.build_command_inside(as_root=True)
    options = ("--unset=HALAB_INSIDE", "--unset=HALAB_TIMEOUT_SCALE", "-C", str(REPOSITORY))
    return (*enter, "env", *options, *(f"{key}={value}" for key, value in given.items()))


def facts(machine: Live) -> Facts:
    """Return the state of the machine that the inner lab changes."""
    ask = machine.lab.host.check_output
    links = {link["ifname"] for link in json.loads(ask("ip -j link"))}
    return (
        sorted(ask("virsh list --all --name").split()),
        links,
        ask("sysctl -n net.ipv4.ip_forward").strip(),
        ask("nft list tables"),
    )


def test_up_refuses_an_occupied_port_and_changes_nothing(machine: Live, live: Live) -> None:
    before = facts(machine)
    refused = live.halab("up", timeout=TIME_LIMIT)
    assert refused.status == 2
    assert "port 80" in refused.stderr and "192.168.100.1" in refused.stderr
    assert facts(machine) == before and not live.settings.folder.exists()
    process = machine.lab.host.process
    assert process
    children = psutil.Process(process.pid).children(recursive=True)
    (server,) = [
        child for child in children if "halabctl.root_side.package_server" in child.cmdline()
    ]
    server.kill()
    psutil.wait_procs([server], TIME_LIMIT)


@pytest.fixture(scope="module")
def before(machine: Live, live: Live) -> Facts:
    """The state of the machine before the inner lab's nodes."""
    return facts(machine)


def test_the_nodes_are_machines_of_its_libvirtd(machine: Live, live: Live, before: Facts) -> None:
    done = live.halab("up", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    names, links, _, tables = facts(machine)
    assert names == ["pacemaker01", "pacemaker02", "pacemaker03", "somebodys"]
    assert {"ubuntu_br", "pacemaker01"} <= links
    assert "halab" in tables
    command = "apt-get update && getent hosts pacemaker01"
    done = live.halab("ssh", "pacemaker02", command, timeout=TIME_LIMIT)
    assert done.ok, done

    holder = json.loads(LabPaths(live.settings.folder).process_record.read_text())
    machine.lab.host.check_output("kill -KILL %s", holder["pid"])
    assert facts(machine)[0] == names  # they belong to the machine's libvirtd
    done = live.halab("up", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    seen = json.loads(live.halab("status", "--json", timeout=TIME_LIMIT).stdout)
    assert [(node["state"], node["ssh"]) for node in seen["nodes"]] == [("running", True)] * 3


def test_the_chapters_for_host_system_pass_with_full_points(live: Live) -> None:
    done = live.halab("run", timeout=TIME_LIMIT)
    assert done.ok, done.stdout + done.stderr
    report = Report.load(newest(live) / "report.json")
    assert [(c.name[:2], c.points == c.max_points > 0) for c in report.chapters] == [
        (name, True) for name in ("02", "03", "04", "05")
    ]


def test_down_restores_the_machine(machine: Live, live: Live, before: Facts) -> None:
    # Another shell knows only the lab's name, not its settings.
    given = {"HALAB_NAME": live.name}
    elsewhere = Live(given, through=there(machine, given))
    refused = elsewhere.halab("up", timeout=TIME_LIMIT)
    assert refused.status == 2 and "engine=vm" in refused.stderr
    done = elsewhere.halab("down", "--yes", timeout=TIME_LIMIT)
    assert done.ok, done.stderr
    assert facts(machine) == before and not live.settings.folder.exists()
