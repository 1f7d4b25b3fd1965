"""The manual's drill of nginx works as it is typed, and a drill never measures another service."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import halab
from halab.core.errors import UsageError
from halab.core.paths import ROOT
from tests.live.livelab import labs

PAGE = (ROOT / "docs/your-work.md").read_text().split("\n## ")[1]


@pytest.fixture(scope="module")
def live():
    with labs() as make:
        yield make().after("05")


@pytest.fixture(scope="module")
def said(live):
    script = "\n".join(re.findall(r"(?m)^    (.*)", PAGE))
    env = os.environ | live.env | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(["bash", "-ec", script], env=env, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_page_ends_with_the_outage_of_nginx(said):
    assert 1 < float(re.search(r"the service was gone for (\S+) s", said)[1]) < 60


@pytest.mark.parametrize(
    "options, why",
    [
        ("--resource Shop", "http://192.168.100.101/ does not answer"),
        ("--resource ShopIP", "cannot tell what a client of ShopIP asks for"),
        ("--resource Shop --target http://192.168.100.100/", "not an address that moves with Shop"),
        ("--target http://192.168.100.101:8080/missing", "does not answer"),
        ("--target tcp://192.168.100.10:22", "not an address that the cluster manages"),
    ],
)
def test_it_refuses_to_guess(live, said, options, why):
    done = live.halab("drill", "power-cut", *options.split())
    assert (done.status, why in done.stderr) == (2, True), done.stderr


def test_each_node_takes_its_turn_and_the_configuration_stays(live, said):
    def configuration():
        return live.halab("ssh", "pacemaker01", "crm configure show").check()

    live.halab("ssh", "pacemaker01", "crm resource ban Shop pacemaker03").check()
    before = configuration()
    options = "--resource ShopApp --target tcp://192.168.100.101:8080 --each-node --json"
    found = json.loads(live.halab("drill", "move", *options.split(), timeout=600).check())
    victims = [one and one["victim"] for one in found["drills"].values()]
    assert (found["survived"], victims) == (True, ["pacemaker01", "pacemaker02", None])
    assert configuration() == before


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
