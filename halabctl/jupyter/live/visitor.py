"""A client that asks for the page once a second, for the strip in the live picture."""

import socket
import threading
import time
from collections import deque

from halab.access.http import fetch
from halab.lab.lab import Lab
from halabctl.checker.busy import is_busy

#: Seconds that the strip shows.
SPAN = 60
#: Seconds that an answer stands for unless a newer one follows, which may be late.
SAMPLE_LIFETIME = 3


class Visitor:
    """Requests the page while somebody watches a cluster with a service, but not during a check."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        #: When each request began, and the node that answered; empty without its page.
        self.samples: deque[tuple[float, str]] = deque(maxlen=SPAN)
        self._wanted_until = 0.0
        self._has_service = False

    def update_strip(self, picture: dict) -> list[str | None]:
        """Keep the requests going for a watcher, and return who answered in each recent second.

        The oldest second comes first. An entry is "" if the request failed, and None if there was
        none.
        """
        now = time.monotonic()
        if picture["reporter"]:  # an address by itself serves no page
            self._has_service = len(picture["resources"]) > len(picture["addresses"])
        if not self._has_service:
            self._wanted_until = 0.0
            self.samples.clear()
        elif picture["virtual_ip"] in picture["addresses"]:
            self._wanted_until = now + SPAN
        answers: list[str | None] = [None] * SPAN
        for at, node in list(self.samples):
            second = SPAN - 1 - int(now - at)
            for slot in range(max(second, 0), min(second + SAMPLE_LIFETIME, SPAN)):
                answers[slot] = node
        return answers

    def run(self) -> None:
        """Send a request each second while one is wanted. This never returns."""
        never = threading.Event()
        while True:
            begun = time.monotonic()
            if begun < self._wanted_until and self._may_ask():
                node = fetch(f"http://{self.lab.virtual_ip}/", 1)[0]
                self.samples.append((begun, node or ""))
            never.wait(max(begun + 1 - time.monotonic(), 0))

    def _may_ask(self) -> bool:
        """Tell whether a request is harmless. Without the bridge, it would leave the lab host."""
        settings = self.lab.settings
        connected = settings.bridge in [name for _, name in socket.if_nameindex()]
        return (connected or not settings.capabilities.owns_network) and not is_busy(settings.paths)
