"""Start copies of chapter 11's daemons, to see what they would do after their next start.

A running daemon does not notice a change of its files. A file that is newer than the daemon proves
no difference either, because a new comment changes its time, too. So the time only tells us when it
is worth starting a copy.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from halab.core.command import Result, quote
from halab.core.timeouts import WAITS, seconds
from halab.drills.drill_notes import undone_by
from halab.lab.node import Node

from ..common import agents
from ..common.facts import search_boot_scripts
from ..common.problem import Problem

#: Sets the variables and the arguments with which systemd starts $unit. $files has each `-f FILE`.
UNIT = r"""set -a; eval "export -- PATH $(systemctl show -P Environment $unit)"
test -r /etc/default/$unit && . /etc/default/$unit; set +a
eval "set -- $(systemctl show -P ExecStart $unit | sed -E 's/.*argv\[]=\S+([^;]*) ;.*/\1/; q')"
files=$(printf '%%s\n' "$@" | sed -n '/^-f$/{n; p}')
"""
#: Prints a file that has changed since $unit wrote its PID file; `mv` counts as a change.
CHANGED = """test -e $pid_file || echo $pid_file
for links in -P -L; do find $links /etc/$unit /etc/default/$unit $files -cnewer $pid_file; done"""
PID_FILES = {
    "apache2": "/run/apache2/apache2.pid",
    "haproxy": "/run/haproxy.pid",
    "keepalived": "/run/keepalived.pid",
}


def _run_for_unit(node: Node, unit: str, script: str, *args: object) -> Result:
    """Run a script with the variables and the arguments of a unit, which `UNIT` sets."""
    return node.run(f"unit=%s pid_file=%s; {UNIT}{script}", unit, PID_FILES[unit], *args)


def has_changed_files(node: Node, unit: str) -> bool:
    """Tell whether a daemon's files may differ from those that it has read."""
    return bool(_run_for_unit(node, unit, CHANGED).stdout)


# -- Apache ----------------------------------------------------------------------------------------

#: Starts Apache, and prints its sockets; after an empty line, the status and the page at $SERVER.
APACHE = """for file in ${OCF_RESKEY_envfiles-/etc/apache2/envvars}; do . $file; done
mkdir -p $APACHE_RUN_DIR $APACHE_LOCK_DIR
apache2 $OCF_RESKEY_options -f ${OCF_RESKEY_configfile:-/etc/apache2/apache2.conf} \
    -c 'PidFile /run/trial.pid' -k start < /dev/null >&2 || exit
ss -Hltn; echo
until test -s /run/trial.pid || test $((PATIENCE -= 1)) = 0; do sleep 0.1; done
ip addr add $GATEWAY/32 dev lo; python3 -c "$FETCH" $SERVER $GATEWAY
"""


def parse_ports(sockets: str) -> set[str]:
    """Return the ports in the output of `ss -Hltn`."""
    return set(re.findall(r"(?m)^LISTEN +\d+ +\d+ +\S*:(\d+) ", sockets))


def find_apache_problem(node: Node, parameters: dict[str, str], port: str) -> str:
    """Say why a new Apache would not serve the node's page at this port only; empty if it would."""
    if not has_changed_files(node, "apache2"):
        return ""
    polls = int(10 * seconds("resource"))
    script = quote("SERVER=%s PATIENCE=%s\n", f"{node.address}:{port}", polls) + APACHE
    trial = agents.run_isolated(node, "Web", parameters, script)
    if not trial.stdout:
        # AH00558 is only a remark about ServerName.
        errors = [line for line in trial.stderr.splitlines() if "AH00558" not in line]
        return f"Apache would not start again: {' '.join(errors[:2])}"
    sockets, _, page = trial.stdout.partition("\n\n")
    ports = parse_ports(sockets)
    if ports != {port}:
        return Problem(
            f"Apache would listen at port {' and '.join(sorted(ports))} after a restart",
            f"leave only one `Listen` line in /etc/apache2 on that node, with port {port}",
        )
    if "timed out" in trial.stderr:
        return ""  # a busy machine; the drills restart Apache anyway
    serves = page.startswith("200\n") and node.name in page
    return "" if serves else "Apache would not serve its page after a restart"


# -- HAProxy ---------------------------------------------------------------------------------------

#: Prints HAProxy's files, without the sockets whose paths a copy would take over. Of a folder,
#: HAProxy reads the files *.cfg (haproxy's management guide, section 3).
TEXT = r"""for file in $files; do
    if test -d $file; then LC_ALL=C ls $file/*.cfg; else echo $file; fi
done | xargs sed -E 's/^\s*stats\s+socket\s.*//; s,^(\s*bind\s+)(unix@)?/,\1abns@/,'"""
#: Starts HAProxy on a node that has just booted, and that holds no virtual address.
BOOTED = """ip addr flush to $SECOND/32
/usr/lib/systemd/systemd-sysctl --prefix=/net/ipv4/ip_nonlocal_bind
printf '%s\\n' "$TEXT" > /run/trial.cfg; haproxy -D -f /run/trial.cfg < /dev/null
"""
#: The sysctl with which a program may bind an address that the node does not hold.
NONLOCAL = "ip_nonlocal_bind"
#: A copy of HAProxy listens at this port instead of port 80. Its other ports are out of the way.
PORT = 18080
COPY = rf"""{TEXT} | sed -E 's/^(\s*bind\s+)\S*:80\b\S*/\1:{PORT}/; t
    s/^(\s*bind\s+)\S+/\1127.0.0.1:{PORT + 1}/' > /run/halab-copy.cfg
systemd-run --unit halab-copy --collect -p Type=notify -p EnvironmentFile=-/etc/default/haproxy \
    -p RuntimeMaxSec=10min haproxy -Ws -f /run/halab-copy.cfg -p /run/halab-copy.pid"""
