"""A beginner's habits in each kind of cell, and a run that an answer ends, on a real lab."""

import io
from contextlib import redirect_stdout

import nbformat
import pexpect
import pytest
from pexpect.fdpexpect import fdspawn

from halab.core.errors import CommandFailed, UsageError
from halab.course import chapters
from halab.desk.magics import LabMagics


def run(kind, cell):
    """Run a cell on the first node. Returns what it printed, and its error."""
    with redirect_stdout(io.StringIO()) as printed:
        try:
            getattr(LabMagics(None), kind)("pacemaker01", cell)
        except CommandFailed as error:
            print(error)
    return printed.getvalue()


@pytest.mark.inside
@pytest.mark.parametrize(("kind", "way"), [("console", "halab console"), ("node", "halab ssh")])
def test_a_program_that_needs_a_person_ends_with_advice(live, kind, way):
    for cell in ("vi /etc/hosts", "sudo nano /etc/hosts", "watch date", "pcs host auth a"):
        assert way in run(kind, cell), cell
    printed = run(kind, "sudo less /etc/hosts")
    assert "pacemaker03" in printed and way not in printed


@pytest.mark.inside
def test_a_cell_waits_its_turn_at_the_console_and_suspends_a_forgotten_editor(live):
    with live.lab.node(1).console():
        pass  # root is logged in now
    with live.lab.engine.console(live.lab.node(1).identity) as link:
        person = fdspawn(link, encoding="utf-8", timeout=20)
        person.expect("Escape character")
        person.expect(pexpect.TIMEOUT, timeout=0.5)
        person.send("vi /etc/hosts\r")
        person.expect("localhost")
        with pytest.raises(UsageError, match="is in use"):
            run("console", "true")
    assert run("console", "hostname").endswith("pacemaker01\n")


@pytest.mark.inside
@pytest.mark.parametrize("kind", ["console", "node", "nodes"])
def test_a_cell_holds_a_file(live, kind):
    write, text = getattr(LabMagics(None), kind), "\t$(reboot) 100% 'é\nEOF\n"
    write(f"pacemaker01 --file '/root/by {kind}'", f"$VIP{text}")
    assert live.lab[1].get(f"/root/by {kind}").decode() == f"{live.lab.virtual_ip}{text}"
    with pytest.raises(CommandFailed, match="cannot write /no/such: No such file"):
        write("pacemaker01 --file /no/such", text)


def test_a_wait_that_an_answer_ends_is_graded(live, tmp_path):
    """This test comes last, because it leaves the first node with a wrong address."""
    notebook = nbformat.read(chapters.path("01-environment"), as_version=4)
    for cell in notebook.cells:
        if cell.id == "01-29":
            cell.source = cell.source.replace("$PREFIX.10/", "$PREFIX.77/")
    nbformat.write(notebook, tmp_path / "01-environment.ipynb")
    done = live.halab("run", "--to", "01", "--notebooks", str(tmp_path), timeout=400)
    assert done.status == 1, done.stdout + done.stderr
    said = " ".join((done.stdout + done.stderr).split())
    for words in ("of 16 points", "`pacemaker01.reboot()`", "01-environment/addresses fails"):
        assert words in said
