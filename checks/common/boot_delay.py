"""Let a booting node start corosync now, if only a plain sleep holds it back.

The delay of chapter 07 keeps a fenced node away until the cluster knows that it was fenced. From
then on, the rest of the sleep proves nothing. The node must still return by itself: we only
release a job that its own boot has queued, and we change no file.
"""

import re

from halab.cluster import pacemaker
from halab.core.timeouts import WAITS
from halab.lab.node import Node

#: Seconds of the longest sleep that we cut short. A longer one may miss a deadline of the checks.
LONGEST = 30
#: Prints the units that corosync starts after, and then a line for each job (systemctl(1)).
JOBS = """systemctl show --value --property=After corosync.service
systemctl list-jobs --no-legend --full"""
#: Prints the commands of a unit.
COMMANDS = "systemctl show --property=ExecCondition,ExecStartPre,ExecStart,ExecStartPost %s"
#: This mode makes the queued job ignore its order (systemctl(1), --job-mode).
RELEASE = "systemctl start --no-block --job-mode=ignore-dependencies corosync.service"
#: A command that only sleeps. The group is its seconds.
SLEEP = re.compile(r"(?:/usr)?(?:/bin/)?sleep ([0-9]{1,2})s?")
#: Returns when the boot has ended.
BOOTED = "systemctl is-system-running --wait"


def parse_only_obstacle(jobs: str) -> str | None:
    """Return the unit that corosync waits for, if no other starts. `jobs` is from `JOBS`."""
    ordered_after, _, job_lines = jobs.partition("\n")
    states = {}
    for line in job_lines.splitlines():
        match line.split():
            case [_job_id, unit, "start", state]:
                states[unit] = state
    running = [unit for unit in states if states[unit] == "running"]
    awaited = [unit for unit in states if unit in ordered_after.split()]
    if states.get("corosync.service") == "waiting" and len(running) == 1 and awaited == running:
        return running[0]
    return None


def is_queued(node: Node) -> bool:
    """Tell whether the node's boot has yet to start corosync."""
    return bool(re.search(r" corosync\.service +start +waiting", node.run(JOBS).stdout))


def parse_plain_sleep(commands: str) -> int | None:
    """Return the seconds of a unit that only sleeps, for `LONGEST` at most; else None.

    `commands` is the output of `COMMANDS`.
    """
    lines = re.findall(r"argv\[\]=(.*?) ; ignore_errors=", commands)
    sleep = SLEEP.fullmatch("\n".join(lines))
    return int(sleep[1]) if sleep and int(sleep[1]) <= LONGEST else None


def read_sleep_seconds(node: Node) -> int | None:
    """Return the seconds of the sleep that alone holds corosync back now; None without one."""
    unit = parse_only_obstacle(node.run(JOBS).stdout)
    return parse_plain_sleep(node.run(COMMANDS, unit).stdout) if unit else None


def release(node: Node, peer: Node) -> bool:
    """Let a fenced node start corosync, once this peer knows that the fencing is over.

    Return whether the node was released.
    """
    if not read_sleep_seconds(node):
        return False
    status = pacemaker.status(peer)
    is_fencing_over = (
        status.dc and status.quorum and not status.unclean and node.name not in status.online
    )
    return bool(is_fencing_over) and node.run(RELEASE).ok


def release_and_await_boot(node: Node, peer: Node) -> None:
    """Release a fenced node, and wait for the end of its boot.

    A check must see that end, because a late unit may still harm the node.
    """
    if release(node, peer):
        node.run(BOOTED, timeout=WAITS["boot"])
