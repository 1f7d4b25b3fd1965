"""Facts about corosync on one node: a command and a pure parser each.

`corosync-cmapctl` prints `key (type) = value`, the one stable interface that corosync has
(corosync-cmapctl(8)). Its other tools print for people. We use only their exit status, and what no
map has: the votes that quorum needs, and the rules of votequorum in force.
"""

import re
from collections.abc import Iterator
from difflib import get_close_matches

from halab.cluster import trial_start
from halab.cluster.errors import Unobserved
from halab.core.command import Result, quote
from halab.core.errors import StudentError, add_closest_match
from halab.core.fact_cache import FACT_CACHE
from halab.core.shell import Shell
from halab.core.timeouts import seconds

LINE = re.compile(r"(\S+) \(\w+\) = (.*)")
#: A number in a key or a value: corosync's have at most 64 bits.
NUMBER = "([0-9]{1,20})"
#: Seconds in which corosync answers its tools. They try again for ten seconds while it has no
#: membership yet, which may be for ever (corosync-cmapctl.c, MAX_TRY_AGAIN).
PROMPT = 5
#: The exit status of timeout(1) when the command took too long.
LATE = 124


# -- the configuration map -------------------------------------------------------------------------


def parse_cmap(text: str) -> dict[str, str]:
    """key -> value, as text. Lines of any other form are left out: binary values have none."""
    found = {}
    for line in text.split("\n"):
        match = LINE.fullmatch(line)
        if match:
            key, value = match.groups()
            found[key] = value
    return found


def cmap(node: Shell, map_name: str = "icmap") -> dict[str, str]:
    """The node's configuration map, or with `stats` its statistics.

    Raises StudentError when corosync is down, or finds no membership.
    """
    return parse_cmap(ask(node, f"corosync-cmapctl -m {map_name}"))


def ask(node: Shell, command: str) -> str:
    """What a command says that asks corosync. Raises StudentError when corosync does not answer."""
    result = run_promptly(node, command)
    if result.ok:
        return result.stdout
    reason = result.stderr.strip()[-200:]
    if result.status == LATE:
        reason = "it does not answer: it has found no membership yet, or it hangs"
    raise Unobserved(f"corosync runs on {node.name}", reason, "systemctl status corosync")


def run_promptly(node: Shell, command: str) -> Result:
    """Run a command that asks corosync; its status is `LATE` when corosync does not answer soon."""
    line = ("timeout %s sh -c %s", seconds(PROMPT), command)
    FACT_CACHE.declare(quote(*line))
    return node.run(*line, timeout=4 * PROMPT)


def members(cmap: dict[str, str]) -> dict[int, str]:
    """node id -> `joined` or `left`, as this node sees the membership
    (runtime.members.N.status).
    """
    found = {}
    for key, value in cmap.items():
        match = re.fullmatch(rf"runtime\.members\.{NUMBER}\.status", key)
        if match:
            number = int(match[1])
            found[number] = value
    return found


def joined(node: Shell) -> list[int]:
    """The ids of the members that this node sees joined, sorted; empty when corosync does
    not run.
    """
    try:
        seen = members(cmap(node))
    except StudentError:
        return []
    return sorted(number for number, status in seen.items() if status == "joined")


def identities(cmap: dict[str, str]) -> dict[int, tuple[str, str]]:
    """node id -> (name, address): the name in the node list, and the address in the membership.

    Either is empty when it is not known.
    """
    found = {}
    for key, number in cmap.items():
        place = re.fullmatch(r"nodelist\.node\.([0-9]+)\.nodeid", key)
        if place and re.fullmatch(NUMBER, number):
            name = cmap.get(f"nodelist.node.{place[1]}.name", "")
            links = cmap.get(f"runtime.members.{number}.ip", "")
            address = re.search(r"r\(0\) ip\(([^)]+)\)", links)
            found[int(number)] = (name, address[1] if address else "")
    return found


def links(stats: dict[str, str]) -> dict[tuple[int, int], bool]:
    """(node id, link) -> connected, from the statistics map (stats.knet.nodeN.linkM.connected)."""
    found = {}
    for key, value in stats.items():
        match = re.fullmatch(rf"stats\.knet\.node{NUMBER}\.link{NUMBER}\.connected", key)
        if match:
            node, link = int(match[1]), int(match[2])
            found[node, link] = value == "1"
    return found


def timeouts(cmap: dict[str, str]) -> tuple[int, int]:
    """(token, consensus) in ms as they are in effect: token grows with the number of nodes
    (corosync.conf(5)).

    Raises StudentError when the map has no such numbers.
    """
    token = _number(cmap, "runtime.config.totem.token")
    consensus = _number(cmap, "runtime.config.totem.consensus")
    return token, consensus


