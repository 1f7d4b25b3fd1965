"""Chapter 08: incidents that do not count. Also lends the faults of incidents to other mutants."""

from contextlib import contextmanager

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.course import incident
from halab.course.incident_files import fill_in, find
from halab.lab import incident_record as record
from halabctl.run.incident_service import make_script
from tests.mutants import holder, mutant, spare

STAGE = "08"


@contextmanager
def fault_of(lab, name, victim=None):
    """Make the mistake of an incident, without what makes it show; then run its repair."""
    one, victim = find(name), victim or spare(lab)
    roles = {"ACTIVE": holder(lab).name, "SPARE": victim.name}
    roles["THIRD"] = next(node.name for node in lab if node.name not in roles.values())
    values = one.draw_values(0, lab.settings) | roles
    lab.node(roles["THIRD"]).check_output("bash", input=make_script(one.fault, values))
    yield
    lab.nodes[0].check_output("bash", input=make_script(fill_in(one.repair, values), values))


@contextmanager
def started_again(lab, exercise, other_seed=False):
    """Start the incident of an exercise. Afterwards the record has the solved attempt again."""
    name, seed = manifests.import_course_module(
        CHECKS / "ch08_incidents/chapter_08.py"
    ).draw_incident(lab.settings, exercise)
    before = record.read_attempts(lab.settings.paths)
    incident.start(name, seed=seed + other_seed)
    yield
    lab.down()
    with record.edit_attempts(lab.settings.paths) as found:
        found[:] = before


@mutant("08/first")
def an_incident_given_up(lab):
    """The student gave the first incident up."""
    with started_again(lab, "first"):
        incident.give_up()
        yield


@mutant("08/second")
def an_incident_with_another_seed(lab):
    """The student started the second incident with a classmate's seed."""
    with started_again(lab, "second", other_seed=True):
        yield


@mutant("08/third")
def an_incident_whose_nodes_were_removed(lab):
    """The student removed the nodes of the third incident, instead of repairing them."""
    with started_again(lab, "third"):
        lab.down()
        yield