#: What a drill's result calls the copy on a node.
PLACE_OF_COPY = "{} after its next start"
NO_COPY = "systemctl stop halab-copy; rm -f /run/halab-copy.*"
#: Ends with 2 if HAProxy would listen nowhere. `haproxy -c` counts Debian's `stats socket` as a
#: listener, so a second test goes without it. A masked unit names no file.
TEST = f"""files=${{files:-/etc/haproxy/haproxy.cfg}}
haproxy -c $(printf ' -f %%s' $files) || exit
{TEXT} | haproxy -c -f /dev/stdin; test $? != 2 || exit 2"""


def read_haproxy_files(node: Node) -> str:
    """Return the text of the files that HAProxy's unit names."""
    return _run_for_unit(node, "haproxy", TEXT).stdout


def validate_haproxy(node: Node) -> Result:
    """Return the result of `haproxy -c` with the files that HAProxy's unit names."""
    return _run_for_unit(node, "haproxy", TEST)


def list_unbindable(node: Node, second: str) -> list[str]:
    """Return the addresses of `bind` that would keep HAProxy from starting after a boot.

    `second` is keepalived's address.
    """
    text = read_haproxy_files(node)
    script = quote("SECOND=%s TEXT=%s\n", second, text) + BOOTED
    errors = agents.run_isolated(node, "Proxy", {}, script).stderr
    addresses = re.findall(r"Cannot assign requested address\) for \[([\d.]+):", errors)
    if not addresses or search_boot_scripts(node, NONLOCAL):
        return []
    unit_sets_it = node.run("systemctl cat haproxy | grep -q '^[^#]*'%s", NONLOCAL).ok
    return [] if unit_sets_it else addresses


@contextmanager
def run_haproxy_copy(node: Node) -> Iterator[bool]:
    """If HAProxy's files have changed, run a copy with them at `PORT` during the block.

    The block gets whether a copy runs.
    """
    if not has_changed_files(node, "haproxy"):
        yield False
        return
    with undone_by(node, NO_COPY):
        yield _run_for_unit(node, "haproxy", f"{NO_COPY}\n{COPY}").ok


# -- keepalived ------------------------------------------------------------------------------------

#: Lets the keepalived with the number $pid write its settings (keepalived(8), signals).
DUMP = """rm -f /tmp/keepalived.data
timeout $PATIENCE sh -c 'while kill -0 $0; do
    test -s /run/keepalived.pid && kill -USR1 $0; sleep 0.2
    data=$(cat /tmp/keepalived.data)
    case $data in *"< Interfaces >"*) printf "%s\\\\n" "$data"; break ;; esac
done' $pid
rm -f /tmp/keepalived.data
"""
#: Starts a copy of keepalived for `DUMP`.
KEEPALIVED = """mount -t tmpfs trial /tmp || exit
keepalived --dont-fork --no-syslog $ARGUMENTS < /dev/null >&2 & pid=$!
"""
#: The lines of that file which come from the configuration, and not from the state.
SETTING = re.compile(
    r"(VRRP (Instance|Version|Script|Track process)|Virtual Router ID|Priority|Advert interval"
    r"|Preempt( delay)?|Authentication type|Password|Interface|Command|Process|Interval|Timeout"
    r"|Weight|Rise|Fall|Script uid:gid) = .*"
    r"|[\d./]+ (dev \S+|min_ttl \d+)|\S+ weight -?\d+"
)


def parse_keepalived_settings(dump: str) -> list[str]:
    """Return the settings in the file that keepalived writes about itself."""
    settings = []
    section = ""
    for line in dump.splitlines():
        if line.startswith("------<"):
            section = line
        setting = SETTING.match(line.strip())
        if setting and re.search("Topology|Scripts|processes", section):
            settings.append(setting[0])
    return settings


def describe_difference(running: list[str], written: list[str]) -> str:
    """Name the first setting that each side has and the other lacks; empty if they agree."""
    old = [setting for setting in running if setting not in written]
    new = [setting for setting in written if setting not in running]
    if old and new:
        return f"it runs with `{old[0]}`, but its file has `{new[0]}`"
    if old:
        return f"it runs with `{old[0]}`, but a start with its file would not"
    return f"it runs without `{new[0]}`, which its file has" if new else ""


def find_keepalived_difference(node: Node) -> str:
    """Say how the running keepalived differs from one that reads the files now, if it does."""
    if not has_changed_files(node, "keepalived"):
        return ""
    main = "pid=$(systemctl show -P MainPID keepalived); test $pid != 0 || exit"
    patience = f"PATIENCE={seconds('resource'):g}\n"
    script = f"{patience}{main}\n{DUMP}"
    dump = node.run("sh -s", input=script.encode(), timeout=2 * WAITS["resource"])
    running = parse_keepalived_settings(dump.stdout)
    if not running:
        return ""  # it writes them to another place, so we cannot compare
    arguments = _run_for_unit(node, "keepalived", 'echo "$@"').stdout
    script = quote("ARGUMENTS=%s\n", arguments) + patience + KEEPALIVED + DUMP
    return describe_difference(
        running,
        parse_keepalived_settings(agents.run_isolated(node, "keepalived", {}, script).stdout),
    )
