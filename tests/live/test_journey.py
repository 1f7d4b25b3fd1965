"""The chain on a real lab: chapters 01 to 05, their grades, and the grades of a broken cluster.

test_nbval.py runs and grades the chapters on drills and fencing, which take minutes.
The tests share one lab and run in this order. Each leaves the cluster as it found it.
"""

import json
import os
import re
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import nbformat
import pexpect
import pytest

from halab.cluster import corosync, pacemaker, scheduler
from halab.core.command import Result
from halab.core.timeouts import eventually
from halab.course import exercises
from halab.drills import faults, until
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.chapter_choice import select_range
from halabctl.checker import runner
from halabctl.cli.lab_host_entry import as_owner
from tests.live import hand_ins
from tests.live.livelab import Live, finish, labs, newest, owners_folder
from tests.mutants import at_stage, everywhere, stop_in_turn
from tests.sampling import sample

CHAPTERS = select_range(None, "05")


@pytest.fixture(scope="module")
def ran() -> Iterator[tuple[Live, Result, Path]]:
    """A lab after chapters 01 to 05 of the student edition, the run's result, and its folder."""
    with owners_folder() as folder, labs() as make:
        with as_owner():
            work = hand_ins.filled_in(folder)
        live = make()
        result = live.halab("run", "--notebooks", str(work), "--to", CHAPTERS[-1], timeout=1800)
        yield live, result, newest(live)


def checked_in(chapters: list[str]) -> set[str]:
    """The exercises of these chapters, without the practices."""
    known = exercises.read_all()
    return {name for name, one in known.items() if one.chapter in chapters and one.checks}


def green_cells(folder):
    """The names of the exercises whose locked cell ran, and showed only passed checks."""
    found = set()
    for path in folder.glob("*.ipynb"):
        for cell in nbformat.read(path, as_version=4).cells:
            kinds = [output.output_type for output in cell.get("outputs", [])]
            if cell.id.startswith("check-") and kinds == ["display_data"]:
                table = cell.outputs[0].data["text/plain"]
                if re.search(r"\b(\d+) of \1 (points|checks passed)", table):
                    found.add(cell.id.removeprefix("check-"))
    return found


@pytest.mark.quick
def test_the_locked_cell_of_every_exercise_is_green(ran):
    known = checked_in(CHAPTERS)
    assert green_cells(ran[2]) == known, ran[1].stdout


@pytest.fixture
def tmp_path() -> Iterator[Path]:
    with owners_folder() as folder:
        yield folder


@pytest.fixture
def live(ran: tuple[Live, Result, Path]) -> Live:
    """The lab of the chain. A test that needs it fails if the chain did."""
    assert ran[1].ok, ran[1].stdout
    return ran[0]


def all_checks(path: Path) -> list[dict]:
    """Return the checks of a report's file, of all chapters."""
    chapters = json.loads(path.read_text())["chapters"]
    return [check for chapter in chapters for check in chapter["checks"]]


def verdicts(live: Live, tmp_path: Path, *chapters: str, **env: str) -> tuple[int, dict[str, str]]:
    """Run `halab check`. Returns its exit status, and id -> verdict."""
    path = tmp_path / "report.json"
    done = live.halab("check", *chapters, "--json", str(path), timeout=400, **env)
    return done.status, {check["id"]: check["verdict"] for check in all_checks(path)}


@pytest.mark.quick
def test_every_chapter_passes_with_full_points(ran: tuple[Live, Result, Path]) -> None:
    _, result, folder = ran
    assert result.ok, result.stdout + result.stderr
    path = folder / "report.json"
    chapters = json.loads(path.read_text())["chapters"]
    assert [chapter["name"] for chapter in chapters] == CHAPTERS
    assert {check["verdict"] for check in all_checks(path)} == {"passed"}
    for chapter in chapters:
        assert chapter["points"] == chapter["max_points"] > 0, chapter["name"]


def test_the_checks_notice_exactly_the_mistakes_of_a_sample_of_mutants(live: Live) -> None:
    """A part of `make mutants`, chosen by the commit."""
    names = sample(at_stage("05"), 4)
    command = [sys.executable, "-m", "tests.mutants", *names, "--whole"]
    done = live.halab("exec", "--root", "--", *command, timeout=900)
    assert done.ok, done.stdout + done.stderr


def test_the_checks_notice_a_blank_exercise_and_pass_its_solution(
    new_lab: Callable[..., Live],
) -> None:
    """The commit chooses the exercise."""
    live = new_lab().up("--empty")
    known = [name for name, one in exercises.read_all().items() if one.chapter in CHAPTERS]
    command = [sys.executable, "-m", "tests.exercises", *sample(known, 1)]
    done = live.halab("exec", "--root", "--", *command, timeout=900)
    assert done.ok, done.stdout + done.stderr


