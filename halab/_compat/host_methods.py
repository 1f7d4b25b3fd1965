"""The released methods of `Host` that only root can use. Their code is in `halabctl.host`."""

from importlib import import_module
from pathlib import Path


class HostMethods:
    """The base of `halab.host.lab_host.Host`."""

    def end(self) -> None:
        """Kill the lab host, and with it everything in it."""
        import_module("halabctl.host.ending").end(self)

    def stop(self) -> None:
        """End the lab host, and remove all of it but its folder."""
        import_module("halabctl.host.ending").stop(self)

    def remove(self) -> None:
        """End the lab host, and remove what it kept."""
        import_module("halabctl.host.ending").remove(self)

    def share(self, *folders: Path) -> None:
        """Let notebooks also write to these folders, until the lab host ends."""
        import_module("halabctl.host.lending").share(self, *folders)
