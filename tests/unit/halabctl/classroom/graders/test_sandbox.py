"""What a hand-in sees of the checkout."""

from halab.host.lab_host import Host
from halabctl.classroom.graders import sandbox


def test_both_packages_stay_visible_but_the_tests_do_not(settings):
    hidden = {path.name for path in sandbox._rest_of_checkout(Host(settings))}
    assert "tests" in hidden and not hidden & {"halab", "halabctl", "checks"}
