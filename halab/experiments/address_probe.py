"""A client for a virtual IP that has no web server yet."""

from typing import Any

from halab.access.http import is_filtered
from halab.drills.probe import Probe
from halab.drills.target import Reply
from halab.lab.lab import Lab


class AddressProbe(Probe):
    """Connects to port 80. Even a refusal proves that a node has the address, as a ping would."""

    def __init__(self, lab: Lab, **options: Any) -> None:
        # A kernel replies at once. A longer timeout would hide a handover, which only delays.
        super().__init__(lab, timeout=0.1, **options)
        self.history.answer = "reply"

    def _ask(self) -> Reply:
        return (
            Reply("no reply", is_answer=False)
            if is_filtered(self.address, 80, self.timeout)
            else Reply()
        )
