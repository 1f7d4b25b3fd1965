"""The first cause in what a program and systemd say. The texts are from Debian 13 nodes."""

import pytest
from hypothesis import given

from halab.cluster import trial_start
from tests.damage import PROPERTY, damaged

KEY = """\
Dec 17 22:12:58.599 notice  [MAIN  ] Corosync Cluster Engine 3.1.9 starting up
Dec 17 22:12:58.599 error   [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory
Dec 17 22:12:58.599 error   [MAIN  ] Corosync Cluster Engine exiting with status 8 at main.c:1445.
Starting halab-trial-1735.service...
"""
CONDITION = "halab-trial-1735.service skipped, unmet condition check ConditionPathExists=/nowhere\n"
FILE = "halab-trial-7.service: Failed to load environment files: No such file or directory\n"


@pytest.mark.parametrize(
    ("messages", "cause"),
    [
        (KEY, "Could not open /etc/corosync/authkey: No such file or directory"),
        (CONDITION, "skipped, unmet condition check ConditionPathExists=/nowhere"),
        (f"Starting halab-trial-7.service...\n{FILE}", FILE.partition(": ")[2].strip()),
        ("", "it ended without a message"),
    ],
)
def test_the_first_error_is_the_cause(messages: str, cause: str) -> None:
    assert trial_start.find_first_error(messages) == cause


@PROPERTY
@given(damaged("Jan 01 notice  [MAIN  ] Corosync starting\nJan 01 error   [MAIN  ] no interface\n"))
def test_any_messages_have_a_cause(messages: str) -> None:
    assert trial_start.find_first_error(messages)
