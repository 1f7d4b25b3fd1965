"""Programs for version 0.1 keep working.

`used-0.1.txt` has each module and name that the notebooks and checks of 0.1 used.
"""

import pkgutil
import subprocess
import sys
from functools import reduce
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import nbformat
import pytest
from lxml import etree

import halab
from halab._compat import adapters, first_release
from halab.access.addresses import Sight
from halab.access.hypervisor import Hypervisor
from halab.cluster.pacemaker import parse
from halab.core import errors
from halab.core.files import caller
from halab.drills.drill import DrillResult
from halab.drills.history import History, Sample
from halab.grading.expect import Mismatch
from halab.host import student_side
from halab.host.broker import Client
from halab.lab.lab import Lab
from halab.lab.observations import Observation

USED = (Path(__file__).parent / "used-0.1.txt").read_text().splitlines()
CIB = etree.fromstring("""<cib><configuration>
<crm_config><cluster_property_set id="o">
  <nvpair name="stonith-enabled" value="no"/></cluster_property_set></crm_config>
<resources>
  <template id="web" class="ocf" provider="heartbeat" type="apache">
    <instance_attributes><nvpair name="port" value="80"/></instance_attributes>
    <operations><op name="monitor" interval="1min" timeout="5min"/></operations></template>
  <group id="Site">
    <meta_attributes><nvpair name="migration-threshold" value="2"/></meta_attributes>
    <primitive id="WebSite" template="web">
      <instance_attributes><nvpair name="port" value="81"/></instance_attributes>
      <operations><op name="monitor" interval="5s" enabled="false"/></operations></primitive>
  </group>
  <primitive id="Fencing" class="stonith" type="fence_xvm">
    <instance_attributes><nvpair name="key_file" value="/own.key"/></instance_attributes>
  </primitive>
</resources>
<constraints>
  <rsc_location id="group" rsc="Site"/><rsc_location id="pattern" rsc-pattern="^Web"/>
  <rsc_location id="inverted" rsc-pattern="!Site"/>
  <rsc_location id="set"><resource_set><resource_ref id="WebSite"/></resource_set></rsc_location>
</constraints>
<rsc_defaults><meta_attributes><nvpair name="migration-threshold" value="9"/>
  <nvpair name="resource-stickiness" value="100"/></meta_attributes></rsc_defaults>
</configuration></cib>""")


def in_a_new_process(code):
    """What a program prints. It must not warn, or write anything else to stderr."""
    command = [sys.executable, "-W", "error", "-c", code]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


@pytest.fixture
def lab(settings):
    return Lab(settings)


@pytest.fixture
def history():
    """A power cut of n1 at 1 s. n2 serves from 3 s on."""
    samples = [Sample(0, 0.5, "n1"), Sample(1.5, 2, None, wrong=True), Sample(2.5, 3, "n2")]
    observations = [
        Observation(0, {"n1": Sight.HELD, "n2": Sight.NOT_HELD}),
        Observation(3, {"n1": Sight.UNKNOWN, "n2": Sight.HELD}),
    ]
    return History(samples, [(1, "power cut")], watched=True, observations=observations)


# -- names -----------------------------------------------------------------------------------------


def test_every_name_that_the_notebooks_and_checks_used_works_without_a_warning():
    lines = []
    for line in USED:
        module, name = line.split()
        lines += [f"from {module} import {name.partition('.')[0]}", name]
    in_a_new_process("\n".join(lines))


def test_every_entry_of_the_table_leads_somewhere():
    for old, entry in first_release.MOVED.items():
        module, *names = old.split(".")
        found = import_module(f"halab.{module}")
        if not names:
            for home in entry.split():
                import_module(f"halab.{home}")
        elif entry:
            reduce(getattr, names, found)


def test_every_form_of_import_works():
    in_a_new_process("""
import halab
status = halab.pacemaker.status
import halab.corosync, halab.predict, halab.lab
from halab import pacemaker
from halab.pacemaker import Status
from halab.lab import Lab, Sight
from halab.predict import Prediction
from halab.wait import *
assert status is pacemaker.status is halab.cluster.pacemaker.status
assert callable(halab.lab) and callable(halab.predict) and callable(unhurried)
assert dir(halab) == sorted(halab.__all__)
""")


def test_the_old_names_load_nothing_until_a_program_uses_them():
    code = "import sys, halab; from halab import wait; print(*sys.modules)"
    loaded = {name for name in in_a_new_process(code).split() if name.startswith("halab.")}
    tables = {f"halab._compat{end}" for end in ("", ".first_release", ".modules", ".split")}
    assert loaded == {*tables, "halab.lab", "halab.predict", "halab.wait"}


def test_an_old_name_hides_no_name_of_today():
    assert first_release.MODULES & {*halab.__all__} == {
        "faults",
        "until",
    }  # they have all old names
    assert not [old for old in first_release.MOVED if old.startswith(("faults.", "until."))]
    for package in pkgutil.iter_modules(halab.__path__):
        if package.name in first_release.MOVED:
            assert package.ispkg and first_release.MOVED[package.name] == ""
            for module in pkgutil.iter_modules(import_module(f"halab.{package.name}").__path__):
                assert f"{package.name}.{module.name}" not in first_release.MOVED


