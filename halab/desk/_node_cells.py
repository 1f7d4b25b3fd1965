"""Run a shell cell on nodes: show its output meanwhile, and end it without harm to dpkg."""

import select
import shlex
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from threading import Event

from IPython.display import DisplayHandle

from halab.access import ssh
from halab.cluster import pacemaker
from halab.core.command import Result
from halab.core.errors import HalabError
from halab.core.long_texts import append_with_limit
from halab.core.timeouts import seconds
from halab.course import questions
from halab.desk import _long_cells
from halab.desk._no_terminal import SCREEN, WAITING
from halab.lab.lab import Lab
from halab.lab.node import Node

#: The exit status of a cell that took too long: 128 and SIGALRM. By itself timeout(1) gives 124,
#: which is also pacemaker's status for a request that took too long (crm_error(8)).
TIMED_OUT = 142
#: Seconds after which a full screen that does not change counts as waiting for a key.
KEY_WAIT = 2
#: The options with which pgrep(1) finds a running installation.
INSTALLERS = "-x 'apt|apt-get|dpkg'"
#: Ends the cell's process group when its channel closes, also after a restart of the kernel. The
#: shells go first, so no further line runs. An installation may finish: a killed dpkg blocks apt.
WATCHER = f"""( {{ trap '' TERM; read; kill -0 $$ || exit; pkill -g 0 -x bash
while pgrep -g 0 {INSTALLERS}; do sleep 0.5; done; kill 0; }} <&0 &> /dev/null & )"""
#: Makes apt usable again. It takes files in `updates` as the sign that dpkg was interrupted.
FINISH = f"""pgrep {INSTALLERS} > /dev/null && echo waiting for an earlier installation to end
while pgrep {INSTALLERS} > /dev/null; do sleep 0.5; done
[ -z "$(ls /var/lib/dpkg/updates)" ] || dpkg --configure --pending"""
#: Prints a file that a download or an installation has changed in the last minutes.
PROGRESS = "find /var/log/dpkg.log /var/cache/apt /var/lib/apt -mmin -%s -print -quit"


def run(lab: Lab, nodes: tuple[Node, ...], text: str, limit: float) -> dict[str, Result]:
    """Run a script for `limit` seconds, and again as long if an installation has made progress."""
    printed = {node.name: bytearray() for node in nodes}
    ended, handle, shown = Event(), DisplayHandle(), ""
    deadline = time.monotonic() + limit
    pool = ThreadPoolExecutor(1)
    try:
        work = pool.submit(lab.each, lambda one: _run(one, text, printed[one.name], ended), nodes)
        while not wait([work], 1).done:
            # Only for a person: the outputs of a batch run must not depend on its speed.
            if questions.is_interactive() and (last := _last_lines(printed)) != shown:
                (handle.update if shown else handle.display)({"text/plain": last}, raw=True)
                shown = last
            if time.monotonic() > deadline:
                deadline += limit
                if not any(_installs(node, limit) for node in running(lab)):
                    ended.set()
    finally:
        ended.set()
        pool.shutdown(wait=False)
    results = work.result()  # after an error or an interrupt, the last lines stay
    if shown:
        handle.update({"text/plain": "", "text/html": ""}, raw=True)
    return results


def running(lab: Lab) -> tuple[Node, ...]:
    """The nodes that have power. A cell may install on each of them, over SSH."""
    return tuple(node for node in lab if node.state == "running")


def _run(node: Node, text: str, printed: bytearray, ended: Event) -> Result:
    """Run a script in a login shell, as `halab ssh` does: it finds programs in /usr/local/bin."""
    script = _long_cells.encoded(f"{WATCHER}\nexec {_long_cells.bash(text)} < /dev/null 2>&1")
    # The script goes through the input, because sshd's command line is too short for a long one.
    reader = f'LC_ALL=C read -r -N {len(script)} halab_script && eval "$halab_script"'
    with (
        node.ssh.errors_as_unreachable("this cell"),
        node.ssh.open_channel(float("inf")) as channel,
    ):
        # With 0, timeout(1) sets no limit. It only makes the process group.
        channel.exec_command(ssh.build_login_line(node.ssh.root, reader, 0))
        with suppress(OSError):  # the login shell has ended, and its exit status says more
            channel.sendall(script)
        last_output, key_wait = time.monotonic(), seconds(KEY_WAIT)
        while not (finished := ssh.has_finished(channel)) and not ended.is_set():
            select.select([channel], [], [], 0.2)
            if channel.recv_ready():
                append_with_limit(printed, channel.recv(ssh.CHUNK_BYTES))
                last_output = time.monotonic()
            still = time.monotonic() - last_output > key_wait
            if still and WAITING.search(printed[-20:].decode(errors="replace")):
                break
            if channel.recv_stderr_ready():  # the login shell's, not the cell's
                channel.recv_stderr(ssh.CHUNK_BYTES)
        status = channel.recv_exit_status() if finished else TIMED_OUT
        if status == -1:  # paramiko's value for a channel that has closed without a status
            raise EOFError("connection lost")
    return Result(node.name, text, status, printed.decode(errors="replace"), "")


def _installs(node: Node, limit: float) -> bool:
    with suppress(HalabError):
        return bool(node.run(PROGRESS, f"{limit / 60:.3f}").stdout)
    return False


def _last_lines(printed: dict[str, bytearray]) -> str:
    lines = []
    for name, output in printed.items():
        last = SCREEN.sub("", output[-4000:].decode(errors="replace")).splitlines()[-6:]
        if last and len(printed) > 1:
            lines.append(f"--- {name}")
        lines += last
    return "\n".join(lines)


def on_shadow(name: str, text: str) -> str:
    """Return a script that runs the text on a shadow CIB.

    Pacemaker's sockets belong to the network namespace. So in a new one, neither a commit nor a pcs
    without `-f` reaches the cluster.
    """
    # With CIB_shadow instead, crm_simulate would write its events into the shadow.
    return f"""export CIB_file={shlex.quote(pacemaker.SHADOW.format(name))}
[ -e "$CIB_file" ] || {{ echo "$CIB_file is missing; run the cell that makes it"; exit 1; }}
unshare --net bash -ec {shlex.quote(text)}"""
