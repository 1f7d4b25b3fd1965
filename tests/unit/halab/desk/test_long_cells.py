"""Cells up to the limit run, and longer ones are refused. Local processes are the machines."""

import subprocess
from pathlib import Path

import pytest

from halab.core.errors import StudentError
from halab.core.paths import ROOT
from halab.core.shell import ThisMachine
from halab.desk import _console_cells, _long_cells, magics
from halab.desk._long_cells import LIMIT
from halab.host.lab_host import Host
from tests.lengthy import lengthy_except
from tests.unit.halab.desk.test_node_cells import cells  # noqa: F401

pytestmark = pytest.mark.usefixtures("cells")
SCRIPTS = [("node", "pacemaker01"), ("nodes", "pacemaker01"), ("host", "")]


@pytest.fixture
def run(monkeypatch):
    monkeypatch.setattr(Host, "run", ThisMachine.run)
    return lambda kind, line, cell: getattr(magics.LabMagics(None), kind)(line, cell)


@pytest.mark.parametrize(("kind", "line"), SCRIPTS)
@pytest.mark.parametrize(
    "filler", lengthy_except(["a", "'", "\n", "\U0001f600", "$VIP"], "\U0001f600")
)
def test_a_cell_as_long_as_the_limit_arrives_whole(run, kind, line, filler):
    frame = "cat > got <<'END'\n{}\nEND\necho $# $VIP>vip "
    text = filler * ((LIMIT - len(frame.format(""))) // len(filler.encode()))
    cell = frame.format(text)
    run(kind, line, cell + " " * (LIMIT - len(cell.encode())))
    assert Path("got").read_text() == f"{text}\n"
    assert Path("vip").read_text() == "0 192.168.100.100\n"


@pytest.mark.parametrize(("kind", "line"), SCRIPTS)
def test_a_long_cell_stops_at_its_first_failure(run, kind, line):
    with pytest.raises(StudentError, match="exit status 7"):
        run(kind, line, "(exit 7)\ntrue #".ljust(LIMIT, "x"))


@pytest.mark.parametrize(("kind", "line"), SCRIPTS)
@pytest.mark.parametrize("filler", ["#" * LIMIT, "\u00e4" * (LIMIT // 2)], ids=["ascii", "umlauts"])
def test_a_longer_cell_is_refused_before_anything_runs(run, kind, line, filler):
    with pytest.raises(StudentError, match=r"this cell is too long: .* 131,008 bytes.* 131,000"):
        run(kind, line, f"> ran\n# {filler}")
    assert not Path("ran").exists()


def test_what_pasting_adds_does_not_count(run):
    run("host", "", "> ran" + "\r\n" * (LIMIT - 5))
    assert Path("ran").exists()


def test_a_console_counts_lines(run):
    with pytest.raises(StudentError, match=r"this cell is too long: .* 170,000 lines.* 131,000"):
        run("console", "pacemaker01", "# a comment\n" * 170_000)


@pytest.mark.parametrize(
    ("start", "line", "end"),
    [("cat <<EOF", "it's", "EOF"), ("echo '", "a", "# '"), ("if true; then", "# a", "ls; fi")],
)
def test_bash_is_not_asked_about_each_line(monkeypatch, start, line, end):
    asked, plain = [], _console_cells.describe_missing_end
    monkeypatch.setattr(
        _console_cells, "describe_missing_end", lambda text: asked.append(1) or plain(text)
    )
    command = "\n".join([start, *[line] * 1000, end])
    assert _console_cells.split_commands("# a\n\n" * 1000 + f"{command}\nls") == [command, "ls"]
    assert len(asked) == 3


def test_a_long_line_is_typed_in_pieces_and_keeps_its_effect():
    typed = _long_cells.wrap_for_terminal("text=" + "\u00e4" * 3000)
    assert max(map(len, typed.splitlines())) < 200
    printed = subprocess.check_output(["bash", "-c", f"{typed}; printf %s $text"])
    assert printed.decode() == "\u00e4" * 3000


def test_the_manual_states_the_limit():
    assert f"{LIMIT:,} bytes" in (ROOT / "docs/notebook-reference.md").read_text()
