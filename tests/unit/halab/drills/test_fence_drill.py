from dataclasses import replace

from halab.access.addresses import Sight
from halab.cluster.fencing import Event
from halab.lab.observations import Observation
from halab.our_checks.ch07_fencing import fence_drill
from halab.our_checks.ch07_fencing.fence_drill import Drill, Sample

SNAPSHOTS = [
    Sample(0.0, {"n1": 10, "n2": 20}, True),
    Sample(1.0, {"n1": 10, "n2": 20}, True),
    Sample(2.0, {"n1": None, "n2": 20}, False),
    Sample(3.0, {"n1": 11, "n2": 20}, False),
    Sample(8.0, {"n1": 11, "n2": 20}, True),
    Sample(9.0, {"n1": 11, "n2": 20}, True),
]


def observed(at: float, *holders: str) -> Observation:
    return Observation(
        at, {name: Sight.HELD if name in holders else Sight.NOT_HELD for name in ("n1", "n2")}
    )


def test_a_machine_restarted_when_it_was_first_off() -> None:
    assert fence_drill.find_restarts(SNAPSHOTS) == {"n1": 2.0}
    assert fence_drill.find_restarts(SNAPSHOTS[:2]) == {} == fence_drill.find_restarts([])


def test_a_machine_that_was_never_seen_off_restarted_under_another_number() -> None:
    assert fence_drill.find_restarts([SNAPSHOTS[0], *SNAPSHOTS[3:]]) == {"n1": 3.0}


def test_how_late_corosync_ran_after_the_machine_did() -> None:
    assert fence_drill.measure_boot_delay(SNAPSHOTS, "n1") == 5.0
    assert fence_drill.measure_boot_delay(SNAPSHOTS[:4], "n1") is None
    assert (
        fence_drill.measure_boot_delay(SNAPSHOTS, "n2")
        is None
        is fence_drill.measure_boot_delay([], "n1")
    )


def test_when_another_node_first_held_the_address() -> None:
    seen = [observed(0, "n1"), observed(1), observed(2, "n1", "n2"), observed(3, "n2")]
    assert fence_drill.find_time_of_move(seen, "n1") == 2
    assert fence_drill.find_time_of_move(seen[:2], "n1") is None


def test_a_victim_that_nobody_could_see_into_proves_nothing() -> None:
    blind = [Observation(at, {"n1": Sight.UNKNOWN, "n2": Sight.HELD}) for at in (1, 2, 3)]
    assert fence_drill.compute_blind_share([observed(0, "n1"), *blind], "n1", None) == 0.75
    assert fence_drill.compute_blind_share([observed(0, "n1"), *blind], "n1", 1) == 0
    assert fence_drill.compute_blind_share([], "n1", None) == 1 > fence_drill.BLIND


def test_a_node_counts_as_fenced_when_the_history_and_its_machine_say_so() -> None:
    done = Event("reboot", "n1", "n2", "pacemaker-controld.1", "n2", "success")
    failed = replace(done, status="failed")
    drill = Drill(
        "n1", True, (done,), {"n1": 2.0}, 3.0, (), 5.0, "", ("Delaying", "n1 using D returned 0")
    )
    assert drill.unfenced == ""
    assert "its machine ran on (n1 using D returned 0)" in replace(drill, restarted={}).unfenced
    assert "the cluster does not know it" in replace(drill, events=(failed,)).unfenced
    never = replace(drill, events=(), restarted={"n2": 2.0}, attempts=())
    assert never.unfenced == "not fenced"
