"""The fence device of chapter 07: it powers a node off and on when a node with the key asks.

The daemon runs on the machine's side of the lab host (`halabctl.root_side.broker.fence_daemon`).
Notebooks and checks ask the lab's broker for what they need of it.
"""

import base64
from collections.abc import Iterator
from contextlib import contextmanager

from halab.host.broker import Client
from halab.lab.fence_config import render_fence_virt_conf
lazy from halab.lab.lab import Lab


class FenceDevice:
    """The fence device of one lab. `start` and `stop` are safe to repeat."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self._broker = Client(lab.settings.paths.broker)

    def __repr__(self) -> str:
        return f"<fence device fence_virtd: {'running' if self.running else 'not running'}>"

    @property
    def config(self) -> str:
        """The text of its fence_virt.conf(5)."""
        return render_fence_virt_conf(self.lab.settings)

    @property
    def running(self) -> bool:
        """True while the daemon runs."""
        return self._broker.ask("fence_running", bool)

    def start(self, key: bytes | None = None) -> None:
        """Start the daemon, and wait until it listens; `key` replaces the key that it had."""
        # fence_xvm reads only this much of a longer file.
        text = None if key is None else base64.b64encode(key[:4096]).decode()
        self._broker.ask("fence_start", key=text)

    def stop(self) -> None:
        """End the daemon: from now on no node can reach the device."""
        self._broker.ask("fence_stop")

    def remove(self) -> None:
        """End the daemon, and remove the key."""
        self._broker.ask("fence_remove")

    @contextmanager
    def unreachable(self) -> Iterator[None]:
        """Let nobody answer the nodes while the block runs, as if the device's cable were out."""
        self.stop()
        try:
            yield
        finally:
            self.start()

    def define_stranger(self) -> None:
        """Define a domain that is not a node, to test that the device refuses to start it."""
        self._broker.ask("define_stranger")

    def remove_stranger(self) -> None:
        """Remove the machine `stranger`; safe when there is none."""
        self._broker.ask("remove_stranger")

    def powers(self) -> dict[str, bool]:
        """Test what the daemon's user may do in libvirt, and return action -> allowed.

        The machine `stranger` must be defined. Raises LabError when the daemon does not run."""
        return self._broker.ask("fence_powers", dict[str, bool])
