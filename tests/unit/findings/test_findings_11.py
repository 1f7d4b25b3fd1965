"""Which cause the checks of chapter 11 read from a configuration."""

import pytest

from halab.core import manifests
from halab.core.paths import CHECKS

findings = manifests.import_course_module(CHECKS / "ch11_load_balancing/_findings.py")
GOOD = """listen web
  mode http
  bind :80
  balance roundrobin
  option httpchk GET /
  default-server check inter 1s
  server a 10.0.0.1:8080
  retries 3
  option redispatch 1
  retry-on all-retryable-errors
"""


def balance(text):
    return findings.find_balance_flaw(text, {"a": "10.0.0.1"})


def test_a_good_file_is_not_blamed_for_an_idle_back_end():
    assert not balance(GOOD)


@pytest.mark.parametrize(
    ("explain", "old", "new", "said"),
    [
        (balance, "0.1:", "0.11:", "no `server` line"),
        (balance, "roundrobin", "source", "`balance source`"),
        (findings.find_health_flaw, "option httpchk", "# option httpchk", "lacks `option httpchk`"),
        (findings.find_health_flaw, ":8080", ":8080 no-check", "never tests"),
        (findings.find_restart_flaw, "retries 3", "retries 0", "gives up"),
        (findings.find_crash_flaw, "retry-on", "# retry-on", "lacks `retry-on`"),
    ],
)
def test_the_wrong_line_is_named(explain, old, new, said):
    assert said in str(explain(GOOD.replace(old, new)))
