"""Chapter 08: incidents that do not count. Also lends the faults of incidents to other mutants."""

from contextlib import contextmanager

from halab.core import _course
from halab.core.paths import CHECKS
from halab.course import incident
from halab.course._incident_files import filled, find
from halab.course._incident_service import script
from tests.mutants import holder, mutant, spare

STAGE = "08"


@contextmanager
def fault_of(lab, name, victim=None):
    """Make the mistake of an incident, without what makes it show; then run its repair."""
    one, victim = find(name), victim or spare(lab)
    roles = {"ACTIVE": holder(lab).name, "SPARE": victim.name}
    roles["THIRD"] = next(node.name for node in lab if node.name not in roles.values())
    values = one.drawn(0, lab.settings) | roles
    lab.node(roles["THIRD"]).check_output("bash", input=script(one.fault, values))
    yield
    lab.nodes[0].check_output("bash", input=script(filled(one.repair, values), values))


def solved_afterwards(lab, exercise):
    chapter = _course.code(CHECKS / "chapter_08.py")
    chapter.start(lab, exercise)
    repair = chapter.solutions(lab.settings)[exercise]
    values = {name: str(value) for name, value in lab.settings.names.items()}
    lab.nodes[0].check_output("bash", input=script(repair, values))
    incident.check()


def drawn(lab, exercise):
    return _course.code(CHECKS / "chapter_08.py").drawn(lab.settings, exercise)


@mutant("08/first")
def an_incident_given_up(lab):
    """The student gave the first incident up."""
    name, seed = drawn(lab, "first")
    incident.start(name, seed=seed)
    incident.give_up()
    yield
    solved_afterwards(lab, "first")


@mutant("08/second")
def an_incident_with_another_seed(lab):
    """The student started the second incident with a classmate's seed."""
    name, seed = drawn(lab, "second")
    incident.start(name, seed=seed + 1)
    yield
    solved_afterwards(lab, "second")


@mutant("08/third")
def an_incident_replaced_by_a_healthy_cluster(lab):
    """The student left the third incident, so that the lab has a healthy cluster again."""
    name, seed = drawn(lab, "third")
    incident.start(name, seed=seed)
    incident.leave()
    yield
    solved_afterwards(lab, "third")
