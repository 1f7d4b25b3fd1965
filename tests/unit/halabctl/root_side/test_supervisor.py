"""What the supervisor makes of the machine's mounts. The tests only read the mount table."""

import os
import subprocess
import sys

import pytest

from tests.needs import needs_mounts

PROTECTED = """
import os, sys
from halabctl.root_side import supervisor
supervisor.protect_kernel(owns_network=sys.argv[1] == "True")
print(*(path for path in sys.argv[2:] if os.statvfs(path).f_flag & os.ST_RDONLY))
"""
FORWARDING = "/proc/sys/net/ipv4/ip_forward"


@needs_mounts
@pytest.mark.parametrize("owns_network", [True, False])
def test_a_cell_that_runs_as_root_finds_the_kernels_controls_read_only(owns_network):
    controls = ["/proc/sysrq-trigger", "/proc/sys/kernel/panic", "/proc/irq", "/sys/power"]
    controls = [path for path in controls if os.path.exists(path)]
    paths = [*controls, FORWARDING, "/proc/self/oom_score_adj"]
    argv = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", sys.executable, "-c"]
    read_only = subprocess.check_output([*argv, PROTECTED, str(owns_network), *paths], text=True)
    assert read_only.split() == (controls if owns_network else [*controls, FORWARDING])


PRIVATE = """
import os, subprocess, sys
from halabctl.root_side import supervisor
subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
supervisor.protect_private_kernel()
assert not os.listdir(supervisor.HIDDEN_PROC)
like_a_node = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--mount-proc", "true"]
subprocess.run(like_a_node, check=True)
print(*(path for path in sys.argv[1:] if os.statvfs(path).f_flag & os.ST_RDONLY))
"""


@needs_mounts
def test_a_private_lab_has_read_only_controls_and_its_nodes_can_still_mount_proc():
    controls = ["/proc/sysrq-trigger", "/proc/sys/kernel/panic", "/proc/irq"]
    controls = [path for path in controls if os.path.exists(path)]
    argv = ["unshare", "--mount", "--pid", "--fork", "--mount-proc", sys.executable, "-c"]
    read_only = subprocess.check_output([*argv, PRIVATE, *controls, FORWARDING], text=True)
    assert read_only.split() == controls
