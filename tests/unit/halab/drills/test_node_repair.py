"""What a node's daemons look like, from one answer of the node."""

from types import SimpleNamespace
from typing import Any

import pytest

from halab.drills.node_repair import DAEMONS, missing_daemons

ALL = " ".join(DAEMONS)


def node(answer: str) -> Any:
    return SimpleNamespace(run=lambda command: SimpleNamespace(stdout=answer))


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (f"active\nactive\n{ALL}", ""),
        (f"active\nactive\n{ALL.replace('pacemaker-execd', '')}", "without pacemaker-execd"),
        ("active\nactive\n", f"without {', '.join(DAEMONS)}"),  # no output means no daemons
        ("active\nfailed\ncorosync", "corosync is active, pacemaker is failed"),
        ("activating\ninactive\n", "corosync is activating, pacemaker is inactive"),
        ("", "systemd does not answer"),
    ],
)
def test_missing_daemons_are_named(answer: str, text: str) -> None:
    assert missing_daemons(node(answer)) == text
