"""Ask the scheduler which obstacles cause an outage: lift some, and see whether it ends."""

import time
from bisect import bisect_left
from collections.abc import Callable, Collection, Hashable
from copy import deepcopy
from dataclasses import dataclass

from halab.audit import configuration
from halab.audit.obstacles import KINDS, Obstacle
from halab.audit.repairs import Repair
from halab.audit.wording import join_names
from halab.cluster import scheduler
from halab.cluster.pacemaker import Element
from halab.core.errors import StudentError

#: We name at most so many ways to end one outage.
MOST_CURES = 3


@dataclass(frozen=True)
class Cause:
    """Why something is down. Each of the `cures` has obstacles whose removal together would end it.

    Without a cure, `fallback` takes the place of its text.
    """

    cures: tuple[tuple[Obstacle, ...], ...] = ()
    fallback: str = "of something that halab could not find; `crm_simulate -Ls` shows the scores"

    @property
    def obstacles(self) -> list[Obstacle]:
        return [obstacle for cure in self.cures for obstacle in cure]

    @property
    def text(self) -> str:
        """The words that follow "because"."""
        return ", and ".join(dict.fromkeys(item.text for item in self.obstacles)) or self.fallback

    @property
    def advice(self) -> str:
        """What to do, in sentences."""
        sentences = [obstacle.advice for obstacle in self.obstacles if obstacle.advice]
        if len(self.cures) > 1:
            first = join_names(obstacle.text for obstacle in self.cures[0])
            sentences.insert(0, f"You need not mend all of them; begin with this: {first}.")
        return " ".join(dict.fromkeys(sentences))

    @property
    def repair(self) -> Repair:
        """The commands for the first cure, if each of its obstacles has some."""
        steps = [obstacle.repair for obstacle in self.cures[0]] if self.cures else []
        return sum(dict.fromkeys(steps), Repair()) if all(step.crm for step in steps) else Repair()


class CauseFinder:
    """Finds the causes of outages in one CIB.

    `ask` runs the scheduler on a changed copy, and returns all that it would then achieve. No
    search begins after `deadline`, a time of `time.monotonic`.
    """

    def __init__(
        self,
        cib: Element,
        obstacles: list[Obstacle],
        ask: Callable[[Element], Collection[Hashable]],
        deadline: float,
    ) -> None:
        self._cib, self._obstacles, self._ask, self._deadline = cib, obstacles, ask, deadline
        self._answers: dict[frozenset[Obstacle], Collection[Hashable]] = {}

    def find(self, resource: str, goals: Collection[Hashable]) -> Cause:
        """Return what keeps the scheduler from achieving any of these goals for a resource."""
        if time.monotonic() > self._deadline:
            return Cause(
                fallback="of something that halab had no time to find; mend the others first"
            )

        def is_cured(lifted: list[Obstacle]) -> bool:
            achieved = self._ask_without(frozenset(lifted))
            return any(goal in achieved for goal in goals)

        # To drop a dependency ends nearly any outage, so we blame one only if nothing else helps.
        usual = [obstacle for obstacle in self._obstacles if obstacle.kind != "dependency"]
        family = self._list_family_ids(resource)
        own = [item for item in usual if not item.resources or item.resources & family]
        cures: list[list[Obstacle]] = []
        # Its own obstacles are few, and usually the cause. That saves runs in a large cluster.
        for pool in (own, usual, self._obstacles):
            if cures and pool is self._obstacles:
                break
            while len(cures) < MOST_CURES:
                left = [item for item in pool if not any(item in cure for cure in cures)]
                if not left or not is_cured(left):
                    break
                cures.append(find_smallest_cure(left, is_cured))
        cures.sort(key=lambda cure: max(KINDS.index(obstacle.kind) for obstacle in cure))
        return Cause(tuple(map(tuple, cures)))

    def _list_family_ids(self, resource: str) -> set[str]:
        """Return the ids of a resource, and of all in its group or clone."""
        for primitive in configuration.list_primitives(self._cib):
            if primitive.get("id") == resource:
                return configuration.list_ids(configuration.get_outermost(primitive))
        return {resource}

    def _ask_without(self, lifted: frozenset[Obstacle]) -> Collection[Hashable]:
        """Return what the scheduler achieves without these obstacles. It is asked only once."""
        if lifted not in self._answers:
            changed = deepcopy(self._cib)
            unwanted = {element for obstacle in lifted for element in obstacle.elements}
            for original, copy in list(zip(self._cib.iter(), changed.iter(), strict=True)):
                if original in unwanted:
                    scheduler.remove(copy)
            for obstacle in lifted:
                if obstacle.change:
                    obstacle.change(changed)
            try:
                self._answers[lifted] = self._ask(changed)
            except StudentError:  # another constraint may refer to a rule that we have removed
                self._answers[lifted] = ()
        return self._answers[lifted]


def find_smallest_cure[Item](
    suspects: list[Item], is_cured: Callable[[list[Item]], bool]
) -> list[Item]:
    """Return suspects whose removal cures, none of them needless. Removing all must cure.

    We bisect for the shortest beginning of the list that cures. Its last suspect is needed, so we
    keep it, and search the ones before it in the same way.

    >>> find_smallest_cure(list("abcdef"), lambda removed: {"b", "e"} <= set(removed))
    ['b', 'e']
    """
    needed: list[Item] = []

    def is_cured_with(count: int) -> bool:
        return is_cured(suspects[:count] + needed)

    while suspects and not (needed and is_cured(needed)):
        count = bisect_left(range(len(suspects)), True, lo=1, key=is_cured_with)
        needed.insert(0, suspects[count - 1])
        suspects = suspects[: count - 1]
    return needed
