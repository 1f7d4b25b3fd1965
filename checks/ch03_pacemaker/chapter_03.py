"""The code behind the cells of chapter 03: its reset, its diagnosis and its experiments."""

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.drills import until
from halab.experiments import notes
from halab.experiments.comparison import Fact
from halab.experiments.watch import Watch
from halab.grading.expect import attempt, describe
from halab.lab.lab import Lab

from ..common.experiments import Look, remove_cores, require_started
from ..common.starting_state import END_PACEMAKER, IN_CIB, confirm_start_over
from ..trouble import Trouble

CIB = "/var/lib/pacemaker/cib/cib.xml"
#: With `dc-deadtime` at 1 s, the nodes elect their first DC without a long wait.
SHORT_ELECTION = """<crm_config><cluster_property_set id="cib-bootstrap-options">
<nvpair id="cib-bootstrap-options-dc-deadtime" name="dc-deadtime" value="1s"/>
</cluster_property_set></crm_config>"""
MAINTENANCE = "crm_attribute --type crm_config --name maintenance-mode"
#: Succeeds on a node whose disk has work of this chapter.
HAS_WORK = IN_CIB + "-e dc-deadtime -e stonith-enabled -e '<primitive'"


def missing(lab: Lab) -> dict[str, object]:
    """Return node -> what it sees, for each node that does not see all nodes ready."""
    everyone = tuple(node.name for node in lab)
    lacks: dict[str, object] = {}
    views = lab.each(lambda node: attempt(node, lambda member: pacemaker.status(member).ready))
    for name, ready in views.items():
        if isinstance(ready, StudentError):
            lacks[name] = ready
        elif ready != everyone:
            lacks[name] = f"sees ready {describe(ready)}"
    return lacks


def start_over(lab: Lab) -> None:
    """Stop pacemaker, and give it an empty configuration with a short first election."""
    confirm_start_over(lab, HAS_WORK)
    notes.drop_configurations(lab, notes.read(lab))  # they belong to the cluster that ends here
    if missing(lab):
        lab.each(lambda node: node.check_output(END_PACEMAKER))
    else:  # it may run resources, and has to stop them
        for node in lab:  # if all stop at once, the last may wait two minutes for a vote
            node.check_output("systemctl stop pacemaker", timeout=120)
    remove_cores(lab)  # of a pacemaker that a boot has started before its chapter
    empty = lab.nodes[0].check_output("cibadmin --empty")
    write = f"rm -f /var/lib/pacemaker/cib/*; install -o hacluster -g haclient -m 600 <(cat) {CIB}"
    cib = empty.replace("<crm_config/>", SHORT_ELECTION).encode()
    lab.each(lambda node: node.check_output("bash -c %s", write, input=cib))


def _begin_maintenance(lab: Lab) -> None:
    lab.nodes[1].check_output(f"{MAINTENANCE} --update true")
    until.idle(lab.nodes[0])


def _end_maintenance(lab: Lab) -> bool:
    """End the maintenance mode, and return whether it was still on."""
    first = lab.nodes[0]
    forgotten = pacemaker.parse_boolean(first.run(f"{MAINTENANCE} --query --quiet").stdout.strip())
    first.check_output(f"{MAINTENANCE} --delete")
    return forgotten


#: The fault that the student must find in the exercise "forgotten".
trouble = Trouble("forgotten", missing, _begin_maintenance, _end_maintenance)


def _wait_for_election(lab: Lab) -> None:
    require_started("pacemaker", *lab)
    until.all_ready(lab)


def _observe_election(watch: Watch) -> dict[str, Fact]:
    statuses = watch.lab.each(pacemaker.status).values()
    dcs = len({status.dc for status in statuses})
    quorum = all(status.quorum for status in statuses)
    return {
        "dcs": Fact("How many DCs do the nodes name?", dcs, "Each partition elects one."),
        "quorum": Fact("Is there quorum?", quorum, "Pacemaker takes it from corosync."),
    }


def _observe_status(watch: Watch) -> dict[str, Fact]:
    status, names = pacemaker.status(watch.lab.nodes[0]), tuple(node.name for node in watch.lab)
    return {
        "online": Fact("Is every node online?", status.online == names, "No daemon has stopped."),
        "quorum": Fact("Is there quorum?", status.quorum, "No vote is missing."),
        "ready": Fact("Is every node ready?", status.ready == names, "The change marks no node."),
    }


#: The label of a cell with `--watch` -> its wait, and the true answers to its prediction.
EXPERIMENTS = {
    "election": Look(_wait_for_election, facts=_observe_election),
    "monitor": Look(facts=_observe_status),
}
