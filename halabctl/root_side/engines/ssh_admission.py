"""Decide which machines may be a lab (engine ssh), before anything on them is changed.

Each machine is inspected over SSH. A machine that cannot take its place is refused with the reason.
"""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory

from halab.access import arp
from halab.access.addresses import parse_addresses
from halab.access.keys import Keys
from halab.access.ssh import Ssh
from halab.core.command import run_here
from halab.core.errors import MachineLacks, UsageError
from halab.core.settings import Identity, Settings
from halab.core.shell import ThisMachine
from halab.core.timeouts import seconds
from halab.lab.engines.ssh import explain_agent_failure, run_fence_agent

#: Debian releases whose corosync and pacemaker the chapters teach: VERSION_CODENAME of
#: os-release(5) -> number.
RELEASES = {"trixie": "13", "bookworm": "12"}
#: How the versions of each release begin (packages.debian.org). Backports or a vendor's repository
#: may offer others.
VERSIONS = {
    "trixie": {"corosync": "3.1.", "pacemaker": "3.0.", "crmsh": "5.0."},
    "bookworm": {"corosync": "3.1.", "pacemaker": "2.1.", "crmsh": "4.4."},
}
#: Files that exist where a cluster was configured before.
CLUSTER = ("/etc/corosync/corosync.conf", "/var/lib/pacemaker/cib/cib.xml")
#: The file that chapter 05 overwrites, with the web server stopped and disabled.
PAGE = "/var/www/html/index.html"
#: Programs that the chapters and checks use and do not install. The lab's image has them; a Debian
#: without recommended packages does not.
PROGRAMS = ("ip", "ping", "curl", "tree", "pgrep", "find", "ss")
#: The advice for a machine that lacks one of these programs.
INSTALL = "on it, run: apt-get install iproute2 iputils-ping curl tree procps findutils"
#: Prints the facts about a machine as lines of `key=value`. `there` lists the files of an earlier
#: cluster, and `web` is not blank if the machine has a web server or its first page.
FACTS = f"""
. /etc/os-release
echo "system=$ID $VERSION_ID"
echo "codename=$VERSION_CODENAME"
echo "name=$(cat /proc/sys/kernel/hostname)"
echo "user=$(id --user)"
echo "init=$(cat /proc/1/comm)"
echo "there=$(ls --directory {" ".join(CLUSTER)} 2> /dev/null | tr '\\n' ' ')"
echo "web=$(ls {PAGE} 2> /dev/null) $(ss -Hltn 'sport = :80' 2> /dev/null | head --lines 1)"
for package in {" ".join(VERSIONS["trixie"])}; do
    policy=$(LC_ALL=C apt-cache policy $package 2> /dev/null)
    echo "$package=$(echo "$policy" | sed --quiet 's/^  Candidate: //p')"
done
for program in {" ".join(PROGRAMS)}; do
    command -v $program > /dev/null || missing="$missing $program"
done
echo "missing=$missing"
echo "addresses=$(ip -j -4 addr | tr -d '\\n')"
"""
#: What FACTS printed: key -> value.
Facts = dict[str, str]


def admit(settings: Settings, line: Callable[[str], None], *, agreed: bool) -> dict[str, object]:
    """Inspect the machines, and return what the lab host records of them.

    Nothing on the machines is changed. A digest of their host keys stands where an image's would.
    `line` gets the text of the consent from a user who has agreed. Raises UsageError without
    consent, or for a machine that cannot take its place; MachineLacks for a machine that lacks
    something; Unreachable, HostKeyRefused."""
    all_facts = inspect(settings)
    for node in settings.identities:
        require_suitable(node, all_facts[node.name], settings)
        _check_fence_agent(node)
    _check_network(settings, all_facts)
    text = describe_consequences(settings, all_facts)
    if not agreed:
        raise UsageError(f"you have not agreed yet: {text}", fix="run `halab up --yes` to agree")
    line(f"you agreed: {text}")
    host_keys = "".join(
        node.machine.known_hosts_line for node in settings.identities if node.machine
    )
    return {"image": "", "image_digest": sha256(host_keys.encode()).hexdigest()}


def inspect(settings: Settings) -> dict[str, Facts]:
    """Ask all machines in parallel: node name -> its facts.

    Raises Unreachable, HostKeyRefused, MachineLacks."""
    with TemporaryDirectory() as folder, ThreadPoolExecutor(16) as pool:
        keys = Keys(Path(folder))
        known_hosts = keys.known_hosts(settings.identities)
        futures = {}
        for node in settings.identities:
            futures[node.name] = pool.submit(
                _read_facts, node, Ssh(node, keys.private_key(node), known_hosts)
            )
        return {name: future.result() for name, future in futures.items()}


def _read_facts(node: Identity, ssh: Ssh) -> Facts:
    try:
        result = ssh.run(FACTS, seconds(20))
    finally:
        ssh.close()
    if not result.stdout:
        raise MachineLacks(
            f"{node.name} ({node.address}) does not grant the lab root access: "
            f"{result.stderr.strip()}",
            fix="see NOPASSWD in sudoers(5)",
        )
    return dict(line.split("=", 1) for line in result.stdout.splitlines() if "=" in line)


