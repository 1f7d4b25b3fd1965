"""Chapter 50: whoever logs in learns that this machine belongs to a cluster."""

import chapter_50
import pytest

from halab import Lab


@pytest.mark.check(points=3, hint="write /etc/motd on every node", read="motd(5)")
def test_warning(lab: Lab) -> None:
    """Every node's message of the day has the warning"""
    assert not chapter_50.missing(lab)
