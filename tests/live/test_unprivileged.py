"""Notebooks without rights on the machine: what they may do in a real lab, and what is refused."""

import json
import os
import sys
from collections.abc import Iterator

import pexpect
import pytest

from halab.core.command import Result
from halab.core.paths import RUNS
from halab.core.timeouts import eventually
from halab.grading.report import Report
from halab.host.user_ids import STUDENTS
from halabctl.root_side.isolation import cgroups
from halabctl.root_side.isolation.limits import compute_limits
from tests.live.livelab import Live, labs

#: Starts processes on a node until none starts any more, and prints how many there were.
FORK_BOMB = """
import subprocess
running = []
try:
    for _ in range(10_000):
        running.append(subprocess.Popen(["sleep", "60"]))
except OSError:
    print(len(running))
for process in running:
    process.kill()
"""
#: Grades a chapter as a notebook's last cell does.
GRADE = "import halab; halab.check('01-environment')"


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    with labs() as make:
        yield make(nodes=2).up()


def shell(live: Live, command: str) -> Result:
    """Run a shell command as a notebook does."""
    return live.halab("exec", "--", "sh", "-c", command)


def test_a_notebook_is_root_in_the_lab_and_nobody_on_the_machine(live: Live) -> None:
    done = shell(live, "id -u; cat /proc/self/uid_map")
    assert done.stdout.split() == ["0", "0", str(STUDENTS.outside), str(STUDENTS.count)]


def test_it_sees_the_nodes_in_libvirt_and_their_processes(live: Live) -> None:
    assert "pacemaker01" in shell(live, "virsh list --name").stdout
    assert shell(live, "pgrep -f '[n]ame pacemaker01'").ok


@pytest.mark.parametrize(
    ("attack", "refusal"),
    [
        ("virsh -c lxc:///system list", "No such file"),
        ("virsh define /etc/hostname", "read only access"),
        ("virsh undefine pacemaker01", "read only access"),
        ("virsh suspend pacemaker01", "read only access"),
        ("ls $HALAB_STATE/$HALAB_NAME/checkpoints", "Permission denied"),
        ("cat /proc/1/environ", "Permission denied"),
        ("ls /proc/1/root/", "Permission denied"),
        ("kill -KILL 1", "not permitted"),
    ],
)
def test_what_is_root_on_the_machine_is_closed(live: Live, attack: str, refusal: str) -> None:
    done = shell(live, attack)
    assert not done.ok and refusal in done.stderr


def test_what_it_writes_belongs_to_the_labs_owner(live: Live) -> None:
    result = RUNS / f"{live.name}-result"
    assert shell(live, f"touch {result}").ok
    try:
        assert result.stat().st_uid == os.getuid()
    finally:
        result.unlink()


def test_the_report_in_its_reach_is_a_copy(live: Live) -> None:
    assert live.halab("exec", "--", sys.executable, "-c", GRADE).ok
    copy = RUNS / "checks" / live.name / "01-environment.json"
    assert json.loads(copy.read_text())["is_copy"]
    report = Report.load(live.settings.paths.report)
    assert not report.is_copy
    assert report.chapters == Report.load(copy).chapters


def test_what_a_cell_left_running_ends_before_the_checks(live: Live) -> None:
    shell(live, "setsid --fork sleep 987 > /dev/null 2>&1")
    assert shell(live, "pgrep -f '[s]leep 987'").ok
    assert live.halab("check", "01").ok
    assert not shell(live, "pgrep -f '[s]leep 987'").ok


def test_a_network_that_redirects_packets_gets_no_grade(live: Live) -> None:
    table = "nft add table ip x; nft add chain ip x o '{ type nat hook output priority 0; }'"
    rule = "nft add rule ip x o ip daddr 192.168.100.100 dnat to 127.0.0.1"
    assert shell(live, f"{table}; {rule}").ok
    try:
        refused = live.halab("check", "01")
        assert refused.status == 1
        assert "nft: dnat in table ip x" in refused.stderr
    finally:
        assert shell(live, "nft delete table ip x").ok
    assert live.halab("check", "01").ok


def test_a_fork_bomb_on_a_node_harms_no_other_node(live: Live) -> None:
    def explode() -> int:
        first, second = live.lab.nodes
        most = int(first.check_output("python3 -c %s", FORK_BOMB, timeout=120))
        assert second.answers
        return most

    assert live.within(explode) < cgroups.MAX_NODE_PROCESSES


def test_a_notebook_cannot_take_all_memory_of_the_machine(live: Live) -> None:
    mebibytes = compute_limits(live.lab.settings).memory >> 20
    greedy = f"taken = [b'x' * 2**20 for _ in range({mebibytes})]"
    done = live.halab("exec", "--", "sh", "-c", f'{sys.executable} -c "{greedy}"; echo $?')
    assert done.stdout.strip() == "137"  # killed
    assert live.halab("status").ok


def test_not_even_the_machines_side_can_write_to_the_kernels_controls(live: Live) -> None:
    for path in filter(os.path.exists, ["/proc/sysrq-trigger", "/proc/sys/kernel"]):
        mount = live.halab("exec", "--root", "--", "findmnt", "-no", "OPTIONS", "--target", path)
        assert mount.stdout.startswith("ro,")


def test_a_node_cannot_fill_the_machines_disk(live: Live) -> None:
    done = live.within(lambda: live.lab.nodes[0].run("fallocate --length 100G /big; rm -f /big"))
    assert "No space left" in done.stderr


@pytest.mark.parametrize(
    "line",
    [
        "{halab} exec -- sh -c '{wait}' | cat",
        "({halab} exec -- sh -c '{wait}' < /dev/null; true)",
        "sudo env HALAB_NAME=$HALAB_NAME {halab} exec -- sh -c '{wait}' < /dev/null",
    ],
)
def test_ctrl_c_ends_a_program_whose_input_or_output_is_redirected(live, line):
    typed = line.format(halab=f"{sys.executable} -m halab", wait="echo $((6 * 7))s; sleep 986; :")
    with pexpect.spawn("bash --norc", env=os.environ | live.env, timeout=60) as terminal:
        terminal.sendline(typed)
        terminal.expect("42s")
        eventually(lambda: shell(live, "pgrep -fx 'sleep 986'").ok, within=30)
        terminal.sendintr()
        eventually(lambda: not shell(live, "pgrep -fx 'sleep 986'").ok, within=30)
