"""Why the cluster's units of systemd do not run, from the answers of a node."""

from types import SimpleNamespace
from typing import Any

import pytest

from halab.drills.units import explain_why_down

ACTIVE = "ActiveState=active"


def node(states: dict[str, str], waits_for: str = "", journal: str = "") -> Any:
    """A node whose units have these properties; `journal` is what they said."""

    def run(command: str, *args: str) -> Any:
        if command.startswith("systemctl show"):
            return SimpleNamespace(stdout=states[args[0]])
        return SimpleNamespace(stdout=waits_for if command.startswith("ps") else journal)

    return SimpleNamespace(run=run)


@pytest.mark.parametrize(
    ("state", "waits_for", "journal", "reason"),
    [
        (ACTIVE, "", "", ""),
        ("LoadState=masked\nActiveState=inactive", "", "", "corosync.service is masked"),
        (
            "ActiveState=activating\nControlPID=7",
            "sh -c until test -e /x\n",
            "",
            "corosync.service waits for `sh -c until test -e /x`",
        ),
        ("ActiveState=failed", "", "no nodelist\nbye", "corosync.service is failed: no nodelist"),
        (
            "ActiveState=inactive\nUnitFileState=disabled",
            "",
            "",
            "corosync.service is disabled",
        ),
    ],
)
def test_the_first_cause_is_named(state: str, waits_for: str, journal: str, reason: str) -> None:
    states = {"corosync": state, "pacemaker": ACTIVE}
    assert explain_why_down(node(states, waits_for, journal)) == reason
