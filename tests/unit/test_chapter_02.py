"""What chapter 02 does behind its cells."""

from types import SimpleNamespace

import halab


def test_the_verdict_on_quorum_is_read_after_it_has_followed_the_votes():
    text = "Total votes:      2\nQuorum:           2\nFlags:            Quorate \n"
    answers = iter(SimpleNamespace(stdout=text, ok=ok) for ok in (False, True))
    node = SimpleNamespace(name="pacemaker01", run=lambda command: next(answers))
    assert halab.tools("02-corosync").quorum_with(node, votes=2) is True
