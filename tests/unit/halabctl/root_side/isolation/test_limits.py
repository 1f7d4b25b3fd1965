"""A lab's limits follow its settings."""

import pytest

from halab.core import manifests
from halab.core.settings import load
from halab.lab.engines.domains import TRANSLATION_CACHE_MIB
from halabctl.machine.doctor import QEMU_OVERHEAD_MIB
from halabctl.root_side.isolation.limits import compute_limits

GIB = 2**30


@pytest.mark.parametrize(
    ("settings", "memory", "processes"),
    [
        ({}, 5 * GIB, 6000),
        ({"nodes": 16}, 18 * GIB, 19_000),
        ({"nodes": 2, "memory": 512}, 3 * GIB, 5000),
        ({"engine": "vm", "nodes": 16, "memory": 4096}, 78 * GIB, 7000),
    ],
)
def test_the_limits_follow_engine_nodes_and_memory(settings, memory, processes):
    limits = compute_limits(load(**settings))
    assert (limits.memory, limits.processes) == (memory, processes)
    assert limits.node_processes < limits.processes


def test_chapter_15_has_room_for_full_emulated_machines_and_the_notebooks():
    settings = load(**manifests.read_all()["15-storage"].settings)
    machines = (
        settings.nodes * (settings.memory + QEMU_OVERHEAD_MIB + TRANSLATION_CACHE_MIB) * 2**20
    )
    assert settings.capabilities.boots_kernel
    assert compute_limits(settings).memory >= machines + 2 * GIB
