"""End a node's standby or maintenance, whichever tool has begun it."""

from halab.lab.node import Node

#: `crm node standby NODE reboot` writes into the CIB behind the back of pacemaker-attrd, which then
#: knows of nothing to delete (crmsh 5.0, ui_node.py).
DELETE_ATTRIBUTE = """\
for lifetime in forever reboot; do crm_attribute -N %s -n %s -l $lifetime --delete; done
cibadmin --delete-all --force --xpath %s"""


def end(member: Node, name: str, state: str = "standby") -> None:
    """Remove this attribute from the node `name`. The commands run on `member`."""
    transient = f"//node_state[@uname='{name}']//nvpair[@name='{state}']"
    member.run(DELETE_ATTRIBUTE, name, state, transient)
