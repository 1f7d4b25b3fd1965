"""What the exam's checks conclude from the nodes' answers."""

import sys
from types import SimpleNamespace

import pytest

from halab.lab.lab import Lab
from tests import listing

checks = listing.modules()["09-exam"]
drills = sys.modules[checks.Site.__module__]


def test_votes_that_add_up_to_a_majority_are_not_one_vote_each():
    cmap = {f"nodelist.node.{k}.nodeid": str(k + 1) for k in range(3)}
    assert checks._identity(cmap)["votes of a node"] == ["1"]
    cmap |= {"nodelist.node.0.quorum_votes": "2", "nodelist.node.2.quorum_votes": "0"}
    assert checks._identity(cmap)["votes of a node"] == ["0", "1", "2"]


@pytest.mark.parametrize(
    ("page", "server"),
    [
        (b"<title>pacemaker02</title>pacemaker02", "pacemaker02"),
        (b"pacemaker02, not pacemaker01", None),
    ],
)
def test_a_page_names_its_node_and_no_other(page, server, settings, monkeypatch):
    client = SimpleNamespace(
        request=lambda *_: None,
        getresponse=lambda: SimpleNamespace(read=lambda _: page),
        close=lambda: None,
    )
    monkeypatch.setattr(drills, "HTTPConnection", lambda *_, **__: client)
    monkeypatch.setattr(drills._guard, "before_connecting", lambda _: None)
    monkeypatch.setattr(drills, "ask", lambda *_: "pacemaker02")
    monkeypatch.setattr(Lab, "holder", lambda _: "pacemaker02")
    assert checks.Site(Lab(settings), checks.specification(settings)).server() == server
