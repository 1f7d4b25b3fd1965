"""A rehearsal drills one service with several faults, and on each node if the user asks for it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from halab.core import progress_events
from halab.core.errors import DeadlinePassed
from halab.core.timeouts import eventually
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
        lab, service = self._lab, self._service
        home = lab.node(lab.holder(service.address) or node.name)
        reader = SideEffectReader(lab, service)
        with record_drill(lab, "a drill"):
            if home is not node:
                progress_events.report_step(f"moving the service to {node.name}")
            result = None
            with placement.service_on(node, service):
                problems = self._list_problems_of_move(node, reader) if home is not node else []
                if not problems:
                    result = drill.run_on_holder(lab, fault, service, limit=self._limit)
            if result:
                self._problem_left = result.problem_left
                drill_repair.wait_for_actions(find_quorate_node(lab))  # our preference has gone
                return Round(fault, result.measurement.victim, result.verdict, result)
            drill_repair.bring_nodes_back(lab, None)
            self._problem_left = drill.repair_service(lab, service, home=home)
        if self._problem_left:
            problems.append(f"the cluster has not recovered: {self._problem_left}")
        self._unusable[node.name] = Verdict("failed", tuple(problems))
        return Round(fault, node.name, self._unusable[node.name])

    def _list_problems_of_move(self, node: Node, reader: SideEffectReader) -> list[str]:
        """Say what has gone wrong on the service's way to a node, and whether it works there."""
        lab, service = self._lab, self._service
        problems, _ = verdict.sort_side_effects(reader.read(), Breaks.NOTHING, "", set())
        if lab.holder(service.address) != node.name:
            return [*problems, f"the service does not run on {node.name} when it is moved there"]
        try:
            eventually(
                lambda: service.ask(lab), lambda problem: not problem, within="http", every=1
            )
        except DeadlinePassed as passed:
            problems.append(f"with the service on {node.name}, the client gets {passed.seen}")
        return problems
