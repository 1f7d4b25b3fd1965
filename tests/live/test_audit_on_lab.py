"""A lab confirms the audit: its repairs work in crmsh and pcs, and power cuts agree with it."""

import json
from contextlib import closing, suppress

import pytest
from lxml import etree

from halab.audit import agents
from halab.audit.judge import audit
from halab.cluster import pacemaker
from halab.core.errors import DeadlinePassed, HalabError
from halab.core.settings import load
from halab.core.timeouts import eventually
from halab.drills import recovery
from halab.drills.faults.node import power_cut
from halabctl.checker.image_shell import ImageShell
from halabctl.root_side.images.root_file_system import Image
from tests.live.audit_cases import CASES
from tests.live.livelab import labs

NODES = ("pacemaker01", "pacemaker02", "pacemaker03")
#: What a user would put in place of the words in capitals.
FILLED_IN = {"AGENT": "fence_xvm", "VALUE": "192.0.2.9"}
#: The lab's pacemaker is too old for this option, so its pcs refuses it.
TOO_NEW = "pcs property set fencing-enabled"
#: These commands talk to a running cluster, so no file can take them.
NEED_DAEMONS = ("cleanup", "cluster start", "node ready", "node online", "unmaintenance")


@pytest.fixture(scope="module")
def live():
    with labs() as make:
        live = make().after("07")
        ssh(live, "apt-get -qq install pcs")
        yield live


@pytest.fixture(scope="module")
def shell(live):
    with closing(ImageShell(Image(load()).folder, *agents.PACKAGES, "crmsh")) as shell:
        yield shell


def ssh(live, command):
    return live.halab("ssh", NODES[0], command, timeout=300).check()


def audit_the_lab(live, folder):
    (folder / "cib.xml").write_text(ssh(live, "cibadmin --query"))
    return json.loads(live.halab("audit", "--json", str(folder / "cib.xml"), timeout=300).stdout)


def apply(live, cib, commands):
    """Return a copy of the CIB after these commands. In their namespace, no cluster answers."""
    line = " && ".join(commands)
    for word, value in FILLED_IN.items():
        line = line.replace(word, value)
    script = (
        "export CIB_file=/tmp/repair.xml; cat > $CIB_file; "
        f"{line.replace('pcs ', 'pcs -f $CIB_file ')} >&2 && cat $CIB_file"
    )
    xml = etree.tostring(cib)
    run = lambda: live.lab[1].check_output("unshare -n sh -c %s", script, input=xml, timeout=120)  # noqa: E731
    answer = live.within(run)
    return etree.fromstring(answer[answer.index("<cib") :])


def summarize(report):
    return {(finding.kind, finding.object) for finding in report.faults}


@pytest.mark.parametrize(
    "name", [name for name, case in CASES.items() if case.faults or case.remarks]
)
def test_each_repair_ends_its_finding_and_makes_nothing_worse(live, shell, name):
    cib = CASES[name].make_cib(shell)
    before = audit(shell, cib)
    repairable = [finding for finding in before.findings if finding.repair.crm]
    assert all(finding.consequence for finding in before.findings if finding not in repairable)
    for finding in {finding.kind: finding for finding in repairable}.values():
        for commands in {finding.repair.crm, finding.repair.pcs}:
            if any(word in command for command in commands for word in (*NEED_DAEMONS, TOO_NEW)):
                continue
            after = audit(shell, apply(live, cib, commands))
            print(commands, after, sep="\n")
            assert (finding.kind, finding.object) not in {
                (f.kind, f.object) for f in after.findings
            }
            assert set(after.down_now) <= set(before.down_now)
            if len(after.down_now) == len(before.down_now):  # what now runs can also be lost
                assert summarize(after) <= summarize(before)
                assert set(after.fatal_nodes) <= set(before.fatal_nodes)


