"""Which process is a container's command. Real processes run in a pid namespace of their own."""

import shlex
import socket
import subprocess
import sys

import pytest

from tests.needs import needs_mounts

pytestmark = needs_mounts

#: The folder "/" exists, so it stands in for Docker's mark.
IN_CONTAINER = """
import pathlib
from halabctl.root_side import container
container.MARKS = (pathlib.Path("/"),)
"""
ASK = f"{IN_CONTAINER}\nprint(container.is_tied_to_this_process())"
#: Keeps a port as `halab lab` does after the end of its lab.
OLD_LAB = f"""{IN_CONTAINER}
import asyncio, sys
from halabctl.jupyter import closed_page
async def keep():
    relay = await asyncio.start_server(print, "127.0.0.1", int(sys.argv[1]))
    await closed_page.wait_until_replaced(relay, lambda: print("offered", flush=True))
asyncio.run(keep())
"""
NEW_LAB = """
import sys
from halabctl.jupyter import proxy
print(proxy._listen("127.0.0.1", int(sys.argv[1])).getsockname()[1])
"""


def python(code):
    return shlex.join([sys.executable, "-c", code])


@pytest.fixture
def container(tmp_path):
    """Run a script in a shell that is process 1 and has the name `first`. Returns its output."""
    for name in ("sh", "tini", "docker-init"):
        (tmp_path / name).symlink_to("/bin/sh")

    def run(first, script):
        command = ["unshare", "--pid", "--kill-child", "--mount-proc", f"./{first}", "-c", script]
        done = subprocess.run(
            command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=True
        )
        return done.stdout.strip()

    return run


@pytest.mark.parametrize(
    ("first", "script", "ends"),
    [
        ("sh", "exec ./ask", True),
        ("tini", "./ask; true", True),
        ("docker-init", "./tini -c './ask; true'; true", True),
        ("sh", "./ask; true", False),  # a shell may go on with the next command
        ("sh", "mkfifo out; (./ask > out &); exec cat out", False),
        ("docker-init", "mkfifo out; cat out & (./ask > out &); wait", False),
    ],
)
def test_only_the_main_command_ends_the_container(container, tmp_path, first, script, ends):
    (tmp_path / "ask").write_text(f"#!/bin/sh\nexec {python(ASK)}")
    (tmp_path / "ask").chmod(0o755)
    assert container(first, script) == str(ends)


@pytest.mark.parametrize("first", ["sh", "docker-init"])
def test_a_new_jupyterlab_takes_the_port_of_a_detached_one(container, first):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    detach = f"({python(OLD_LAB)} {port} > out &)"
    script = f"sleep 60 & mkfifo out; {detach}; read offered < out; {python(NEW_LAB)} {port}"
    assert container(first, script) == str(port)
