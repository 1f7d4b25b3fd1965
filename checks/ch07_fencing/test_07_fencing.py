"""Chapter 07: a node that does not answer is powered off before its resources run elsewhere."""

from collections.abc import Iterator
from contextlib import suppress

import pytest

from halab.cluster import corosync, effective, fencing, pacemaker, trial_start
from halab.cluster.errors import Unobserved
from halab.core.errors import StudentError
from halab.core.timeouts import full_waits, seconds
from halab.grading.expect import (
    Finding,
    Mismatch,
    describe,
    hinted,
    require,
    require_on_every_node,
    require_soon,
)
from halab.grading.finding import add_place
from halab.grading.needs import needs_met
from halab.lab.fence_config import STRANGER
from halab.lab.fence_device import FenceDevice
from halab.lab.lab import Lab
from halab.lab.node import Node

from ..common import drill_progress, host_maps, stonith
from ..common.facts import check_root_only
from ..common.invariants import (  # noqa: F401
    test_agreement,
    test_all_ready,
    test_no_cores,
    test_no_failures,
    test_no_orphans,
    test_one_holder_each,
    test_runs_with_the_address,
)
from ..common.recovery import TOO_SHORT_TIMEOUT
from . import _findings, fence_drill
from .fence_drill import Drill

#: A failed check shows the errors and files of these services.
LOOK_AT = "corosync pacemaker apache fencing"
#: Asks for a node's status with a key that nobody else has.
OTHER_KEY = """key=$(mktemp); head -c 4096 /dev/urandom > $key
fence_xvm -o status -H %s -k $key -t 3; code=$?; rm $key; exit $code"""
#: Asks with the right key, but from another machine on the bridge: a card and an address in a
#: network namespace (ip-netns(8)), created first so that the node never gets the address.
NO_NODE = """ip netns del stranger 2> /dev/null; ip netns add stranger
ip link add stranger link eth0 netns stranger type macvlan mode bridge &&
nsenter --net=/run/netns/stranger sh -c '
ip addr add %s dev stranger; ip link set lo up; ip link set stranger up
ping -q -c 1 -W 2 %s > /dev/null && fence_xvm -o status -H %s -k %s -t 5'
code=$?; ip netns del stranger; exit $code"""
#: What the drills need: a site that runs, and a cluster that can fence each node.
READY = ("agreement", "all_ready", "one_holder_each", "runs_with_the_address", "enabled", "status")
#: Succeeds if the cluster's own agent hangs, and so keeps the port at which fence_xvm listens.
PORT_TAKEN = "pgrep --older 2 --exact fence_xvm --parent $(pidof -s pacemaker-fenced)"
#: The actions of a fence agent that ask the device (Fence Agent API).
ASKING = ("monitor", "status", "list")
#: The default of dc-deadtime; with fencing it "acts as a grace period" (Pacemaker Explained,
#: cluster options, startup-fencing).
GRACE = "20s"
#: From the tasks: the bytes of the key, the ms between two monitors, and the longest delay in s.
KEY_SIZE, INTERVAL, LONGEST_DELAY = 4096, 60_000, 60
#: Prints the size of a file, and its size after gzip. Random bytes keep half of it even as digits.
SIZES = "wc -c < %s; gzip -c < %s | wc -c"
#: Prints when the system and its network were up, and when corosync started, in µs.
BOOT_TIMES = (
    "systemctl show -P ActiveEnterTimestampMonotonic basic.target networking.service; "
    "systemctl show -P ExecMainStartTimestampMonotonic corosync"
)
#: The exit status of a shell that lacks a command.
NOT_FOUND = 127
#: The meaning of fence_xvm's exit status; with any other one, such as 1, nobody answered.
ANSWERS = {0: "answered", 3: "refused"}
#: Check -> the checks of earlier chapters that explain its failure (`halabctl.checker.plugin`).
RESTS_ON = {"device": ("03-pacemaker/service",)}


