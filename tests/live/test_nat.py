"""Chapter 01 refuses a NAT rule that translates between the nodes, and its correction suffices."""

from pathlib import Path

import pytest

from halab.core.timeouts import eventually
from halab.course import exercises
from tests.needs import cannot_run

CHAIN = "ip halab postrouting"
#: Whether bridged packets pass the host's rules. A kernel without br_netfilter lacks this file.
BRIDGED = Path("/proc/sys/net/bridge/bridge-nf-call-iptables")
#: A rule -> whether it leaves packets between the nodes alone.
RULES = {
    "masquerade": False,
    "ip saddr {net} masquerade": False,
    "ip protocol tcp masquerade": False,
    "snat to {uplink}": False,
    "oifname eth0 masquerade": True,
    "oifname eth0 snat to {uplink}": True,
    "iifname {bridge} masquerade": True,
    "ip saddr {net} ip daddr != {net} masquerade": True,
}


@pytest.fixture(scope="module")
def live(live):
    return live.after("02")


def answer(live, rule):
    """Do what the cell of the exercise does."""
    s = live.settings
    rule = rule.format(net=s.subnet, uplink=s.uplink_address, bridge=s.bridge)
    script = f"{exercises.find('nat').undo}; nft add rule {CHAIN} '{rule}'"
    assert live.halab("exec", "--", "sh", "-ec", script).ok


def translated(live):
    """Whether a connection between two nodes really arrives with another address."""
    first, second = live.lab.nodes[:2]
    seen = live.halab("ssh", first.name, f"ssh {second.name} 'echo $SSH_CLIENT'")
    return seen.stdout.split()[0] != str(first.address)


@pytest.mark.parametrize("bridged", [1, 0])
@pytest.mark.parametrize(("rule", "right"), RULES.items())
def test_the_verdict_is_the_same_with_and_without_br_netfilter(live, rule, right, bridged):
    if BRIDGED.exists():
        live.lab.host.check_output("echo %s > %s", bridged, BRIDGED)
    answer(live, rule)
    assert translated(live) == (bridged and BRIDGED.exists() and not right)
    done = live.halab("check", "01")
    assert done.status == (0 if right else 1), done.stdout
    assert ("keep their source address" in done.stdout) != right


def test_chapter_02_names_nat_and_goes_on_after_the_correction(live):
    if not BRIDGED.exists():
        cannot_run("this kernel lacks br_netfilter")
    live.lab.host.check_output("echo 1 > %s", BRIDGED)
    answer(live, "masquerade")

    def names_nat():
        said = " ".join(live.halab("check", "02").stdout.split())
        return "exercise `nat` of chapter 01" in said and "ring0_addr" not in said

    eventually(names_nat, within="membership", what="chapter 02 names NAT")
    answer(live, "oifname eth0 masquerade")
    done = live.halab("check", "02")
    assert done.ok, done.stdout
