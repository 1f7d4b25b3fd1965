"""The code behind the cells of chapter 12, and the fault of its diagnosis.

The notebook has this module as `tools`.
"""

import secrets
from contextlib import suppress

from halab.cluster import pacemaker
from halab.core.errors import StudentError
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common.crash_test import wait_for
from ..common.lab_views import make_address
from ..trouble import Trouble
from .database import (
    PRIMARY,
    booted,
    cold_start,
    left_out,
    missing,
    outsiders,
    primary,
    rejoin,
    until_whole,
)
from .experiments import EXPERIMENTS, before_try
from .failover import (
    crash,
)
from .power_failure import end_blackout, give_it_time
from .writer import query

__all__ = [
    "EXPERIMENTS",
    "before_try",
    "booted",
    "cold_start",
    "crash",
    "end_blackout",
    "give_it_time",
    "left_out",
    "missing",
    "outsiders",
    "primary",
    "rejoin",
    "until_whole",
]


def stale(lab: Lab) -> list[str]:
    """Write a row, and return the nodes that do not show it soon. Raises StudentError."""
    run_id = secrets.randbits(60)
    # Whether a standby confirms the row is the question of another check.
    sql = f"set synchronous_commit = local; insert into rows values ({run_id}, 0)"
    query(make_address(lab, PRIMARY), sql, "app")
    waiting = list(lab.nodes)

    def has_arrived() -> bool:
        for node in list(waiting):
            with suppress(StudentError):  # the other nodes may still have it
                if query(node.address, f"select n from rows where run = {run_id}"):
                    waiting.remove(node)
        return not waiting

    wait_for(has_arrived, "fact")
    return [node.name for node in waiting]


# -- the diagnosis ---------------------------------------------------------------------------------


def _list_standbys(lab: Lab) -> list[Node]:
    promoted = [name for _, name in pacemaker.status(lab.nodes[0]).promoted]
    return [node for node in lab if node.name not in promoted]


def _pause_replay(lab: Lab) -> None:
    """Let one standby stop applying the WAL, and write a row that it will lack."""
    query(_list_standbys(lab)[-1].address, "select pg_wal_replay_pause()")
    query(make_address(lab, PRIMARY), f"insert into rows values ({secrets.randbits(60)}, 0)", "app")


def _resume_replay(lab: Lab) -> bool:
    """Let all standbys apply the WAL again, and tell whether one had paused."""
    sql = "select pg_is_wal_replay_paused()"
    paused = [node for node in _list_standbys(lab) if query(node.address, sql)[0][0]]
    for node in paused:
        query(node.address, "select pg_wal_replay_resume()")
    return bool(paused)


trouble = Trouble("stale", missing, _pause_replay, _resume_replay)