@pytest.fixture(scope="module")
def drills(lab: Lab) -> tuple[Drill, ...]:
    """One drill for each node: it hangs and is cut off. All checks about it share the drills."""
    with full_waits(), drill_progress.record_timeline(lab):
        return fence_drill.drill_each_node(lab)


# -- the device ------------------------------------------------------------------------------------


@pytest.mark.check(
    points=1,
    partial=True,
    hint=(
        "install its package on every node; the package has another name than the agent, and "
        "`apt-cache search fence` lists the candidates"
    ),
    more="`apt-get install fence-virt`; then `stonith_admin --list-installed` must name fence_xvm",
    read="fence_xvm(8)",
)
def test_agent(lab: Lab) -> None:
    """The fence agent is installed on every node"""

    def check_installed(node: Node) -> bool | str:
        if "fence_xvm" not in stonith.list_agents(node):
            return "not installed"
        needs_met()
        return True

    require_on_every_node(
        lab,
        check_installed,
        True,
        expected="fence_xvm among the installed agents",
        command="stonith_admin --list-installed",
        says=lambda node, _: f"On {node.name}, the fence agent `fence_xvm` is not installed.",
    )


@pytest.mark.check(
    points=2,
    partial=True,
    needs=("agent",),
    hint="the device must run, and have the same key as every node",
    more=(
        "`sha256sum /etc/cluster/fence_xvm.key` on all nodes, then `FenceDevice(lab).start(key)` "
        "with that same key"
    ),
    read="fence_xvm(8), fence_virt.conf(5)",
)
def test_key(lab: Lab) -> None:
    """The device answers every node, and lists exactly the lab's nodes"""
    want = sorted(node.name for node in lab)
    working: set[str] = set()

    def list_machines(node: Node) -> list[str]:
        if node.run(PORT_TAKEN).ok:
            # We cannot ask from this node, and the check `status` reports why. Here it is enough
            # that the node has the same key as one that works.
            has_good_key = any(_hash_key(node) == _hash_key(lab[name]) for name in set(working))
            return want if has_good_key else []
        result = node.run("fence_xvm -o list -t 5 -k %s", stonith.find_key_file(node), timeout=20)
        if result.status == NOT_FOUND:
            raise Unobserved(f"{node.name} has fence_xvm", "it is not installed")
        if result.ok:
            working.add(node.name)
            needs_met()
            return sorted(line.split()[0] for line in result.stdout.splitlines() if line.strip())
        working.discard(node.name)
        errors = (result.stdout + result.stderr).strip().splitlines()
        return [errors[0] if errors else f"exit status {result.status}"]

    # fence_xvm fails after 5 s if the monitor asks at the same time: leave time for a second try.
    require_on_every_node(
        lab,
        list_machines,
        want,
        within="daemon",
        expected=f"the machines {', '.join(want)}",
        command="fence_xvm -o list",
        says=lambda node, _: _findings.explain_no_list(node, working),
    )


def _hash_key(node: Node) -> str:
    """Return the digest of a node's key."""
    return node.run("sha256sum < %s", stonith.find_key_file(node)).stdout


def _is_answered(node: Node) -> bool:
    """Tell whether the device answers a request that we send from this node by hand."""
    ask = "fence_xvm -o status -H %s -k %s -t 3"
    return node.run(ask, node.name, stonith.find_key_file(node)).ok


def _choose_caller(lab: Lab) -> Node:
    """Return a node that the device answers; if there is none, the first node."""
    for node in lab:
        with suppress(StudentError):
            if not node.run(PORT_TAKEN).ok and _is_answered(node):
                return node
    if lab.nodes[0].run(PORT_TAKEN).ok:
        raise Unobserved("fence_xvm can listen for an answer", "an agent hangs, and keeps its port")
    return lab.nodes[0]


