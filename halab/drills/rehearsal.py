"""A rehearsal drills one service with several faults, and on each node if the user asks for it."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from halab.core import progress_events
from halab.core.errors import HalabError
from halab.drills import drill, drill_repair, placement, verdict
from halab.drills.drill import DrillResult
from halab.drills.drill_undo import record_drill
from halab.drills.faults.catalogue import Breaks
from halab.drills.heal import find_quorate_node
from halab.drills.service import Service
from halab.drills.side_effects import SideEffectReader
from halab.drills.verdict import Verdict
lazy from halab.lab.lab import Lab
lazy from halab.lab.node import Node


@dataclass(frozen=True)
class Round:
    """One fault on one node. It has no `result` if halab has not injected the fault."""

    fault: str
    node: str
    verdict: Verdict
    result: DrillResult | None = None


class Rehearsal:
    """Runs the rounds one after another. The caller holds the lab."""

    def __init__(self, lab: Lab, service: Service, limit: float | None = None) -> None:
        self._lab, self._service, self._limit = lab, service, limit
        #: Node -> the verdict of all its rounds, if the service cannot be drilled there.
        self._unusable: dict[str, Verdict] = {}
        #: What is wrong with the cluster, if it has not recovered from a round.
        self._problem_left = ""

    def drill_holder(self, faults: Sequence[str]) -> Iterator[Round]:
        """Give a round for each fault, on the node that serves at its time."""
        for fault in faults:
            holder = self._lab.holder(self._service.address) or self._lab.nodes[0].name
            yield self._run_round(fault, self._lab.node(holder))

    def drill_each_node(self, faults: Sequence[str]) -> Iterator[Round]:
        """Give a round for each fault on each node."""
        member = find_quorate_node(self._lab)
        for node in self._lab:
            if exclusion := placement.find_exclusion(member, self._service, node.name):
                reason = f"the service is kept from {node.name} by {exclusion}"
                self._unusable[node.name] = Verdict("not drilled", (reason,))
        for fault in faults:
            waiting = [node.name for node in self._lab]
            while waiting:
                holder = self._lab.holder(self._service.address)
                name = holder if holder in waiting else waiting[0]  # this saves a move
                waiting.remove(name)
                yield self._run_round(fault, self._lab.node(name))

    def _run_round(self, fault: str, node: Node) -> Round:
        if node.name in self._unusable:
            return Round(fault, node.name, self._unusable[node.name])
        if self._problem_left:
            reason = "the cluster has not recovered from an earlier round"
            return Round(fault, node.name, Verdict("not drilled", (reason,)))
        home = self._lab.node(self._lab.holder(self._service.address) or node.name)
        try:
            with record_drill(self._lab, "a drill"):
                return self._move_and_drill(fault, node, home)
        except KeyboardInterrupt:  # the service may be on a node that cannot serve
            with suppress(HalabError), record_drill(self._lab, "a drill"):
                if self._service.find_client_problem(self._lab):
                    drill.repair_service(self._lab, self._service, home=home)
            raise

    def _move_and_drill(self, fault: str, node: Node, home: Node) -> Round:
        """Move the service from `home` to a node, and drill it there if it works.

        The move there is judged, too: if it goes wrong, no fault is injected. A service that only
        our preference has kept on the node moves once more after the drill, and that also counts.
        """
        lab, service = self._lab, self._service
        reader = SideEffectReader(lab, service)
        if home is not node:
            progress_events.report_step(f"moving the service to {node.name}")
        result = None
        with placement.service_on(node, service) as moves_afterwards:
            problems = self._list_problems_of_move(reader, node) if home is not node else []
            if not problems:
                result = drill.run_on_holder(lab, fault, service, limit=self._limit)
                self._problem_left = result.problem_left
                if moves_afterwards and not self._problem_left:
                    reader = SideEffectReader(lab, service)  # for the coming move alone
        if not result:
            self._unusable[node.name] = Verdict("failed", self._repair(problems, home))
            return Round(fault, node.name, self._unusable[node.name])
        if moves_afterwards and not self._problem_left:
            drill_repair.wait_for_actions(lab)
            if problems := self._list_problems_of_move(reader):
                earlier = () if result.verdict.passed else result.verdict.reasons
                reasons = earlier + self._repair(problems, home)
                result = replace(result, verdict=Verdict("failed", reasons, result.verdict.events))
        return Round(fault, result.measurement.victim, result.verdict, result)

    def _repair(self, problems: list[str], home: Node) -> tuple[str, ...]:
        """Repair the cluster after a failed move. Return its problems, and what remains wrong."""
        drill_repair.bring_nodes_back(self._lab, None)
        self._problem_left = drill.repair_service(self._lab, self._service, home=home)
        if self._problem_left:
            return (*problems, f"the cluster has not recovered: {self._problem_left}")
        return tuple(problems)

    def _list_problems_of_move(self, reader: SideEffectReader, to: Node | None = None) -> list[str]:
        """Say what has gone wrong during a move of the service, and whether it works afterwards."""
        lab, service = self._lab, self._service
        # A move has no victim and excuses no fencing, so every side effect is a problem.
        problems, _ = verdict.sort_side_effects(reader.read(), Breaks.NOTHING, "", set())
        holder = lab.holder(service.address)
        if to and holder != to.name:
            problems.append(f"the service does not run on {to.name} when it is moved there")
        elif problem := drill_repair.wait_for_answer(lab, service, within="http"):
            problems.append(f"with the service on {holder or 'no node'}, the client gets {problem}")
        return problems
