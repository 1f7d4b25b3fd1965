"""A drill names the mistakes in a user's own service, and refuses what it would have to guess."""

import json
from contextlib import contextmanager

import pytest

import halab
from halab.core.errors import UsageError
from tests.live import services
from tests.live.livelab import labs, owners_folder
from tests.live.services import SHOP, SHOP_CLIENT, VERIFY

NODES = ("pacemaker01", "pacemaker02", "pacemaker03")


@pytest.fixture(scope="module")
def live():
    with labs() as make:
        live = make().after("07")
        live.halab("image", "--package", "nginx", "--package", "redis-server", timeout=600).check()
        for node in NODES:
            ssh(live, services.INSTALL, node)
        ssh(live, services.ADD_SHOP)
        yield live


def ssh(live, command, node=NODES[0]):
    return live.halab("ssh", node, command, timeout=300).check()


def drill(live, *arguments):
    done = live.halab("drill", *arguments, timeout=1200)
    print(done.stderr, done.stdout)
    return done


@contextmanager
def mistake(live, make, mend, nodes=NODES):
    for node in nodes:
        ssh(live, make, node)
    try:
        yield
    finally:
        for node in nodes:
            ssh(live, mend, node)
        ssh(live, "crm_resource --cleanup; crm_resource --wait")


def find_idle_node(live):
    """Return a node that does not run the shop."""
    place = ssh(live, "crm_resource --locate --resource ShopApp")
    return next(node for node in NODES if node not in place)


def test_a_stop_that_gets_its_node_fenced_fails(live):
    folder = "/etc/systemd/system/nginx.service.d"
    unit = r"[Service]\nExecStop=\nExecStop=/bin/sleep 600\nTimeoutStopSec=700\n"
    make = f"mkdir -p {folder}; printf '{unit}' > {folder}/slow.conf; systemctl daemon-reload"
    with mistake(live, make, f"rm -r {folder}; systemctl daemon-reload"):
        done = drill(live, "standby", *SHOP_CLIENT)
    assert done.status == 1
    assert "the stop of ShopApp on" in done.stdout and "- the cluster fenced" in done.stdout


def test_a_key_that_one_node_lacks_fails(live):
    node, key = find_idle_node(live), "/etc/nginx/shop.key"
    with mistake(live, f"mv {key} /root", f"mv /root/shop.key {key}", [node]):
        done = drill(live, "service-killed", "--each-node", *SHOP_CLIENT)
    assert done.status == 1 and f"service-killed on {node} failed" in done.stdout
    assert f"the start of ShopApp on {node} failed" in done.stdout and "shop.key" in done.stdout


def test_a_node_that_answers_502_fails_and_does_not_keep_the_service(live):
    node, mark = find_idle_node(live), "/etc/nginx/backend-down"
    with mistake(live, f"touch {mark}", f"rm {mark}", [node]), owners_folder() as folder:
        options = ("--each-node", "--limit", "15", "--out", str(folder))
        done = drill(live, "standby", *options, *SHOP_CLIENT)
        assert ssh(live, f"curl -sk https://{SHOP}/") == "Welcome"
        assert json.loads((folder / "drill.json").read_text())["passed"] is False
        assert "HTTP status 502" in (folder / "index.html").read_text()
    assert done.status == 1 and f"on {node}, the client gets HTTP status 502" in done.stdout


def test_a_hang_that_no_monitor_notices_fails_although_its_port_is_open(live):
    options = ("--target", f"tcp://{SHOP}:443", "--limit", "1")
    done = drill(live, "service-frozen", *options)
    assert done.status == 1 and "nginx stayed frozen" in done.stdout


