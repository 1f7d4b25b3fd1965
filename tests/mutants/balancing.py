"""Chapter 11: mistakes with clones, HAProxy and keepalived."""

from contextlib import contextmanager

from tests.mutants import alternative, edited, everywhere, mutant, spare
from tests.mutants.pacemaker import configured

STAGE = "11"
HAPROXY, KEEPALIVED = "/etc/haproxy/haproxy.cfg", "/etc/keepalived/keepalived.conf"
PORTS = "/etc/apache2/ports.conf"
AFTER_BALANCED = "11/health_check 11/restart 11/crash 11/with_proxy"
AFTER_PROXIES = f"11/balanced {AFTER_BALANCED} 11/vrrp 11/follows"


def haproxy_with(nodes, script):
    return edited(nodes, HAPROXY, script, "systemctl reload haproxy")


@mutant("11/healthy")
def fencing_off_behind_a_balancer(lab):
    """A load balancer has no data, so somebody switched fencing off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("11/back_ends")
def a_back_end_watched_every_minute(lab):
    """The monitor of Apache runs once a minute."""
    with configured(lab, "crm configure set Web.monitor.interval 60s"):
        yield


@mutant("11/configured", f"11/proxies {AFTER_PROXIES}")
def a_typo_that_waits_for_a_restart(lab):
    """One node's file has a misspelt keyword, which its running HAProxy has not read."""
    with edited([spare(lab)], HAPROXY, "s/balance roundrobin/balanse roundrobin/"):
        yield
    everywhere(lab, "systemctl reload haproxy")  # saves later checks a copy of HAProxy


@mutant("11/configured", f"11/proxies {AFTER_PROXIES}", shows="is valid, so copy it")
def haproxy_with_debians_file(lab):
    """One node has the file of the package, whose only socket is for the administrator."""
    with edited([spare(lab)], HAPROXY, "/^frontend /,$d"):
        yield
    everywhere(lab, "systemctl reload haproxy")


@mutant("11/proxies")
def haproxy_with_two_masters(lab):
    """systemd starts HAProxy at boot, too."""
    everywhere(lab, "systemctl --quiet enable haproxy")
    yield
    everywhere(lab, "systemctl --quiet disable haproxy")


@mutant("11/balanced", AFTER_BALANCED)
def a_spare_that_knows_two_servers(lab):
    """The file of a node without the address lacks one server."""
    with haproxy_with([spare(lab)], f"/server {lab[1].name} /d"):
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


@mutant("11/vrrp")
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
    with haproxy_with([spare(lab)], f"/server {lab[1].name} /s/$/ no-check/"):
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


@mutant("11/vrrp")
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


@mutant("11/back_ends")
def a_back_end_with_a_second_port(lab):
    """One Apache also listens at port 8000."""
    with edited([spare(lab)], PORTS, "1i Listen 8000", "apache2ctl graceful"):
        yield


@mutant("11/back_ends", f"11/balanced {AFTER_BALANCED}")
def another_port_after_the_next_start(lab):
    """One node's ports.conf names port 80 again, and its running Apache has not read it."""
    with edited([spare(lab)], PORTS, "s/^Listen 8080/Listen 80/"):
        yield


@mutant("11/proxies", AFTER_PROXIES)
def a_proxy_that_is_a_dummy(lab):
    """HAProxy was started by hand, and the cluster's resource only has its name."""
    dummy = '<primitive id="Proxy" class="ocf" provider="pacemaker" type="Dummy"/>'
    with configured(lab, f"cibadmin --modify --scope resources --xml-text '{dummy}'"):
        everywhere(lab, "systemctl start haproxy")
        yield


@mutant("11/proxies")
def keepalived_pulls_haproxy_in(lab):
    """HAProxy's unit is disabled, but keepalived's unit wants it."""
    node, folder = spare(lab), "/etc/systemd/system/keepalived.service.wants"
    node.check_output("systemctl add-wants keepalived.service haproxy.service")
    yield
    node.check_output("rm -r %s; systemctl daemon-reload", folder)


