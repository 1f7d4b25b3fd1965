"""Debian's virsh on the student's side, with the environment that a terminal has."""

import shutil

import pytest

from halab.host import virsh_address
from halab.host.broker import Client
from halab.host.lab_host import LIBVIRT_READ_ONLY
from halab.lab import predictions


@pytest.mark.parametrize("bridge_type", ["linux", "openvswitch"])
def test_virsh_switches_a_node_and_changes_nothing_else(new_lab, bridge_type: str) -> None:
    if bridge_type == "openvswitch" and not shutil.which("ovs-vsctl"):
        pytest.skip("Open vSwitch is not installed")
    live = new_lab(nodes=2, bridge_type=bridge_type).up()
    settings = live.lab.settings

    def virsh(command: str) -> str:
        line = f"virsh {command} pacemaker02 2>&1 || true"
        return live.halab("exec", "--", "sh", "-c", line).stdout

    assert "already active" in virsh("start")
    for command in ("destroy --graceful", "undefine", "suspend"):
        assert "read only access" in virsh(command)
    Client(settings.paths.broker).ask("predict", seconds=None)
    assert "destroyed" in virsh("destroy")
    assert predictions.read_predictions(settings)[-1].power_cut
    assert "domain is not running" in virsh("destroy")
    assert "read only access" in virsh("start --paused")
    assert "shut off" in virsh("domstate")
    assert "started" in virsh("start")
    assert live.halab("exec", "--", "python", "-c", BEHIND_THE_KERNEL).stdout.endswith("True\n")


def test_both_sockets_open_only_the_labs_libvirt_and_answer_its_queries(new_lab) -> None:
    live = new_lab(nodes=2).up()

    def virsh(uri: str, command: str):
        return live.halab("exec", "--", "sh", "-c", f"virsh -r -c '{uri}' '{command}'")

    queries = "list --all --title; list --name --inactive; version; nodeinfo; uri; hostname"
    for query in ("dominfo", "domstate", "dumpxml", "domiflist", "domuuid"):
        queries += f"; {query} pacemaker01"
    for path in (LIBVIRT_READ_ONLY, virsh_address.get_socket_path(live.lab.settings)):
        other = virsh(f"test+unix:///default?socket={path}", "list")
        assert other.status == 1 and "only to the lab's own libvirt" in other.stderr
        own = virsh(f"lxc+unix:///system?socket={path}", queries)
        assert (own.status, own.stderr) == (0, "") and "pacemaker02" in own.stdout
    assert "only to the lab's own libvirt" in virsh("test+unix:///default", "list").stderr
    assert "pacemaker02" in virsh("lxc:///system", "list").stdout


#: The kernel's first command after the restart meets the connection from before it.
BEHIND_THE_KERNEL = """
from halab.lab.lab import Lab, get_current_lab
lab = get_current_lab()
node = lab.node(2)
node.wait_for_ssh()
lab.host.check_output("virsh destroy pacemaker02 && virsh start pacemaker02")
Lab(lab.settings).node(2).wait_for_ssh()
print(node.run("true").ok)
"""
