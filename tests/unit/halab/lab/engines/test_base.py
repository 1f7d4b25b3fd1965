"""The contract: an engine has a method of its own for exactly what its capabilities promise."""

from dataclasses import asdict

import pytest

from halab.core.capabilities import ENGINES
from halab.core.settings import Settings
from halab.host.lab_host import Host
from halab.host.network import LabNetwork
from halab.lab.engines.base import Engine
from halab.lab.lab import Lab
from halabctl.host.engines.selection import CLASSES, engine_for
from tests.unit.halab.core.test_inventory import machine

#: Capability -> the methods that an engine with it has, and another one refuses.
PROMISED = {
    "makes_nodes": ("domain_xml", "write_disk", "attach_disk", "remove_disk", "disk", "own_files"),
    "keeps_disks": ("keep_disks", "kept_disks", "restore_disks", "replace_files"),
    "has_screen": ("screenshot",),
    "can_pause": ("suspend", "resume"),
    "sees_inside": ("observer",),
}
#: What every network can tell, and `plug`, which has nothing to do where the cables are not ours.
READ = ("interface", "addresses", "plug", "faults")


@pytest.fixture(params=ENGINES, ids="-".join)
def settings(request: pytest.FixtureRequest) -> Settings:
    """The settings of each kind of lab."""
    engine, host = request.param
    machines = (machine("192.168.100.21"), machine("192.168.100.22")) if engine == "ssh" else ()
    return Settings(engine=engine, host=host, machines=machines)


def test_every_engine_of_the_settings_has_a_class_and_capabilities() -> None:
    assert {engine for engine, _ in ENGINES} == set(CLASSES)


def test_an_engine_overrides_what_it_promises_and_nothing_else(settings: Settings) -> None:
    engine = engine_for(Host(settings))
    promises = asdict(settings.capabilities)
    for capability, methods in PROMISED.items():
        for method in methods:
            own = getattr(type(engine), method) is not getattr(Engine, method)
            assert own == promises[capability], f"{type(engine).__name__}.{method}"


def test_a_lab_that_owns_no_network_refuses_every_change_of_it(settings: Settings) -> None:
    network = Lab(settings).network
    changes = [name for name in vars(LabNetwork) if not name.startswith("_") and name not in READ]
    assert "create_bridge" in changes and "dropping" in changes
    for name in changes:
        own = getattr(type(network), name) is not getattr(LabNetwork, name)
        assert own == settings.capabilities.owns_network, name
