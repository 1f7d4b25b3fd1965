"""Chapter 15, as far as it needs no lab."""

import re
import shlex
from pathlib import Path
from unittest.mock import MagicMock

import pytest
from hypothesis import given

from halab.core import manifests
from halab.core.errors import UsageError
from halab.core.paths import NOTEBOOKS
from halab.core.settings import Settings, load
from halab.course import chapters
from halab.our_checks.ch15_storage import drbd, experiments, sbd, shop, timing
from halabctl import chapter_choice
from halabctl.run import branching
from tests.damage import PROPERTY, damaged

NAME = "15-storage"
EVENTS, ALONE, SHOW, DUMP = (
    (Path(__file__).parent / "captured" / "trixie" / f"{name}.txt").read_text()
    for name in ("drbd-events", "drbd-events-alone", "drbd-show", "sbd-dump")
)


def test_the_state_of_drbd_names_this_node_and_not_its_peer():
    assert drbd.parse_state(EVENTS) == drbd.State("Secondary", "Connected", "UpToDate", "UpToDate")
    assert drbd.parse_state(EVENTS).problem == ""
    assert drbd.parse_state(ALONE).problem == "the connection is Connecting"
    assert drbd.parse_state("exists -\n").problem == "DRBD has no resource data"
    syncing = EVENTS.replace("peer-disk:UpToDate", "peer-disk:Inconsistent")
    assert drbd.parse_state(syncing).problem.endswith("its peer is Inconsistent")


def test_the_options_in_force_include_the_defaults():
    options = drbd.parse_options(SHOW)
    wanted = {"protocol": "C", "allow-two-primaries": "no", "ping-timeout": "30", "disk": drbd.DISK}
    assert {name: options[name] for name in wanted} == wanted


@PROPERTY
@given(damaged(ALONE), damaged(SHOW))
def test_damaged_answers_prove_no_equal_copy_and_invent_no_option(events, show):
    assert drbd.parse_state(events).problem or "Connected" in events
    assert all(name in show and value in show for name, value in drbd.parse_options(show).items())


@pytest.mark.parametrize(
    ("delay", "said"),
    [
        *((right, "") for right in ("yes", "True", "1", "20", "25s", "25.0", "30secs", "1min")),
        *((none, "does not let sbd wait") for none in ("", "no", "0", "maybe", "PT30S", "900ms")),
        ("2", "a fencing takes 20 s"),
        ("90", "systemd gives up after 90 s"),
    ],
)
def test_sbd_must_wait_for_a_fencing_but_not_longer_than_systemd(delay, said):
    problem = sbd.find_timing_problem(sbd.parse_timeouts(DUMP), delay, 90)
    assert said in problem and bool(problem) == bool(said)


def test_a_node_may_count_as_off_only_after_its_watchdog_has_fired():
    assert "watchdog's 10 s" in sbd.find_timing_problem({"watchdog": 10, "msgwait": 10}, "yes", 90)
    assert "twice" in sbd.find_timing_problem({"watchdog": 10, "msgwait": 19}, "yes", 90)
    assert sbd.find_timing_problem({"watchdog": 10, "msgwait": 20}, "yes", 90) == ""
    assert "no header" in sbd.find_timing_problem(sbd.parse_timeouts(""), "yes", 90)


@PROPERTY
@given(damaged(DUMP))
def test_a_damaged_header_invents_no_timeout(dump):
    assert all(
        f"({name})" in dump and str(n) in dump for name, n in sbd.parse_timeouts(dump).items()
    )


def test_the_command_for_the_second_lab_gives_one_that_can_run_the_chapter(monkeypatch):
    with pytest.raises(UsageError, match="it needs engine=vm, nodes=2, disks=true") as refused:
        chapters.select_runnable([NAME], Settings())
    assert "QEMU" in refused.value.fix and "Without KVM" in refused.value.fix
    *variables, _, command = shlex.split(re.search("`(.*)`", refused.value.fix)[1])
    for variable in variables:
        monkeypatch.setenv(*variable.split("="))
    assert command == "lab" and load().name != Settings.model_fields["name"].default
    assert chapters.select_runnable([NAME], load()) == [NAME]


