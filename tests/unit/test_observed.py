"""Checks blame only what they have observed, and know what other tools and versions write."""

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halab.cluster import corosync, pacemaker, scheduler
from halab.core import timeouts
from halab.core.command import Result
from halab.core.errors import DeadlinePassed, StudentError
from halab.core.settings import Settings
from halab.lab.lab import Lab
from halab.lab.node import Node
from halabctl.checker import verdict
from tests import listing

Read = Callable[[str], str]
CLONES = Path(__file__).parent / "captured" / "trixie" / "crm_mon-clones.xml"


@pytest.fixture
def answers(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Node -> what its commands print. The commands of all other nodes fail. A check asks once."""
    found: dict[str, str] = {}

    def run(node: Node, command: str, *args: object, **options: object) -> Result:
        if node.name in found:
            return Result(node.name, command, 0, found[node.name], "")
        return Result(node.name, command, 1, "", "Not connected")

    monkeypatch.setattr(Node, "run", run)
    monkeypatch.setattr(Node, "state", "running")
    for wait in ("fact", "membership"):
        monkeypatch.setitem(timeouts.WAITS, wait, 0.0)
    return found


def verdict_of(check: str, settings: Settings) -> str:
    chapter, name = check.split("/")
    function = getattr(listing.modules()[chapter], f"test_{name}")
    item: Any = None
    return verdict.judge_check(
        item, pytest.CallInfo.from_call(lambda: function(Lab(settings)), "call")
    )[0]


@pytest.mark.usefixtures("answers")
@pytest.mark.parametrize(
    ("check", "expected"),
    [
        ("02-corosync/key", "skipped"),
        ("02-corosync/in_force", "skipped"),
        ("02-corosync/members", "failed"),
        ("04-virtual-ip/no_orphans", "skipped"),
        ("04-virtual-ip/all_ready", "failed"),
        ("06-drills/token", "skipped"),
        ("07-fencing/watched", "skipped"),
    ],
)
def test_a_silent_daemon_fails_only_the_check_about_it(
    settings: Settings, check: str, expected: str
) -> None:
    assert verdict_of(check, settings) == expected


def test_a_silent_node_does_not_hide_the_mistake_of_another(
    settings: Settings, answers: dict[str, str], captured: Read
) -> None:
    answers["pacemaker01"] = captured("crm_mon-failure.xml")
    assert verdict_of("04-virtual-ip/no_failures", settings) == "failed"


@pytest.mark.parametrize(("hanging", "error"), [("crm_mon", StudentError), ("", DeadlinePassed)])
def test_a_tool_that_hangs_is_the_labs_fault_only_if_everything_hangs(
    hanging: str, error: type[Exception]
) -> None:
    def run(command: str, timeout: float) -> None:
        if command.startswith(hanging):
            raise DeadlinePassed(command)

    node: Any = SimpleNamespace(name="pacemaker01", run=run)
    with pytest.raises(error):
        pacemaker.status(node)


def test_every_instance_of_a_clone_counts() -> None:
    found = pacemaker.parse_status(CLONES.read_text()).resources
    assert sorted(found["Everywhere"]) == ["pacemaker01", "pacemaker02", "pacemaker03"]
    assert sorted(found["Banned"]) == ["pacemaker01", "pacemaker02"]


def test_an_orphan_may_be_called_removed(captured: Read) -> None:
    text = captured("crm_mon.xml").replace('orphaned="false"', 'removed="true"', 1)
    assert pacemaker.parse_status(text).orphans == ("ClusterIP",)


def test_the_newer_name_of_an_option_does_not_override_a_what_if(captured: Read) -> None:
    cib = pacemaker.parse(captured("cib.xml").replace("stonith-enabled", "fencing-enabled"), "cib")
    scheduler.set_option(cib, "stonith-enabled", "true")
    options = pacemaker.get_nvpairs(cib, "crm_config")
    assert (options["stonith-enabled"], options.get("fencing-enabled")) == ("true", None)


def test_the_uuid_of_pcs_is_a_known_option() -> None:
    assert corosync.find_unknown_options({"totem.cluster_uuid": "5d1c7e0a"}) == []
