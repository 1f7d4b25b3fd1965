"""The code behind the cells of chapter 06: its hooks, and the fault of its diagnosis.

The notebook has this module as `tools`.
"""

from contextlib import suppress

from halab.cluster import effective, pacemaker
from halab.core.errors import HalabError
from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halab.drills import faults, until
from halab.experiments.undo import undo_experiments
from halab.lab.lab import Lab

from ..common import web_site
from ..common.starting_state import IN_CIB, confirm_start_over, prepare_and_find_holder
from ..trouble import Trouble
from . import experiments, token_timeout
from .ledger import Ledger

__all__ = ["Ledger", "missing", "start_over", "trouble"]

EXPERIMENTS = experiments.EXPERIMENTS
#: A directive of a module that Debian's Apache does not load by default.
FILE, LINE = "/etc/apache2/conf-enabled/frames.conf", "Header set X-Frame-Options DENY\n"
#: The milliseconds that each node beyond the second adds to the token (corosync.conf(5)).
TOKEN_COEFFICIENT = 650
#: The numbers in the notebook's own solutions: a monitor's timeout in seconds, the effective token
#: in ms, and the longer `token` in ms that the last exercise sets.
USUAL_TIMEOUT, USUAL_EFFECTIVE_TOKEN, USUAL_LONGER_TOKEN = 20, 1650, 1350
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "migration-threshold"


def missing(lab: Lab) -> dict[str, object]:
    """Return what the cluster lacks of this chapter's result, the migration threshold."""
    limit = effective.meta(lab.nodes[0], "WebSite", "migration-threshold")
    return {} if limit else {"WebSite": "has no migration-threshold"}


def start_over(lab: Lab) -> None:
    """Set the token of chapter 02, and make the cluster healthy."""
    confirm_start_over(lab, HAS_WORK)
    undo_experiments(lab, any_chapter=True)
    lab.each(lambda node: node.run("rm -f %s", FILE))
    token_timeout.set_token(lab, lab.settings.token)
    faults.heal(lab)


def solutions(settings: Settings) -> dict[str, str]:
    """Return exercise -> solution, where a slow or large lab needs other numbers than usual."""
    by_exercise = {}
    timeout = max(settings.token // 1000, 1) * USUAL_TIMEOUT
    if timeout != USUAL_TIMEOUT:
        lines = []
        for option in ("interval 5s", f"timeout {timeout}s"):
            for resource in ("WebSite", "ClusterIP"):
                lines.append(f"crm configure set {resource}.monitor.{option}")
        by_exercise["watch"] = "\n".join(lines)
    for_further_nodes = TOKEN_COEFFICIENT * (len(settings.identities) - 2)
    effective_token = settings.token + for_further_nodes
    if effective_token != USUAL_EFFECTIVE_TOKEN:
        # In seconds: the token, a consensus of 1.2 times the token, and the task's time for work.
        by_exercise["gap"] = (
            f"expected = {effective_token / 1000:g} + {effective_token * 0.0012:g} + 4"
        )
    token = 2 * settings.token - for_further_nodes
    if token != USUAL_LONGER_TOKEN:
        by_exercise["token"] = (
            f"sed -i 's/token: .*/token: {token}/' /etc/corosync/corosync.conf\n"
            "for node in $OTHERS; do scp /etc/corosync/corosync.conf $node:/etc/corosync/; done\n"
            "corosync-cfgtool -R"
        )
    return by_exercise


def before_try(lab: Lab, exercise: str) -> None:
    """Repair the cluster before the last exercises, which need all nodes as members.

    The split brain is still there if the answer to `reunite` was wrong, and a grading has skipped
    the drills that would end it. Also, a wrong corosync.conf may have ended corosync on a node, and
    a reload reaches only the members.
    """
    if lab.nodes[0].state == "shut off":  # the student has skipped the repair of a power cut
        undo_experiments(lab)
    if exercise in ("threshold", "token"):
        with suppress(HalabError):  # this try may be the repair
            prepare_and_find_holder(lab)


def _plant_syntax_error(lab: Lab) -> None:
    """Break Apache's configuration on every node, and wait until its restart has failed."""
    holder = lab.node(until.held(lab))
    lab.each(lambda node: node.put(LINE, FILE))
    holder.check_output("killall --wait apache2; crm_resource --refresh --resource WebSite")
    eventually(lambda: pacemaker.status(holder).failures, within="resource", what="the fault shows")
    until.idle(holder)


def _repair_syntax(lab: Lab) -> bool:
    """Remove our file where it breaks Apache, and heal the cluster.

    Return whether a node still had that fault.
    """
    remove = "! apache2ctl configtest && rm %s"
    broken = any(lab.each(lambda node: node.run(remove, FILE).ok).values())
    faults.heal(lab)
    return broken


trouble = Trouble("restart", web_site.missing, _plant_syntax_error, _repair_syntax)
