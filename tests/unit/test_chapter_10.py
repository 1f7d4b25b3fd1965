"""What the checks of chapter 10 decide without a cluster."""

import os
import random
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
from lxml import etree

from halab.core.command import quote
from halab.grading.expect import Mismatch
from halab.our_checks.ch10_operations import acl_rights, cib_backup, own_agent, own_alert
from halab.our_checks.ch10_operations import chapter_10 as chapter
from tests import listing

#: The CIB at the end of the chapter.
CIB = (Path(__file__).parent / "captured/trixie/cib-operations.xml").read_text()
checks = listing.modules()["10-operations"]
ACLS = """<cib><acls>
<acl_role id="look"><acl_permission kind="read"/></acl_role>
<acl_role id="change"><acl_permission kind="write" xpath="/cib"/></acl_role>
<acl_target id="viewer"><role id="look"/></acl_target>%s</acls></cib>"""


def with_tester(folder, script, limit):
    """The complaint about an ocf-tester that is this script."""
    tester = folder / "ocf-tester"
    tester.write_text(script)
    tester.chmod(0o755)
    command = ["bash", "-c", quote(own_agent.TESTER, 8099, "agent", limit)]
    env = {"PATH": f"{folder}:{os.environ['PATH']}"}
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=True)
    return own_agent.parse_complaint(done.stdout)


@pytest.mark.lengthy
def test_the_time_limit_is_for_each_action_and_not_for_all(tmp_path):
    script = "for k in $(seq 20); do sleep 0.2; done; echo agent passed all tests"
    assert with_tester(tmp_path, script, 3) is None


def test_an_action_whose_program_keeps_the_output_is_named(tmp_path):
    script = "action=monitor; action=start; said=`sh -c 'sleep 300 &' 2>&1`"
    assert with_tester(tmp_path, script, 2).symptom.endswith("the action start")


def test_the_first_complaint_is_quoted_and_no_optional_action(tmp_path):
    script = "echo '* no notify (optional)'; echo '* rc=1: first'; echo '* rc=1: second'"
    assert with_tester(tmp_path, script, 30) == own_agent.Flaw("rc=1: first")


@pytest.mark.parametrize(
    ("listens", "flaw"),
    [
        ({"tested": "", "start": "LISTEN", "stop": ""}, None),
        ({"tested": "LISTEN"}, own_agent.LEAVES_PROGRAM),
        ({"tested": "", "start": "LISTEN", "stop": "LISTEN"}, own_agent.LEAVES_PROGRAM),
        ({"tested": "", "start": "", "stop": ""}, own_agent.IGNORES_PORT),
    ],
)
def test_the_port_decides_although_ocf_tester_is_content(listens, flaw, monkeypatch):
    monkeypatch.setitem(own_agent.WAITS, "daemon", 0)
    monkeypatch.setitem(own_agent.WAITS, "resource", 0)
    done = ["tested"]

    def run(command, *args, **_):
        if command == own_agent.ACTION:
            done.append(args[-1])
        # The trial calls monitor only after it has killed the program.
        ok = command != own_agent.ACTION or args[-1] != "monitor"
        return SimpleNamespace(ok=ok, stdout="agent passed all tests\n")

    node = SimpleNamespace(run=run, check_output=lambda _: listens[done[-1]])
    assert own_agent._try_agent(own_agent.Sandbox(node)) == flaw


