"""Pictures, as far as they need no lab: what is in them."""

from types import SimpleNamespace
from typing import Any

import pytest

from halab.core.errors import StudentError
from halab.desk import figures
from halab.desk.figures import Trade
from tests.drawings import faults

POINTS = [
    Trade(1, 3.63, 5.5, 1.8, True),
    Trade(2, 5.83, 8.1, 2.9, True),
    Trade(3, 8.03, 9.4, 4.0, False),
]


def test_the_labels_of_the_curve_do_not_overlap() -> None:
    picture = figures.trade(POINTS)
    for figure in (picture.wide, picture.narrow):
        assert not faults(figure)


def test_the_status_comes_from_a_node_with_dc_and_quorum(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    alone, off = (
        SimpleNamespace(state="running", dc=None, quorum=False),
        SimpleNamespace(state="shut off"),
    )
    broken, whole = (
        SimpleNamespace(state="running"),
        SimpleNamespace(state="running", dc="b", quorum=True),
    )

    def status(node: SimpleNamespace) -> SimpleNamespace:
        if node is broken:
            raise StudentError("pacemaker runs", "it does not")
        return node

    monkeypatch.setattr(figures, "status", status)
    for lab, seen in (
        ([alone, off, broken, whole], whole),
        ([broken, alone], alone),
        ([broken, off], None),
    ):
        nodes: Any = lab
        drawn: Any = figures.read_cluster_status(nodes)
        assert drawn is seen
