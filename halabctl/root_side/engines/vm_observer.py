"""Report who holds an address, on virtual machines: poll their guest agents.

    python -m halabctl.root_side.engines.vm_observer SECONDS TIMEOUT ADDRESS NODE…

The observer runs as root in the lab host, prints what `halabctl.root_side.engines.lxc_observer`
prints, and ends when its stdin does. A machine whose agent takes longer than TIMEOUT seconds delays
no other: it is unknown until it answers. Each answer carries the time of its poll.
"""

import json
import select
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor, wait

from halab.access.hypervisor import Hypervisor
from halab.core.capabilities import VM
from halab.core.errors import HalabError
from halabctl.root_side.engines.vm import read_guest_addresses

#: Each poll starts a program in each machine, which keeps an emulated one fully busy for a good
#: part of a second. So after a poll that took longer than the interval, the observer
#: rests for this many times its duration.
REST_FACTOR = 2


def has_address(hypervisor: Hypervisor, name: str, address: str) -> bool | None:
    """Tell whether a machine holds the address. None: its agent does not answer."""
    try:
        addresses = read_guest_addresses(hypervisor, name)
    except HalabError:
        return None
    return None if addresses is None else address in addresses


class Poller:
    """Polls all machines in parallel, with at most one question at a time for each."""

    def __init__(self, names: list[str], address: str) -> None:
        self.names, self.address = names, address
        #: Duration of the last poll that all machines answered in time, s.
        self.duration = 0.0
        self._hypervisors = {name: Hypervisor(VM.libvirt_uri) for name in names}
        self._pending: dict[str, Future[bool | None]] = {}
        self._pool = ThreadPoolExecutor(len(names))

    def poll(self, timeout: float) -> dict[str, bool | None]:
        """Ask every machine that has answered its last question, for `timeout` seconds.

        Return name -> holds it. None: unknown, also for a machine whose answer is late."""
        start = time.monotonic()
        asked: dict[str, Future[bool | None]] = {}
        for name in self.names:
            if name not in self._pending or self._pending[name].done():
                hypervisor = self._hypervisors[name]
                asked[name] = self._pool.submit(has_address, hypervisor, name, self.address)
        self._pending |= asked
        _, late = wait(asked.values(), timeout)
        if not late:  # a machine that hangs does not tell how long a poll takes
            self.duration = time.monotonic() - start
        answers: dict[str, bool | None] = dict.fromkeys(self.names)
        for name, future in asked.items():
            if future not in late:
                answers[name] = future.result()
        return answers


def main() -> None:
    """Poll and print until stdin ends."""
    every, timeout = float(sys.argv[1]), float(sys.argv[2])
    address, names = sys.argv[3], sys.argv[4:]
    poller = Poller(names, address)
    while True:
        at = time.monotonic()
        print(json.dumps({"at": at, "seen": poller.poll(timeout)}), flush=True)
        rest = REST_FACTOR * poller.duration if poller.duration > every else 0.0
        readable, _, _ = select.select(
            [sys.stdin], [], [], max(at + every - time.monotonic(), rest)
        )
        if readable:
            return


if __name__ == "__main__":
    main()