@pytest.mark.check(
    points=1,
    partial=True,
    hint=(
        "the key must exist, and only root may read it: anyone who has it can switch off every node"
    ),
    more="`chmod 600` and `chown root` it on that node",
    read="fence_virt.conf(5)",
)
def test_key_is_secret(lab: Lab) -> None:
    """Only root can read the key on the nodes"""
    require_on_every_node(
        lab,
        lambda node: check_root_only(node, stonith.find_key_file(node)),
        True,
        expected="mode 600, owner root",
        command="ls -l /etc/cluster/fence_xvm.key",
        says=_findings.explain_open_key,
    )
    require_on_every_node(
        lab,
        _check_key_strength,
        True,
        within="now",
        expected=f"a key of {KEY_SIZE} random bytes",
        command="wc -c /etc/cluster/fence_xvm.key; od /etc/cluster/fence_xvm.key | head",
        says=lambda node, weakness: Finding(
            f"On {node.name}, the key has only {weakness}, but it needs {KEY_SIZE} random bytes.",
            "make a new key from /dev/urandom, copy it to every node, and start the device with it",
        ),
    )


def _check_key_strength(node: Node) -> bool | str:
    """Return True if the node's key is long and random, and otherwise what it consists of."""
    key = stonith.find_key_file(node)
    size, packed = map(int, node.check_output(SIZES, key, key).split())
    if size < KEY_SIZE:
        return f"{size} bytes"
    if packed < KEY_SIZE // 2:
        return "bytes that repeat"
    return True


@pytest.mark.check(
    points=3,
    hint="the device must be started, and its `pcmk_host_map` must name every node",
    more="`stonith_admin --list NAME` must name a device for every node",
    read="pacemaker-fenced(7), pcmk_host_map",
)
def test_device(lab: Lab) -> None:
    """Every node knows a device that can fence each other node"""
    fenceable_by_any: set[str] = set()

    def list_unfenceable(node: Node) -> list[str]:
        others = {other.name for other in lab} - {node.name}
        fenceable = {name for name in others if stonith.list_devices_for(node, name)}
        fenceable_by_any.update(fenceable)
        if len(fenceable_by_any) == len(
            lab.nodes
        ):  # the fencer passes a request on to a node that can
            needs_met()
        return sorted(others - fenceable)

    require_on_every_node(
        lab,
        list_unfenceable,
        [],
        expected="a device for each other node; nodes without a device: none",
        command="stonith_admin --list NAME",
        says=_findings.explain_no_device,
    )


@pytest.mark.check(
    points=1,
    hint=(
        "add a `monitor` operation with an `interval`, so that the cluster notices a broken "
        "device before it needs it"
    ),
    more="`crm configure edit Fencing`, and add `op monitor interval=60s`",
    read="Pacemaker Explained, fencing",
)
def test_watched(lab: Lab) -> None:
    """Every fence device is monitored"""
    unwatched = {}
    devices = _require_devices(lab)
    for name, device in devices.items():
        if not device.watched:
            unwatched[name] = "no monitor"
        elif device.runs("monitor") not in ASKING:
            unwatched[name] = f"its monitor only runs the action {device.runs('monitor')}"
    require(
        not unwatched,
        expected="a recurring monitor for every device, which asks the device",
        observed=unwatched,
        command="crm configure show type:primitive",
        says=lambda: _findings.explain_unmonitored_device(devices[next(iter(unwatched))]),
    )
    seldom = _find_rare_monitors(lab.nodes[0])
    require(
        not seldom,
        expected=f"a monitor every {INTERVAL // 1000} s, or more often",
        observed=seldom,
        command="crm configure show type:primitive",
        says=lambda: next(
            Finding(
                f"The monitor of {name} runs only {every}, not every {INTERVAL // 1000} s.",
                "shorten its `interval`, so that the cluster soon notices a broken device",
                f"`crm configure set {name}.monitor.interval {INTERVAL // 1000}s`",
            )
            for name, every in seldom.items()
        ),
    )


def _require_devices(lab: Lab) -> dict[str, stonith.Device]:
    """Return the fence devices. Raises Unobserved if there is none: `device` reports that."""
    devices = stonith.read_devices(lab.nodes[0])
    if not devices:
        raise Unobserved("a fence device", "the cluster has none")
    return devices