@pytest.mark.parametrize(
    ("fails", "after_stop", "blamed"),
    [
        ("", "LISTEN", True),
        ("", "", False),
        ("monitor", "LISTEN", False),
        ("stop", "LISTEN", False),
    ],
)
@pytest.mark.parametrize("looks_until_it_listens", [0, 1])
def test_a_program_that_outlives_stop_explains_it(
    fails, after_stop, blamed, looks_until_it_listens, monkeypatch
):
    monkeypatch.setattr(own_agent, "_holds_soon", lambda state, _: state() or state())
    starting = [""] * looks_until_it_listens
    said, done = "rc=7: Monitoring an active resource should return 0", []

    def run(command, *args, **_):
        done.append(args[-1] if command == own_agent.ACTION else None)
        return SimpleNamespace(ok=done[-1] != fails, stdout=f"* {said}\n")

    def port(_):
        if "start" not in done:
            return ""
        if starting:
            return starting.pop()
        return after_stop if "stop" in done else "LISTEN"

    node = SimpleNamespace(run=run, check_output=port)
    expected = own_agent.LEAVES_PROGRAM if blamed else own_agent.Flaw(said)
    assert own_agent._run_tester(own_agent.Sandbox(node)) == expected


@pytest.mark.parametrize(
    ("fails", "pids", "flaw"),
    [
        ({"monitor"}, ["7", ""], None),
        (set(), ["7", "8"], None),
        (set(), ["7", ""], own_agent.MISSES_DEATH),
        ({"monitor", "stop"}, ["7", ""], own_agent.STOP_FAILS),
    ],
)
def test_after_a_death_monitor_fails_unless_the_program_is_back(fails, pids, flaw, monkeypatch):
    monkeypatch.setitem(own_agent.WAITS, "daemon", 0)

    def run(command, *args, **_):
        if command == own_agent.ACTION:
            return SimpleNamespace(ok=args[-1] not in fails)
        return SimpleNamespace(stdout=pids["--kill" not in command])

    node = SimpleNamespace(run=run, check_output=lambda _: "LISTEN")
    assert own_agent._check_death(own_agent.Sandbox(node)) == flaw


@pytest.mark.parametrize(
    ("owner", "writes"),
    [
        ('<acl_group id="admins"><role id="change"/></acl_group>', False),
        ('<acl_group id="haclient" name="admins"><role id="change"/></acl_group>', False),
        ('<acl_target id="haclient"><role id="change"/></acl_target>', False),
        ('<acl_group id="haclient"><role id="change"/></acl_group>', True),
        ('<acl_group id="all" name="haclient"><role id="change"/></acl_group>', True),
        ('<acl_target id="second" name="viewer"><role id="change"/></acl_target>', True),
    ],
)
def test_only_the_roles_of_viewer_and_of_its_groups_count(owner, writes):
    cib = etree.fromstring(ACLS % owner)
    assert bool(acl_rights.list_writing_roles(cib, "viewer", ["viewer", "haclient"])) == writes


@pytest.mark.parametrize(
    ("write", "deny", "writes"),
    [
        ('xpath="//alerts"', 'object-type="alerts"', False),
        ('reference="Site"', 'xpath="//group"', False),
        ("xpath=\"//nvpair[@name='x']\"", "xpath=\"//nvpair[@name='x']\"", False),
        ('xpath="/cib/status"', 'object-type="acls"', False),
        ('xpath="//["', 'object-type="acls"', False),
        ('xpath="//alerts"', 'xpath="/cib/configuration"', True),
        ('xpath="//alerts"', 'reference="Note"', True),
        ('xpath="//alerts"', 'xpath="//["', True),
        ('object-type="primitive"', 'reference="Downloads"', True),
        ('xpath="//alert/@path"', 'object-type="acls"', True),
        ("xpath=\"//nvpair[@name='target-role']\"", 'object-type="acls"', True),
    ],
)
def test_a_deny_cancels_only_a_write_on_the_same_elements(write, deny, writes):
    more = f'<acl_permission kind="write" {write}/><acl_permission kind="deny" {deny}/>'
    cib = etree.fromstring(CIB.replace("</acl_role>", f"{more}</acl_role>"))
    assert bool(acl_rights.list_writing_roles(cib, "viewer", [])) == writes


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ('value="8000"', 'value="80"', "it lacks `primitive Downloads port=8000`, and it still"),
        ('score="-INFINITY"', 'score="-50"', "score=-50"),
        ('<role id="look"/>', "", "it lacks `acl_target viewer role look`"),
        ('name="standby" value="off"', 'name="standby" value="on"', "standby=on"),
        ("</cib>", "", "no XML"),
    ],
)
def test_a_backup_must_say_what_the_cluster_says(old, new, said):
    assert said in cib_backup.describe_differences(CIB.replace(old, new), etree.fromstring(CIB))


