"""Split a run into branches, and decide when each of them begins, and in which lab.

The chapters form a tree. A branch is a row of chapters, each of which goes on with the cluster of
the one before it.
"""

from dataclasses import dataclass, field

from halab.core.manifests import Value
from halab.core.settings import Settings, load
from halab.course import chapters


@dataclass
class Branch:
    """Chapters that run in one lab, one after the other."""

    names: list[str]
    #: The settings that its chapters demand, and that the user's lab lacks.
    settings: dict[str, Value] = field(default_factory=dict)
    #: The chapters of earlier branches that must have passed.
    needs: set[str] = field(default_factory=set)
    #: Emulated machines miss their deadlines beside other work.
    alone: bool = False


def split(names: list[str], settings: Settings, accel: str = "") -> list[Branch]:
    """The branches of a run. `accel` is the accelerator of the user's lab, if it has one."""
    found: list[Branch] = []
    for name in names:
        other = chapters.lacking_settings(name, settings)
        if found and found[-1].settings == other and chapters.goes_on(name, found[-1].names[-1]):
            found[-1].names.append(name)
            continue
        before = {manifest.name for manifest in chapters.way_to(name)[:-1]}
        theirs = load(**other) if other else settings
        emulated = theirs.capabilities.boots_kernel and "kvm" not in (accel, theirs.accel)
        found.append(Branch([name], other, before.intersection(names), emulated))
    return found


class Schedule:
    """The order of a run's branches, with at most `labs` of them at a time.

    The user's lab is one of these labs. It runs the first branch, which begins on its cluster, and
    it ends with the last branch that it can run. No branch begins after one has failed.
    """

    def __init__(self, branches: list[Branch], labs: int) -> None:
        self.waiting = list(branches)
        self._labs = labs
        self._here: Branch | None = None
        self._elsewhere: list[Branch] = []
        self._passed: set[str] = set()
        self._last = [branch for branch in branches if not branch.settings][-1:]
        self._only_here = list(self._last)
        first = branches[0]
        if not first.settings and not chapters.all_manifests()[first.names[0]].fresh:
            self._only_here.append(first)

    @property
    def needs_other_labs(self) -> bool:
        """False if the user's lab runs all branches, in turn."""
        return any(self._may_go_elsewhere(branch) for branch in self.waiting)

    def begin_next(self) -> tuple[Branch, bool] | None:
        """A branch that begins now, and whether in the user's lab. None if all must wait."""
        running = [*self._elsewhere, *([self._here] if self._here else [])]
        if len(running) >= self._labs or any(branch.alone for branch in running):
            return None
        for branch in self.waiting:
            if not branch.needs <= self._passed or (branch.alone and running):
                continue
            # Other labs come first, because the user's lab has the last branch to do as well.
            if self._may_go_elsewhere(branch) and len(self._elsewhere) < max(self._labs - 1, 1):
                self._elsewhere.append(branch)
            elif not branch.settings and not self._here and self._last:
                self._here = branch
                self._last = [one for one in self._last if one is not branch]
            else:
                continue
            self.waiting.remove(branch)
            return branch, branch is self._here
        return None

    def end(self, branch: Branch, *, passed: bool) -> None:
        """Note that a branch has ended."""
        if branch is self._here:
            self._here = None
        else:
            self._elsewhere.remove(branch)
        if passed:
            self._passed.update(branch.names)
        else:
            self.waiting.clear()

    def _may_go_elsewhere(self, branch: Branch) -> bool:
        if branch.settings:
            return True
        return self._labs > 1 and not branch.alone and branch not in self._only_here