def _find_rare_monitors(node: Node) -> dict[str, str]:
    """Return device -> how often it is monitored, for each one whose interval is too long.

    If the task's device `Fencing` exists, only that one counts: the task sets no limit for others.
    """
    resources = effective.resources(node, pacemaker.cib(node), node.name)
    devices = [
        name for name, resource in resources.items() if resource.agent.startswith("stonith:")
    ]
    intervals = {}
    if "Fencing" in devices:
        devices = ["Fencing"]
    for name in devices:
        monitors = resources[name].monitors  # the most frequent one comes first
        if monitors and monitors[0].interval > INTERVAL:
            intervals[name] = f"every {monitors[0].interval // 1000} s"
    return intervals


@pytest.mark.check(
    points=2,
    needs=("device",),
    hint="try the agent by hand, and compare what you typed with what the cluster asks for",
    more="compare the parameters of the device with the output of `fence_xvm -o list`",
    read="pacemaker-fenced(7)",
)
def test_own_machine(lab: Lab) -> None:
    """To fence a node, a device switches off that node's own machine"""
    devices = stonith.read_devices(lab.nodes[0])
    wrong = {}
    mistaken: list[tuple[stonith.Device, str]] = []
    for node in lab:
        able = {name for asker in lab for name in stonith.list_devices_for(asker, node.name)}
        for name in sorted(able & set(devices)):
            machine = devices[name].port(node.name)
            if machine not in (node.name, node.identity.uuid):
                wrong[f"{name}, for {node.name}"] = machine
                mistaken.append((devices[name], node.name))
    require(
        not wrong,
        expected="each node's own machine, by its name or UUID",
        observed=wrong,
        command="crm configure show Fencing; fence_xvm -o list",
        says=lambda: _findings.explain_wrong_machine(lab, *mistaken[0]),
    )
    for device in devices.values():
        if host_maps.has_commas(device):  # only a warning: the drills show whether the map works
            warning = Mismatch("`;` between the pairs", device.params["pcmk_host_map"])
            warning.harmless = True
            raise warning.explain(host_maps.explain_commas, device)


@pytest.mark.check(
    points=2,
    partial=True,
    needs=("own_machine", "key"),
    hint="the agent does not reach the device from that node with the parameters of the resource",
    more="`fence_xvm -o status -H NAME` on that node, with its key_file, must say ON",
    read="fence_xvm(8)",
)
def test_status(lab: Lab) -> None:
    """From every node, the devices report that every other node is powered on"""
    able_nodes: set[str] = set()

    def find_wrong_answers(node: Node) -> dict[_findings.StatusQuery, str]:
        powers = _read_power_states(node)
        if all(map(_can_fence, powers.values())):
            able_nodes.add(node.name)
        if len(able_nodes) == len(lab.nodes):
            needs_met()
        wrong_answers = {}
        for target, answers in powers.items():
            for device, answer in answers.items():
                if answer != "on":
                    wrong_answers[_findings.StatusQuery(device, target)] = answer
        if wrong_answers and not node.run(PORT_TAKEN).ok and not _is_answered(node):
            raise Unobserved(f"the device answers {node.name}", "no answer, even by hand")
        return wrong_answers

    require_on_every_node(
        lab,
        find_wrong_answers,
        {},
        within="daemon",
        expected="on, for each other node",
        command="fence_xvm -o status -H NAME",
        says=_findings.explain_wrong_status,
    )


def _can_fence(answers: dict[str, str]) -> bool:
    """Tell whether a target can be fenced. `answers` has device -> the power state it reports.

    One device must work. The others may fail at once, because the fencer then tries the next.
    """
    others = set(answers.values()) - {"on"}
    return "on" in answers.values() and all(
        isinstance(answer, stonith.AgentError) for answer in others
    )


