"""Cells on the lab host that switch nodes with `virsh start` and `virsh destroy`."""

import re
from collections.abc import Callable

from halab.lab.lab import Lab

#: Finds a command that switches a node on or off, outside a comment.
SWITCHES = re.compile(r"(?m)^[^#\n]*\bvirsh +(start|destroy)\b")
#: A line with only a command of virsh, and perhaps a comment.
LINE = re.compile(r"(?m)^(virsh(?: +[\w.-]+)+) *(?:#.*)?$")


def run(lab: Lab, cell: str, shell: Callable[[str], str]) -> str:
    """Run a cell with `shell`, which shows and returns the output of a script."""
    if not SWITCHES.search(cell):
        return shell(cell)
    if not lab.settings.capabilities.libvirt_uri:
        return _without_libvirt(lab, cell, shell)
    before = {node: lab.hypervisor.pid(node.name) for node in lab}
    try:
        return shell(cell)
    finally:
        for node, pid in before.items():
            if lab.hypervisor.pid(node.name) != pid:
                node.close()  # or its next command would first wait for the dead connection


def _without_libvirt(lab: Lab, cell: str, shell: Callable[[str], str]) -> str:
    print("Your own machines have no libvirt, so virsh cannot switch them.")
    output = ""
    # The parts alternate: other commands, a line of virsh, other commands, and so on.
    for number, part in enumerate(LINE.split(cell)):
        if number % 2:
            _instead_of(lab, part)
        elif part.strip():
            output += shell(part)
    return output


def _instead_of(lab: Lab, command: str) -> None:
    match command.split():
        case [_, "destroy", name]:
            print(f"Instead of `{command}`, halab cuts the power of {name}.")
            lab.node(name).power_off()
        case [_, "start", name]:
            print(f"Instead of `{command}`, halab switches {name} on if it is off.")
            lab.node(name).start()
        case _:
            print(f"halab leaves out `{command}`.")
