"""Cells with `--watch` on the cluster of chapter 05. The tests share one lab."""

import sys

import pytest

from tests.live.livelab import labs

#: Runs its arguments as cells, in a kernel of its own.
KERNEL = """
import sys, halab
from IPython import InteractiveShell
shell = InteractiveShell.instance()
start = "%load_ext halab\\nimport halab; lab = halab.lab(); tools = halab.tools('05')"
for cell in (start, *sys.argv[1:]):
    shell.run_cell(cell).raise_error()
"""
END = "halab.end_experiments(lab)"


@pytest.fixture(scope="module")
def run():
    with labs() as make:
        live = make().after("05")

        def cells(*texts):
            done = live.halab("exec", "--", sys.executable, "-c", KERNEL, *texts, timeout=400)
            assert done.ok, done.stdout + done.stderr
            return done.stdout

        yield cells


def test_a_watch_ends_if_nothing_happens(run):
    said = run("%%host --watch nothing\ntrue")
    assert "serves it now" in said and "stop watching" not in said


def test_a_watch_ends_if_the_service_never_returns(run):
    said = run("%%node pacemaker01 --watch stop\ncrm resource stop WebSite")
    assert "it has not come back" in said and "stop watching" not in said
    assert "was back after" in run("%%node pacemaker01 --watch start\ncrm resource start WebSite")


def test_another_kernel_undoes_a_fault_whose_repair_was_skipped(run):
    assert "The page was gone for" in run('%%host --watch "power cut"\nvirsh destroy pacemaker03')
    assert "halab has switched pacemaker03 on again" in run(END)


def test_a_wrong_practice_costs_nothing(run):
    said = run(
        """%%node pacemaker01 --watch "your move" --exercise move
crm_resource --ban --resource WebSite --node pacemaker03
crm_standby --node pacemaker01 --update on
systemctl enable --now apache2
systemctl disable --now pacemaker
no-such-command""",
        END,
        "halab.check('05-apache')",
    )
    assert "so we go on" in said and "28 of 28 points" in said


def test_a_standby_until_the_reboot_is_undone_too(run):
    first = '%%node pacemaker01 --watch "your move" --exercise move'
    said = run(f"{first}\ncrm node standby pacemaker03 reboot", END)
    assert "ended the standby of pacemaker03" in said
    assert "standby" not in run("%%node pacemaker01\ncrm_mon -1")


def test_a_constraint_that_an_exercise_must_clear_stays(run):
    run('%%node pacemaker01 --watch "move by hand"\ncrm resource move WebSite pacemaker02')
    run("%%node pacemaker01 --watch mistake\ntrue", END)
    assert "cli-prefer-WebSite" in run("%%node pacemaker01\ncibadmin --query --scope constraints")