def _read_power_states(node: Node) -> dict[str, dict[str, str]]:
    """Return target -> device -> its answer, for each device that this node's fencer would use."""
    devices = stonith.read_devices(node)
    silent = set()
    states: dict[str, dict[str, str]] = {}
    for other in (other.name for other in node.lab if other.name != node.name):
        for name in stonith.list_devices_for(node, other):
            if name not in devices:
                answer = "a device that is not configured would be asked"
            elif name in silent:
                answer = stonith.SILENT
            else:
                answer = stonith.read_power_state(node, devices[name], other)
                if answer == stonith.SILENT:  # another question would only wait for its timeout
                    silent.add(name)
            states.setdefault(other, {})[name] = answer
    return states


@pytest.mark.check(
    points=2,
    hint="chapter 03 switched fencing off with a cluster property; switch it on again",
    more="`crm configure property stonith-enabled=true`",
    read="Pacemaker Explained, cluster options",
)
def test_enabled(lab: Lab) -> None:
    """Fencing is on: the cluster would fence each node that stops answering"""
    _require_devices(lab)
    require_on_every_node(
        lab,
        lambda node: bool(fencing.predict_action(node, node.name)) or "would not be fenced",
        True,
        expected="fenced when it stops answering",
        command="crm_simulate --live-check --run --quorum true --node-fail NAME",
        says=lambda node, _: _findings.explain_fencing_off(node),
    )
    too_short = _find_short_timeout(lab.nodes[0])
    require(
        not too_short,
        expected=f"a fencing may take more than {TOO_SHORT_TIMEOUT / 1000:g} s",
        observed=too_short,
        command="crm configure show type:property type:primitive",
        says=lambda: Finding(
            f"With `{too_short}`, the cluster may give up before the device has answered.",
            "raise this timeout, or delete it",
        ),
    )


def _find_short_timeout(node: Node) -> str:
    """Return `name=value` of a fencing timeout that a slow machine would exceed; or nothing."""
    options = effective.options(node, pacemaker.cib(node))
    option = "fencing-timeout" if "fencing-timeout" in options else "stonith-timeout"
    for device in stonith.read_devices(node).values():
        name, values = "pcmk_reboot_timeout", device.params
        if name not in values:
            name, values = option, options
        # The fencer rounds a timeout to whole seconds.
        if 0 < pacemaker.parse_duration(values.get(name, "")) < TOO_SHORT_TIMEOUT + 500:
            return f"{name}={values[name]}"
    return ""


@pytest.mark.check(
    points=1,
    hint="look at the properties `dc-deadtime` and `startup-fencing`",
    more="`crm configure property dc-deadtime=20s`; `startup-fencing` must be true, or not set",
    read="Pacemaker Explained, cluster options",
)
def test_cold_start(lab: Lab) -> None:
    """After a cold start each node has time to join, and a node that does not join is fenced"""
    _require_devices(lab)

    def find_wrong_properties(node: Node) -> dict[str, str]:
        options = effective.options(node, pacemaker.cib(node))
        grace = options.get("dc-deadtime", GRACE)
        startup_fencing = options.get("startup-fencing", "true")
        properties = {}
        is_short = pacemaker.parse_duration(grace) < pacemaker.parse_duration(GRACE)
        if is_short and not _would_wait_for_all(node):
            properties["dc-deadtime"] = grace
        if not pacemaker.parse_boolean(startup_fencing):
            properties["startup-fencing"] = startup_fencing
        return properties

    require_on_every_node(
        lab,
        find_wrong_properties,
        {},
        expected=(
            f"dc-deadtime of {GRACE} or more (or wait_for_all), startup-fencing not switched off"
        ),
        command="crm configure show type:property",
        says=lambda _, properties: _findings.explain_cold_start(properties, GRACE),
    )


def _would_wait_for_all(node: Node) -> bool:
    """Tell whether corosync would have `wait_for_all` after a cold start.

    Then there is no quorum, and so no fencing, before all nodes have joined. Only the file counts,
    and not what corosync has loaded now.
    """
    if "wait_for_all" not in node.run("cat %s", corosync.find_config_path(node)).stdout:
        return False  # so most clusters need no trial start
    started = corosync.parse_settings(
        trial_start.run(node, "corosync.service", corosync.SETTINGS_COMMAND)
    )
    return "quorum.wait_for_all" in started


