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
    """Split the chapters of a run into branches. `accel` is the accelerator of the user's lab."""
    branches: list[Branch] = []
    for name in names:
        lacking = chapters.find_lacking_settings(name, settings)
        last = branches[-1] if branches else None
        if last and last.settings == lacking and chapters.can_follow(name, last.names[-1]):
            last.names.append(name)
            continue
        earlier = {manifest.name for manifest in chapters.list_manifests_up_to(name)[:-1]}
        lab_settings = load(**lacking) if lacking else settings
        has_kvm = "kvm" in (accel, lab_settings.accel)
        is_emulated = lab_settings.capabilities.boots_kernel and not has_kvm
        branches.append(Branch([name], lacking, earlier.intersection(names), alone=is_emulated))
    return branches


class Schedule:
    """Decides when each branch of a run begins, with at most `labs` of them at a time.

    The user's lab is one of these labs. It runs the first branch, which begins on its cluster, and
    it ends with the last branch that it can run. No branch begins after one has failed.
    """

    def __init__(self, branches: list[Branch], labs: int) -> None:
        self.waiting = list(branches)
        self._max_labs = labs
        self._in_user_lab: Branch | None = None
        self._in_other_labs: list[Branch] = []
        self._passed_chapters: set[str] = set()
        fitting = [branch for branch in branches if not branch.settings]
        #: The branch whose cluster stays in the user's lab. None once that branch has begun.
        self._final_branch = fitting[-1] if fitting else None
        #: The branches that no other lab may run.
        self._reserved = [self._final_branch] if self._final_branch else []
        first = branches[0]
        if not first.settings and not chapters.all_manifests()[first.names[0]].fresh:
            self._reserved.append(first)

    @property
    def needs_other_labs(self) -> bool:
        """False if the user's lab runs all branches, in turn."""
        return any(self._can_run_elsewhere(branch) for branch in self.waiting)

    def begin_next(self) -> tuple[Branch, bool] | None:
        """Return a branch that begins now, and whether in the user's lab; None if all must wait."""
        running = list(self._in_other_labs)
        if self._in_user_lab:
            running.append(self._in_user_lab)
        if len(running) >= self._max_labs or any(branch.alone for branch in running):
            return None
        is_other_lab_free = len(self._in_other_labs) < max(self._max_labs - 1, 1)
        is_user_lab_free = not self._in_user_lab and self._final_branch is not None
        for branch in self.waiting:
            if not branch.needs <= self._passed_chapters or (branch.alone and running):
                continue
            # Other labs come first, because the user's lab has the final branch to do as well.
            if is_other_lab_free and self._can_run_elsewhere(branch):
                self._in_other_labs.append(branch)
            elif is_user_lab_free and not branch.settings:
                self._in_user_lab = branch
                if branch is self._final_branch:
                    self._final_branch = None
            else:
                continue
            self.waiting.remove(branch)
            return branch, branch is self._in_user_lab
        return None

    def end(self, branch: Branch, *, passed: bool) -> None:
        """Note that a branch has ended."""
        if branch is self._in_user_lab:
            self._in_user_lab = None
        else:
            self._in_other_labs.remove(branch)
        if passed:
            self._passed_chapters.update(branch.names)
        else:
            self.waiting.clear()

    def _can_run_elsewhere(self, branch: Branch) -> bool:
        if branch.settings:  # the user's lab cannot run it at all
            return True
        return self._max_labs > 1 and not branch.alone and branch not in self._reserved
