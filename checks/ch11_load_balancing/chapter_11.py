"""The code behind the cells of chapter 11, and the fault of its diagnosis.

The notebook has this module as `tools`.
"""

from halab.lab.lab import Lab

from ..common.crash_test import wait_for
from ..trouble import Trouble
from .back_ends import (
    missing,
    sample_servers,
    until_balanced,
    until_everywhere,
)
from .experiments import EXPERIMENTS, before_try
from .two_addresses import (
    vrrp_holder,
)

__all__ = [
    "EXPERIMENTS",
    "before_try",
    "missing",
    "until_balanced",
    "until_everywhere",
    "vrrp_holder",
]

PAGE = "/var/www/html/index.html"


# -- the diagnosis ---------------------------------------------------------------------------------


def _hide_a_page(lab: Lab) -> None:
    """Let the second node's Apache refuse its page, and wait until HAProxy avoids that node."""
    lab[2].check_output("chmod 600 %s", PAGE)
    wait_for(lambda: None not in sample_servers(lab), 12)


def _show_the_page(lab: Lab) -> bool:
    """Make that page readable again, and tell whether it still needed that."""
    broken = not lab[2].run("runuser -u www-data -- test -r %s", PAGE).ok
    if broken:
        lab[2].check_output("chmod 644 %s", PAGE)
    until_balanced(lab)
    return broken


trouble = Trouble("lopsided", missing, _hide_a_page, _show_the_page)