# -- what the key allows ---------------------------------------------------------------------------


@pytest.fixture
def stranger(lab: Lab) -> Iterator[str]:
    """The name of a machine of this lab's libvirt that is not a node."""
    device = FenceDevice(lab)
    device.define_stranger()
    yield STRANGER
    device.remove_stranger()


@pytest.mark.check(
    points=2,
    needs=("key",),
    hint=(
        "fence_virt.conf needs `groups` with only the nodes' machines as `uuid`; "
        "`device.stop()` and then `device.start()` restore the chapter's configuration"
    ),
    more="`print(device.config)` shows the right configuration",
    read="fence_virt.conf(5), GROUPS",
)
def test_no_other_machine(lab: Lab, stranger: str) -> None:
    """A node can neither see nor switch a machine that is not a node"""
    node = _choose_caller(lab)
    key = stonith.find_key_file(node)

    def try_actions() -> list[str]:
        """Return the actions that the device allows on the stranger. Status 2 means "off"."""
        actions = []
        for action in ("status", "off", "on", "reboot"):
            result = node.run("fence_xvm -o %s -H %s -k %s -t 3", action, stranger, key)
            if result.status in (0, 2):
                actions.append(action)
        if stranger in node.run("fence_xvm -o list -k %s -t 3", key).stdout:
            actions.append("list")
        return actions

    # Retried: two requests at the same time disturb each other, and the monitor asks as well.
    require_soon(
        lambda: node.run("fence_xvm -o status -H %s -k %s -t 5", node.name, key).ok or "refused",
        lambda answer: answer is True,
        within="daemon",
        expected=f"{node.name} may ask for its own status",
        command=f"fence_xvm -o status -H {node.name}",
    )
    allowed = try_actions()
    state = lab.hypervisor.state(stranger)
    require(
        not allowed and state == "shut off",
        expected="each refused: status, off, on, reboot, list",
        observed=f"allowed: {describe(allowed)}; the machine is {state}",
        command="fence_xvm -o off -H NAME",
        says=lambda: f"The device gives {node.name} access to `{stranger}`, which is not a node.",
    )


@pytest.mark.check(
    points=2,
    needs=("key",),
    hint=(
        "the device does not check its callers: fence_virt.conf needs `key_file`, and neither "
        "`auth` nor `hash` may be none"
    ),
    more=(
        "`groups` must name the nodes' addresses as `ip`; `FenceDevice(lab).start(key)` writes the "
        "whole file again"
    ),
    read="fence_virt.conf(5), GROUPS",
)
def test_no_other_caller(lab: Lab) -> None:
    """The device refuses a wrong key, and the right key from a machine that is not a node"""
    node = _choose_caller(lab)
    key = stonith.find_key_file(node)
    address = f"{lab.settings.subnet[-2]}/{lab.settings.subnet.prefixlen}"
    host = lab.settings.host_address

    def ask_as_each_caller() -> dict[str, str]:
        right = node.run("fence_xvm -o status -H %s -k %s -t 5", node.name, key)
        wrong_key = node.run(OTHER_KEY, node.name)
        no_node = node.run(NO_NODE, address, host, node.name, key)
        return {
            "a node with the key": ANSWERS.get(right.status, "no answer"),
            "a node with another key": ANSWERS.get(wrong_key.status, "no answer"),
            "no node, with the key": ANSWERS.get(no_node.status, "no answer"),
        }

    want = {
        "a node with the key": "answered",
        "a node with another key": "no answer",
        "no node, with the key": "refused",
    }
    require_soon(
        ask_as_each_caller,
        lambda answers: answers == want,
        within="daemon",
        expected=describe(want),
        command="fence_xvm -o status -H NAME -k KEY",
        says=_findings.explain_callers,
    )