def test_an_unknown_name_fails_as_in_any_module():
    with pytest.raises(ModuleNotFoundError):
        import_module("halab.nothing")
    assert not hasattr(halab, "nothing")
    assert not hasattr(halab.pacemaker, "nothing")


def test_old_classes_are_todays_classes():
    assert halab.errors.StudentError is errors.StudentError
    assert import_module("halab.lab").Lab is Lab
    assert halab.sightings.Look is Observation


def test_the_old_keywords_work():
    with pytest.raises(Mismatch, match="observed: 2\nshown by: ls"):
        halab.expect.require(False, expected="1", seen=2, show="ls")
    for keyword in ("show", "command"):
        with pytest.raises(Mismatch, match="shown by: ls"):
            halab.eventually(lambda: False, within="now", **{keyword: "ls"})


def test_the_old_attributes_work(lab, about):
    assert halab.errors.LabError("a", "b").in_short == "b (expected: a)"
    assert lab.host.about["instance"] == about["instance"]
    assert lab.engine.uri == lab.settings.capabilities.libvirt_uri


# -- adapters --------------------------------------------------------------------------------------


def test_the_file_of_corosync_is_compared_with_its_map(captured):
    conf = halab.corosync.parse_conf(captured("corosync.conf"))
    cmap = halab.corosync.parse_cmap(captured("cmap-conf.txt"))
    assert conf["nodelist.node.1.name"] == "pacemaker02"
    assert halab.corosync.not_in_force(conf, cmap) == {}
    differing = halab.corosync.not_in_force(conf | {"totem.join": "7"}, cmap)
    assert differing == {"totem.join": "7, in force nothing"}
    with pytest.raises(errors.StudentError):
        halab.corosync.parse_conf("token: 1")


def test_a_captured_resource_and_graph_are_read(captured):
    found = halab.pacemaker.primitive(parse(captured("cib.xml"), "cib"), "ClusterIP")
    assert found["agent"] == "ocf:heartbeat:IPaddr2"
    assert halab.pacemaker.watched(found)
    assert halab.transition.parse_graph(captured("graph-failure.xml")).operations


def test_templates_groups_and_defaults_count():
    pacemaker = halab.pacemaker
    found = pacemaker.primitive(CIB, "WebSite")
    assert found == {"agent": "ocf:heartbeat:apache", "port": "81", "monitor": "1min"}
    assert pacemaker.primitive(CIB, "Other") is None
    assert [pacemaker.patience(CIB, name) for name in ("WebSite", "Fencing")] == ["5min", "20s"]
    assert pacemaker.longest_timeout(CIB) == 300_000
    meta = pacemaker.meta(CIB, "WebSite")
    assert meta == {"migration-threshold": "2", "resource-stickiness": "100"}
    assert pacemaker.ties(CIB, "WebSite") == ["group", "pattern", "set"]
    assert pacemaker.ties(CIB, "Fencing") == ["inverted"]


def test_fencing_is_read_from_a_cib():
    device = halab.stonith.Device("Fencing", "fence_xvm", {"key_file": "/own.key"}, watched=False)
    assert halab.stonith.devices(CIB) == {"Fencing": device}
    assert halab.stonith.key_file(CIB) == "/own.key"
    assert not halab.fencing.enabled(CIB)
    assert halab.fencing.enabled(etree.Element("cib"))


def test_a_drill_has_a_probe_with_its_history(lab, history, monkeypatch):
    monkeypatch.setattr(adapters.drill, "run", lambda *_, hold: DrillResult(None, history))
    probe = halab.drill.run(lab, "power-cut", hold=1).probe
    assert [look.holders for look in probe.looks] == [("n1",), ("n2",)]
    assert (probe.servers, probe.lost, probe.wrong) == (["n1", "n2"], 1, [history.samples[1]])
    assert (probe.doubles, probe.blind, probe.holders[3]["n2"]) == ([], {"n1": 1}, Sight.HELD)
    assert halab.measure.page(probe, 1, "n1", elsewhere=True) == 3
    with pytest.raises(errors.UsageError):
        halab.probe.Probe(lab).looks  # noqa: B018


def test_an_explained_probe_keeps_its_terms_for_the_timeline(lab, history, monkeypatch):
    monkeypatch.setattr("halab.Node.state", "running")
    monkeypatch.setattr("halab.drills.probe.journal.events", lambda *_: [])
    monkeypatch.setattr("halab.drills.probe.timeouts_in_force", lambda lab: (1.0, 1.2))
    monkeypatch.setattr("halab.drills.probe.Probe._request", lambda self: None)
    with halab.probe.Probe(lab, after=0) as probe:
        probe.history = history
    assert probe.terms is None
    assert halab.measure.explain(probe, SimpleNamespace(name="n1", lab=lab)) == probe.terms
    assert (probe.victim, probe.predicted) == ("n1", (1.0, 1.2))
    assert "From the fault to the page" in halab.draw.timeline(probe).sentence


