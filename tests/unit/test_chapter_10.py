"""What the checks of chapter 10 decide without a cluster."""

import os
import subprocess
from types import SimpleNamespace

import pytest
from lxml import etree

from halab.core import _course
from halab.core.command import quote
from halab.core.paths import CHECKS
from halab.grading.expect import Mismatch
from tests import listing

own_agent, chapter = (_course.code(CHECKS / f"{name}.py") for name in ("own_agent", "chapter_10"))
checks = listing.modules()["10-operations"]
ACLS = """<cib><acls>
<acl_role id="look"><acl_permission kind="read"/></acl_role>
<acl_role id="change"><acl_permission kind="write"/></acl_role>
<acl_target id="viewer"><role id="look"/></acl_target>%s</acls></cib>"""


def with_tester(folder, script, limit):
    """The complaint about an ocf-tester that is this script."""
    tester = folder / "ocf-tester"
    tester.write_text(script)
    tester.chmod(0o755)
    command = ["bash", "-c", quote(own_agent.TESTER, 8099, "agent", limit)]
    env = {"PATH": f"{folder}:{os.environ['PATH']}"}
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=True)
    return own_agent.complaint(done.stdout)


def test_the_time_limit_is_for_each_action_and_not_for_all(tmp_path):
    script = "for k in $(seq 20); do sleep 0.2; done; echo agent passed all tests"
    assert with_tester(tmp_path, script, 3) is None


def test_an_action_whose_program_keeps_the_output_is_named(tmp_path):
    script = "action=monitor; action=start; said=`sh -c 'sleep 300 &' 2>&1`"
    assert with_tester(tmp_path, script, 2).seen.endswith("the action start")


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
        return SimpleNamespace(ok=True, stdout="agent passed all tests\n")

    node = SimpleNamespace(run=run, check_output=lambda _: listens[done[-1]])
    assert own_agent.flaw(node) == flaw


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
    assert bool(checks._writing_roles(cib, ["viewer", "haclient"])) == writes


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
    assert chapter.alert_lacks("node01", line) == lacks


@pytest.mark.parametrize("name", ["ordered", "collocated"])
def test_a_group_must_do_what_both_constraints_did(name):
    group = f"""<cib><group id="Site"><primitive id="ClusterIP"/><primitive id="WebSite"/>
    <meta_attributes><nvpair name="{name}" value="%s"/></meta_attributes></group></cib>"""
    checks.test_group(etree.fromstring(group % "yes"))
    with pytest.raises(Mismatch, match=f"{name}=false"):
        checks.test_group(etree.fromstring(group % "false"))