def require_suitable(node: Identity, facts: Facts, settings: Settings) -> None:
    """Raise UsageError or MachineLacks when this machine cannot be that node."""
    where = f"{node.name} ({node.address})"
    if facts.get("user") != "0":
        raise MachineLacks(
            f"{where} does not grant the lab root access by sudo without a password: "
            f"commands run as user {facts.get('user')}",
            fix="see NOPASSWD in sudoers(5)",
        )
    _check_system(where, facts, settings)
    if facts.get("init") != "systemd":
        raise MachineLacks(
            f"{where} does not run systemd: its first process is {facts.get('init', 'unknown')}",
            fix="use another machine",
        )
    if facts.get("name") != node.name:
        raise UsageError(
            f'{where} has another host name: "{facts.get("name", "")}"',
            fix=f"on it, run: hostnamectl set-hostname {node.name}",
        )
    missing = facts.get("missing", "").strip()
    if missing:
        raise MachineLacks(f"{where} lacks programs: {missing}", fix=INSTALL)
    _check_addresses(where, node, facts, settings)


def _check_system(where: str, facts: Facts, settings: Settings) -> None:
    """Require the Debian release of the settings, with that release's package versions."""
    system = facts.get("system", "an unknown system")
    codename = facts.get("codename", "")
    if codename not in RELEASES or not system.startswith("debian"):
        raise MachineLacks(
            f"{where} runs {system} instead of Debian 13 or 12", fix="use another machine"
        )
    if codename != settings.release:
        raise UsageError(
            f"{where} runs {system}, but the setting release says "
            f"Debian {RELEASES[settings.release]}",
            fix=f"set HALAB_RELEASE={codename}, if all machines run it",
        )
    for package, version in VERSIONS[codename].items():
        offered = facts.get(package, "")
        is_known = offered[:1].isdigit()  # else it is empty or `(none)`: apt was never updated
        if is_known and not offered.startswith(version):
            raise MachineLacks(
                f"apt on {where} would install {package} {offered} instead of {version}x",
                fix=f"on it, see: apt-cache policy {package}; no other repository may offer it",
            )


def _check_addresses(where: str, node: Identity, facts: Facts, settings: Settings) -> None:
    """Require that the machine has its address on eth0, and does not have the virtual IP."""
    addresses = parse_addresses(facts.get("addresses", "")) or {}
    place = addresses.get(str(node.address))
    if place is None or place.interface != "eth0":
        raise UsageError(
            f"{where} does not have its address on eth0, but {place or 'nowhere'}",
            fix="rename the interface: systemd.link(5), or net.ifnames=0 for the kernel",
        )
    # An earlier lab's cluster may still hold it, and is lost anyway.
    if str(settings.virtual_ip) in addresses and not facts.get("there"):
        raise UsageError(
            f"{where} has the virtual IP {settings.virtual_ip} already",
            fix="set another virtual_ip",
        )


def _check_fence_agent(node: Identity) -> None:
    """Require that the fence agent reports the machine as on, since it has just answered."""
    if not (node.machine and node.machine.power):
        return
    result = run_fence_agent(ThisMachine().run, node, "status")
    if not result.ok:
        reason, fix = explain_agent_failure(node, result)
        raise UsageError(
            f"{node.name} ({node.address}) is on, but its fence agent does not say so: {reason}",
            fix=fix,
        )


def _check_network(settings: Settings, all_facts: dict[str, Facts]) -> None:
    """Require that we are on the machines' link, for ARP, and that the virtual IP is free."""
    first = settings.identities[0].address
    answer = run_here("ip", "-j", "route", "get", str(first), timeout=5).stdout
    route = json.loads(answer or "[{}]")[0]
    if "dev" not in route or "gateway" in route:
        raise UsageError(
            f"this machine is not on the network {settings.subnet}: "
            f"it reaches that network through {route.get('gateway')}",
            fix="run halab on another machine",
        )
    for facts in all_facts.values():
        addresses = parse_addresses(facts.get("addresses", "")) or {}
        if str(settings.virtual_ip) in addresses:  # on a machine that is admitted
            return
    if arp.find_answering_macs(ThisMachine().run, route["dev"], settings.virtual_ip):
        raise UsageError(
            f"the virtual IP {settings.virtual_ip} is taken: some machine answers ARP for it",
            fix="set another virtual_ip",
        )


def describe_consequences(settings: Settings, all_facts: dict[str, Facts]) -> str:
    """Return the text to which the user must agree: what the chapters do to the machines."""
    machines = []
    agents = set()
    for node in settings.identities:
        machines.append(f"{node.name} ({node.address})")
        if node.machine and node.machine.power:
            agents.add(node.machine.power.split()[0])
    agent_note = f" ({', '.join(sorted(agents))}, run as root here)" if agents else ""
    text = (
        f"on {', '.join(machines)} the chapters install corosync, pacemaker and Apache, write "
        "/etc/corosync, replace pacemaker's configuration, let root on each log in to the others, "
        f"and cut their power{agent_note}."
    )
    clusters = [name for name, facts in all_facts.items() if facts.get("there", "").strip()]
    if clusters:
        text += " A cluster was configured there before and would be lost: "
        text += f"{', '.join(clusters)}."
    servers = [name for name, facts in all_facts.items() if facts.get("web", "").strip()]
    if servers:
        text += " A web server runs there, or has its first page: it would be stopped, and "
        text += f"{PAGE} overwritten: {', '.join(servers)}."
    return text
