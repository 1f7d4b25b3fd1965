import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from IPython.core.interactiveshell import InteractiveShell

from halab.core import long_texts
from halab.core.command import Result, quote, run_here
from halab.core.errors import CommandFailed, DeadlinePassed, StudentError, UsageError
from halab.core.settings import Settings
from halab.desk import _cell_output, _cell_scripts, _console_cells, magics
from halab.lab.lab import Lab
from halabctl.editions import student_edition
from tests.damage import PROPERTY, damaged


@pytest.fixture
def lab(settings: Settings) -> Lab:
    return Lab(settings)


@pytest.fixture
def shell() -> InteractiveShell:
    """IPython with the magics."""
    shell = InteractiveShell()
    magics.register(shell)
    return shell


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("%%node pacemaker01 --failed", "unrecognized arguments: --failed"),
        ("%%node", "the following arguments are required: node"),
        ("%%console", "the following arguments are required: node"),
        ("%%host pacemaker01", "unrecognized arguments: pacemaker01"),
    ],
)
def test_wrong_use_is_refused_before_a_lab_is_needed(
    shell: InteractiveShell, capsys: pytest.CaptureFixture[str], line: str, why: str
) -> None:
    result = shell.run_cell(f"{line}\ntrue")
    assert type(result.error_in_exec).__name__ == "UsageError"
    assert capsys.readouterr().err == f"UsageError: {why}\n"


def test_an_unknown_node_is_refused_with_the_list(shell: InteractiveShell, lab: Lab) -> None:
    shell.user_ns["lab"] = lab
    error = shell.run_cell("%%node pacemaker1\ntrue").error_in_exec
    assert isinstance(error, UsageError)
    assert "pacemaker01, pacemaker02, pacemaker03" in str(error)


@pytest.mark.parametrize("cell", ["%%host\n{}", "x = 1\n{}\nprint(x)"])
def test_a_blank_exercise_says_so(shell: InteractiveShell, cell: str) -> None:
    error = shell.run_cell(cell.format(student_edition.STUB)).error_in_exec
    assert isinstance(error, StudentError) and "has no answer yet" in str(error)
    assert shell.run_cell("your = 'your_answer_is_missing'").success


def test_a_cell_gets_the_labs_addresses_as_variables(lab: Lab) -> None:
    line = _cell_scripts.format_variables(lab) + 'echo "$BRIDGE $GATEWAY $SUBNET $OUTSIDE $VIP"'
    out = subprocess.run(["sh", "-c", line], capture_output=True, text=True, check=True).stdout
    assert out == "ubuntu_br 192.168.100.1 192.168.100.0/24 203.0.113.10 192.168.100.100\n"


