"""Cells on the lab host that switch nodes with `virsh start` and `virsh destroy`."""

import re
from collections.abc import Callable

from halab.lab.lab import Lab

#: Finds a command that switches a node on or off, outside a comment.
POWER_COMMAND = re.compile(r"(?m)^[^#\n]*\bvirsh +(start|destroy)\b")
#: A line with only a command of virsh, and perhaps a comment.
VIRSH_LINE = re.compile(r"(?m)^(virsh(?: +[\w.-]+)+) *(?:#.*)?$")


def run(lab: Lab, cell: str, run_shell: Callable[[str], str]) -> str:
    """Run a `%%host` cell with `run_shell`, which shows and returns the output of a script.

    Afterwards, this closes the connection to each node that the cell has switched.
    """
    if not POWER_COMMAND.search(cell):
        return run_shell(cell)
    if not lab.settings.capabilities.libvirt_uri:
        return _run_without_libvirt(lab, cell, run_shell)
    pids_before = {node: lab.hypervisor.pid(node.name) for node in lab}
    try:
        return run_shell(cell)
    finally:
        for node, pid in pids_before.items():
            if lab.hypervisor.pid(node.name) != pid:
                node.close()  # or its next command would first wait for the dead connection


def _run_without_libvirt(lab: Lab, cell: str, run_shell: Callable[[str], str]) -> str:
    """Run the cell, and let halab switch the nodes in place of each line of virsh."""
    print("Your own machines have no libvirt, so virsh cannot switch them.")
    output = ""
    # The parts alternate: other commands, a line of virsh, other commands, and so on.
    for number, part in enumerate(VIRSH_LINE.split(cell)):
        if number % 2:
            _imitate_virsh(lab, part)
        elif part.strip():
            output += run_shell(part)
    return output


def _imitate_virsh(lab: Lab, command: str) -> None:
    match command.split():
        case [_, "destroy", name]:
            print(f"Instead of `{command}`, halab cuts the power of {name}.")
            lab.node(name).power_off()
        case [_, "start", name]:
            print(f"Instead of `{command}`, halab switches {name} on if it is off.")
            lab.node(name).start()
        case _:
            print(f"halab leaves out `{command}`.")