def test_a_run_gives_it_a_lab_of_its_own_and_runs_nothing_beside_it():
    _, branch = branching.split(chapter_choice.select_range("14", "15"), Settings())
    assert (branch.settings, branch.alone) == ({"engine": "vm", "nodes": 2, "disks": True}, True)
    assert chapter_choice.list_notebooks_up_to(NAME) == [chapters.path(NAME)]


@pytest.mark.parametrize("wrong", ['nodes = "2"', "nodes = true", "disks = 1", "engine = 1"])
def test_a_record_may_not_demand_a_value_that_no_lab_has(wrong, tmp_path):
    (tmp_path / "50-mine.ipynb").touch()
    (tmp_path / "50-mine.toml").write_text(f"settings = {{ {wrong} }}")
    with pytest.raises(UsageError, match=f"{wrong.split()[0]} needs a value such as"):
        manifests.read(NOTEBOOKS, tmp_path)


def test_the_picture_counts_the_lost_orders_of_each_client():
    synced = shop.Orders(shop.SAFE, "C", {1: 1.0, 2: 2.0}, cut=3)
    cached = shop.Orders(shop.FAST, "C", {1: 1.0, 2: 2.0, 4: 2.5}, {2, 4}, cut=3)
    said = repr(experiments.draw(synced, cached))
    assert "with fsync: 0 of 2 acknowledged" in said and "without fsync: 2 of 3" in said


@pytest.mark.parametrize(
    ("identity", "early", "said"),
    [
        ("i6300ESB timer\n", "# softdog\ni6300esb\nsoftdog\n", ""),
        ("iTCO_wdt\n", "ExecStartPre=modprobe iTCO_wdt\n", ""),
        ("", "i6300esb\n", "does not use the watchdog"),
        ("Software Watchdog\n", "i6300esb\n", "holds softdog"),
        ("i6300ESB timer\n", "#i6300esb\n", "no file"),
        ("i6300ESB timer\n", "softdog\ni6300esb\n", "softdog first"),
    ],
)
def test_the_watchdog_that_sbd_holds_decides(identity, early, said):
    problem = sbd.find_watchdog_problem(identity, early)
    assert said in problem and bool(problem) == bool(said)


@pytest.mark.parametrize(
    ("first", "second", "priority", "said"),
    [
        ((0, 0), (30, 30), 0, ""),
        ((26, 26), (0, 0), 0, ""),
        ((0, 4), (0, 4), 30, ""),
        ((0, 0), (0, 0), 0, "at the same time"),
        ((15, 15), (15, 15), 0, "at the same time"),
        ((0, 0), (15, 15), 15, "cancel"),
        ((15, 15), (0, 0), 15, "cancel"),
        ((0, 0), (15, 15), 0, "only 15 s"),
        ((0, 29), (0, 29), 0, "random"),
    ],
)
def test_one_node_needs_a_head_start_in_the_worst_case(first, second, priority, said):
    problem = timing.find_lead_problem(first, second, priority)
    assert said in problem and bool(problem) == bool(said)


@pytest.mark.parametrize(
    ("options", "timeout"),
    [("", 90), ("--dc-timeout 5", 90), ("--timeout=1", 1), ("--timeout 9 -t 60", 60), ("-t x", 0)],
)
def test_the_timeout_of_the_handler_is_read_as_the_script_reads_it(options, timeout):
    line = f'    fence-peer       "/usr/lib/drbd/crm-fence-peer.sh {options}";\n'
    assert timing.parse_handler_timeout(line) == timeout
    assert timing.parse_handler_timeout(f"{line}    fence-peer /bin/true;\n") is None


@pytest.mark.parametrize(("state", "good"), [("SyncTarget", True), ("StandAlone", False)])
def test_a_drill_waits_beyond_its_deadline_only_for_a_resync(monkeypatch, state, good):
    node, waited = MagicMock(), []
    node.lab[1].run.return_value.stdout = state
    monkeypatch.setattr(shop, "wait_for", lambda poll, *_, **__: bool(poll()))
    monkeypatch.setattr(shop, "is_whole", lambda _: bool(waited))
    monkeypatch.setattr(drbd, "await_resync", waited.append)
    monkeypatch.setattr(drbd, "list_mounts", lambda _: [])
    assert (shop.bring_back(node) == "") is good