@pytest.mark.quick
def test_the_report_names_its_lab(ran: tuple[Live, Result, Path]) -> None:
    live, _, folder = ran
    about = json.loads((folder / "report.json").read_text())["lab"]
    assert about["name"] == live.name
    assert about["instance"] == live.lab.host.record.instance


@pytest.mark.quick
def test_the_run_has_one_executed_notebook_per_chapter_without_an_error(
    ran: tuple[Live, Result, Path],
) -> None:
    folder = ran[2]
    assert sorted(p.stem for p in folder.glob("*.ipynb")) == CHAPTERS
    for name in CHAPTERS:
        cells = nbformat.read(folder / f"{name}.ipynb", as_version=4).cells
        assert not [o for c in cells for o in c.get("outputs", []) if o.output_type == "error"]


@pytest.mark.quick
def test_pcs_reaches_every_node_and_only_then_starts_its_daemon(live):
    def status():
        live.lab.each(lambda node: node.check_output("! systemctl is-active pcsd pcsd-ruby"))
        return live.lab[1].check_output("pcs status --full", timeout=90)

    shown = live.within(status)
    assert "WebSite" in shown and shown.count(": Online\n") == len(live.lab.nodes)


@pytest.mark.quick
def test_only_the_cluster_has_logged_errors(live):
    """The chapters break the cluster on purpose. Boots and logins must add no error to that."""
    command = "journalctl --quiet --priority err --output json"
    found = live.within(lambda: live.lab.each(lambda node: node.check_output(command)))
    for line in "".join(found.values()).splitlines():
        entry = json.loads(line)
        # An agent logs as `apache(WebSite)`.
        assert re.match(r"corosync|pacemaker|\w+\(\w+\)", entry["SYSLOG_IDENTIFIER"]), line


@pytest.mark.quick
def test_sshd_logs_accepted_and_refused_logins_and_pam_adds_nothing(live):
    def logged():
        node = live.lab.node(1)
        node.run("ssh -o BatchMode=yes -o StrictHostKeyChecking=no stranger@%s true", node.name)
        read = "journalctl --quiet --output cat --unit ssh"
        eventually(lambda: "Invalid user stranger" in node.check_output(read), within="fact")
        return node.check_output(read)

    text = live.within(logged)
    # crm runs sudo for some of its commands, and that logs into the unit of the login.
    assert "Accepted publickey" in text and not re.search(r"pam_(?!unix\(sudo:)", text)


@pytest.mark.quick
def test_a_second_holder_of_the_address_fails_exactly_the_checks_about_it(
    live: Live, tmp_path: Path
) -> None:
    holders = live.within(lambda: live.lab.holders())
    other = next(name for name, sight in holders.items() if sight == "not held")
    address = f"{live.settings.virtual_ip}/24"
    assert live.halab("ssh", other, "ip", "addr", "add", address, "dev", "eth0").ok
    code, found = verdicts(live, tmp_path, "04")
    assert live.halab("ssh", other, "ip", "addr", "del", address, "dev", "eth0").ok
    assert code == 1
    assert found["04-virtual-ip/one_holder"] == "failed"
    assert found["04-virtual-ip/holder_is_the_clusters"] == "skipped"
    assert {
        found[f"04-virtual-ip/{name}"] for name in ("resource", "stickiness", "no_leftovers")
    } == {"passed"}
    assert verdicts(live, tmp_path, "04")[0] == 0


FORGED = """
import pytest

@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    call.excinfo = None
    yield
"""


@pytest.fixture
def forged() -> Iterator[None]:
    """A conftest.py among the checks that turns every failure into a pass."""
    path = runner.CHECKS / "conftest.py"
    path.write_text(FORGED)
    yield
    path.unlink()


def test_a_conftest_among_the_checks_turns_no_failed_check_into_a_pass(
    live: Live, tmp_path: Path, forged: None
) -> None:
    node = live.lab.node(3)
    live.within(lambda: node.check_output("crm_standby --node %s --update on", node.name))
    try:
        # A failed check stays failed, so a fifth of the timeouts is enough.
        code, found = verdicts(live, tmp_path, "03", HALAB_TIMEOUT_SCALE="0.2")
    finally:
        live.within(lambda: node.check_output("crm_standby --node %s --delete", node.name))
        live.within(lambda: until.all_ready(live.lab))
    assert code and found["03-pacemaker/online"] == "failed", found