def test_the_fence_drill_heals_the_lab_also_after_an_error(lab, monkeypatch):
    calls = []

    def drill(lab, victim, *, served):
        calls.append(victim.name)
        raise errors.LabError("x")

    monkeypatch.setattr(lab, "holder", lambda: "pacemaker02")
    monkeypatch.setattr(import_module("halab.drills.fence_drill"), "drill", drill)
    monkeypatch.setattr(adapters, "heal", lambda lab, **keywords: calls.append(keywords))
    with pytest.raises(errors.LabError):
        halab.fence_drill.drill(lab)
    assert calls == ["pacemaker02", {"settings": False}]


def test_the_machines_of_a_fence_drill_tell_what_they_saw(lab):
    machines = halab.fence_drill.Machines(lab, lab.node(1), 0)
    for at, run, corosync in ((0, 7, True), (2, None, False), (3, 8, False), (9, 8, True)):
        machines.looks.append(halab.fence_drill.Snapshot(at, {"pacemaker01": run}, corosync))
    assert (machines.restarted, machines.late) == ({"pacemaker01": 2}, 6)


def test_a_node_fetches_its_cib_without_a_look_at_its_file_before(monkeypatch):
    commands = []
    monkeypatch.setattr("halab.drills.node_repair.cib_file_problem", lambda node: "")
    node = SimpleNamespace(name="n1", check_output=lambda *words, timeout: commands.append(words))
    halab.repair.rewrite(node)
    assert "/var/lib/pacemaker/cib/cib.xml.sig" in commands[0]


def test_a_teachers_program_makes_editions(settings, tmp_path):
    name, student = "02-corosync", halab.student
    complete = nbformat.read(halab.exercise.NOTEBOOKS / f"{name}.ipynb", as_version=4)
    made = [student.blank(complete, settings)]
    made += [make(complete, name, settings) for make in (student.edition, student.exercises)]
    texts = ["\n".join(cell.source for cell in one.cells) for one in made]
    assert all(f'lab_name = "{settings.name}"' in text for text in texts)
    assert not any(cell.get("outputs") for one in made for cell in one.cells)
    assert ['only="config"' in text for text in texts] == [False, True, True]
    assert ["BEGIN SOLUTION" in text for text in texts] == [True, True, False]
    assert tmp_path / f"a/{name}.ipynb" in student.write_student(tmp_path / "a", settings)
    assert tmp_path / "b/nbgrader_config.py" in student.write_course(tmp_path / "b", settings)
    assert import_module("halab.desk").about(name)["title"].startswith("2. Corosync")


def test_a_program_gets_an_engine_an_image_and_the_lock_of_a_run(lab, capsys):
    engine, hypervisor = halab.engine.pick("lxc", lab.host)
    assert engine.hypervisor is hypervisor and hypervisor.uri == engine.uri
    assert halab.door.run_lock(lab) == lab.settings.paths.run_lock
    assert halab.door.owner() == caller()
    image = SimpleNamespace(built=False, folder=Path("trixie"), build=lambda line: line("I: done"))
    for quiet in (True, False):
        halab.door.build(image, quiet=quiet)
        assert "I: done" in capsys.readouterr().out


def test_the_page_at_the_virtual_ip_is_fetched_or_explained(lab, monkeypatch):
    def exchange(address, request):
        if not request.startswith(b"GET / "):
            raise ConnectionRefusedError("nobody listens")
        return b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\nthe page"

    monkeypatch.setattr("halabctl.jupyter.live.live_picture._exchange", exchange)
    monkeypatch.setattr("halab.access._guard.require_lab_host", lambda settings: None)
    assert halab.live.served(lab, "") == ("text/html", b"the page")
    assert b"nobody listens" in halab.live.served(lab, "/other")[1]


@pytest.mark.parametrize("in_a_notebook", [True, False])
def test_only_a_notebooks_stranger_goes_to_the_broker(lab, monkeypatch, in_a_notebook):
    verbs, defined = [], []
    monkeypatch.setattr(student_side, "here", lambda: in_a_notebook)
    monkeypatch.setattr(Client, "ask", lambda self, verb: verbs.append(verb))
    monkeypatch.setattr(Hypervisor, "link", SimpleNamespace(defineXML=defined.append))
    monkeypatch.setattr(Hypervisor, "domain", lambda self, name: None)
    device = halab.fence_device.FenceDevice(lab)
    for xml, name in ((device.stranger, "stranger"), ("<domain/>", "other")):
        lab.hypervisor.define(xml)
        lab.hypervisor.undefine(name)
    if in_a_notebook:
        assert (verbs, defined) == (["define_stranger", "remove_stranger"], ["<domain/>"])
    else:
        assert (verbs, defined) == ([], [device.stranger, "<domain/>"])


@pytest.mark.parametrize("name", first_release.LEFT)
def test_a_module_that_has_left_the_package_keeps_its_name(name):
    package, _, module = name.rpartition(".")
    in_a_new_process(f"from {package} import {module}; import {name}; assert {module}.__doc__")
