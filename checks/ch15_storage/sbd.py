"""Find what would keep sbd from fencing safely, on a node of chapter 15."""

import re

from halab.lab.node import Node

from ..common.problem import Problem

SHARED = "/dev/disk/by-id/virtio-shared"
#: The words that let sbd wait for msgwait. It takes any other value for a time (sbd.sysconfig).
YES = ("yes", "y", "true", "on", "1")
#: Seconds for the first letters of a time's unit, as pacemaker's crm_get_msec reads them for sbd.
UNITS = {"": 1, "s": 1, "m": 60, "h": 3600, "ms": 1e-3, "us": 1e-6}
#: Prints the microseconds that systemd gives sbd for its start, as `t NUMBER`.
START_LIMIT = (
    "busctl get-property org.freedesktop.systemd1 /org/freedesktop/systemd1/unit/sbd_2eservice "
    "org.freedesktop.systemd1.Service TimeoutStartUSec"
)
#: Prints what loads modules before sbd starts. udev would load the watchdog's driver too late.
EARLY = "{ cat /proc/cmdline; systemd-analyze cat-config modules-load.d; systemctl cat sbd; }"
#: Prints the identity of the watchdog that sbd holds. /dev/watchdog stands for /dev/watchdog0.
HELD = """for pid in $(pgrep -x sbd); do readlink /proc/$pid/fd/*; done | sort -u |
sed -n 's,^/dev/watchdog$,&0,; s,^/dev/watchdog,,p' |
while read number; do cat /sys/class/watchdog/watchdog$number/identity; done"""
SETTINGS = "grep ^SBD /etc/default/sbd"
SOFTDOG = "Software Watchdog"


def parse_timeouts(text: str) -> dict[str, int]:
    """Return name -> seconds, from the output of `sbd dump`."""
    return {
        name: int(number)
        for name, number in re.findall(r"(?m)^Timeout \((\w+)\) *: ([0-9]+)$", text)
    }


def _parse_seconds(text: str) -> int:
    """Return the seconds of a time such as `2m`, as sbd reads it; 0 if it is no time."""
    match = re.match(r"\s*([0-9]{1,18})(?:\.[0-9]*)?\s*(ms|us|s|m|h|$)", text.lower())
    return int(int(match[1]) * UNITS[match[2]]) if match else 0


def find_timing_problem(timeouts: dict[str, int], delay_start: str, start_limit: float) -> str:
    """Say why sbd's times do not fit together; empty if they do.

    `timeouts` is from `parse_timeouts`, `delay_start` is the value of `SBD_DELAY_START`, and
    `start_limit` has the seconds that systemd allows for sbd's start. `msgwait` must be at least
    twice the watchdog's timeout. The delay after a boot must be at least `msgwait`, and below that
    limit.
    """
    if "watchdog" not in timeouts or "msgwait" not in timeouts:
        return "the shared disk has no header of sbd"
    watchdog, msgwait = timeouts["watchdog"], timeouts["msgwait"]
    if msgwait <= watchdog or msgwait < 2 * watchdog:  # sbd(8), -4
        return Problem(
            f"a node counts as off after {msgwait} s, less than twice the watchdog's {watchdog} s",
            "`msgwait` must be at least twice the watchdog's timeout; stop corosync on both nodes, "
            "run the cell with `sbd create` again, and start pacemaker",
            command=f"sbd -d {SHARED} dump",
        )
    delay = msgwait if delay_start.lower() in YES else _parse_seconds(delay_start)
    if not delay:
        hint = "set `SBD_DELAY_START` to a number of seconds; each node has its own file"
        return Problem("/etc/default/sbd does not let sbd wait after a boot", hint, "", SETTINGS)
    if msgwait <= delay < start_limit:
        return ""
    limit = f"systemd gives up after {start_limit:g} s"
    if delay < msgwait:
        limit = f"a fencing takes {msgwait} s"
    return Problem(
        f"sbd waits for {delay} s after a boot, but {limit}",
        "`SBD_DELAY_START` in /etc/default/sbd must be at least `msgwait`, and below the time that "
        "systemd allows for the start",
        command=SETTINGS,
    )


def find_watchdog_problem(identity: str, early: str) -> str:
    """Say why the watchdog might not reset a hung node, by the outputs of `HELD` and `EARLY`."""
    if not identity.strip():
        return "the running sbd does not use the watchdog"
    if SOFTDOG in identity:
        return Problem(
            "sbd holds softdog, which stops with the kernel",
            "`SBD_WATCHDOG_DEV` in /etc/default/sbd must name the hardware's device; then stop "
            "corosync and start pacemaker, on both nodes together",
            command=f"{SETTINGS}; grep . /sys/class/watchdog/*/identity",
        )
    driver = identity.split()[0]  # such as "i6300ESB timer" or "iTCO_wdt"
    loaded_earlier, is_named, _ = re.sub(r"[#;].*", "", early.lower()).partition(driver.lower())
    if not is_named:
        return Problem(
            f"no file in /etc/modules-load.d names the watchdog's driver, {driver.lower()}",
            "add that line, because sbd needs it early",
            command="grep -r . /etc/modules-load.d",
        )
    if "softdog" in loaded_earlier:
        return "the next boot loads softdog first, which then becomes /dev/watchdog"
    return ""


def find_problem(node: Node) -> str:
    """Say what is wrong with the running sbd, or would be with the next one; empty if nothing."""
    lines = node.run("set -a; . /etc/default/sbd; env").stdout.splitlines()
    values = {}
    for line in lines:
        name, _, value = line.partition("=")
        values[name] = value
    disk = values.get("SBD_DEVICE", "").strip(";")
    if not node.run("test %s -ef %s", disk, SHARED).ok:
        return f"/etc/default/sbd has SBD_DEVICE={disk}"
    if values.get("SBD_WATCHDOG_DEV") == "/dev/null":
        return "/etc/default/sbd switches the watchdog off"
    if values.get("SBD_STARTMODE") == "clean" or re.search(r"-S\s*1", values.get("SBD_OPTS", "")):
        return Problem(
            "with the start mode `clean` in /etc/default/sbd, a fenced node would not rejoin",
            "set `SBD_STARTMODE` to `always`, without `-S 1`",
            command=SETTINGS,
        )
    timeouts = parse_timeouts(node.run("sbd -d %s dump", SHARED).stdout)
    start_limit = int(node.check_output(START_LIMIT).split()[-1]) / 1e6
    if wrong := find_timing_problem(timeouts, values.get("SBD_DELAY_START", ""), start_limit):
        return wrong
    if "sbd" not in node.run("fuser --verbose %s", SHARED).stderr:
        return "the running sbd does not use the shared disk"
    return find_watchdog_problem(node.run(HELD).stdout, node.run(EARLY).stdout)
