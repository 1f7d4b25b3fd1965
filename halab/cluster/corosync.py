"""Query corosync on one node, and parse its answers and its corosync.conf.

`corosync-cmapctl` prints `key (type) = value`, the one stable interface that corosync has
(corosync-cmapctl(8)). Its other tools print for people. We use only their exit status, and what no
map has: the votes that quorum needs, and the rules of votequorum in force.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from difflib import get_close_matches

from halab.cluster import trial_start
from halab.cluster.errors import Unobserved
from halab.core.command import Result, quote
from halab.core.errors import StudentError, UnknownName
from halab.core.fact_cache import FACT_CACHE
from halab.core.plain_values import in_words
from halab.core.shell import Shell
from halab.core.timeouts import seconds

#: A line of `corosync-cmapctl`: `key (type) = value`.
LINE = re.compile(r"(\S+) \(\w+\) = (.*)")
#: A number in a key or a value: corosync's have at most 64 bits.
NUMBER = "([0-9]{1,20})"
#: Seconds in which corosync answers its tools. They try again for ten seconds while it has no
#: membership yet, which may be for ever (corosync-cmapctl.c, MAX_TRY_AGAIN).
ANSWER_SECONDS = 5
#: The exit status of timeout(1) when the command took too long.
TIMED_OUT = 124


# -- the configuration map -------------------------------------------------------------------------


def parse_cmap(text: str) -> dict[str, str]:
    """Return key -> value from the output of `corosync-cmapctl`, without binary values."""
    entries = {}
    for line in text.split("\n"):
        match = LINE.fullmatch(line)
        if match:
            key, value = match.groups()
            entries[key] = value
    return entries


def cmap(node: Shell, map_name: str = "icmap") -> dict[str, str]:
    """Return the node's configuration map, or with `map_name="stats"` its statistics.

    Raises StudentError when corosync is down, or finds no membership.
    """
    return parse_cmap(ask(node, f"corosync-cmapctl -m {map_name}"))


def ask(node: Shell, command: str) -> str:
    """Return the output of a corosync tool. Raises StudentError if corosync does not answer."""
    result = run_promptly(node, command)
    if result.ok:
        return result.stdout
    reason = result.stderr.strip()[-200:]
    if result.status == TIMED_OUT:
        reason = "it does not answer: it has found no membership yet, or it hangs"
    raise Unobserved(f"corosync runs on {node.name}", reason, "systemctl status corosync")


def run_promptly(node: Shell, command: str) -> Result:
    """Run a corosync tool with a short timeout, after which its status is `TIMED_OUT`."""
    line = ("timeout %s sh -c %s", seconds(ANSWER_SECONDS), command)
    FACT_CACHE.declare(quote(*line))
    return node.run(*line, timeout=4 * ANSWER_SECONDS)


def parse_members(cmap: dict[str, str]) -> dict[int, str]:
    """Return node id -> `joined` or `left`, from the keys runtime.members.N.status."""
    statuses = {}
    for key, value in cmap.items():
        match = re.fullmatch(rf"runtime\.members\.{NUMBER}\.status", key)
        if match:
            node_id = int(match[1])
            statuses[node_id] = value
    return statuses


def joined(node: Shell) -> list[int]:
    """Return the sorted ids of the members that this node sees; none if corosync is down."""
    try:
        statuses = parse_members(cmap(node))
    except StudentError:
        return []
    return sorted(node_id for node_id, status in statuses.items() if status == "joined")


def parse_identities(cmap: dict[str, str]) -> dict[int, tuple[str, str]]:
    """Return node id -> (its name in the node list, its address in the membership).

    Either is empty when it is not known.
    """
    nodes = {}
    for key, node_id in cmap.items():
        entry = re.fullmatch(r"nodelist\.node\.([0-9]+)\.nodeid", key)
        if entry and re.fullmatch(NUMBER, node_id):
            name = cmap.get(f"nodelist.node.{entry[1]}.name", "")
            links = cmap.get(f"runtime.members.{node_id}.ip", "")
            address = re.search(r"r\(0\) ip\(([^)]+)\)", links)
            nodes[int(node_id)] = (name, address[1] if address else "")
    return nodes


def parse_links(stats: dict[str, str]) -> dict[tuple[int, int], bool]:
    """Return (node id, link number) -> whether it is connected, from the statistics map."""
    states = {}
    for key, value in stats.items():
        match = re.fullmatch(rf"stats\.knet\.node{NUMBER}\.link{NUMBER}\.connected", key)
        if match:
            node, link = int(match[1]), int(match[2])
            states[node, link] = value == "1"
    return states


def timeouts(cmap: dict[str, str]) -> tuple[int, int]:
    """Return the effective token and consensus timeouts, in ms.

    The token grows with the number of nodes (corosync.conf(5)). Raises StudentError if the map has
    no such numbers.
    """
    token = _get_number(cmap, "runtime.config.totem.token")
    consensus = _get_number(cmap, "runtime.config.totem.consensus")
    return token, consensus


def compute_connect_time(cmap: dict[str, str], link: int) -> int:
    """Return how long a link takes to connect, in ms.

    A link needs `knet_pong_count` answers (2 by default), one per `knet_ping_interval`
    (corosync.conf(5)). Raises StudentError if the map has no interval.
    """
    interval = _get_number(cmap, f"runtime.config.totem.interface.{link}.knet_ping_interval")
    pong_key = f"totem.interface.{link}.knet_pong_count"
    return interval * _get_number({pong_key: "2", **cmap}, pong_key)


def _get_number(cmap: dict[str, str], key: str) -> int:
    value = cmap.get(key, "")
    if not re.fullmatch(NUMBER, value):
        raise StudentError(
            f"a number for {key} in corosync's map", repr(value), f"corosync-cmapctl {key}"
        )
    return int(value)


def is_encrypting(cmap: dict[str, str]) -> bool:
    """Tell whether corosync is configured to encrypt its traffic.

    `secauth: on` means aes256 unless `crypto_cipher` says otherwise (corosync.conf(5)).
    """
    default = "none"
    if cmap.get("totem.secauth") == "on":
        default = "aes256"
    cipher = cmap.get("totem.crypto_cipher", default)
    return get_transport(cmap) == "knet" and cipher != "none"


def get_transport(cmap: dict[str, str]) -> str:
    """Return the transport: knet, or the deprecated udpu or udp, which cannot encrypt."""
    return cmap.get("totem.transport", "knet")


def count_encrypted_packets(node: Shell) -> int:
    """Return how many encrypted packets knet has sent since it started (cmap_keys(7)).

    Raises StudentError when corosync is down.
    """
    key = "stats.knet.handle.tx_crypt_packets"
    return _get_number({key: "0", **cmap(node, "stats")}, key)


# -- quorum ----------------------------------------------------------------------------------------


def quorate(node: Shell) -> bool | None:
    """Tell whether this node's partition has quorum; None if corosync does not answer.

    The exit status of `corosync-quorumtool -s` says it: 0 quorate, 2 not quorate, 1 error.
    """
    result = run_promptly(node, "corosync-quorumtool -s")
    return {0: True, 2: False}.get(result.status)


def read_quorum_votes(node: Shell) -> int | None:
    """Return how many votes make a quorum here; None if votequorum does not answer.

    No map has this number; `corosync-quorumtool -s` prints it as `Quorum: N`.
    """
    result = run_promptly(node, "corosync-quorumtool -s")
    match = re.search(rf"^Quorum:\s+{NUMBER}", result.stdout, re.M)
    if not match:
        return None
    return int(match[1])


#: Flag in the output of `corosync-quorumtool -s` -> the option of votequorum(5) that is in force.
FLAGS = {
    "2Node": "two_node",
    "WaitForAll": "wait_for_all",
    "LastManStanding": "last_man_standing",
    "AutoTieBreaker": "auto_tie_breaker",
    "AllowDownscale": "allow_downscale",
}


def read_quorum_rules(node: Shell) -> list[str]:
    """Return the effective options among `FLAGS`; none if votequorum does not answer.

    The map may say something else: votequorum reads most of them only when it starts, and a reload
    changes only the map.
    """
    return parse_quorum_rules(run_promptly(node, "corosync-quorumtool -s").stdout)


def parse_quorum_rules(text: str) -> list[str]:
    """Return the effective options among `FLAGS`, from `corosync-quorumtool -s`."""
    match = re.search(r"^Flags:(.*)", text, re.M)
    words = match[1].split() if match else []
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
PLUGIN_SECTIONS = ("quorum.device", "resources", "nozzle")


def walk_conf(text: str) -> Iterator[tuple[list[str], str]]:
    """Yield (enclosing sections, line) for each option and section header of a corosync.conf.

    A header counts as inside its own section.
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


