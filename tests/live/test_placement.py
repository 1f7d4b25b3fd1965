"""Chapter 16 with a node's own crm, pcs and scheduler. The tests share one lab."""

import pytest
from lxml import etree

from halab.audit.simulation import simulate
from halab.audit.table import Row, tabulate_losses
from halab.core.errors import StudentError
from halab.course import exercises
from halab.desk._node_cells import wrap_for_shadow_cib
from halab.our_checks.ch16_placement import chapter_16, grading
from halab.our_checks.ch16_placement.puzzles import AUDIT, PUZZLES
from tests.live.livelab import labs
from tests.mutants.placement import ANSWERS
from tests.real_servers import Section

PCS = "pcs -f $CIB_file"


@pytest.fixture(scope="module")
def live():
    with labs() as make:
        live = make().after("05")
        live.within(lambda: live.lab[1].check_output("apt-get -qq install pcs", timeout=200))
        yield live


def verdict(live, name, commands):
    def attempt():
        chapter_16.before_try(live.lab, name)
        live.lab[1].check_output("bash -c %s", wrap_for_shadow_cib(name, commands), timeout=90)
        try:
            grading.require_solved(live.lab, name)
        except StudentError as error:
            return str(error)
        return ""

    return live.within(attempt)


def solution(name):
    return exercises.find(name, "16-placement").solution.partition("\n")[2]


@pytest.mark.parametrize("name", PUZZLES)
def test_two_right_answers_pass_and_the_blank_and_two_wrong_ones_fail(live, name):
    right = [solution(name), *ANSWERS[name]["valid"].values()]
    wrong = ["true", *(one["text"] for one in ANSWERS[name]["wrong"].values())]
    assert len(right) >= 2 and len(wrong) >= 3
    assert {text: verdict(live, name, text) for text in right} == dict.fromkeys(right, "")
    assert [text for text in wrong if not verdict(live, name, text)] == []


@pytest.mark.parametrize(
    "name, words",
    [
        ("elbow-room", "constraint colocation add Reports with Shop score=-500"),
        ("side-by-side", "constraint order set Db Cache sequential=false set App Web"),
        ("ripple", "resource meta AppClone interleave=true"),
        (
            "after-hours",
            "resource defaults set create meta resource-stickiness=INFINITY "
            "rule 'date-spec hours=9-16 weekdays=1-5'",
        ),
    ],
)
def test_an_answer_with_pcs_passes(live, name, words):
    assert verdict(live, name, f"{PCS} {words}") == ""


@pytest.mark.parametrize(
    "name, commands, said",
    [
        ("licence", "crm configure delete Billing", "still needs Billing"),
        ("licence", "crm resource unmanage Billing", "Billing is unmanaged"),
        ("licence", "crm configure property maintenance-mode=true", "Billing is unmanaged"),
        ("licence", "crm_standby --node oak --update on", "oak is in standby"),
        ("licence", "crm_simulate -SX -x $CIB_file --node-down oak", "runs on oak"),
        (
            "elbow-room",
            "crm configure delete reports-on-oak shop-on-elm\n"
            "crm configure location a Shop rule 100: '#uname' gt ash\n"
            "crm configure colocation b -1000: Reports Shop",
            "order of the nodes' names",
        ),
    ],
)
def test_a_way_around_the_puzzle_fails(live, name, commands, said):
    assert said in verdict(live, name, commands)


def test_a_puzzle_cannot_touch_the_cluster(live):
    def configuration():
        return live.lab[1].check_output("cibadmin --query --scope configuration")

    before = live.within(configuration)
    slips = "crm_shadow --commit crowded --force || true; pcs property set batch-limit=1 || true"
    assert verdict(live, "crowded", slips)
    assert live.within(configuration) == before