def test_a_backup_need_not_have_what_the_chapter_changes_after_it():
    cib = etree.fromstring(CIB)
    saved = etree.fromstring(CIB.replace('value="192.168.100.1"', 'value="gateway"'))[0]
    for node in saved.iter("node"):
        del node[:]
    text = etree.tostring(saved, xml_declaration=True).decode()
    assert cib_backup.describe_differences(text, cib) == ""


def test_ids_and_order_do_not_matter_but_every_setting_does():
    chance, cib = random.Random(10), etree.fromstring(CIB)
    for _ in range(30):
        saved = etree.fromstring(CIB)[0]
        for element in list(saved.iter()):
            if element.tag not in cib_backup.NAMED and element.get("id"):
                element.set("id", f"id{chance.random()}")
            if element.tag != "group":
                element[:] = chance.sample(list(element), len(element))
        assert cib_backup.describe_differences(etree.tostring(saved).decode(), cib) == ""
        lost = chance.choice(saved.xpath("//op | //expression | //group//nvpair | //recipient"))
        lost.getparent().remove(lost)
        assert cib_backup.describe_differences(etree.tostring(saved).decode(), cib).startswith(
            "it lacks"
        )


def test_the_alerts_together_must_get_every_kind_of_event():
    def unheard(*inner):
        alerts = "".join(f"<alert>{one}</alert>" for one in inner)
        cib = etree.fromstring(
            f"<cib><configuration><alerts>{alerts}</alerts></configuration></cib>"
        )
        return own_alert.list_unselected_kinds(own_alert.list_calls(cib))

    resources = "<select><select_resources/></select>"
    disabled = '<meta_attributes><nvpair name="enabled" value="no"/></meta_attributes>'
    assert unheard("") == unheard("<select/>") == []
    assert unheard(resources) == unheard(resources, disabled) == ["node", "fencing"]
    assert unheard(resources, "<select><select_nodes/><select_fencing/></select>") == []


@pytest.mark.parametrize(
    ("counts", "said"),
    [
        ("1 1 1 1", ""),
        ("1 0 1 2", "no line for a failed stop, 2 lines for a fencing"),
        ("0 0 0 0", ""),
        ("", ""),
    ],
)
def test_a_trial_of_the_alerts_counts_only_if_it_sees_the_line_of_a_start(counts, said):
    assert own_alert.describe_wrong_counts(counts.split()) == said


@pytest.mark.parametrize(
    ("line", "lacks"),
    [
        ("resource node01 Downloads start OK", ""),
        ("Resource operation 'start' for 'Downloads' on 'node01': ok", ""),
        ("kind=resource node=node01 rsc=Downloads task=start rc=0", ""),
        ("10:00:05 resource node01 Downloads start", "its line lacks the result"),
        ("node01 Downloads start OK", "its line lacks the kind"),
        ("resource node01 Downloads stop OK", "no line with node, resource and action"),
        ("", "nothing appended"),
    ],
)
def test_an_alert_has_five_parts_in_any_form(line, lacks):
    assert chapter.describe_alert_gaps("node01", line) == lacks


@pytest.mark.parametrize("name", ["ordered", "collocated"])
def test_a_group_must_do_what_both_constraints_did(name):
    group = f"""<cib><group id="Site"><primitive id="ClusterIP"/><primitive id="WebSite"/>
    <meta_attributes><nvpair name="{name}" value="%s"/></meta_attributes></group></cib>"""
    checks.test_group(etree.fromstring(group % "yes"))
    with pytest.raises(Mismatch, match=f"{name}=false"):
        checks.test_group(etree.fromstring(group % "false"))
