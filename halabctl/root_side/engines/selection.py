"""Which engine a lab has. A new engine is a module with one class, named here."""

from halab.host.lab_host import Host
from halab.lab.engines.base import Engine
from halab.lab.engines.ssh import ExistingMachines
from halabctl.root_side.engines.lxc import Lxc
from halabctl.root_side.engines.vm import Vm

#: By the setting `engine`.
CLASSES: dict[str, type[Engine]] = {"lxc": Lxc, "vm": Vm, "ssh": ExistingMachines}


def make_engine(host: Host) -> Engine:
    """Return the engine of this host's lab."""
    return CLASSES[host.settings.engine](host)