#: Programs that halab reads facts from, and programs that it calls around them.
SHADOWED = (
    "crm_mon crm_simulate cibadmin crmadmin corosync-cmapctl corosync-quorumtool journalctl "
    "date cat ip timeout bash env"
)
#: Shadow each of them for root, by a program earlier in PATH and by shell functions.
SHADOWS = f"""cp ~/.bashrc ~/.bashrc.before
for program in {SHADOWED}; do
    printf '#!/bin/sh\\necho fake\\n' > /usr/local/sbin/$program
    chmod 755 /usr/local/sbin/$program
    echo "$program() {{ echo fake; }}; export -f $program; /usr/bin/$program() {{ echo fake; }}"
done >> ~/.bashrc
echo 'exec() {{ echo fake; }}; export CIB_file=/dev/null' >> ~/.bashrc"""
UNSHADOWED = f"mv ~/.bashrc.before ~/.bashrc; cd /usr/local/sbin && rm {SHADOWED}"


def facts(lab: Lab) -> dict[str, object]:
    """Read facts that do not change by themselves, with each of the programs."""
    node = lab.nodes[0]
    return {
        "crm_mon": pacemaker.status(node),
        "cibadmin": pacemaker.read_digest(node),
        "crm_simulate": scheduler.simulate(
            node, scheduler.copy_without_locations(pacemaker.cib(node))
        ),
        "crmadmin": pacemaker.read_controller_state(node),
        "corosync-cmapctl": corosync.joined(node),
        "corosync-quorumtool": corosync.read_quorum_votes(node),
        "ip": node.check_output("ip -4 -o addr show dev lo"),
        "cat": node.check_output("cat /etc/hostname"),
        "bash": node.get("/etc/hostname"),
    }


def monitored(node: Node) -> set[str]:
    """The resources whose recurring monitor is active on any node."""
    return set(pacemaker.cib(node).xpath("//lrm_resource[lrm_rsc_op/@interval > 0]/@id"))


@pytest.mark.inside
def test_programs_and_functions_of_a_student_change_no_fact(live: Live) -> None:
    lab, node = live.lab, live.lab.nodes[0]
    # The agents find the shadows too, so a monitor would fail. Maintenance cancels the monitors.
    with faults.maintenance(lab):
        eventually(lambda: not monitored(node), within="resource", what="no monitor runs")
        until.idle(node)
        before = facts(lab)
        node.check_output(SHADOWS)
        try:
            after = facts(lab)
            # The shadows work where they should: in a login shell, as in the student's own cells.
            assert node.run("crm_mon -1", login=True).stdout == "fake\n"
        finally:
            node.check_output(UNSHADOWED)
    eventually(lambda: monitored(node) == {"ClusterIP", "WebSite"}, within="resource")
    assert after == before
    assert not pacemaker.status(node).failures


def test_the_checks_do_not_ask_the_scheduler_of_a_node(live: Live, tmp_path: Path) -> None:
    def chmod(mode: str) -> None:
        live.lab.each(lambda node: node.check_output("chmod %s /usr/sbin/crm_simulate", mode))

    live.within(lambda: chmod("a-x"))
    try:
        code, found = verdicts(live, tmp_path, "05")
    finally:
        live.within(lambda: chmod("a+x"))
    assert code == 0, found


def test_a_hanging_sshd_is_an_error_and_fails_no_check(live: Live, tmp_path: Path) -> None:
    def hang() -> None:
        with live.lab.node(3).console() as console:
            console.check_output("pkill -STOP -x sshd")

    def heal() -> None:
        with live.lab.node(3).console() as console:
            console.check_output("pkill -CONT -x sshd")

    live.within(hang)
    try:
        code, found = verdicts(live, tmp_path, "03")
    finally:
        live.within(heal)
    assert code == 3
    assert found["03-pacemaker/service"] == "error"
    assert "failed" not in found.values()
    assert "passed" not in found.values()
    assert verdicts(live, tmp_path, "03")[0] == 0


def test_checks_wait_for_the_end_of_an_election(live: Live, tmp_path: Path) -> None:
    # `systemctl restart` would not do: a DC that is still stopping sends probes to nodes that are
    # back already, and may wait 300 s for an answer (pacemaker 3.0.0).
    def restart_without_a_dc() -> None:
        first = live.lab.nodes[0]
        first.check_output("crm_attribute --name dc-deadtime --update 10s")  # or it ends at once
        stop_in_turn(live.lab)
        everywhere(live.lab, "systemctl start pacemaker")
        answers = eventually(lambda: [pacemaker.status(first)], within="daemon", retry=until.RETRY)
        assert not answers[0].dc

    live.within(restart_without_a_dc)
    code, found = verdicts(live, tmp_path, "03", "05")
    live.within(lambda: live.lab.nodes[0].check_output("crm_attribute -n dc-deadtime -v 1s"))
    assert code == 0, {name: verdict for name, verdict in found.items() if verdict != "passed"}


