"""A cause that a check has tested is in the verdict's sentence, and not only in its hint."""

from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest
from lxml import etree

from halab.cluster import corosync, effective, pacemaker
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch01_environment import _findings as environment
from halab.our_checks.ch02_corosync import _findings as membership
from halab.our_checks.ch04_virtual_ip import _findings as virtual_ip
from halab.our_checks.ch05_apache import _findings as apache
from halab.our_checks.ch06_drills import _findings as drills
from halab.our_checks.ch07_fencing import _findings as fencing
from halab.our_checks.ch11_load_balancing import _findings as balancing
from halab.our_checks.ch12_database import _findings as database
from halab.our_checks.ch13_membership import _findings as links
from halab.our_checks.ch14_two_nodes import _findings as two_nodes
from halab.our_checks.ch15_storage import _findings as storage
from halab.our_checks.common import _httpd, apache_findings, facts, stonith, symptoms
from halab.our_checks.common.problem import explain_on_node

PINGS = "totem {\ninterface {\nknet_ping_interval: 20000\n}\n}\n"
OWN_VALUE = """<primitive id="WebSite"><meta_attributes><nvpair name="%s" value="1"/>
</meta_attributes></primitive>"""


@pytest.fixture
def cluster(settings, monkeypatch):
    """Return a function that gives a lab this configuration, and these outputs of commands."""

    def make(configuration="", outputs=None):
        cib = etree.fromstring(f"<cib><configuration>{configuration}</configuration></cib>")

        def run(_, command, *__, **___):
            texts = [text for part, text in (outputs or {}).items() if part in command]
            return SimpleNamespace(stdout="".join(texts), ok=bool(texts))

        monkeypatch.setattr(Node, "state", "running")
        monkeypatch.setattr(Node, "answers", True)
        monkeypatch.setattr(Node, "run", run)
        monkeypatch.setattr(pacemaker, "cib", lambda _: cib)
        monkeypatch.setattr(effective, "find_effective_locations", lambda *_: ["ban"])
        monkeypatch.setattr(effective, "meta", lambda *_: "1")
        monkeypatch.setattr(effective, "options", lambda *_: {"stonith-enabled": "false"})
        return Lab(settings), cib

    return make


def cause(finding):
    return finding.sentence.partition(", because ")[2]


def use_device(monkeypatch, agent="fence_xvm", **params):
    device = stonith.Device("F", agent, params, True)
    monkeypatch.setattr(stonith, "read_devices", lambda _: {"F": device})
    monkeypatch.setattr(stonith, "list_agents", lambda _: (agent,))
    return device


def test_the_resource_that_adds_an_address(cluster):
    lab, _ = cluster('<primitive id="R"><nvpair name="ip" value="192.0.2.1"/></primitive>')
    addresses = [
        environment.HeldAddress(str(address), environment.Place("eth0", 24))
        for address in (lab[1].address, "192.0.2.1")
    ]
    assert "R adds it" in cause(environment.explain_address(lab, {lab[1].name: addresses}))


def test_the_timers_of_a_slow_link(cluster, monkeypatch):
    lab, _ = cluster(outputs={"cat %s": PINGS})
    monkeypatch.setattr(corosync, "find_config_path", lambda _: "corosync.conf")
    monkeypatch.setattr(corosync, "cmap", lambda _: {})
    monkeypatch.setattr(corosync, "timeouts", lambda _: (1000, 1200))
    assert "knet_ping_interval: 20000" in cause(
        membership.explain_slow_link(lab[1], "link 0 is slow")
    )
    assert "knet_ping_interval: 20000" in cause(links.explain_slow_link(lab))


def test_the_typo_of_another_resource_is_no_cause(cluster):
    _, cib = cluster(OWN_VALUE % "stickiness")
    assert virtual_ip.explain_stickiness(cib, "").sentence.startswith("ClusterIP has no stickiness")


