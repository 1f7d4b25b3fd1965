"""Explain why QEMU has paused the guest, and resume it when its disk can grow again.

The disk is a sparse file, so the guest sees room that this machine may lack. With `werror=stop`,
QEMU keeps a write that failed, and repeats it after the command `cont` of its protocol, QMP.
"""

import json
import shutil
import socket
import threading
import time
from contextlib import suppress

from install.guest import DATA, say

#: Free bytes with which the guest goes on, and seconds between two polls.
ROOM, POLL = 100e6, 2.0
#: Set while the guest answers nothing.
paused = threading.Event()


def watch(monitor: socket.socket) -> None:
    """Poll QEMU's monitor until QEMU ends."""
    with suppress(OSError, EOFError), monitor, monitor.makefile() as answers:

        def ask(command: str) -> dict:
            monitor.sendall(json.dumps({"execute": command}).encode() + b"\n")
            for answer in map(json.loads, answers):
                if "return" in answer or "error" in answer:  # not the greeting, or an event
                    return dict(answer.get("return", {}))
            raise EOFError

        ask("qmp_capabilities")
        while True:
            _report(stopped=ask("query-status").get("status") == "io-error")
            if paused.is_set() and shutil.disk_usage(DATA).free >= ROOM:
                ask("cont")  # over a quota, it stops again at once
            time.sleep(POLL)


def _report(*, stopped: bool) -> None:
    with suppress(OSError):  # the terminal may be closed, or a log on the same disk
        if stopped and not paused.is_set():
            paused.set()
            say(
                f"paused, because it cannot write to {DATA}; that disk or your quota is probably "
                f"full. Free at least {ROOM / 1e6:g} MB, and it goes on with nothing lost."
            )
        elif paused.is_set() and not stopped:
            paused.clear()
            say("there is room again, so it goes on")