@pytest.mark.parametrize(
    "options, why",
    [
        ("--resource Shop", f"http://{SHOP}/ does not answer"),
        ("--resource shop", 'did you mean "Shop"'),
        ("--resource ShopIP", "cannot tell what a client of ShopIP asks for"),
        ("--resource Shop --target http://192.168.100.100/", "not an address that moves with Shop"),
        (f"--target http://{SHOP}:8080/", f"as the target: https://{SHOP}/"),
        (f"--target https://{SHOP}/ --expect Goodbye", "without the expected text"),
        ("--target tcp://192.168.100.10:80", "not an address that the cluster manages"),
        ("--resource Shop --command false", "your command fails even now"),
        ("--resource Shop --command true --verify true", "also finds what nobody wrote"),
        ("--process nothing", "nothing does not run on"),
    ],
)
def test_it_refuses_to_guess(live, options, why):
    done = drill(live, "power-cut", *options.split())
    assert (done.status, why in " ".join(done.stderr.split())) == (2, True)


def test_a_banned_node_is_not_drilled_and_the_configuration_stays(live):
    ban = "crm --wait configure location not-there Shop -inf: pacemaker03; crm_resource --wait"
    with mistake(live, ban, "crm configure delete not-there", NODES[:1]):
        before = ssh(live, "crm configure show")
        report = json.loads(drill(live, "move", "--each-node", "--json", *SHOP_CLIENT).check())
        assert ssh(live, "crm configure show") == before
    victims = [measured and measured["victim"] for measured in report["drills"].values()]
    assert (report["survived"], victims) == (True, ["pacemaker01", "pacemaker02", None])
    assert "the constraint not-there" in report["rounds"][2]["reasons"][0]


@pytest.mark.parametrize(
    ("harm", "repair", "named"),
    [
        (
            "crm configure primitive Broken ocf:heartbeat:Dummy params state=/nonexistent/x "
            "&& crm_resource --wait",
            "crm --force --wait configure delete Broken; crm_resource --refresh",
            "Broken_start_0",
        ),
        (
            "touch /var/lib/pacemaker/cores/core",
            "rm /var/lib/pacemaker/cores/core",
            "pacemaker01: /var/lib/pacemaker/cores/core",
        ),
    ],
    ids=["failed resource", "core file"],
)
def test_it_refuses_a_cluster_that_is_not_healthy_and_restarts_nothing(live, harm, repair, named):
    def daemons():
        ask = "pidof corosync pacemakerd"
        return live.within(lambda: live.lab.each(lambda node: node.check_output(ask)))

    def in_a_notebook():
        with pytest.raises(UsageError, match=named):
            halab.run_drill(live.lab, "power-cut")

    before = daemons()
    live.halab("ssh", "pacemaker01", harm).check()
    try:
        done = live.halab("drill", "power-cut")
        assert (done.status, named in " ".join(done.stderr.split())) == (2, True), done.stderr
        live.within(in_a_notebook)
        assert daemons() == before
    finally:
        live.halab("ssh", "pacemaker01", f"{repair} && crm_resource --wait").check()


@pytest.fixture(scope="module")
def redis(live):
    ssh(live, services.ADD_REDIS)
    return live


def test_a_replica_whose_start_hangs_fails_and_no_daemon_is_restarted(redis):
    before = ssh(redis, "pidof corosync pacemakerd")
    with mistake(redis, "touch /etc/redis/hang", "rm /etc/redis/hang"):
        done = drill(redis, "standby", "--command", services.WRITE, *VERIFY)
    assert done.status == 1 and "the start of Redis on" in done.stdout
    assert ssh(redis, "pidof corosync pacemakerd") == before and "reset" not in done.stderr


def test_writes_that_no_replica_has_are_counted_as_lost(redis):
    # Replication lags, as over a slow link: the primary's data does not reach the replicas.
    rule = "priority 100 from $(hostname -I | cut -d' ' -f1) ipproto tcp sport 6379 blackhole"
    place = ssh(redis, "crm_resource --locate --resource RedisIP")
    primary = [node for node in NODES if node in place]
    with mistake(redis, f"ip rule add {rule}", "ip rule del priority 100 || true", primary):
        done = drill(redis, "power-cut", "--command", services.WRITE, *VERIFY)
    assert done.status == 1 and "acknowledged writes, the first one with N=" in done.stdout
