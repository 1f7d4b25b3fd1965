"""Trial runs of the resource agents on a node, in namespaces of their own (unshare(1)).

A trial has its own network, processes and /run. So it disturbs no running resource, and whatever it
starts ends with it.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from halab.core.command import Result, quote
from halab.core.errors import LabError
from halab.core.fact_cache import FACT_CACHE
from halab.core.timeouts import seconds
from halab.lab.node import Node

#: Seconds that the agent of Apache may take. Pacemaker would give it minutes.
AGENT_TIMEOUT = 20
#: Runs the script on its standard input. OWN has one line for each address of the node.
ISOLATED = (
    'OWN="$(ip -o addr show scope global)" OCF_ROOT=/usr/lib/ocf '
    "unshare --net --pid --mount-proc --fork --kill-child sh -s"
)
#: Gives a trial the node's interfaces and addresses, and a copy of the agents' state files.
PREPARE = """set -e
cd /run; mount -t tmpfs trial /run; mkdir /run/lock
if [ -d resource-agents ]; then cp -a resource-agents /run 2> /dev/null || true; fi
cd /; ip link set lo up
echo "$OWN" | while read -r _ device _ address _; do
    ip link show $device > /dev/null 2>&1 || ip link add $device up type veth
    case $address in $VIP/*) ;; *) ip addr add $address dev $device ;; esac
done
for device in $(ip -br link show type veth | cut -d @ -f 1); do ip link set $device up; done
set +e; echo prepared
"""
#: Lets the agent start Apache, and prints the status and the page at the virtual IP.
APACHE = r"""ip addr add $VIP/32 dev lo; ip addr add $GATEWAY/32 dev lo
pid_file=$(
    for file in ${OCF_RESKEY_envfiles-/etc/apache2/envvars}; do test -r $file && . $file; done
    APACHE_RUN_DIR=/run ${OCF_RESKEY_httpd:-apache2} $OCF_RESKEY_options -D DUMP_RUN_CFG \
        -f ${OCF_RESKEY_configfile:-/etc/apache2/apache2.conf} 2> /dev/null |
        sed -n 's/^PidFile: "\(.*\)"/\1/p'
)
# The agent enables mod_status, and Apache writes its PID file: both must change only copies.
for folder in "${pid_file%/*}" /etc/apache2/mods-enabled /var/lib/apache2; do
    test -d "$folder" || continue
    case $(realpath "$folder") in /run | /run/*) continue ;; esac
    copy=$(mktemp -d -p /run) && cp -a "$folder/." $copy && mount --bind $copy "$folder" || exit
done
# After an error of Apache, the agent waits for it until the timeout. The first error is enough.
mkfifo /run/said
{
    timeout $PATIENCE $OCF_ROOT/resource.d/heartbeat/apache start < /dev/null
    echo "exit status $?"
} > /run/said 2>&1 &
end=$(grep -m 1 -E 'ERROR:|ocf-exit-reason:|^timeout:|^exit status' /run/said)
test "$end" = "exit status 0" || { echo "$end" >&2; exit 1; }
python3 -c "$FETCH" $VIP $GATEWAY || exit 2
"""
#: The exit status of `APACHE` when the agent's start fails.
NOT_STARTED = 1
#: Fetches the page at an address from another address, and prints an error in one line. It uses
#: Python, because a node may lack curl or wget.
FETCH = """import http.client, sys
sys.tracebacklimit = 0
server, client = sys.argv[1:]
connection = http.client.HTTPConnection(server, timeout=5, source_address=(client, 0))
connection.request('GET', '/')
answer = connection.getresponse()
print(answer.status)
print(answer.read().decode(errors='replace'))"""
#: Lets the agent start and stop the address. If both succeed, prints each device that keeps it.
ADDRESS = """agent=$OCF_ROOT/resource.d/heartbeat/IPaddr2
export OCF_RESKEY_arp_count=1 OCF_RESKEY_arp_bg=true
{ $agent start && $agent stop; } < /dev/null >&2 && ip -o addr show to $VIP | cut -d ' ' -f 2
"""


class SlowStart(str):
    """A node's answer when its trial has run out of time, which a busy machine can cause."""


def try_apache(node: Node, parameters: Mapping[str, str]) -> Result:
    """Start a trial Apache, and fetch its page.

    The first line of the output is the HTTP status, and the page follows.
    """
    return run_isolated(node, "WebSite", parameters, APACHE)


def has_timed_out(trial: Result) -> bool:
    """Tell whether timeout(1) has ended the agent's start in a trial of Apache."""
    return trial.status == NOT_STARTED and trial.stderr.partition("\n")[0] == "exit status 124"


def lacks_status_page(node: Node, parameters: Mapping[str, str]) -> bool:
    """Tell whether a trial Apache answers at `statusurl` with 404, or with another page.

    The agent accepts both, so the cluster would not notice the mistake.
    """
    url = parameters.get("statusurl")
    if not url or re.fullmatch(r"http://[^/]+/server-status", url):
        return False
    fetch_status = r"""curl -sL -m 5 -w 'statusurl: %{http_code}' "$OCF_RESKEY_statusurl" """
    output = run_isolated(node, "WebSite", parameters, APACHE + fetch_status).stdout
    is_status_page = re.search("Server ?Version: ", output)  # without the blank for `?auto`
    return output.endswith(("statusurl: 200", "statusurl: 404")) and not is_status_page


def list_devices_after_stop(node: Node, parameters: Mapping[str, str]) -> list[str]:
    """Return the devices that keep the virtual IP after its agent reports a successful stop."""
    if parameters.get("network_namespace"):
        return []  # the trial does not have that namespace
    return run_isolated(node, "ClusterIP", parameters, ADDRESS).stdout.split()


def run_isolated(node: Node, resource: str, parameters: Mapping[str, str], script: str) -> Result:
    """Run a script with the variables of an agent. Raises LabError if it cannot be isolated."""
    settings = node.lab.settings
    variables = [f"OCF_RESKEY_{name}={value}" for name, value in parameters.items()]
    variables += [f"OCF_RESOURCE_INSTANCE={resource}", f"PATIENCE={seconds(AGENT_TIMEOUT):g}"]
    variables += [
        f"VIP={settings.virtual_ip}",
        f"GATEWAY={settings.host_address}",
        f"FETCH={FETCH}",
    ]
    command = FACT_CACHE.declare(quote(f"env {'%s ' * len(variables)}{ISOLATED}", *variables))
    result = node.run(command, input=(PREPARE + script).encode(), timeout=3 * AGENT_TIMEOUT)
    first_line, _, rest = result.stdout.partition("\n")
    if first_line != "prepared":
        raise LabError(f"a trial of {resource} can be isolated on {node.name}", result.stderr)
    return replace(result, stdout=rest)