def find_unknown_sections(text: str) -> list[str]:
    """Return the file's sections that corosync ignores, such as `totem.logging`, sorted."""
    sections = set()
    for path, line in walk_conf(text):
        name = ".".join(path)
        if line.endswith("{") and name not in SECTIONS and not name.startswith(PLUGIN_SECTIONS):
            sections.add(name)
    return sorted(sections)


def find_unknown_options(cmap: dict[str, str]) -> list[UnknownName]:
    """Return the map's keys that come from the file, but that corosync does not know, sorted.

    Each has the name of a similar option, if corosync has one. Sections that belong to plugins are
    passed over.
    """
    unknown_keys = []
    for key in cmap:
        section, option = _split_key(key)
        known_options = OPTIONS[section].split() if section else []
        if section and option not in known_options:
            unknown_keys.append(replace(UnknownName.among(option, known_options), name=key))
    return sorted(unknown_keys)


def find_misspelt_options(cmap: dict[str, str]) -> dict[str, str]:
    """Return each unknown key that resembles a known option -> the key that was probably meant."""
    corrections = {}
    for key in sorted(cmap):
        section, option = _split_key(key)
        known_options = OPTIONS[section].split() if section else []
        closest = get_close_matches(option, known_options, n=1, cutoff=0.75)
        if closest and option not in known_options:
            corrections[key] = key.removesuffix(option) + closest[0]
    return corrections