def connecting(cmap: dict[str, str], link: int) -> int:
    """How long a link takes to connect, in ms: it needs `knet_pong_count` answers, one for each
    `knet_ping_interval` (corosync.conf(5)). Raises StudentError when the map has no interval.
    """
    interval = _number(cmap, f"runtime.config.totem.interface.{link}.knet_ping_interval")
    pongs = f"totem.interface.{link}.knet_pong_count"
    return interval * _number({pongs: "2", **cmap}, pongs)


def _number(cmap: dict[str, str], key: str) -> int:
    value = cmap.get(key, "")
    if not re.fullmatch(NUMBER, value):
        raise StudentError(
            f"a number for {key} in corosync's map", repr(value), f"corosync-cmapctl {key}"
        )
    return int(value)


def encrypts(cmap: dict[str, str]) -> bool:
    """Is a cipher in force?

    `secauth: on` means aes256 unless `crypto_cipher` says otherwise (corosync.conf(5)).
    """
    default = "none"
    if cmap.get("totem.secauth") == "on":
        default = "aes256"
    cipher = cmap.get("totem.crypto_cipher", default)
    return transport(cmap) == "knet" and cipher != "none"


def transport(cmap: dict[str, str]) -> str:
    """knet, or one of the deprecated udpu and udp, which cannot encrypt (corosync.conf(5))."""
    return cmap.get("totem.transport", "knet")


def encrypted(node: Shell) -> int:
    """How many encrypted packets knet has sent since it started (cmap_keys(7)).

    Raises StudentError when corosync is down.
    """
    key = "stats.knet.handle.tx_crypt_packets"
    return _number({key: "0", **cmap(node, "stats")}, key)


# -- quorum ----------------------------------------------------------------------------------------


def quorate(node: Shell) -> bool | None:
    """Does this node's partition have quorum? None: corosync or its quorum service does not answer.

    The exit status of `corosync-quorumtool -s` says it: 0 quorate, 2 not quorate, 1 error.
    """
    result = run_promptly(node, "corosync-quorumtool -s")
    return {0: True, 2: False}.get(result.status)


def needed(node: Shell) -> int | None:
    """How many votes make a quorum here, as votequorum computed it; None when it does not answer.

    No map has this number; `corosync-quorumtool -s` prints it as `Quorum: N`.
    """
    result = run_promptly(node, "corosync-quorumtool -s")
    found = re.search(rf"^Quorum:\s+{NUMBER}", result.stdout, re.M)
    if not found:
        return None
    return int(found[1])


#: Flag in the output of `corosync-quorumtool -s` -> the option of votequorum(5) that is in force.
FLAGS = {
    "2Node": "two_node",
    "WaitForAll": "wait_for_all",
    "LastManStanding": "last_man_standing",
    "AutoTieBreaker": "auto_tie_breaker",
    "AllowDownscale": "allow_downscale",
}


def rules(node: Shell) -> list[str]:
    """The options in `FLAGS` that are in force on the node; empty when votequorum does not answer.

    The map may say something else: votequorum reads most of them only when it starts, and a reload
    changes only the map.
    """
    return parse_rules(run_promptly(node, "corosync-quorumtool -s").stdout)


def parse_rules(text: str) -> list[str]:
    """The options in `FLAGS` that are in force, from the output of `corosync-quorumtool -s`."""
    found = re.search(r"^Flags:(.*)", text, re.M)
    words = found[1].split() if found else []
    return [FLAGS[word] for word in words if word in FLAGS]


# -- corosync.conf ---------------------------------------------------------------------------------

#: The options of corosync.conf(5), corosync 3.1, by section. `interface`, `node` and
#: `logger_subsys` are subsections. Corosync itself adds some of them to the map once it has
#: computed them, and `pcs quorum unblock` adds `cancel_wait_for_all` (cmap_keys(7)).
#: `pcs cluster setup` writes `cluster_uuid`, which only pcs reads.
OPTIONS = {
    "totem": """
        version transport cluster_name crypto_model crypto_cipher crypto_hash secauth keyfile key
        link_mode ip_version ip_dscp netmtu token token_warning token_coefficient token_retransmit
        token_retransmits_before_loss_const hold join send_join consensus merge downcheck
        fail_recv_const seqno_unchanged_const heartbeat_failures_allowed max_network_delay
        window_size max_messages miss_count_const clear_node_high_bit nodeid block_unlisted_ips
        config_version cancel_token_hold_on_retransmit knet_pmtud_interval knet_mtu
        knet_compression_model knet_compression_threshold knet_compression_level cluster_uuid""",
    "totem.interface": """
        linknumber ringnumber knet_link_priority knet_ping_interval knet_ping_timeout
        knet_ping_precision knet_pong_count knet_transport bindnetaddr broadcast mcastaddr mcastport
        ttl""",
    "nodelist": "local_node_pos",
    "nodelist.node": "nodeid name quorum_votes " + " ".join(f"ring{k}_addr" for k in range(8)),
    "quorum": """
        provider expected_votes votes two_node wait_for_all last_man_standing
        last_man_standing_window auto_tie_breaker auto_tie_breaker_node allow_downscale
        expected_votes_tracking ev_tracking_barrier cancel_wait_for_all leaving_timeout""",
    "logging": """
        timestamp fileline function_name blackbox to_stderr to_logfile to_syslog logfile
        logfile_priority syslog_facility syslog_priority debug trace""",
    "system": """
        qb_ipc_type sched_rr priority move_to_root_cgroup allow_knet_handle_fallback state_dir
        run_dir""",
}
#: The sections of corosync.conf(5), and two more that corosync reads (exec/coroparse.c).
SECTIONS = {
    *OPTIONS,
    "logging.logger_subsys",
    "uidgid",
    "logging.logging_daemon",
    "totem.interface.member",
}
#: Sections that belong to a quorum device, to resource monitoring and to nozzle(5).
OTHERS = ("quorum.device", "resources", "nozzle")


