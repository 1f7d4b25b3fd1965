import os
import signal
import subprocess
import sys

import pexpect
import psutil
import pytest

from halab.core.timeouts import eventually
from halabctl.cli import own_session

COMMAND = [sys.executable, "-I", "-S", own_session.__file__]


def started(*before, script="echo $$; exec sleep 600"):
    """Return the first process, and the program behind it."""
    command = [*before, *COMMAND, "env", "--default-signal=INT", "sh", "-c", script]
    first = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    with first.stdout:
        return first, psutil.Process(int(first.stdout.readline()))


@pytest.mark.parametrize(("script", "status"), [("exit 7", 7), ("kill -KILL $$", -9)])
def test_it_ends_as_its_program_does_without_a_word(script, status):
    done = subprocess.run([*COMMAND, "sh", "-c", script], capture_output=True, process_group=0)
    assert (done.returncode, done.stderr) == (status, b"")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_the_program_ends_with_it(number):
    first, program = started("env", "--default-signal")
    assert os.getsid(program.pid) != os.getsid(0)
    first.send_signal(number)
    assert first.wait(30) == -number
    eventually(lambda: not program.is_running(), within=30)


def test_ctrl_c_reaches_a_scripts_command_and_waits_until_the_script_has_cleaned_up(tmp_path):
    script = f"trap 'sleep 0.2; touch {tmp_path}/clean' INT; sh -c 'echo $$; exec sleep 600'"
    first, command = started("env", "--default-signal", script=script)
    first.send_signal(signal.SIGINT)
    assert first.wait(30) == -signal.SIGINT
    assert (tmp_path / "clean").exists() and not command.is_running()


def test_nohup_still_protects_it():
    first, _ = started("nohup")
    first.send_signal(signal.SIGHUP)
    first.terminate()
    assert first.wait(30) == -signal.SIGTERM


def test_the_program_has_no_terminal_to_type_on():
    assert b"No such device" in pexpect.run(" ".join([*COMMAND, "cat /dev/tty"]))


@pytest.mark.parametrize("stream", [1, 2])
def test_the_program_cannot_read_the_keyboard_from_its_output(stream):
    program = f"import os; print(os.isatty({stream})); os.read({stream}, 1)"
    shell = pexpect.spawn(COMMAND[0], [*COMMAND[1:], sys.executable, "-c", program])
    shell.expect("(?s)True.*Bad file descriptor")
    shell.close()


def test_typed_lines_arrive_on_a_terminal_of_the_programs_own():
    script = f"tty; {' '.join(COMMAND)} sh -c 'tty; tr a-z A-Z; echo ended' | cat"
    shell = pexpect.spawn("sh", ["-c", script])
    shell.expect(r"(/dev/pts/\d+)\s+(/dev/pts/\d+)\s")
    assert shell.match[1] != shell.match[2]
    shell.sendline("typed")
    shell.sendeof()
    shell.expect(r"TYPED\s+ended")
    shell.close()
