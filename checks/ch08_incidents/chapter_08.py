"""The code behind the cells of chapter 08, which picks three incidents at random.

The choice depends only on the edition, which is a student's variant of the course. So the same
student always gets the same incidents.
"""

import random

from halab.core import notebook_wording
from halab.core.settings import Settings
from halab.course import clusters, incident
from halab.course.incident_files import fill_in, find
from halab.course.variant import Variant
from halab.drills.lab_lock import lock_lab
from halab.lab import incident_record as record
from halab.lab.lab import Lab

#: The incidents that each exercise draws from. A change of these lists changes every edition. No
#: cause is in two lists.
POOLS = {
    "first": ("aarhus", "dakar", "esbjerg", "halifax", "izmir", "riga", "walvis"),
    "second": ("jakarta", "malaga", "santos", "ulsan", "xiamen", "zadar"),
    "third": ("bristol", "callao", "durban", "emden", "funchal"),
}


def draw_incident(settings: Settings, exercise: str) -> tuple[str, int]:
    """Return the name and the seed of an exercise's incident in the edition of these settings."""
    generator = random.Random(
        f"{exercise} {Variant.from_settings(settings).toml}"
    )  # not for secrets
    return generator.choice(POOLS[exercise]), generator.randrange(10_000)


def start(lab: Lab, exercise: str) -> None:
    """Start the incident of an exercise. An open incident ends, so the cell can run again."""
    name, seed = draw_incident(lab.settings, exercise)
    begin(lab, name, seed)


def begin(lab: Lab, name: str, seed: int) -> None:
    """Start this incident in place of an open one."""
    with lock_lab(lab, "a cell of chapter 08"):
        if attempt := record.find_open_attempt(lab.settings.paths):
            print(f"{attempt.name} ends unsolved")
            clusters.begin_practice(lab, notebook_wording.print_reworded)
    lab.close()
    incident.start(name, seed=seed)


def debrief(lab: Lab) -> None:
    """Show the debriefing of an incident that has ended. An open one keeps its secret."""
    if record.find_open_attempt(lab.settings.paths):
        print("This incident is still open. halab.incident.give_up() ends it, and explains it.")
    else:
        incident.debrief()


def solutions(settings: Settings) -> dict[str, str]:
    """Return exercise -> the reference repair of its incident."""
    repairs = {}
    for exercise in POOLS:
        name, seed = draw_incident(settings, exercise)
        definition = find(name)
        values = definition.draw_values(seed, settings)
        nodes = {key: value for key, value in values.items() if key not in settings.names}
        repairs[exercise] = fill_in(definition.repair, nodes)
    return repairs