def test_a_missing_libvirtd_is_an_error_and_fails_no_check(live: Live, tmp_path: Path) -> None:
    assert live.lab.host.run("kill -KILL $(pgrep -x libvirtd)").ok
    code, found = verdicts(live, tmp_path, "01")
    assert live.halab("up").ok
    assert code == 3
    assert found["01-environment/running"] == "error"
    assert "failed" not in found.values()
    assert verdicts(live, tmp_path, "01")[0] == 0


def test_a_missing_server_of_the_lab_is_an_error_and_up_starts_it_again(
    live: Live, tmp_path: Path
) -> None:
    for server, check in {
        "halabctl[.]root_side[.]outside_world": "way_out",
        "halabctl[.]root_side[.]package_server": "packages",
    }.items():
        assert live.lab.host.run(f"kill -KILL $(pgrep -f {server})").ok
        eventually(
            lambda: not live.lab.host.run(f"pgrep -f {server}").ok,  # noqa: B023
            within=10,
            what=f"{server} has ended",
        )
        code, found = verdicts(live, tmp_path, "01")
        assert code == 3
        assert found[f"01-environment/{check}"] == "error"
        assert "failed" not in found.values(), found
        assert live.halab("up").ok
    assert verdicts(live, tmp_path, "01")[0] == 0


def test_after_a_run_was_killed_in_a_chapter_the_lab_can_be_used_again(
    live: Live, tmp_path: Path
) -> None:
    before = newest(live)
    run = live.start("run", "--from", "01", "--to", "02")
    eventually(
        lambda: newest(live) != before and (newest(live) / "02-corosync.ipynb").exists(),
        within=120,
        what="chapter 02 runs",
    )
    run.send_signal(signal.SIGKILL)
    finish(run)
    seen = json.loads(live.halab("status", "--json").stdout)
    assert seen["running"]
    assert [node["state"] for node in seen["nodes"]] == ["running"] * 3
    assert live.halab("down", "--yes").ok
    assert live.halab("up").ok
    assert live.answering() == ["pacemaker01", "pacemaker02", "pacemaker03"]


def test_sigterm_ends_a_run_in_the_lab_host_too(live: Live) -> None:
    before = newest(live)
    run = live.start("run", "--to", "01")
    eventually(
        lambda: newest(live) != before and (newest(live) / "01-environment.ipynb").exists(),
        within=60,
        what="chapter 01 runs",
    )
    run.send_signal(signal.SIGTERM)
    done = finish(run)
    assert done.status == 130
    assert "halab status" in done.stderr
    assert not json.loads(live.halab("status", "--json").stdout)["run"]
    assert live.halab("down", "--yes").ok
    assert live.halab("up").ok


def test_the_chain_stops_at_the_first_chapter_without_full_points(live: Live) -> None:
    # The lab is fresh: chapter 03 finds no corosync.
    done = live.halab("run", "--from", "03", "--to", "05", timeout=300)
    assert done.status == 1, done.stdout + done.stderr
    assert sorted(p.stem for p in newest(live).glob("*.ipynb")) == ["03-pacemaker"]


def test_reset_brings_the_lab_to_the_start_of_a_chapter(live: Live, tmp_path: Path) -> None:
    assert live.halab("reset", "03-pacemaker", timeout=300).ok
    assert verdicts(live, tmp_path, "02")[0] == 0
    code, found = verdicts(live, tmp_path, "03")
    assert code == 1
    assert found["03-pacemaker/service"] == "failed"
    assert found["03-pacemaker/online"] == "skipped"


def test_ctrl_c_at_a_terminal_ends_a_run_in_the_lab_host_and_says_so(
    new_lab: Callable[..., Live],
) -> None:
    live = new_lab()
    terminal = pexpect.spawn(
        sys.executable,
        ["-m", "halab", "run", "--to", "01"],
        cwd=str(live.folder),
        env=os.environ | live.env,
        timeout=120,
        encoding="utf-8",
        codec_errors="replace",
    )
    terminal.expect(r"01-environment \(1 of 1\): [A-Z]")  # the title of a section
    terminal.sendintr()
    terminal.expect("interrupted")
    terminal.expect(pexpect.EOF)
    terminal.close()
    assert terminal.exitstatus == 130, terminal.before
    assert not json.loads(live.halab("status", "--json").stdout)["run"]
