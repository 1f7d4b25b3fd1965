"""The faults that can be injected by name."""

import pytest

from halab.core.errors import UsageError
from halab.core.settings import Settings
from halab.drills import drill
from halab.drills.faults.catalogue import GO_LIVE_FAULTS, expand, find
from halab.drills.faults.processes import parse_processes, select_by_agent, select_family
from halab.lab.lab import Lab


def test_an_unknown_fault_is_refused_with_the_closest_one(settings: Settings) -> None:
    with pytest.raises(UsageError, match='unknown fault "power-cutt"; did you mean "power-cut"'):
        drill.run(Lab(settings), "power-cutt")
    with pytest.raises(UsageError, match='unknown fault "flood"'):
        find("flood")


def test_the_set_stands_for_its_faults_and_none_runs_twice():
    assert expand(["move", "go-live", "standby"]) == ["move", *GO_LIVE_FAULTS]


PROCESSES = parse_processes("""
   1     0 Ss   init.scope          systemd
 100     1 Ss   pacemaker.service   nginx
 101   100 T    pacemaker.service   nginx
 102   101 Z    pacemaker.service   nginx
 200     1 Ss   nginx.service       nginx
 300     1 Ssl  shop@a.service      my shop
""")


@pytest.mark.parametrize(
    ("agent", "pids"),
    [
        ("ocf:heartbeat:nginx", ["100", "101"]),
        ("systemd:nginx", ["200"]),
        ("service:shop@a.service", ["300"]),
        ("ocf:heartbeat:Filesystem", []),
    ],
)
def test_a_resource_has_only_its_own_processes(agent, pids):
    assert [process.pid for process in select_by_agent(PROCESSES, agent)] == pids


def test_a_pid_file_stands_for_a_process_and_its_children():
    assert [process.pid for process in select_family(PROCESSES, "100")] == ["100", "101"]
    assert not select_family(PROCESSES, "")
