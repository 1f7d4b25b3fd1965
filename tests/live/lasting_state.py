"""Print what the chapters leave in a lab, as a JSON list of lines. Runs in the lab host."""

import json
import re

from halab.cluster import corosync, pacemaker
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import current

#: Logs, caches, and what programs note while they run. `configuration` reads the CIB.
TRANSIENT = (
    *("/tmp", "/var/tmp", "/var/log", "/var/cache", "/root/.cache", "/root/.bash_history"),
    *("*/__pycache__", "/var/lib/halab-trouble-*", "/var/lib/halab-tries"),
    *("/var/lib/pacemaker/cib", "/var/lib/pacemaker/pengine", "/var/lib/corosync/ringid_*"),
)
#: crmsh makes these empty folders on whichever node it runs.
OF_CRMSH = re.compile(r"file /root/\.config(/crm)? d")
#: What a drill leaves in the CIB when it is undone: a default value, or the time of a clean-up.
NO_EFFECT = """.//nvpair[@name='standby' and @value='off' or @name='last-lrm-refresh'
    or @name='maintenance-mode' and @value='false']"""
#: corosync's settings. It derives those of `totem.interface` only at a start, so they tell
#: whether a drill has restarted it since the last reload.
SETTING = re.compile(r"(quorum|nodelist|logging|(runtime\.config\.)?totem(?!\.interface))\.")
#: Large folders that only packages fill. The list of packages stands for them.
PACKAGED = ("/usr/share", "/usr/lib/*-linux-gnu", "/usr/lib/python3*", "/var/lib/dpkg/info")
#: Each cluster draws its own keys and ids, so only their sizes are compared.
KEYS = ("/etc/corosync/authkey", "/etc/cluster/fence_xvm.key", "/etc/machine-id")
PRUNE = " ".join(f"-path '{path}' -prune -o" for path in (*TRANSIENT, *PACKAGED))
NO_KEYS = " ".join(f"! -path {path}" for path in KEYS)
ON_NODES = {
    "file": f"find / -xdev {PRUNE} -type d -printf '%p %M %u:%g\\n' "
    "-o -printf '%p %M %u:%g %s %l\\n'",
    "content": f"find /etc /root /home /opt /srv /usr/local /var/www {PRUNE} -type f {NO_KEYS} "
    "-exec sha256sum {} + || true",
    "package": "dpkg-query --show --showformat '${Package} ${Version} ${Status}\\n'",
    "unit": "systemctl list-unit-files --no-legend --state=enabled,disabled,masked",
    "service": "systemctl list-units --no-legend --plain --type=service --state=running,failed",
}
ON_THE_HOST = {
    "nft": "nft --stateless list ruleset",
    "forwarding": "sysctl net.ipv4.ip_forward",
    "address": "ip -brief -4 addr",
}


def lines_of(shell, commands):
    found = []
    for kind, command in commands.items():
        for line in shell.check_output(command).splitlines():
            found.append(f"{kind} {' '.join(line.split())}")
    return found


def configuration(node):
    """The lines of the CIB's configuration, without settings and sets that have no effect."""
    root = pacemaker.cib(node).find("configuration")
    for path in (NO_EFFECT, ".//meta_attributes[not(*)] | .//instance_attributes[not(*)]"):
        for element in root.xpath(path):
            element.getparent().remove(element)
    return elements(root)


def elements(element, above=""):
    """A line for each element, with the elements that it lies in."""
    line = f"{above}/{element.tag}{sorted(element.attrib.items())}"
    yield line
    for child in element:
        yield from elements(child, line)


def of_node(node):
    found = [line for line in lines_of(node, ON_NODES) if not OF_CRMSH.match(line)]
    if node.run("systemctl is-active corosync").ok:
        for key, value in corosync.cmap(node).items():
            if SETTING.match(key):
                found.append(f"corosync {key} = {value}")
    if node.run("systemctl is-active pacemaker").ok:
        found += configuration(node)
    return [f"{node.name}: {line}" for line in found]


if __name__ == "__main__":
    lab = current()
    lines = [f"fence device: {FenceDevice(lab).running}", *lines_of(lab.host, ON_THE_HOST)]
    for more in lab.each(of_node).values():
        lines += more
    print(json.dumps(lines))