# -- what is in force, and what would be after the next start --------------------------------------

#: Prints what `parse_settings` parses. corosync-quorumtool fails without quorum or without its
#: provider, which is no error here.
SETTINGS_COMMAND = "corosync-cmapctl -m icmap && ss -Hunap && { corosync-quorumtool -s || true; }"
#: Keys that corosync itself or pcs adds to the options of the file.
AUTOMATIC_KEYS = re.compile(
    r"nodelist\.local_node_pos|totem\.interface\.\d+\.bindnetaddr|quorum\.cancel_wait_for_all"
    r"|totem\.cluster_uuid"
)
#: The key under which we list corosync's sockets among its settings.
SOCKETS = "UDP sockets"
#: A socket of corosync in the output of ss(8): State Recv-Q Send-Q Local:Port Peer:Port Process.
SOCKET = re.compile(rf'\S+ +\S+ +\S+ +(\S+):{NUMBER} .*"corosync"')
#: The values that corosync derives from its options.
EFFECTIVE = {"runtime.config.totem.token", "runtime.config.totem.consensus", SOCKETS}
#: The kernel chooses ports from this number on by itself (ip_local_port_range in ip-sysctl).
FIRST_EPHEMERAL_PORT = 32768


def explain_failed_start(node: Shell) -> str | None:
    """Start a trial copy of corosync, and return its error; None if it starts."""
    try:
        trial_start.run(node, "corosync.service", "corosync-cmapctl totem.version")
    except StudentError as error:
        return str(error.seen)
    return None


def find_config_path(node: Shell) -> str:
    """Return the path of the running corosync's configuration file, which `-c` can change."""
    command = FACT_CACHE.declare("xargs -0 -n 1 < /proc/$(pidof -s corosync)/cmdline")
    arguments = node.run(command, timeout=10).stdout
    match = re.search(r"^-c\n?(.+)$", arguments, re.M)
    return match[1] if match else "/etc/corosync/corosync.conf"