def walk_conf(text: str) -> Iterator[tuple[list[str], str]]:
    """For each line of corosync.conf(5) that opens a section or gives an option: the sections that
    it is in, and the line. A section's own line counts as inside it.
    """
    path: list[str] = []
    for line in map(str.strip, text.split("\n")):
        # A comment has a line of its own: coroparse.c takes a `#` further on as a part of the
        # value.
        if not line or line.startswith("#"):
            continue
        if line == "}" and path:
            path.pop()
            continue
        if line.endswith("{"):
            path.append(line.rstrip("{: \t"))  # corosync also accepts `totem: {`
        yield list(path), line


def unknown_sections(text: str) -> list[str]:
    """Sections of the file that no part of corosync reads, sorted: `totem.logging`, `service`."""
    found = set()
    for path, line in walk_conf(text):
        name = ".".join(path)
        if line.endswith("{") and name not in SECTIONS and not name.startswith(OTHERS):
            found.add(name)
    return sorted(found)


def unknown_options(cmap: dict[str, str]) -> list[str]:
    """Keys of the map that come from the file, but that corosync does not know, sorted.

    If corosync has an option with a similar name, the key is followed by that name. Sections that
    belong to plugins are passed over.
    """
    found = []
    for key in cmap:
        section, option = _option(key)
        known = OPTIONS[section].split() if section else []
        if section and option not in known:
            found.append(key.removesuffix(option) + add_closest_match(option, known))
    return sorted(found)


def find_misspelt_options(cmap: dict[str, str]) -> dict[str, str]:
    """Return each unknown key that resembles a known option -> the key that was probably meant."""
    corrections = {}
    for key in sorted(cmap):
        section, option = _option(key)
        known_options = OPTIONS[section].split() if section else []
        closest = get_close_matches(option, known_options, n=1, cutoff=0.75)
        if closest and option not in known_options:
            corrections[key] = key.removesuffix(option) + closest[0]
    return corrections


# -- what is in force, and what would be after the next start --------------------------------------

#: Prints what `settings` parses. corosync-quorumtool fails without quorum or without its provider,
#: which is no error here.
ASK = "corosync-cmapctl -m icmap && ss -Hunap && { corosync-quorumtool -s || true; }"
#: Keys that corosync itself or pcs adds to the options of the file.
ADDED = re.compile(
    r"nodelist\.local_node_pos|totem\.interface\.\d+\.bindnetaddr|quorum\.cancel_wait_for_all"
    r"|totem\.cluster_uuid"
)
SOCKETS = "UDP sockets"
#: A socket of corosync in the output of ss(8): State Recv-Q Send-Q Local:Port Peer:Port Process.
SOCKET = re.compile(rf'\S+ +\S+ +\S+ +(\S+):{NUMBER} .*"corosync"')
#: What follows from the options.
EFFECTIVE = {"runtime.config.totem.token", "runtime.config.totem.consensus", SOCKETS}
#: Ports from here on are chosen by the kernel for one socket (ip_local_port_range in ip-sysctl).
CHOSEN = 32768


def start_problem(node: Shell) -> str:
    """Why corosync does not start on this node, in its own words; `it would start` if it does."""
    try:
        trial_start.run(node, "corosync.service", "corosync-cmapctl totem.version")
    except StudentError as error:
        return str(error.seen)
    return "but it would start"


def file_read(node: Shell) -> str:
    """The configuration file of the running corosync: `-c` on its command line (corosync(8))."""
    command = FACT_CACHE.declare("xargs -0 -n 1 < /proc/$(pidof -s corosync)/cmdline")
    words = node.run(command, timeout=10).stdout
    found = re.search(r"^-c\n?(.+)$", words, re.M)
    return found[1] if found else "/etc/corosync/corosync.conf"