@pytest.mark.parametrize("tool", ["crm", "pcs"])
def test_the_repairs_for_a_running_cluster_work(live, tmp_path, tool):
    assert audit_the_lab(live, tmp_path)["survives"]
    ssh(live, "attrd_updater -N pacemaker02 -n 'fail-count-WebSite#start_0' -U 1")
    ssh(live, "crm node standby pacemaker02")
    ssh(live, "crm_attribute -N pacemaker03 -n maintenance -v true; crm_resource --wait")
    findings = audit_the_lab(live, tmp_path)["findings"]
    assert {"failure", "standby", "node-maintenance"} <= {finding["kind"] for finding in findings}
    for commands in dict.fromkeys(finding[tool] for finding in findings):
        ssh(live, commands)
    ssh(live, "crm_resource --wait")
    assert audit_the_lab(live, tmp_path)["findings"] == []


DB = """primitive Db ocf:pacemaker:Stateful op monitor interval=10s role=Promoted \
op monitor interval=11s role=Unpromoted
clone DbClone Db meta promotable=true
colocation with-primary inf: ClusterIP DbClone:Promoted
"""
MAIL = "primitive Mail ocf:pacemaker:Dummy op monitor interval=30s\n"
ONLY_FIRST = "rule {} -inf: #uname ne pacemaker01"
#: A cluster -> what `crm configure` adds to that of chapter 07, and whether it is broken.
CLUSTERS = {
    "the course's": ("", False),
    "a second service": (MAIL + "colocation apart -100: Mail ClusterIP", False),
    "one ban": ("location ban WebSite -inf: pacemaker02", False),
    "a primary": (DB, False),
    "two bans": ("location ban WebSite " + ONLY_FIRST.format(""), True),
    "a device that only one node may use": ("location ban Fencing " + ONLY_FIRST.format(""), True),
    "a level with a missing device": ("fencing_topology pattern:0[12]$ Gone", True),
    "a ban on the promoted role": (
        DB + "location ban DbClone " + ONLY_FIRST.format("$role=Promoted"),
        True,
    ),
    "no capacity": (
        MAIL.replace("op ", "utilization cpu=1 op ")
        + "node pacemaker03 utilization cpu=1\nproperty placement-strategy=utilization",
        True,
    ),
    "three services that exclude each other": (
        MAIL + MAIL.replace("Mail", "News") + "colocation apart -inf: Mail News ClusterIP",
        True,
    ),
}


def cut_power(lab, name):
    """Cut a node's power, and tell whether it gets fenced and every service comes back."""
    other = next(node for node in lab if node.name != name)
    recovery.wait_until_at_rest(other, within=120)
    before = pacemaker.status(other)
    services = set(before.resources) - set(before.devices)

    def has_recovered():
        now = pacemaker.status(other)
        elsewhere = {service for service in services if set(now.resources[service]) - {name}}
        is_fenced = name not in now.online + now.unclean
        return is_fenced and elsewhere == services and len(now.promoted) == len(before.promoted)

    survived = False
    with power_cut(lab[NODES.index(name) + 1]), suppress(DeadlinePassed):
        eventually(has_recovered, within=45, what="the services are back", retry=(HalabError,))
        survived = True
    recovery.recover(lab, recovery.Baseline(reachable=NODES, members=NODES, online=NODES))
    return survived


@pytest.mark.slow
@pytest.mark.parametrize("name", CLUSTERS)
def test_a_power_cut_does_what_the_audit_says(live, tmp_path, name):
    statements, is_broken = CLUSTERS[name]
    # A fenced node must stay off. Otherwise it could come back, and run the service again itself.
    ssh(live, "crm configure property stonith-action=off")
    ssh(live, "cibadmin --query -o configuration > /root/sound.xml")
    ssh(
        live,
        f"crm --force configure <<'END'\n{statements}\ncommit\nEND\nsleep 3; crm_resource --wait",
    )
    said, seen = {}, {}
    try:
        for node in NODES:  # each cut moves resources, so each needs its own audit
            rows = audit_the_lab(live, tmp_path)["losses"]
            said[node] = next(row["survives"] for row in rows if row["node"] == node)
            seen[node] = live.within(lambda node=node: cut_power(live.lab, node), timeout=400)
    finally:
        print(f"{name}: the audit said {said}, and the lab showed {seen}")
        ssh(live, "cibadmin --replace -o configuration -x /root/sound.xml; sleep 3")
        ssh(
            live,
            "crm_resource --wait; crm_resource --cleanup; stonith_admin --cleanup --history '*'",
        )
    assert said == seen and all(seen.values()) != is_broken