@pytest.mark.check(
    points=1,
    needs=("key",),
    hint="`device.stop()` and then `device.start()` run the daemon with the right privileges",
    more="do not start `fence_virtd` by hand: it must reach libvirt through halab's proxy",
    read="halabctl.root_side.broker.power_proxy; setpriv(1)",
)
def test_power_only(lab: Lab, stranger: str) -> None:
    """The device's daemon does not run as root, and may only read states and switch power"""
    want = {
        "it is root": False,
        "look at a node": True,
        "start another machine": False,
        "define a machine": False,
        "run a shell in a node": False,
    }
    powers = FenceDevice(lab).powers()
    require(
        powers == want,
        expected=describe(want),
        observed=powers,
        command="ps -o user,args -C fence_virtd; virsh -c URI …, as that user",
        says=lambda: _findings.explain_root_daemon(powers),
    )


# -- the live drills -------------------------------------------------------------------------------


@pytest.mark.check(
    points=3,
    needs=READY,
    hint="read on the other nodes what the fencer tried: `journalctl -t pacemaker-fenced`",
    more=(
        "`crm configure show` has the device, its parameters and the topology; `stonith_admin "
        "--reboot NAME` tries again, and `virsh list` shows whether the machine restarts"
    ),
    read="Pacemaker Explained, fencing",
)
def test_fences(lab: Lab, drills: tuple[Drill, ...]) -> None:
    """Each node that hung was fenced: the history reports it, and its machine really restarted"""
    unfenced = {drill.victim: drill.unfenced for drill in drills if drill.unfenced}
    require(
        not unfenced,
        expected="each node that hung is fenced, in the history and as seen from outside",
        observed=unfenced,
        command="stonith_admin --history '*' --verbose; virsh list --all",
        says=lambda: _findings.explain_unfenced(
            lab.nodes[0], next(drill for drill in drills if drill.unfenced)
        ),
    )


@pytest.mark.check(
    points=3,
    needs=("fences",),
    hint="`journalctl -t pacemaker-fenced` shows when the device reported its success",
    more=(
        "`crm configure show type:primitive` names the agent; after `stonith_admin --reboot NAME` "
        "the machine must be off already"
    ),
    read="Pacemaker Explained, fencing",
)
def test_fenced_first(lab: Lab, drills: tuple[Drill, ...]) -> None:
    """A fenced machine was off before another node held its address"""
    wrong = {}
    for drill in drills:
        if not drill.served:
            continue
        if drill.moved is None:
            wrong[drill.victim] = "its address was never held elsewhere"
        elif drill.moved < drill.restarted[drill.victim]:
            wrong[drill.victim] = "its address was held elsewhere while the machine still ran"
    require(
        not wrong,
        expected="off first, then held elsewhere",
        observed=wrong,
        command="stonith_admin --history '*' --verbose; crm_mon -1",
        says=lambda: _findings.explain_early_move(
            lab.nodes[0], next(drill for drill in drills if drill.victim in wrong)
        ),
    )


@pytest.mark.check(
    points=3,
    needs=READY,
    hint="only the cluster may add the address, and only after its old holder is off",
    more="`crm configure show type:primitive` names the agent; `stonith_admin --reboot` tries it",
    read="Pacemaker Explained, fencing",
)
def test_never_two(lab: Lab, drills: tuple[Drill, ...]) -> None:
    """At no moment of the drills did two nodes hold the address"""
    names = {name for drill in drills for double in drill.doubles for name in double.nodes}
    require(
        not names,
        expected="one holder or none at any time",
        observed=f"held at the same time by {describe(sorted(names))}",
        command=add_place("ip -4 addr", "on every node"),
        says=lambda: _findings.explain_two_holders(
            lab.nodes[0], next(drill for drill in drills if drill.doubles)
        ),
    )


