"""A web client that requests the cluster's page at the virtual IP once a second.

The live picture shows the results as the *strip*: a row with one slot for each second of the last
minute, which tells which node served the page then. A failover shows there as a gap.
"""

import socket
import threading
import time
from collections import deque

from halab.access.http import fetch
from halab.lab.lab import Lab
from halabctl.checker.busy import is_busy

#: Seconds that the strip shows.
SPAN = 60
#: A request's result fills so many one-second slots, unless a newer result overwrites them. So the
#: strip has no hole when the next request is a little late.
SAMPLE_LIFETIME = 3


class Visitor:
    """Requests the page while somebody watches a cluster with a service, but not during a check."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        #: For each request: when it began, and the node that served the page, or "" if none did.
        self.samples: deque[tuple[float, str]] = deque(maxlen=SPAN)
        self._wanted_until = 0.0
        self._has_service = False

    def update_strip(self, picture: dict) -> list[str | None]:
        """Return the strip, and keep the requests going for another `SPAN` seconds.

        The requests go on only if the cluster has a service and the virtual IP. `picture` is the
        cluster's state from `live_state.make_picture`.

        The strip begins with the oldest second. Each slot has the node that served the page, "" if
        the request failed, or None if there was no request.
        """
        now = time.monotonic()
        # The reporter is the node whose pacemaker told us the resources. Without one they are
        # unknown, so we keep what we knew.
        if picture["reporter"]:
            # An address by itself serves no page, so a service needs a further resource.
            self._has_service = len(picture["resources"]) > len(picture["addresses"])
        if not self._has_service:
            self._wanted_until = 0.0
            self.samples.clear()
        elif picture["virtual_ip"] in picture["addresses"]:
            self._wanted_until = now + SPAN
        strip: list[str | None] = [None] * SPAN
        for begun, node in list(self.samples):
            first_slot = SPAN - 1 - int(now - begun)
            for slot in range(max(first_slot, 0), min(first_slot + SAMPLE_LIFETIME, SPAN)):
                strip[slot] = node
        return strip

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