def test_the_unit_that_pulls_apache_in(cluster, monkeypatch):
    lab, _ = cluster(outputs={"command -v": "", "is-enabled": "disabled", "WantedBy": "a.service"})
    monkeypatch.setattr(apache, "search_boot_scripts", lambda *_: ["apache2.service"])
    assert "a.service pulls it in" in cause(apache.explain_other_starter(lab[1], None))


def test_the_default_timeout(cluster):
    _, cib = cluster('<op_defaults><nvpair name="timeout" value="4"/></op_defaults>')
    assert "`timeout=4`" in cause(apache.explain_timeout(cib, "4 s"))


def test_location_constraints(cluster):
    lab, _ = cluster(outputs={"type:location": "location ban WebSite -inf: a"})
    assert "`location ban WebSite -inf: a`" in cause(
        drills.explain_second_move(lab[1], MagicMock())
    )
    assert "`ban`" in cause(links.explain_no_takeover(lab[1], "it would not run WebSite"))


def test_a_value_of_the_resource_itself(cluster):
    lab, cib = cluster(OWN_VALUE % "migration-threshold" + OWN_VALUE % "failure-timeout")
    assert "own `migration-threshold=1`" in cause(
        drills.explain_threshold(lab[1], cib, "moved", "moved")
    )
    assert "own `failure-timeout=1`" in cause(drills.explain_failure_timeout(cib, "1", 240))


def test_what_keeps_a_node_from_serving(cluster):
    lab, _ = cluster(outputs={"grep": "/etc/default/pacemaker:PCMK_node_start_state=standby"})
    assert "`PCMK_node_start_state=standby`" in cause(
        drills.explain_absent_node(lab[1], "stayed in standby")
    )
    assert "another program" in cause(
        drills.explain_unserved(lab, "No page.", "Address already in use")
    )


@pytest.mark.parametrize(("score", "is_ban"), [("-INFINITY", True), ("50", False)])
def test_a_banned_device(cluster, monkeypatch, score, is_ban):
    lab, _ = cluster(f'<rsc_location id="ban" score="{score}"/>')
    use_device(monkeypatch)
    assert ("`ban`" in cause(fencing.explain_no_device(lab[1], ["a"]))) == is_ban


def test_one_machine_for_all_targets(cluster, monkeypatch):
    lab, _ = cluster()
    assert "`port=a`" in cause(
        fencing.explain_wrong_machine(lab, use_device(monkeypatch, port="a"), "b")
    )


def test_several_property_sets(cluster):
    sets = "".join(f'<set id="{name}"><nvpair name="stonith-enabled"/></set>' for name in "ab")
    lab, _ = cluster(f"<crm_config>{sets}</crm_config>")
    assert "`a` and `b`" in cause(fencing.explain_fencing_off(lab[1]))


@pytest.mark.parametrize(
    ("attempt", "words"),
    [("Couldn't find anyone", "`fencing_topology`"), ("Delaying it using F", "pcmk_delay_base=99")],
)
def test_what_keeps_the_fencer_from_acting(cluster, monkeypatch, attempt, words):
    lab, _ = cluster("<fencing-level/>")
    use_device(monkeypatch, pcmk_delay_base="99")
    drill = SimpleNamespace(victim="a", reported=False, restarted=(), attempts=[attempt])
    assert words in cause(fencing.explain_unfenced(lab[1], drill))


def test_an_agent_that_only_reports_success(cluster, monkeypatch):
    lab, _ = cluster()
    use_device(monkeypatch, "fence_dummy")
    drill = SimpleNamespace(attempts=["Operation 'reboot' using F returned 0"])
    assert "`fence_dummy`" in cause(
        fencing.explain_false_success(lab[1], drill, "It kept running.")
    )


def test_a_delay_that_delays_nothing(cluster):
    unit = "Type=simple\nWantedBy=multi-user.target\nExecStart=sleep 7"
    lab, _ = cluster(outputs={"grep": "/etc/systemd/system/wait.service", "systemctl": unit})
    drill = SimpleNamespace(victim=lab[1].name, missing="", late=1.0)
    assert "`Type=simple`" in cause(fencing.explain_bad_return(lab, drill, 3.6))