def test_a_cell_stops_at_its_first_failing_line_with_both_streams_in_order(lab: Lab) -> None:
    cell = "echo one\necho two >&2\nfalse\necho never"
    done = subprocess.run(
        ["bash", "-c", _cell_scripts.make_host_script(lab, cell)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (1, "one\ntwo\n", "")


@pytest.mark.parametrize(
    ("cell", "printed"),
    [
        ("cat; echo done", "done\n"),  # it would wait for input
        ("read answer || echo no answer", "no answer\n"),
        ("echo a\r\necho\u00a0b\r\n", "a\nb\n"),
    ],
)
def test_a_cell_gets_no_input_and_may_be_pasted(lab: Lab, cell: str, printed: str) -> None:
    command = ["bash", "-c", _cell_scripts.make_host_script(lab, cell)]
    assert subprocess.check_output(command, text=True, timeout=10) == printed


def test_a_tool_that_reports_its_own_timeout_fails_as_usual() -> None:
    """Pacemaker's tools end with 124 then, as timeout(1) does."""
    with pytest.raises(CommandFailed, match="exit status 124"):
        _cell_output.show(Result("n", "", 124, "", ""), False, "stonith_admin --reboot pacemaker02")


def test_an_interrupt_ends_a_cell_on_the_lab_host_with_all_its_processes(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(command: str, *args: str, timeout: float, input: bytes) -> Result:
        return run_here("sh", "-c", quote(command, *args), timeout=0.5, input=input)

    monkeypatch.setattr(lab.host, "run", run)
    monkeypatch.setattr(magics, "get_current_lab", lambda: lab)
    survived = tmp_path / "survived"
    with pytest.raises(DeadlinePassed):
        magics.LabMagics(None).host("", f"sleep 20 && touch {survived}")
    assert not survived.exists()  # run_here waits for the processes that it ends


def test_the_warning_that_pacemaker_repeats_is_left_out(capsys: pytest.CaptureFixture[str]) -> None:
    printed = "(unpack_config) \twarning: Blind faith: not fencing unseen nodes\nINFO: done\n"
    for cell in ("crm resource cleanup", "crm_verify --live-check"):
        _cell_output.show(Result("pacemaker01", cell, 0, printed, ""), False, cell)
    assert capsys.readouterr().out == "INFO: done\n" + printed


def test_typographic_quotes_are_named_when_a_cell_fails() -> None:
    cell = "echo \u201ctwo words\u201d | grep '^two'"
    with pytest.raises(CommandFailed, match="typographic quotes"):
        _cell_output.show(Result("host", cell, 1, "", ""), False, cell)


def test_the_middle_of_a_very_long_output_is_left_out_and_a_file_has_all(
    capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    _cell_output.show(Result("host", "", 0, "a" + "x" * 50_000_000 + "z", ""), False)
    assert Path(_cell_output.LONG_OUTPUT_FILE).stat().st_size == 50_000_002
    printed = capsys.readouterr().out
    assert len(printed) < 101_000 and printed[0] == "a" and printed[-2] == "z"
    assert "[49900002 characters are left out" in printed


def test_output_is_shown_without_colours(capsys: pytest.CaptureFixture[str]) -> None:
    _cell_output.show(Result("n", "c", 0, "\x1b[32mINFO\x1b[0m: moved\n\n", ""), must_fail=False)
    assert capsys.readouterr().out == "INFO: moved\n"


def test_a_failure_shows_its_output_and_raises(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(CommandFailed, match="exit status 8"):
        _cell_output.show(Result("n", "c", 8, "parse error", ""), must_fail=False)
    assert capsys.readouterr().out == "parse error\n"


def test_an_expected_failure_is_shown_with_its_exit_status(
    capsys: pytest.CaptureFixture[str],
) -> None:
    _cell_output.show(Result("n", "c", 8, "parse error\n", ""), must_fail=True)
    assert capsys.readouterr().out == "parse error\n[exit status 8]\n"


def test_a_success_instead_of_an_expected_failure_is_an_error() -> None:
    with pytest.raises(CommandFailed, match="the command succeeded, but --fails"):
        _cell_output.show(Result("n", "c", 0, "", ""), must_fail=True)


def test_a_line_that_ends_in_a_backslash_continues() -> None:
    assert _console_cells.split_commands("echo one \\\n two\nthree") == [
        "echo one \\\n two",
        "three",
    ]


@pytest.mark.parametrize("start", ["cat > f <<EOF", "cat > f <<'EOF'", "cat > f << EOF"])
def test_a_here_document_is_one_command(start: str) -> None:
    assert _console_cells.split_commands(f"{start}\na b\nEOF\nreboot") == [
        f"{start}\na b\nEOF",
        "reboot",
    ]


@pytest.mark.parametrize(
    "command",
    [
        "for n in 1 2\ndo\n  echo $n >> f\ndone",
        "if true; then\n  echo 'fi'\nfi",
        'echo "a\nb" > f',
        "echo $(\n  ls)",
    ],
)
def test_a_command_of_several_lines_is_typed_at_once(command: str) -> None:
    assert _console_cells.split_commands(f"ls\n{command}\nls") == ["ls", command, "ls"]


def test_a_command_without_an_end_is_not_typed(lab: Lab) -> None:
    with pytest.raises(CommandFailed, match=r"`echo 'a` has no end: .* matching"):
        magics.LabMagics(None).console("pacemaker01", "hostname\necho 'a\n")


def test_an_unfinished_here_document_is_one_command() -> None:
    assert _console_cells.split_commands("cat <<EOF\na") == ["cat <<EOF\na"]


def test_comments_and_empty_lines_are_not_typed_on_a_console() -> None:
    cell = "### BEGIN SOLUTION\nhostname\n\n### END SOLUTION"
    assert _console_cells.split_commands(cell) == ["hostname"]


@PROPERTY
@given(damaged("cat > /etc/hosts <<'END'\na \\\nEND\n# comment\necho $VIP\n"))
def test_any_cell_has_commands_and_a_script(cell: str) -> None:
    assert "" not in _console_cells.split_commands(cell)
    assert _cell_scripts.make_host_script(Lab(Settings()), cell)


def test_a_batch_run_passes_over_a_blank_diagnosis_but_no_other_exercise(shell, capsys):
    blank = "%%node pacemaker01 --exercise {}\n" + student_edition.STUB
    assert shell.run_cell(blank.format("nowhere")).success
    assert '"nowhere" has no answer' in capsys.readouterr().out
    assert '"address" has no answer yet' in str(
        shell.run_cell(blank.format("address")).error_in_exec
    )


def test_a_node_from_a_variable_that_is_missing_is_named(shell, lab):
    shell.user_ns["lab"] = lab
    error = shell.run_cell("%%node {home.name}\ntrue").error_in_exec
    assert "{home.name} has no value yet" in str(error)


@pytest.mark.parametrize(
    ("status", "fails"), [(6, False), (0, True), (_cell_output.TIMED_OUT, False)]
)
@pytest.mark.parametrize("person", [True, False])
def test_in_a_log_the_error_has_the_last_lines(monkeypatch, status, fails, person):
    monkeypatch.setattr(magics.questions, "is_interactive", lambda: person)
    output = "early\n" + "x" * 9000 + "\n1\n2\n3\ncurl: (6) Could not resolve host\n"
    with pytest.raises((CommandFailed, DeadlinePassed)) as caught:
        _cell_output.show(Result("n", "", status, output, ""), fails, "curl example.org")
    (text,) = caught.value._render_traceback_()
    assert ("curl example.org" in text) == ("Could not resolve host" in text) != person
    assert "early" not in text and len(text) < 500


def test_a_long_output_keeps_a_file_that_the_student_has_changed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for letter in "ab":
        _cell_output._shorten_and_save(letter * 200_000)
    Path(_cell_output.LONG_OUTPUT_FILE).write_text("my note")
    _cell_output._shorten_and_save("c" * 200_000)
    assert [path.read_text() for path in tmp_path.glob("*-old-*")] == ["my note"]


@pytest.mark.parametrize("flood", ["yes", "cat /dev/zero"])
@pytest.mark.parametrize("stream", [1, 2])
@pytest.mark.parametrize("wrap", [_cell_scripts.make_host_script, _console_cells.wrap_for_console])
def test_the_shell_of_a_cell_passes_on_only_the_ends_of_a_flood(lab, flood, stream, wrap):
    cell = f"echo first; {flood} | head -c 30M >&{stream}; sleep 0.5; echo last; (exit 7)"
    done = run_here("bash", "-s", input=wrap(lab, cell).encode(), timeout=30)
    assert done.status == 7 and len(done.stdout + done.stderr) < 5_000_000
    assert done.stdout.startswith("first") and done.stdout.endswith("last\n")
    assert long_texts.CUT_NOTICE in done.stdout


def test_the_output_of_a_node_does_not_grow_without_bounds():
    output = bytearray(b"first")
    for chunk in [*[b"y" * 65_536] * 200, b"last"]:
        long_texts.append_with_limit(output, chunk)
    assert output.startswith(b"first") and output.endswith(b"last") and len(output) < 5_000_000
    assert output.count(long_texts.CUT_NOTICE.encode()) == 1


def test_a_daemon_does_not_hold_its_cell(lab):
    script = _cell_scripts.make_host_script(lab, "(sleep 20 &> /dev/null &); echo started")
    assert run_here("bash", "-s", input=script.encode(), timeout=15).stdout == "started\n"
