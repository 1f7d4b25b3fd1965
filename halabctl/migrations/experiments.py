"""End the experiments that halab 0.6 has left on a cluster. No cell of today goes on with them."""

from halab.experiments import notes
from halab.experiments.experiment import find, find_undo
from halab.experiments.undo import undo_experiments
from halab.lab.lab import Lab


def migrate(lab: Lab) -> None:
    """Undo the experiments that no chapter has any more.

    Raises HalabError if the cluster does not recover; the student's files then stay.
    """
    for note in notes.read(lab):
        if find_undo(note.chapter, note.label) and not find(note.chapter, note.label):
            undo_experiments(lab, any_chapter=True)
            return
