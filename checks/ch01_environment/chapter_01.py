"""The code behind the cells of chapter 01: its reset, its experiments and its `tools`."""

from halab.core.errors import StudentError
from halab.course.begin import remove_nodes
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch
from halab.grading.expect import attempt
from halab.lab import mutual_ssh
from halab.lab.lab import Lab

from ..common.experiments import Look

#: Prints how many packets the kernel has forwarded.
FORWARDED = "nstat -asz IpForwDatagrams | awk '/Forw/ { print $2 }'"


def missing(lab: Lab) -> dict[str, object]:
    """Return node -> what is wrong, for each node that does not answer."""
    lacks: dict[str, object] = {}
    for name, answer in lab.each(lambda node: attempt(node, lambda target: target.answers)).items():
        if answer is not True:
            lacks[name] = answer.seen if isinstance(answer, StudentError) else "does not answer SSH"
    return lacks


def start_over(lab: Lab) -> None:
    """Remove the nodes and their network. The chapter's own command makes only a Linux bridge."""
    remove_nodes(lab)
    if lab.settings.bridge_type == "openvswitch":
        lab.network.create_bridge()
        print(f"This lab uses Open vSwitch, so we ran `ovs-vsctl add-br {lab.settings.bridge}`.")


def allow_ssh(lab: Lab) -> None:
    """Let root on every node log in to the others."""
    mutual_ssh.allow(lab)


def _count_forwarded(lab: Lab) -> int:
    return int(lab.host.check_output(FORWARDED))


def _observe_request(watch: Watch) -> dict[str, Fact]:
    """Return the answers to the prediction about a node's request to the outside."""
    # `watch.prepared` is the count from before the cell ran.
    was_forwarded = _count_forwarded(watch.lab) != watch.prepared
    how_we_know = "The kernel counts what it forwards, and nstat shows that counter."
    why = "The server has no route to a private address." if was_forwarded else "Nothing has left."
    return {
        "passed_on": Fact("Does the host forward the request?", was_forwarded, how_we_know),
        "answered": Fact("Does a reply come back?", "curl: (" not in watch.output, why),
    }


EXPERIMENTS = dict.fromkeys(
    ("no way back", "no forwarding"), Look(_count_forwarded, facts=_observe_request)
)
