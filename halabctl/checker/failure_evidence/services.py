"""What belongs to each service that a module of checks can name in its `LOOK_AT`."""

from typing import NamedTuple

from halab.grading import traffic
from halab.grading.traffic import HOST, NODE, Flow


class Service(NamedTuple):
    """What belongs to one service. Several names or glob patterns are separated by blanks.

    `units` are its systemd units, `files` its configuration, and `keys` its secret files. `flows`
    are its packets. `per_node_lines` matches the lines that differ between nodes by design. The
    daemon writes `pid_file` each time that it reads its files. `log` has the errors that are not in
    the journal.
    """

    units: str = ""
    files: str = ""
    keys: str = ""
    flows: tuple[Flow, ...] = ()
    per_node_lines: str = ""
    pid_file: str = ""
    log: str = ""


SERVICES = {
    "network": Service(
        "networking",
        "/etc/network/interfaces /etc/network/interfaces.d/* /etc/hosts /etc/resolv.conf "
        "/etc/nsswitch.conf /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/*",
        flows=(*traffic.PING, *traffic.WAY_OUT, *traffic.DNS, Flow(NODE, HOST, "tcp", 80)),
        per_node_lines="(address|netmask|broadcast|network) ",
    ),
    "corosync": Service(
        "corosync",
        "/etc/corosync/corosync.conf /etc/corosync/uidgid.d/* /etc/default/corosync",
        "/etc/corosync/authkey",
        traffic.COROSYNC,
    ),
    "pacemaker": Service("pacemaker", "/etc/default/pacemaker /var/lib/pacemaker/*/"),
    "apache": Service(
        files="/etc/apache2/*.conf /etc/apache2/envvars /etc/apache2/*-enabled/* "
        "/var/www/html/ /var/www/html/.htaccess /var/log/apache2/",
        flows=traffic.WEB,
        pid_file="/run/apache2/apache2.pid",
        log="/var/log/apache2/error.log",
    ),
    "fencing": Service("corosync-delay", keys="/etc/cluster/*.key", flows=traffic.FENCING),
    "agents": Service(
        files="/usr/lib/ocf/resource.d/course/*", flows=(Flow(HOST, NODE, "tcp", 8000, "virtual"),)
    ),
    "haproxy": Service(
        "haproxy",
        "/etc/haproxy/*.cfg /etc/default/haproxy",
        flows=(Flow(NODE, NODE, "tcp", 8080),),
        pid_file="/run/haproxy.pid",
    ),
    "keepalived": Service(
        "keepalived",
        "/etc/keepalived/*.conf /etc/default/keepalived",
        flows=(Flow(NODE, NODE, "vrrp", address="224.0.0.18"),),
        per_node_lines=r"(priority|state|router_id|unicast_src_ip) |[\d.]+$",
    ),
    "postgresql": Service(
        files="/etc/postgresql/*/main/*.conf /etc/postgresql/*/main/conf.d/*.conf",
        flows=(Flow(NODE, NODE, "tcp", 5432), Flow(HOST, NODE, "tcp", 5432)),
    ),
    "qdevice": Service("corosync-qnetd corosync-qdevice", flows=(Flow(NODE, NODE, "tcp", 5403),)),
    "pcsd": Service("pcsd", flows=(Flow(NODE, NODE, "tcp", 2224),)),
    "storage": Service(
        "sbd orders", "/etc/default/sbd /etc/drbd.d/*", flows=(Flow(NODE, NODE, "tcp", 7790),)
    ),
}
