"""What chapter 02 does behind its cells."""

import pytest

from halab.grading.expect import Mismatch
from tests import listing
from tests.unit.scripted_node import ScriptedLab


@pytest.mark.parametrize(("seen", "blamed"), [("3: n3  # the third", True), ("3: n4", False)])
def test_a_comment_is_blamed_only_if_the_finding_shows_it(seen, blamed):
    lab = ScriptedLab({"cat": "# the\n  name: n3  # the third\n"})
    with pytest.raises(Mismatch) as raised, listing.modules()["02-corosync"]._blame_comments(lab):
        raise Mismatch("3: n3", seen)
    assert ("`# the third` in line 2" in raised.value.sentence) is blamed
    assert ("a comment needs its own line" in raised.value.hint) is blamed
