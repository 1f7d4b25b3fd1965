"""What the cells and checks of chapter 11 call, and its diagnosis."""

from halab.lab.lab import Lab

from ..common.crash_test import wait_for
from ..trouble import Trouble
from .back_ends import (
    missing,
    servers,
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
    lab[2].check_output("chmod 600 %s", PAGE)
    wait_for(lambda: None not in servers(lab), 12)


def _show_the_page(lab: Lab) -> bool:
    broken = not lab[2].run("runuser -u www-data -- test -r %s", PAGE).ok
    if broken:
        lab[2].check_output("chmod 644 %s", PAGE)
    until_balanced(lab)
    return broken


trouble = Trouble("lopsided", missing, _hide_a_page, _show_the_page)
