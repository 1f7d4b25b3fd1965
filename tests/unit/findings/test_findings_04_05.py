"""The explanations of chapters 04 and 05, and of the helpers that they share."""

from types import SimpleNamespace

import pytest
from lxml import etree

from halab.access.addresses import Place
from halab.cluster import causes, effective, pacemaker
from halab.core import timeouts
from halab.drills.units import DownUnit
from halab.grading.expect import Mismatch, describe
from halab.lab.lab import Lab
from halab.lab.node import Node
from halab.our_checks.ch04_virtual_ip import _findings as address
from halab.our_checks.ch05_apache import _findings as site
from halab.our_checks.ch05_apache import chapter_05
from halab.our_checks.ch05_apache import test_05_apache as checks
from halab.our_checks.common import agents, apache_findings, definition_findings, symptoms

STATUS = """<pacemaker-result><summary><current_dc with_quorum="true"/></summary><resources>
<resource id="ClusterIP" role="Started" active="true"><node name="pacemaker01"/></resource>
<resource id="WebSite" role="%s" active="true"><node name="pacemaker02"/></resource>
</resources></pacemaker-result>"""


def cib(text):
    return etree.fromstring(f"<cib><configuration>{text}</configuration></cib>")


def answer(monkeypatch, stdout="", ok=False):
    monkeypatch.setattr(Node, "run", lambda *_, **__: SimpleNamespace(stdout=stdout, ok=ok))


@pytest.fixture
def lab(settings, monkeypatch):
    monkeypatch.setattr(Node, "state", "running")
    answer(monkeypatch)
    return Lab(settings)


def test_starting_is_not_running_and_the_verdict_names_configfile(lab, monkeypatch):
    web = effective.Resource("ocf:heartbeat:apache", {"configfile": "/etc/site.conf"}, 0, ())
    trial = SimpleNamespace(status=agents.NOT_STARTED, stderr="ERROR: AH00534: No MPM loaded.")
    monkeypatch.setitem(timeouts.WAITS, "resource", 0)
    monkeypatch.setattr(pacemaker, "cib", lambda _: cib(""))
    monkeypatch.setattr(effective, "resources", lambda *_: {"WebSite": web})
    monkeypatch.setattr(agents, "try_apache", lambda *_: trial)
    answer(monkeypatch, STATUS % "Started")
    checks.test_tidy(lab)
    answer(monkeypatch, STATUS % "Starting")
    with pytest.raises(Mismatch, match=r"^WebSite has `configfile=/etc/site\.conf`") as raised:
        checks.test_tidy(lab)
    assert "apache2ctl -t -f /etc/site.conf" in raised.value.fix


@pytest.mark.parametrize(("status", "said"), [(0, ""), (agents.NOT_STARTED, "exit status 124\n")])
def test_a_start_that_is_only_slow_passes_but_hides_no_mistake(lab, monkeypatch, status, said):
    web = effective.Resource("ocf:heartbeat:apache", {}, 0, ())
    monkeypatch.setitem(timeouts.WAITS, "resource", 0)
    monkeypatch.setattr(pacemaker, "cib", lambda _: cib(""))
    monkeypatch.setattr(effective, "resources", lambda *_: {"WebSite": web})
    monkeypatch.setattr(
        agents, "try_apache", lambda *_: SimpleNamespace(status=status, stderr=said)
    )
    monkeypatch.setattr(site, "explain_untidy", lambda *_: None)
    answer(monkeypatch, STATUS % "Starting")
    checks.test_tidy(lab)
    answer(monkeypatch, STATUS.replace("ClusterIP", "Try") % "Starting")
    with pytest.raises(Mismatch):
        checks.test_tidy(lab)


@pytest.mark.parametrize("planted", [False, True])
def test_a_diagnosis_keeps_its_cause(lab, monkeypatch, planted):
    for module in (definition_findings, apache_findings):
        monkeypatch.setattr(module, "is_diagnosis_running", lambda lab: planted)
    ip = effective.Resource("ocf:heartbeat:IPaddr2", {"nic": "eth1"}, 0, ())
    assert (
        "eth1" in str(definition_findings.explain_refusal(lab[1], "ClusterIP", ip, "findif"))
    ) != planted
    assert bool(apache_findings.describe_symptom_only(lab[1])) == planted


def test_a_failure_is_put_into_words(lab):
    failure = symptoms.pacemaker.Failure("my_ip_start_0", "pacemaker02", "Not configured")
    found = symptoms.explain_failure(lab[1], [failure])
    assert found.sentence == 'The start of my_ip failed on pacemaker02: "Not configured".'


def test_the_node_with_the_rarest_view_comes_first(lab):
    views = {node.name: symptoms.View((1, 2, 3), True, str(node is lab[2])) for node in lab}
    assert symptoms.explain_disagreement(lab, views).sentence.startswith(
        "pacemaker02 reports another"
    )


@pytest.mark.parametrize(
    ("section", "content", "value", "start"),
    [
        ("rsc_defaults", '<nvpair name="resource-stickness"/>', "", "Pacemaker ignores `resource"),
        ("crm_config", '<nvpair name="default-resource-stickiness"/>', "", "Pacemaker ignores `d"),
        ("rsc_defaults", '<rule/><nvpair name="resource-stickiness"/>', "", "A rule limits"),
        ("rsc_defaults", '<nvpair name="resource-stickiness"/>', "lots", "The stickiness `lots`"),
        ("rsc_defaults", '<nvpair name="stickiness"/>', "", "Pacemaker ignores `stickiness`"),
        ("rsc_defaults", "", "", "ClusterIP has no stickiness"),
    ],
)
def test_the_reason_for_too_little_stickiness_comes_first(section, content, value, start):
    found = address.explain_stickiness(cib(f"<{section}><a>{content}</a></{section}>"), value)
    assert found.sentence.startswith(start)


