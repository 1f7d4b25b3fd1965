"""Chapter 11: mistakes with clones, HAProxy and keepalived."""

from contextlib import contextmanager

from tests.mutants import alternative, edited, everywhere, mutant, spare
from tests.mutants.pacemaker import configured

STAGE = "11"
HAPROXY, KEEPALIVED = "/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf"
AFTER_BALANCED = "11/health_check 11/restart 11/crash 11/with_proxy"
AFTER_PROXIES = f"11/balanced {AFTER_BALANCED} 11/vrrp 11/follows"


def haproxy_with(nodes, script):
    return edited(nodes, HAPROXY, script, "systemctl reload haproxy")


@mutant("11/healthy")
def fencing_off_behind_a_balancer(lab):
    """A load balancer has no data, so somebody switched fencing off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("11/back_ends", f"11/balanced {AFTER_BALANCED}")
def a_back_end_watched_every_minute(lab):
    """The monitor of Apache runs once a minute."""
    with configured(lab, "crm configure set Web.monitor.interval 60s"):
        yield


@mutant("11/configured", f"11/proxies {AFTER_PROXIES}")
def a_typo_that_waits_for_a_restart(lab):
    """One node's file has a misspelt keyword, which its running HAProxy has not read."""
    with edited([spare(lab)], HAPROXY, "s/balance roundrobin/balanse roundrobin/"):
        yield
    everywhere(lab, "systemctl reload haproxy")  # the restored file is newer than the daemon


@mutant("11/proxies", AFTER_PROXIES)
def haproxy_with_two_masters(lab):
    """systemd starts HAProxy at boot, too."""
    everywhere(lab, "systemctl --quiet enable haproxy")
    yield
    everywhere(lab, "systemctl --quiet disable haproxy")


@mutant("11/balanced", AFTER_BALANCED)
def a_spare_that_knows_two_servers(lab):
    """The file of a node without the address lacks one server."""
    with haproxy_with([spare(lab)], f"/server {lab[1].address} /d"):
        yield


@mutant("11/health_check")
def a_health_check_that_only_connects(lab):
    """The health check opens a connection, and requests nothing."""
    with haproxy_with(lab.nodes, "/httpchk/d"):
        yield


@mutant("11/restart")
def no_retries(lab):
    """HAProxy gives up at the first refused connection."""
    with haproxy_with(lab.nodes, "s/retries 3/retries 0/"):
        yield


@mutant("11/crash")
def retries_of_connections_only(lab):
    """HAProxy repeats no request that it has sent."""
    with haproxy_with(lab.nodes, "/retry-on/d"):
        yield


@mutant("11/vrrp", "11/follows")
def keepalived_until_the_reboot(lab):
    """One node does not start keepalived at boot."""
    lab[1].check_output("systemctl --quiet disable keepalived")
    yield
    lab[1].check_output("systemctl --quiet enable keepalived")


@mutant("11/with_proxy")
def an_address_without_a_proxy(lab):
    """No constraint ties the virtual IP to HAProxy."""
    with configured(lab, "crm configure delete ip-with-proxy"):
        yield


@mutant("11/follows")
def a_script_that_nobody_tracks(lab):
    """Keepalived has the test, and the instance does not use it."""
    with edited(lab.nodes, KEEPALIVED, "/track_script/,/}/d", "systemctl restart keepalived"):
        yield


@mutant("11/health_check")
def a_spare_that_does_not_check_one_server(lab):
    """The file of a node without the address has no health check for the first server."""
    with haproxy_with([spare(lab)], f"/server {lab[1].address} /s/$/ no-check/"):
        yield


@mutant("11/crash")
def a_spare_that_repeats_no_request(lab):
    """A node without the address lacks `retry-on`."""
    with haproxy_with([spare(lab)], "/retry-on/d"):
        yield


@mutant("11/restart")
def retries_until_the_next_start(lab):
    """One node's file has lost its retries, and its running HAProxy still has them."""
    with edited([spare(lab)], HAPROXY, "s/retries 3/retries 0/"):
        yield
    everywhere(lab, "systemctl reload haproxy")


@mutant("11/vrrp", "11/follows")
def another_router_id_after_the_next_start(lab):
    """One node's file has another virtual_router_id, which its keepalived has not read."""
    with edited([lab[1]], KEEPALIVED, "s/virtual_router_id 51/virtual_router_id 52/"):
        yield
    lab[1].check_output("systemctl reload keepalived")


@mutant("11/follows")
def a_spare_whose_script_always_fails(lab):
    """A node without keepalived's address tests for a misspelt program, so it never takes over."""
    address = f"{lab.settings.names['PREFIX']}.200"
    node = next(node for node in lab if address not in node.seen_addresses)
    with edited(
        [node], KEEPALIVED, "s/pidof haproxy/pidof haprox/", "systemctl restart keepalived"
    ):
        yield


@contextmanager
def nonlocal_bind(lab):
    """Programs may bind an address that their node does not hold, also after a boot."""
    path = "/etc/sysctl.d/nonlocal.conf"
    everywhere(lab, f"echo net.ipv4.ip_nonlocal_bind=1 > {path}; sysctl --load {path}")
    yield
    everywhere(lab, f"rm {path}; sysctl net.ipv4.ip_nonlocal_bind=0")


@alternative
def haproxy_at_the_virtual_addresses_only(lab):
    """HAProxy binds the two virtual addresses, and not those of its node."""
    script = f"s/bind :80/bind {lab.virtual_ip}:80,{lab.settings.names['PREFIX']}.200:80/"
    with nonlocal_bind(lab), haproxy_with(lab.nodes, script):
        yield


@alternative
def the_least_busy_server(lab):
    """HAProxy balances by connections, and names the failures after which it tries again."""
    script = "s/roundrobin/leastconn/; s/all-retryable-errors/conn-failure empty-response/"
    with haproxy_with(lab.nodes, script):
        yield