def find_key_path(node: Shell) -> str:
    """Return the path of the file with the members' shared key (corosync.conf(5), keyfile)."""
    options = cmap(node)
    if "totem.key" in options and "totem.keyfile" not in options:
        return find_config_path(node)
    return options.get("totem.keyfile", "/etc/corosync/authkey")


@dataclass(frozen=True)
class PendingChange:
    """An option's value at corosync's next start, and its value now. None means unset."""

    later: str | None
    now: str | None

    def __str__(self) -> str:
        return f"{in_words(self.later)} at the next start, {in_words(self.now)} now"


def find_pending_changes(node: Shell) -> dict[str, PendingChange]:
    """Return each option that a restart would change -> its two values.

    Raises StudentError when corosync does not answer, or would not start again.
    """
    running = parse_settings(ask(node, SETTINGS_COMMAND))
    started = parse_settings(trial_start.run(node, "corosync.service", SETTINGS_COMMAND))
    return compare_settings(started, running)


def parse_settings(answer: str) -> dict[str, str]:
    """Return corosync's options and their effects, from the output of `SETTINGS_COMMAND`."""
    cmap = parse_cmap(answer)
    options = {"totem.transport": "knet"}
    for key, value in cmap.items():
        is_option = any(_split_key(key)) or key.startswith("uidgid.config.")
        if key in EFFECTIVE or (is_option and not AUTOMATIC_KEYS.fullmatch(key)):
            options[key] = value
    # A reload can remove the provider from the map, and the provider keeps running (cfg.c).
    options.pop("quorum.provider", None)
    if "runtime.votequorum.this_node_id" in cmap:
        options["quorum.provider"] = "corosync_votequorum"
    # A reload changes these options in the map, but most of them not in votequorum.
    for option in FLAGS.values():
        options.pop(f"quorum.{option}", None)
    for option in parse_quorum_rules(answer):
        options[f"quorum.{option}"] = "1"
    sockets = {f"{address}:{port}" for address, port in parse_sockets(answer)}
    return {**options, SOCKETS: " ".join(sorted(sockets))}


def parse_sockets(answer: str) -> list[tuple[str, str]]:
    """Return (address, port) for each UDP socket of corosync in the output of `ss -Hunap`.

    The port is `*` if the kernel has chosen it.
    """
    sockets = []
    for line in answer.split("\n"):
        match = SOCKET.match(line)
        if match:
            address, port = match.groups()
            sockets.append((address.strip("[]"), port if int(port) < FIRST_EPHEMERAL_PORT else "*"))
    return sockets


def compare_settings(started: dict[str, str], running: dict[str, str]) -> dict[str, PendingChange]:
    """Compare two results of `parse_settings`, and return option -> its two values.

    `started` is from a trial copy of corosync that has just read the file, and `running` from the
    real one. Values that only follow from options are reported only if no option differs.
    """
    differences = {}
    for key in sorted({*started, *running}):
        if started.get(key) != running.get(key):
            after, now = started.get(key), running.get(key)
            if key == "totem.key":
                after, now = "another secret", "a secret"
            differences[key] = PendingChange(after, now)
    options = {key: change for key, change in differences.items() if key not in EFFECTIVE}
    return options or differences


def find_unloaded_options(text: str, cmap: dict[str, str]) -> list[str]:
    """Describe each membership option that differs between a file and the running corosync.

    This is quicker than `find_pending_changes`, because it starts nothing, but it sees less.
    """
    in_file = parse_conf_as_cmap(text)
    differences = []
    for key in sorted({*in_file, *cmap}):
        section, _ = _split_key(key)
        is_compared = section in ("totem", "quorum", "nodelist.node") and key != "totem.key"
        if is_compared and not AUTOMATIC_KEYS.fullmatch(key) and in_file.get(key) != cmap.get(key):
            now, saved = cmap.get(key, "unset"), in_file.get(key, "unset")
            differences.append(f"{key} is {now} in the running corosync, but {saved} in the file")
    return differences


def parse_conf_as_cmap(text: str) -> dict[str, str]:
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


def _split_key(key: str) -> tuple[str, str]:
    """Split a key into (section, option) if it comes from the file; else return two ""."""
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