def key_file(node: Shell) -> str:
    """The file with the key that the members share (corosync.conf(5), keyfile and key)."""
    options = cmap(node)
    if "totem.key" in options and "totem.keyfile" not in options:
        return file_read(node)
    return options.get("totem.keyfile", "/etc/corosync/authkey")


def not_in_force(node: Shell) -> dict[str, str]:
    """Where the running corosync differs from what it would be after its next start:
    option -> `VALUE at the next start, VALUE now`.

    Raises StudentError when corosync does not answer, or would not start again.
    """
    running = settings(ask(node, ASK))
    started = settings(trial_start.run(node, "corosync.service", ASK))
    return differing(started, running)


def settings(answer: str) -> dict[str, str]:
    """The options of a corosync, and what it made of them, from the output of `ASK`."""
    cmap = parse_cmap(answer)
    found = {"totem.transport": "knet"}
    for key, value in cmap.items():
        is_option = any(_option(key)) or key.startswith("uidgid.config.")
        if key in EFFECTIVE or (is_option and not ADDED.fullmatch(key)):
            found[key] = value
    # A reload can remove the provider from the map, and the provider keeps running (cfg.c).
    found.pop("quorum.provider", None)
    if "runtime.votequorum.this_node_id" in cmap:
        found["quorum.provider"] = "corosync_votequorum"
    # A reload changes these options in the map, but most of them not in votequorum.
    for option in FLAGS.values():
        found.pop(f"quorum.{option}", None)
    for option in parse_rules(answer):
        found[f"quorum.{option}"] = "1"
    sockets = {f"{address}:{port}" for address, port in parse_sockets(answer)}
    return {**found, SOCKETS: " ".join(sorted(sockets))}


def parse_sockets(answer: str) -> list[tuple[str, str]]:
    """The (address, port) of each UDP socket of corosync in the output of `ss -Hunap`; the port is
    `*` where the kernel chose it."""
    found = []
    for line in answer.split("\n"):
        match = SOCKET.match(line)
        if match:
            address, port = match.groups()
            found.append((address.strip("[]"), port if int(port) < CHOSEN else "*"))
    return found


def differing(started: dict[str, str], running: dict[str, str]) -> dict[str, str]:
    """Where two `settings` differ, also by what one of them lacks:
    option -> `VALUE at the next start, VALUE now`."""
    found = {}
    for key in sorted({*started, *running}):
        if started.get(key) != running.get(key):
            after, now = started.get(key, "nothing"), running.get(key, "nothing")
            if key == "totem.key":
                after, now = "another secret", "a secret"
            found[key] = f"{after} at the next start, {now} now"
    options = {key: text for key, text in found.items() if key not in EFFECTIVE}
    return options or found


def unloaded_options(text: str, cmap: dict[str, str]) -> list[str]:
    """Describe each membership option that differs between a file and the running corosync.

    This is quicker than `not_in_force`, because it starts nothing, but it sees less.
    """
    in_file = _parse_conf_as_cmap(text)
    differences = []
    for key in sorted({*in_file, *cmap}):
        section, _ = _option(key)
        is_compared = section in ("totem", "quorum", "nodelist.node") and key != "totem.key"
        if is_compared and not ADDED.fullmatch(key) and in_file.get(key) != cmap.get(key):
            now, saved = cmap.get(key, "unset"), in_file.get(key, "unset")
            differences.append(f"{key} is {now} in the running corosync, but {saved} in the file")
    return differences


def _parse_conf_as_cmap(text: str) -> dict[str, str]:
    """Return the options in a corosync.conf under the map's keys, in which nodes are numbered."""
    options = {}
    node_index = -1
    for path, line in walk_conf(text):
        is_in_node = path == ["nodelist", "node"]
        if line.endswith("{"):
            if is_in_node:
                node_index += 1
            continue
        option, colon, value = line.partition(":")
        if colon:
            section = f"nodelist.node.{node_index}" if is_in_node else ".".join(path)
            options[f"{section}.{option.strip()}"] = value.strip()
    return options


def _option(key: str) -> tuple[str, str]:
    """(section, option) of a key that comes from the file; two empty texts for any other key of the
    map.
    """
    numbered = re.fullmatch(r"(totem\.interface|nodelist\.node)\.\d+\.(\w+)", key)
    if numbered:
        return numbered[1], numbered[2]
    subsystem = re.fullmatch(r"logging\.logger_subsys\.\w+\.(\w+)", key)
    if subsystem and subsystem[1] != "subsys":
        return "logging", subsystem[1]
    section, _, option = key.partition(".")
    if section in OPTIONS and "." not in option:
        return section, option
    return "", ""
