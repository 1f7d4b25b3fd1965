"""The code behind the cells of chapter 16: it hands out the puzzles, and has the experiments.

The notebook has this module as `tools`.
"""

from lxml import etree

from halab.experiments.comparison import Fact
from halab.experiments.experiment import Experiment, announce
from halab.experiments.watch import Watch, has_moved, is_idle, is_whole
from halab.lab.lab import Lab

from ..common.experiments import Look, prepare_serving_on, serve_on
from .puzzle import SHADOW, Puzzle
from .puzzles import AUDIT, PUZZLES
from .what_if import what_if as what_if


def hand_out(lab: Lab) -> None:
    """Give the first node a shadow CIB for each puzzle that has none yet, and a new `audit`."""
    existing = lab[1].run(f"ls {SHADOW.format('*')}").stdout.split()
    for name in PUZZLES:
        if SHADOW.format(name) not in existing:
            before_try(lab, name)
    _write_shadow_cib(lab, "audit", AUDIT)
    print(f"{lab[1].name} has these shadow CIBs: {', '.join(PUZZLES)}, audit.")


def before_try(lab: Lab, exercise: str) -> None:
    """Put the customer's configuration back, because each try begins with it."""
    _write_shadow_cib(lab, exercise, PUZZLES[exercise])


def _write_shadow_cib(lab: Lab, name: str, puzzle: Puzzle) -> None:
    lab[1].put(etree.tostring(puzzle.cib(), pretty_print=True), SHADOW.format(name), mode=0o600)


def _prepare_plan(lab: Lab) -> None:
    serve_on(lab, 1)
    if lab[1].run("rm %s", SHADOW.format("plan")).ok:
        announce("deleted the shadow CIB of your last plan")


def _report_heir(watch: Watch) -> dict[str, Fact]:
    why = "The DC runs the same scheduler as crm_simulate, on the same CIB."
    return {"heir": Fact("Which node takes over?", watch.server or "none", why)}


EXPERIMENTS = {
    "new plan": Look(_prepare_plan),
    "commit": Experiment(client=None, over=is_idle, continues=True),
    "power cut": Experiment(
        prepare_serving_on(1), over=has_moved, facts=_report_heir, continues=True
    ),
    "power on": Look(over=is_whole, continues=True),
}