@pytest.mark.parametrize(
    ("advice", "end"),
    [
        (causes.Advice("remove it", "`undo`", ("`a=1` of R",)), ", because of `a=1` of R."),
        (
            causes.Advice("remove one", "`undo`", ("`a=1`", "`b=2`")),
            ", because of `a=1` and `b=2`.",
        ),
        (causes.Advice("look at the journal", "`undo`"), "."),
    ],
)
def test_a_setting_that_the_scheduler_blames_is_in_the_sentence(advice, end):
    found = definition_findings.blame_settings("R would not start.", advice)
    assert (found.sentence, found.more) == (f"R would not start{end}", "`undo`")


@pytest.mark.parametrize(
    ("explain", "text", "words"),
    [
        (site.explain_colocation, "", "No colocation"),
        (
            site.explain_colocation,
            '<rsc_colocation rsc="ClusterIP" with-rsc="WebSite"/>',
            "depends on",
        ),
        (
            site.explain_colocation,
            '<rsc_colocation rsc="WebSite" with-rsc="ClusterIP" score="5"/>',
            "5,",
        ),
        (
            site.explain_order,
            '<group><a id="WebSite"/><a id="ClusterIP"/></group>',
            "WebSite first",
        ),
        (
            site.explain_order,
            '<rsc_order first="WebSite" then="ClusterIP"/>',
            "starts WebSite before",
        ),
        (
            site.explain_order,
            '<rsc_order first="ClusterIP" then="WebSite" first-action="stop"/>',
            "stops",
        ),
    ],
)
def test_constraints(explain, text, words):
    assert words in explain(cib(text)).sentence


@pytest.mark.parametrize(
    ("places", "overlap"),
    [
        ("80", False),
        ("0.0.0.0:80 [::]:80", False),
        ("0.0.0.0:80 [::1]:80", False),
        ("127.0.0.1:80 192.0.2.1:80", False),
        ("80 80", True),
        ("80 127.0.0.1:80", True),
        ("0.0.0.0:80 127.0.0.1:80", True),
        ("[::]:80 127.0.0.1:80", True),
    ],
)
def test_only_overlaps_are_mended_and_only_on_nodes_with_power(lab, monkeypatch, places, overlap):
    def run(node, *_, **__):
        assert node.state == "running"
        return SimpleNamespace(ok=True, stdout="".join(f"Listen {p}\n" for p in places.split()))

    monkeypatch.setattr(
        Node, "state", property(lambda n: "running" if n.number > 1 else "shut off")
    )
    monkeypatch.setattr(Node, "run", run)
    monkeypatch.setattr(Node, "check_output", run)
    monkeypatch.setattr(chapter_05.until, "idle", run)
    assert chapter_05._replace_overlapping_lines(lab) == overlap
    assert chapter_05._open_port(lab)


def test_the_port_that_a_status_url_implies_is_named(monkeypatch):
    monkeypatch.setattr(apache_findings, "_quote_wrong_listen_lines", lambda *_: "`Listen 80`")
    parameters = {"statusurl": "https://localhost/server-status"}
    found = apache_findings.explain_start_error(
        SimpleNamespace(name="a"), parameters, "no status page"
    )
    assert "means port 443 of 127.0.0.1, but a has `Listen 80`" in found.sentence


def test_listen_is_not_blamed_if_apache_does_not_show_its_configuration(monkeypatch):
    monkeypatch.setattr(apache_findings._httpd, "read_directives", lambda *_: [])
    assert apache_findings._quote_wrong_listen_lines(None, "127.0.0.1", 80) == ""


@pytest.mark.parametrize("role", ['Started" failed="true', "Stopping"])
def test_apache_does_not_run_between_two_failed_starts(lab, monkeypatch, role):
    monkeypatch.setitem(timeouts.WAITS, "resource", 0)
    monkeypatch.setattr(site, "explain_untidy", lambda *_: None)
    answer(monkeypatch, STATUS % role)
    with pytest.raises(Mismatch, match="WebSite: does not run"):
        checks.test_tidy(lab)


@pytest.mark.parametrize(
    ("place", "words"),
    [
        ("nowhere", "No node holds"),
        (Place("eth0", 32), "has 10.0.0.1/32 on eth0, but needs"),
        (Place("eth0", 24, again=(Place("lo", 8),)), "once: as /24 on eth0 and /8 on lo."),
    ],
)
def test_a_misplaced_address_is_put_into_words(place, words):
    assert words in address.explain_placement("10.0.0.1", place, 24, "").sentence
    assert describe(place) == str(place)


@pytest.mark.parametrize(
    ("state", "command"),
    [
        ("masked", "systemctl is-enabled corosync"),
        ("disabled", "systemctl is-enabled corosync"),
        ("waiting", "systemctl cat corosync"),
        ("failed", None),
    ],
)
def test_the_advice_for_a_boot_follows_the_state_of_the_unit(state, command):
    reason = symptoms.describe_down_unit(DownUnit("corosync", state, "other.service is masked"))
    finding = symptoms.explain_boot_obstacle("It is gone.", reason)
    assert (finding and finding.command) == command


@pytest.mark.parametrize(
    ("status", "said", "is_slow"),
    [
        (agents.NOT_STARTED, "exit status 124\n", True),
        (agents.NOT_STARTED, "exit status 1\n", False),
        (agents.NOT_STARTED, "ERROR: a helper ended with exit status 124\n", False),
        (0, "", False),
    ],
)
def test_only_the_end_by_timeout_makes_a_trial_slow(status, said, is_slow):
    assert agents.has_timed_out(SimpleNamespace(status=status, stderr=said)) is is_slow
