"""What chapter 02 does behind its cells."""

from types import SimpleNamespace

import pytest

import halab
from halab.grading.expect import Mismatch
from tests import listing


def test_the_verdict_on_quorum_is_read_after_it_has_followed_the_votes():
    text = "Total votes:      2\nQuorum:           2\nFlags:            Quorate \n"
    answers = iter(SimpleNamespace(stdout=text, ok=ok) for ok in (False, True))
    node = SimpleNamespace(name="pacemaker01", run=lambda command: next(answers))
    assert halab.tools("02-corosync").quorum_with(node, votes=2) is True


@pytest.mark.parametrize(("seen", "blamed"), [("3: n3  # the third", True), ("3: n4", False)])
def test_a_comment_is_blamed_only_if_the_finding_shows_it(seen, blamed):
    file = SimpleNamespace(stdout="# the\n  name: n3  # the third\n")
    lab = [SimpleNamespace(state="running", run=lambda *_: file)]
    with pytest.raises(Mismatch) as raised, listing.modules()["02-corosync"]._naming_comments(lab):
        raise Mismatch("3: n3", seen)
    assert ("`# the third` in line 2" in raised.value.hint) is blamed