@mutant("11/with_proxy")
def a_dead_proxy_that_is_ignored(lab):
    """The monitor of HAProxy has on-fail=ignore."""
    with configured(lab, "crm configure set Proxy.monitor.on-fail ignore"):
        yield


@mutant("11/health_check")
def an_older_file_moved_into_place(lab):
    """One node has got its old file back, which has no test of the page; nobody reloaded it."""
    node = spare(lab)
    node.check_output(
        f"cp {HAPROXY} /root/before; sed /httpchk/d {HAPROXY} > {HAPROXY}.old; "
        f"touch -d yesterday {HAPROXY}.old; mv {HAPROXY}.old {HAPROXY}"
    )
    yield
    node.check_output(f"cp /root/before {HAPROXY}; systemctl reload haproxy")


@mutant("11/crash")
def a_better_file_that_nobody_loaded(lab):
    """One node's file has `retry-on`, and its running HAProxy does not."""
    node = spare(lab)
    with haproxy_with([node], "/retry-on/d"):
        node.check_output(f"cp /root/before {HAPROXY}")
        yield


@mutant("11/vrrp")
def keepalived_enabled_for_this_boot(lab):
    """One node has enabled keepalived with --runtime."""
    lab[1].check_output("systemctl disable keepalived && systemctl enable --runtime keepalived")
    yield
    lab[1].check_output("systemctl disable --runtime keepalived && systemctl enable keepalived")


@mutant("11/vrrp", "11/follows")
def keepalived_as_a_resource(lab):
    """The cluster manages keepalived, which systemd starts, too."""
    commands = "primitive Vrrp systemd:keepalived op monitor interval=10s\nclone VrrpClone Vrrp"
    with configured(lab, f"echo '{commands}' | crm configure load update -"):
        yield
    everywhere(lab, "systemctl start keepalived")


@mutant("11/balanced", AFTER_BALANCED)
def one_server_for_each_client(lab):
    """HAProxy chooses the server by the client's address, although no server is down."""
    with haproxy_with(lab.nodes, "s/roundrobin/source/"):
        yield


@mutant("11/healthy")
def a_core_file_behind_a_balancer(lab):
    """A daemon of the cluster has left a core file."""
    lab[1].check_output("touch /var/lib/pacemaker/cores/core")
    yield
    lab[1].check_output("rm /var/lib/pacemaker/cores/core")


@contextmanager
def at_the_virtual_addresses(lab, path):
    """HAProxy binds the two virtual addresses. The file at `path` allows that without them."""
    script = f"s/bind :80/bind {lab.virtual_ip}:80,{lab.settings.names['PREFIX']}.200:80/"
    everywhere(lab, f"echo net.ipv4.ip_nonlocal_bind=1 > {path}; sysctl --load {path}")
    with haproxy_with(lab.nodes, script):
        yield
    everywhere(lab, f"rm {path}; sysctl net.ipv4.ip_nonlocal_bind=0")


@mutant("11/configured")
def a_nonlocal_bind_until_the_reboot(lab):
    """HAProxy binds the virtual addresses, and no boot sets ip_nonlocal_bind."""
    with at_the_virtual_addresses(lab, "/root/nonlocal.conf"):
        yield


@alternative
def haproxy_at_the_virtual_addresses_only(lab):
    """HAProxy binds the two virtual addresses, and not those of its node."""
    with at_the_virtual_addresses(lab, "/etc/sysctl.d/nonlocal.conf"):
        yield


@alternative
def comments_that_nobody_loaded(lab):
    """The files of Apache, HAProxy and keepalived got a comment after their daemons read them."""
    paths = f"{PORTS} {HAPROXY} {KEEPALIVED}"
    everywhere(lab, f"sed -i '1i # reviewed' {paths}")
    yield
    everywhere(lab, f"sed -i 1d {paths}; systemctl reload haproxy")


@alternative
def the_least_busy_server(lab):
    """HAProxy balances by connections, and names the failures after which it tries again."""
    script = "s/roundrobin/leastconn/; s/all-retryable-errors/conn-failure empty-response/"
    with haproxy_with(lab.nodes, script):
        yield
