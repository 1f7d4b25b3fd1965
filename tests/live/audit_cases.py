"""Clusters with one mistake each, or with none, and what the audit must say of them."""

from collections.abc import Callable
from dataclasses import dataclass

from lxml import etree

from halab.audit import crm_text
from halab.audit.simulation import set_transient_attributes, simulate_until_rest

TRIO = "node 1: ash\nnode 2: elm\nnode 3: oak\n"
PAIR = "node 1: ash\nnode 2: elm\n"
MONITOR = "op monitor interval=30s"
WEB = (
    f"primitive Web ocf:pacemaker:Dummy params fake=hunter2 {MONITOR}\nlocation home Web 50: ash\n"
)
ROLES = "op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted"
DB = f"primitive Db ocf:pacemaker:Stateful {ROLES}\nclone DbClone Db meta promotable=true\n"
VIP = f"primitive Vip IPaddr2 params ip=192.0.2.7 {MONITOR}\n"
FOLLOWS = "colocation follows inf: Vip DbClone:Promoted\n"
PING = f"primitive Ping ocf:pacemaker:ping params host_list=gw {MONITOR}\nclone Pings Ping\n"
NEEDS_PING = "location online Web rule -inf: not_defined pingd or pingd lte 0\n"
SBD = "property have-watchdog=true stonith-watchdog-timeout=10s\n"


def device(parameters="", hosts="ash elm oak", name="Power", agent="fence_xvm"):
    listed = f'pcmk_host_list="{hosts}" key_file=/hunter2'
    return f"primitive {name} stonith:{agent} params {listed} {parameters} {MONITOR}\n"


def ban(resource, *nodes):
    return "".join(f"location not-{node} {resource} -inf: {node}\n" for node in nodes)


def on_nodes(nodes, text, *names):
    for name in names:
        nodes = nodes.replace(f"{name}\n", f"{name} {text}\n")
    return nodes


def reports(**values):
    """Let agents have set transient attributes: node -> `name=value`."""

    def change(cib):
        for node, pair in values.items():
            state = cib.find(f"status/node_state[@uname='{node}']")
            set_transient_attributes(state, dict([pair.split("=")]))

    return change