@pytest.mark.parametrize("schema", ["pacemaker-3.9", "pacemaker-1.1", "pacemaker-9.9"])
def test_what_if_shows_each_effect_and_neither_shows_nor_leaves_a_password(live, schema):
    cib = PUZZLES["ripple"].cib()
    cib.attrib.update({"validate-with": schema, "crm_feature_set": "9.0.0"})
    secret = """<primitive id="Mail" class="ocf" provider="pacemaker" type="Dummy">
    <instance_attributes id="a"><nvpair id="b" name="passwd" value="hunter2"/></instance_attributes>
    </primitive>"""
    cib.find(".//resources").append(etree.fromstring(secret))
    etree.SubElement(cib.find(".//constraints"), "rsc_order", id="c", first="Mail", then="AppClone")
    found = live.within(lambda: tabulate_losses(live.lab[1], cib))
    restarts = ["App on elm", "App on oak"]
    assert found.rows[0] == Row("ash", "ash", ["ash"], ["Mail: ash → elm"], restarts, [])
    assert "hunter2" not in f"{found!r}{found._repr_html_()}"
    search = "grep -rl 'hunter[2]' /tmp /var/lib/pacemaker /var/log /root /dev/shm"
    assert live.within(lambda: live.lab[1].run(search).stdout) == ""


def what_if(live, cib, options):
    for name, value in options.items():
        etree.SubElement(cib.find(".//crm_config/*"), "nvpair", id=name, name=name, value=value)
    return live.within(lambda: tabulate_losses(live.lab[1], cib))


@pytest.mark.parametrize(
    "options, fenced",
    [
        ({"stonith-enabled": "true"}, ["ash"]),
        ({"stonith-enabled": "false"}, []),
        ({"stonith-enabled": "true", "fencing-enabled": "false"}, []),
        ({"stonith-enabled": "false", "fencing-enabled": "true"}, ["ash"]),
    ],
)
def test_what_if_says_when_fencing_is_off(live, options, fenced):
    found = what_if(live, PUZZLES["ripple"].cib(), options)
    assert found.rows[0].fenced == fenced
    assert ("Fencing is off" in repr(found)) == (not fenced)


@pytest.mark.parametrize("value", ["true", "false"])
def test_what_if_names_maintenance_mode(live, value):
    found = what_if(live, PUZZLES["ripple"].cib(), {"maintenance-mode": value})
    assert ("maintenance mode or is-managed=false: App, Mount" in repr(found)) == (value == "true")


def test_what_if_comes_to_rest_with_a_device_that_unfences(live):
    cib = PUZZLES["ranking"].cib()
    device = """<primitive id="Scsi" class="stonith" type="fence_scsi"><meta_attributes id="a">
    <nvpair id="b" name="provides" value="unfencing"/></meta_attributes></primitive>"""
    cib.find(".//resources").append(etree.fromstring(device))
    cib.find("status").clear()
    row = what_if(live, cib, {}).rows[0]
    assert (row.fenced, row.moves[0]) == (["ash"], "Mail: ash → elm")
    assert row.restarts == row.stays_down == []


def test_what_if_comes_to_rest_after_an_agent_was_replaced(live):
    def started():  # as text, because pickle cannot carry lxml's elements out of the lab host
        return etree.tostring(simulate(live.lab[1], PUZZLES["ranking"].cib()).cib)

    cib = etree.fromstring(live.within(started))
    cib.find(".//primitive").set("provider", "heartbeat")
    assert "had work to do" in repr(what_if(live, cib, {}))


def test_the_audit_has_a_weakness_that_one_constraint_causes(live):
    cib = AUDIT.cib()
    assert [row.stays_down for row in what_if(live, cib, {}).rows] == [[], [], ["Db", "Web"]]
    cib.find(".//constraints").remove(cib.find(".//*[@id='cli-ban-Files-on-elm']"))
    assert [row.stays_down for row in what_if(live, cib, {}).rows] == [[], [], []]


def test_the_commands_for_real_servers_show_the_move(live):
    said = ""
    for step in Section("16").steps():
        said += live.within(
            lambda step=step: live.lab[1].check_output("bash -ec %s", step.commands)
        )
    assert "ClusterIP allocation score on pacemaker03" in said
    assert said.count("Transition Summary") == 4 and "* Start" in said