@pytest.mark.check(
    points=2,
    needs=READY,
    hint="a node that is cut off must lose quorum; check the votes with `corosync-quorumtool`",
    more="the fencing history names the node that asked for each fencing",
    read="Pacemaker Explained, no-quorum-policy",
)
def test_minority_fences_nobody(lab: Lab, drills: tuple[Drill, ...]) -> None:
    """The partition without quorum fenced no node"""
    wrong = {}
    for drill in drills:
        targets = {*drill.restarted, *(event.target for event in drill.events)}
        others = sorted(targets - {drill.victim})
        if others:
            wrong[f"when {drill.victim} was cut off"] = f"fenced as well: {describe(others)}"
        elif any(event.origin == drill.victim for event in drill.events):
            wrong[f"when {drill.victim} was cut off"] = "it asked for its own fencing"
    require(
        not wrong,
        expected="only the node that was cut off is fenced, and not by itself",
        observed=wrong,
        command="stonith_admin --history '*' --verbose",
        says=lambda: _findings.explain_minority(lab.nodes[0]),
    )


@pytest.mark.check(
    points=2,
    needs=("fences",),
    hint="read on that node why corosync or pacemaker did not start at boot",
    more=(
        "a unit with `Before=corosync.service` that sleeps, enabled on every node; corosync and "
        "pacemaker enabled too"
    ),
    read="systemd.unit(5); sbd(8), SBD_DELAY_START",
)
def test_returns(lab: Lab, drills: tuple[Drill, ...]) -> None:
    """Each fenced node came back by itself, but only after the others could notice its loss"""
    token, consensus = corosync.timeouts(corosync.cmap(lab.nodes[0]))
    # A slow lab lengthens the token, but not the seconds that a student has written.
    shortest = (token + consensus) / 1000 / max(lab.settings.timeout_scale, 1)
    wrong = {}
    for drill in drills:
        if drill.missing:
            wrong[drill.victim] = drill.missing
        elif drill.late is None:
            wrong[drill.victim] = "corosync did not run again"
        elif drill.late <= shortest:
            wrong[drill.victim] = "corosync started sooner after the machine did"
    with hinted(lambda: _explain_staying_off(lab)):
        require(
            not wrong,
            expected=(
                "all nodes ready again, and corosync on the fenced node started no sooner than "
                "token + consensus after its machine"
            ),
            observed=wrong,
            command="systemctl is-enabled corosync pacemaker corosync-delay",
            says=lambda: _findings.explain_bad_return(
                lab,
                next(drill for drill in drills if drill.victim in wrong),
                (token + consensus) / 1000,
            ),
        )
    if error := drills[-1].unhealed:
        raise error
    slow = [drill.victim for drill in drills if _waits_too_long(lab.node(drill.victim), drill.late)]
    require(
        not slow,
        expected="a delay at boot of less than a minute",
        observed=f"corosync started more than a minute after the machine: {describe(slow)}",
        command="systemd-analyze blame",
        says=lambda: _findings.explain_slow_return(lab.node(slow[0])),
    )


def _waits_too_long(node: Node, late: float | None) -> bool:
    """Tell whether corosync waited longer at boot than the task allows.

    `late` has the seconds from the machine's start until corosync ran. If that is too long, we
    count again from when the system and its network were up, so that a slow boot does not count.
    """
    longest = LONGEST_DELAY + seconds("daemon")  # the units around the delay take time, too
    if (late or 0) <= longest:
        return False
    *booted, started = map(int, node.check_output(BOOT_TIMES).split())
    return (started - max(booted)) / 1e6 > longest


def _explain_staying_off(lab: Lab) -> Finding | None:
    """Name each setting with which a fenced machine stays off."""
    node = lab.nodes[0]
    options = effective.options(node, pacemaker.cib(node))
    remedies = {}
    option = "fencing-action" if "fencing-action" in options else "stonith-action"
    if options.get(option, "reboot") != "reboot":
        remedies[f"`{option}={options[option]}`"] = f"`crm configure property {option}=reboot`"
    for name, device in stonith.read_devices(node).items():
        if device.runs("reboot") == "off":
            given = _findings.name_action_parameter(device, "reboot")
            remedies[f"`{given}=off` of {name}"] = f"`crm resource param {name} delete {given}`"
    if not remedies:
        return None
    return Finding(
        f"A fenced machine stays off, because of {' and '.join(remedies)}.",
        "let the cluster reboot it, so that the node returns by itself",
        " and ".join(remedies.values()),
    )