def offline(cib):
    down = {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"}
    state = cib.find("status/node_state[@uname='oak']")
    state.attrib.update(down)
    del state[:]


def not_started(cib):
    for history in cib.findall("status//lrm_resource[@id='Web']"):
        history.getparent().remove(history)


def unchanged(cib):
    pass


@dataclass(frozen=True)
class Case:
    """`faults` and `remarks` are kinds. `shows` are words of the report, and `fatal` has the nodes
    whose loss is not survived. With `status`, the cluster runs, and that function changes its CIB.
    """

    text: str
    faults: str = ""
    fatal: str = ""
    shows: str = ""
    remarks: str = ""
    status: Callable | None = None
    is_judged: bool = True

    def make_cib(self, shell):
        cib = crm_text.convert(shell, crm_text.split_statements(self.text, "the case", 100))
        if "dc-version" not in self.text:
            cib.set("crm_feature_set", "3.19.0")
        if self.status:
            nodes = "".join(f" --node-up {node.get('uname')}" for node in cib.iter("node"))
            cib = simulate_until_rest(shell, cib, f"--quorum true {nodes}")[-1].cib
            self.status(cib)
        return etree.fromstring(etree.tostring(cib))


SOUND = TRIO + WEB + device()
DATABASE = TRIO + device() + DB + VIP
ALL = "ash elm oak"
OFF = "property stonith-enabled=false\n"
LEVEL = "fencing_topology {} Power,Gone\n"
KDUMP = device(name="Dump", agent="fence_kdump")
WATCHDOG = 'primitive watchdog stonith:fence_watchdog params pcmk_host_list="elm oak"\n'
SCORES = on_nodes(TRIO, "attributes master-Db=5", "ash")
HEALTH = "property node-health-strategy=migrate-on-red\n"
CAPACITY = on_nodes(on_nodes(TRIO, "utilization cpu=4", "ash"), "utilization cpu=1", "elm", "oak")
HEAVY = WEB.replace("op ", "utilization cpu=2 op ") + "property placement-strategy=balanced\n"
OPT_IN = "property symmetric-cluster=false\nlocation anywhere Power rule 0: defined #uname\n"
MAIL = f"primitive Mail ocf:pacemaker:Dummy {MONITOR}\n"
REMOTE = f"primitive far ocf:pacemaker:remote params reconnect_interval=60 {MONITOR}\n"
MOUNT = f"primitive Fs Filesystem params device=/dev/drbd0 directory=/srv fstype=xfs {MONITOR}\n"
FAILED = "fail-count-Power#start_0=INFINITY"

CASES = {
    "sound": Case(SOUND),
    "sound, with a status": Case(SOUND, status=unchanged),
    # Who can fence whom
    "fencing is off": Case(SOUND + OFF, "fencing-off", ALL),
    "fencing is off, without a device": Case(TRIO + WEB + OFF, "fencing-off", ALL, "First give"),
    "fencing is off by its new name": Case(
        SOUND + "property fencing-enabled=false", "fencing-off", ALL, "fencing-enabled=true"
    ),
    "fencing is on, without a device": Case(
        TRIO + WEB, "unfenceable runs-nowhere", ALL, "pacemaker starts nothing"
    ),
    "a list lacks a node": Case(
        TRIO + WEB + device(hosts="ASH,elm"), "unfenceable", "oak", "list or map of Power"
    ),
    "the device knows its nodes": Case(TRIO + WEB + device("pcmk_host_check=status", "x")),
    "the device is stopped": Case(
        TRIO + WEB + device("meta target-role=Stopped"), "unfenceable", ALL, "target-role=Stopped"
    ),
    "the device is banned from the survivors": Case(
        SOUND + ban("Power", "elm", "oak"), "unfenceable", "ash", "not-elm bans Power from elm"
    ),
    "the device has failed to start": Case(
        SOUND,
        "unfenceable",
        "ash",
        "Power has failed on elm",
        "failure",
        reports(elm=FAILED, oak=FAILED),
    ),
    "a node in standby can fence": Case(
        on_nodes(TRIO, "attributes standby=on", "oak") + WEB + device() + ban("Power", "elm"),
        remarks="standby",
    ),
    "a broken level by name": Case(
        SOUND + LEVEL.format("oak:"), "unfenceable", "oak", "no device Gone"
    ),
    "a broken level by pattern": Case(
        SOUND + LEVEL.format("pattern:^[eo]"), "unfenceable", "elm oak"
    ),
    "a broken level by attribute": Case(
        on_nodes(TRIO, "attributes rack=1", "elm") + WEB + device() + LEVEL.format("attr:rack=1"),
        "unfenceable",
        "elm",
    ),
    "kdump alone": Case(TRIO + WEB + KDUMP, "unfenceable", ALL, "crashed kernel"),
    "kdump, then power": Case(SOUND + KDUMP + "fencing_topology pattern:.* Dump Power"),
    "a watchdog alone": Case(TRIO + WEB + SBD),
    "a watchdog without its timeout": Case(
        TRIO + WEB + "property have-watchdog=true", "unfenceable", ALL, "stonith-watchdog-timeout"
    ),
    "a watchdog whose list omits a node": Case(
        TRIO + WEB + SBD + WATCHDOG, "unfenceable", "ash", "device watchdog leaves it out"
    ),
    "a watchdog alone on a pair": Case(PAIR + WEB + SBD, "unfenceable", "ash elm", "in a pair"),
    "a fixed plug for three nodes": Case(
        TRIO + WEB + device("port=ash"), "unfenceable", "elm oak", "ties Power to another"
    ),
    "an action that does not fence": Case(TRIO + WEB + device("action=status"), "unfenceable", ALL),
    "a new name that its version ignores": Case(
        SOUND + "property dc-version=2.1.7 stonith-enabled=false fencing-enabled=true",
        "fencing-off",
        ALL,
    ),
    # Other kinds of nodes and clones
    "a guest node": Case(
        SOUND + MAIL.replace("op ", "meta remote-node=guest op ") + "location in Web 99: guest"
    ),
    "a remote node": Case(TRIO + WEB + device(hosts=f"{ALL} far") + REMOTE),
    "a remote node without a device": Case(SOUND + REMOTE, "unfenceable", "far"),
    "a bundle": Case(
        SOUND
        + MAIL
        + "bundle Box podman image=x replicas=3 network control-port=3123 primitive Mail"
    ),
    "a unique clone": Case(
        SOUND + MAIL + "clone Each Mail meta globally-unique=true clone-node-max=1",
        "stays-down",
        ALL,
        "clone-node-max lets no node",
    ),
    "no node may have the primary": Case(
        SOUND + DB.replace("promotable=true", "promotable=true promoted-node-max=0"),
        "runs-nowhere",
        shows="DbClone has promoted-node-max=0",
    ),
    "a bundle's address has no other node": Case(
        SOUND
        + "bundle Box podman image=x network ip-range-start=192.0.2.9\n"
        + ban("Box", "elm", "oak"),
        "stays-down",
        "ash",
        "Box-ip and Box-podman stay down if we lose ash, because the constraint",
    ),
    "the only allowed node is shutting down": Case(
        SOUND + ban("Web", "elm", "oak"),
        "runs-nowhere",
        shows="ash is shutting down",
        status=reports(ash="shutdown=1700000000"),
    ),
    # A pair
    "fencing is off on a pair": Case(
        PAIR + WEB + device() + OFF, "fencing-off", "ash elm", "pcmk_delay_base"
    ),
    "a pair under openais": Case(
        PAIR + WEB + device() + "property cluster-infrastructure=openais",
        "stays-down",
        "ash elm",
        "no quorum",
    ),
    "no delay": Case(PAIR + WEB + device(), "fence-race", shows="pcmk_delay_base ash:10s"),
    "no delay, before 2.1.2": Case(
        PAIR + WEB + device() + "property dc-version=2.0.5-ba59be7122",
        "fence-race",
        shows="pcmk_delay_max=30s",
    ),
    "equal delays": Case(PAIR + WEB + device("pcmk_delay_base=5s"), "fence-race", shows="the same"),
    "one delay": Case(PAIR + WEB + device("pcmk_delay_base=ash:5s")),
    "a random delay": Case(PAIR + WEB + device("pcmk_delay_max=15s")),
    "a delay by priority, without priorities": Case(
        PAIR + WEB + device() + "property priority-fencing-delay=15s",
        "fence-race",
        shows="priorities are equal",
    ),
    "a delay by priority": Case(
        PAIR
        + WEB
        + device()
        + "property priority-fencing-delay=15s\nrsc_defaults priority=1\n"
        + MAIL
        + "colocation both inf: Mail Web"
    ),
    "a pair ignores quorum": Case(
        PAIR + WEB + device("pcmk_delay_max=15s") + "property no-quorum-policy=ignore",
        remarks="quorum-ignored",
    ),
    "three ignore quorum": Case(SOUND + "property no-quorum-policy=ignore", "quorum-ignored"),
    # The causes of outages
    "two bans": Case(SOUND + ban("Web", "elm", "oak"), "stays-down", "ash", "bans Web from oak"),
    "three bans": Case(SOUND + ban("Web", *ALL.split()), "runs-nowhere", shows="Down now: Web."),
    "a forgotten ban": Case(SOUND + "location cli-ban-Web Web -inf: oak", remarks="forgotten-move"),
    "a forgotten ban on what it needs": Case(
        SOUND + MAIL + ban("Web", "elm") + "colocation both inf: Web Mail\n"
        "location cli-ban-Mail Mail -inf: oak",
        "stays-down",
        "ash",
        "delete cli-ban-Mail",
        "forgotten-move",
    ),
    "a spare is in standby": Case(
        on_nodes(TRIO, "attributes standby=on", "elm", "oak") + WEB + device(),
        "stays-down",
        "ash",
        "elm is in standby",
        "standby",
    ),
    "a node is offline": Case(
        SOUND, "stays-down", "ash elm", "have no quorum", "node-offline", offline
    ),
    "a spare is unhealthy": Case(
        on_nodes(TRIO, 'attributes "#health-disk"=red', "elm", "oak") + WEB + SBD + HEALTH,
        "stays-down",
        "ash",
        "#health-disk of elm is red",
    ),
    "no capacity": Case(CAPACITY + HEAVY + device(), "stays-down", "ash", "capacity left (cpu)"),
    "an opt-in cluster": Case(SOUND + OPT_IN, "stays-down", "ash", "symmetric-cluster is false"),
    "two that exclude each other": Case(
        PAIR + WEB + device("pcmk_delay_max=9") + MAIL + "colocation apart -inf: Mail Web",
        "stays-down",
        "ash elm",
        "constraint apart",
    ),
    "failures on the spares": Case(
        SOUND,
        "stays-down",
        "ash",
        "Web has failed on elm",
        "failure",
        reports(elm="fail-count-Web#start_0=INFINITY", oak="fail-count-Web#start_0=INFINITY"),
    ),
    "unmanaged": Case(
        SOUND.replace("hunter2 op", "hunter2 meta is-managed=false op", 1),
        "runs-nowhere unmanaged",
        shows="is-managed=false",
    ),
    "maintenance": Case(
        SOUND + "property maintenance-mode=true", "runs-nowhere maintenance-mode", ALL
    ),
    "a node in maintenance": Case(
        on_nodes(TRIO, "attributes maintenance=on", "oak") + WEB + device(), "node-maintenance"
    ),
    "fail counts of 1.1.16": Case(
        SOUND,
        "stays-down",
        "ash",
        "Web has failed on elm",
        "failure",
        reports(elm="fail-count-Web=INFINITY", oak="fail-count-Web=INFINITY"),
    ),
    # Attributes of agents
    "a rule on an attribute that nobody has": Case(
        SOUND + PING + "location site Web rule -inf: not_defined site",
        "runs-nowhere",
        shows="site is not set",
    ),
    "a rule on pingd": Case(SOUND + PING + NEEDS_PING, shows="meets the rules on pingd"),
    "a rule on pingd, which nothing sets": Case(
        SOUND + PING.replace("=gw", "=gw name=gateway") + NEEDS_PING,
        "runs-nowhere",
        shows="pingd is not set",
    ),
    "only one node reaches the gateway": Case(
        on_nodes(TRIO, "attributes pingd=1", "ash") + WEB + device() + PING + NEEDS_PING,
        "stays-down",
        "ash",
        "pingd is 0 on elm and oak",
        status=reports(elm="pingd=0", oak="pingd=0"),
    ),
    # Roles
    "a primary and its address": Case(DATABASE + FOLLOWS, shows="assumed promotion scores"),
    "an address for readers": Case(DATABASE + "colocation reads inf: Vip DbClone:Unpromoted"),
    "no primary": Case(
        DATABASE + FOLLOWS, "runs-nowhere", shows="Db has no promotion score", status=unchanged
    ),
    "no replica can be promoted": Case(
        DATABASE.replace(TRIO, SCORES) + FOLLOWS,
        "stays-down",
        "ash",
        "(master-Db) is -INFINITY",
        status=reports(elm="master-Db=-INFINITY", oak="master-Db=-INFINITY"),
    ),
    "DRBD has left its ban": Case(
        DATABASE + FOLLOWS + "location drbd-fence-by-handler-r0 DbClone rule $role=Promoted "
        "-inf: #uname ne ash",
        "stays-down",
        "ash",
        "Never just delete it",
    ),
    "an order without a colocation": Case(
        DATABASE + "order after Mandatory: DbClone:promote Vip:start\nlocation at Vip 50: oak\n"
        "location primary DbClone role=Promoted 50: oak",
        "not-with-primary",
        None,
        "order (after)",
    ),
    "a colocation without the role": Case(
        DATABASE + "colocation near inf: Vip DbClone", "not-with-primary", None, "colocation near"
    ),
    "a role on the address": Case(
        DATABASE + "colocation near inf: Vip:Promoted DbClone:Promoted",
        "role-without-roles not-with-primary",
        None,
        "says Promoted of Vip",
    ),
    "an order that would promote the address": Case(
        DATABASE + FOLLOWS + "order after Mandatory: DbClone:promote Vip",
        "role-without-roles",
        None,
        "says promote of Vip",
    ),
    "a file system without its disk": Case(
        SOUND + DB.replace("pacemaker:Stateful", "linbit:drbd") + MOUNT, "not-with-primary", None
    ),
    "an application that only waits for the primary": Case(
        DATABASE + MAIL + "group App Vip Mail\norder after Mandatory: DbClone:promote App:start",
        remarks="not-with-primary",
    ),
    "a score that loses a switchover": Case(
        DATABASE.replace(TRIO, PAIR).replace("key_file", "pcmk_delay_max=9 key_file")
        + FOLLOWS.replace("inf", "100")
        + "rsc_defaults resource-stickiness=1000",
        remarks="not-with-primary",
    ),
    "a clone that is not promotable": Case(
        SOUND + DB.replace(" meta promotable=true", ""), "not-promotable", shows="DbClone is not"
    ),
    "an agent with roles, and no clone": Case(SOUND + DB.partition("clone")[0], "not-promotable"),
    "no monitor for the primary": Case(
        DATABASE.replace(ROLES, MONITOR) + FOLLOWS, "no-promoted-monitor", shows="Db:Promoted"
    ),
    # Agents
    "a misspelt parameter": Case(
        SOUND + VIP.replace("ip=", "cidr_netmsk=24 ip="), "unknown-parameter", shows="cidr_netmask"
    ),
    "a missing parameter": Case(SOUND + VIP.replace("ip=", "nic="), "missing-parameter"),
    "an agent that the image lacks": Case(
        SOUND + "primitive App ocf:acme:app params any=1", remarks="no-monitor"
    ),
    "no monitor": Case(SOUND + MAIL.replace(MONITOR, ""), "no-monitor"),
    "a disabled monitor": Case(
        SOUND + MAIL.replace("30s", "30s enabled=false"), "no-monitor", shows="interval=32s"
    ),
    "a device without a monitor": Case(
        TRIO + WEB + device().replace(MONITOR, ""), remarks="no-monitor", shows="pcs stonith update"
    ),
    # What the audit cannot judge
    "a missing ticket hides nothing": Case(
        SOUND + MAIL + "rsc_ticket site shop: Mail\n" + ban("Web", *ALL.split()),
        "runs-nowhere",
        shows="Down now: Web. Not judged: Mail, because",
        is_judged=False,
    ),
    "a stopped service": Case(
        SOUND + MAIL.replace("op ", "meta target-role=Stopped op "),
        shows="Not judged: Mail",
        is_judged=False,
    ),
    "a service that has yet to start": Case(
        SOUND, shows="Not judged: Web, which did not run", status=not_started, is_judged=False
    ),
    "no service": Case(TRIO + device(), shows="has no service", is_judged=False),
}
