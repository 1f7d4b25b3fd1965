"""A person's terminal, a socket, and a program's terminal behind it."""

import subprocess
import sys

import pexpect
import pytest

from halab.access import terminal
from halab.core.process import Process
from halab.core.timeouts import eventually

#: Joins this process's terminal to a shell's, as `halab console` joins it to a node's.
JOIN = """
import socket, subprocess, sys
from halab.access import terminal
ours, its = socket.socketpair()
program = [sys.executable, "-I", terminal.__file__, "sh", "-c", sys.argv[1]]
child = subprocess.Popen(program, stdin=its.fileno(), stdout=its.fileno())
its.close()
terminal.attach(ours.fileno())
print("left")
"""


def test_a_person_types_to_the_program_and_gets_the_terminal_back() -> None:
    script = "stty -echo; test -t 0 && echo ready; read line; echo got $line"
    person = pexpect.spawn(sys.executable, ["-c", JOIN, script], encoding="utf-8", timeout=30)
    person.expect("ready")
    person.send("a word\r")
    person.expect("got a word")
    person.expect("left")
    person.expect(pexpect.EOF)
    person.close()
    assert person.exitstatus == 0


@pytest.mark.parametrize("nohup", [[], ["nohup"]])
def test_the_program_ends_with_its_client(nohup) -> None:
    argv = [*nohup, sys.executable, "-I", terminal.__file__, "sh", "-c", "echo $$; exec sleep 60"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as joined:
        assert joined.stdin and joined.stdout
        program = Process.from_pid(int(joined.stdout.readline()))
        joined.stdin.close()
        eventually(lambda: not program.alive, within=10)


def test_a_program_gets_a_terminal_of_the_same_size_and_its_status_counts() -> None:
    argv = ["-I", terminal.__file__, "sh", "-c", "stty size; tty; exit 5"]
    person = pexpect.spawn(sys.executable, argv, encoding="utf-8", timeout=30, dimensions=(33, 99))
    person.expect("33 99")
    person.expect("/dev/pts/")
    person.expect(pexpect.EOF)
    person.close()
    assert person.exitstatus == 5