def test_a_missing_colocation_or_order(cluster):
    lab, cib = cluster()
    left_behind = balancing.explain_left_behind(lab, "pacemaker", "it stayed", lab[1].name)
    assert "no colocation ties ClusterIP" in cause(left_behind)
    assert "no colocation ties DbIP" in cause(database.explain_address_on_standby(cib))
    assert "no order puts" in cause(database.explain_failed_cold_start(cib))


def test_a_server_that_was_not_reloaded(cluster, monkeypatch):
    lab, _ = cluster()
    monkeypatch.setattr(database.standbys, "read_from_files", lambda *_: "ANY 1 (*)")
    monkeypatch.setattr(database, "query", lambda *_: [[""]])
    assert "has not loaded" in cause(database.explain_not_synchronous(lab[1], None))


def test_a_preference_above_the_stickiness(cluster):
    lab, cib = cluster('<nvpair name="resource-stickiness" value="1"/>')
    assert "`resource-stickiness=1`" in cause(two_nodes.explain_move_back(lab[1], cib))


@pytest.mark.parametrize(("mounted", "words"), [(True, "both nodes"), (False, "no handler")])
def test_handlers_and_mounts_of_drbd(cluster, monkeypatch, mounted, words):
    lab, _ = cluster('<constraints><rsc_location id="drbd-fence-by-handler"/></constraints>')
    monkeypatch.setattr(storage.drbd, "read_options", lambda _: {"fencing": "resource-and-stonith"})
    monkeypatch.setattr(storage.drbd, "list_mounts", lambda _: mounted)
    assert "no handler `fence-peer`" in cause(
        storage.explain_stale_copy(lab, "a stale copy could serve")
    )
    assert words in cause(storage.explain_no_secondary(lab, "it is barred"))


@pytest.mark.parametrize(
    ("seconds", "disabled", "is_known"),
    [("5", "false", True), ("5", "true", False), ("60", "false", False)],
)
def test_only_a_timeout_below_msgwait(cluster, monkeypatch, seconds, disabled, is_known):
    lab, _ = cluster(outputs={"dump": "Timeout (msgwait)  : 20"})
    use_device(monkeypatch, "fence_sbd", power_timeout=seconds, disable_timeout=disabled)
    assert (
        "power_timeout"
        in cause(storage.explain_failed_takeover(lab, storage.shop.PowerCut(is_unfenced=True)))
    ) == is_known


def test_the_directives_of_apache(cluster):
    dump = "# In file: /etc/site.conf\nListen 127.0.0.1:80\nDocumentRoot /srv"
    lab, _ = cluster(outputs={_httpd.DUMP: dump, "cat %s": "My Test Site - pacemaker01"})
    assert "`Listen 127.0.0.1:80`" in cause(
        apache_findings.explain_not_listening(lab[1], "No page.")
    )
    assert "`DocumentRoot /srv`" in cause(apache_findings.explain_wrong_page(lab[1], "No page."))


def test_a_limit_of_a_unit_s_run_time(cluster):
    unit = "LoadState=loaded\nRequires=\nRequisite=\nBindsTo=\nRuntimeMaxUSec=1h\n\nboot boot"
    lab, _ = cluster(outputs={"RuntimeMaxUSec": unit})
    problem = facts.find_boot_problem(lab[1], "pacemaker.service")
    assert "`RuntimeMaxSec`" in cause(explain_on_node(lab[1], problem))


def test_an_apache_outside_the_cluster(cluster, monkeypatch):
    lab, _ = cluster()
    monkeypatch.setattr(pacemaker, "status", lambda _: SimpleNamespace(resources={}))
    finding = symptoms.explain_misplaced_apache(lab, [lab[1].name, lab[2].name], [lab[1].name], [])
    assert f"outside the cluster has started it on {lab[2].name}" in cause(finding)
