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
from halab.desk._no_terminal import EDITOR_SCREEN, WAITING_FOR_KEY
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
FINISH_INSTALLATION = f"""\
pgrep {INSTALLERS} > /dev/null && echo waiting for an earlier installation to end
while pgrep {INSTALLERS} > /dev/null; do sleep 0.5; done
[ -z "$(ls /var/lib/dpkg/updates)" ] || dpkg --configure --pending"""
#: Prints a file that a download or an installation has changed in the last minutes.
FIND_PROGRESS = "find /var/log/dpkg.log /var/cache/apt /var/lib/apt -mmin -%s -print -quit"


def run(lab: Lab, nodes: tuple[Node, ...], text: str, limit: float) -> dict[str, Result]:
    """Run a script on these nodes, and return each node's result.

    It gets `limit` seconds, and as much again each time that an installation has made progress.
    """
    outputs = {node.name: bytearray() for node in nodes}
    stop, handle, shown = Event(), DisplayHandle(), ""
    deadline = time.monotonic() + limit
    pool = ThreadPoolExecutor(1)
    try:
        future = pool.submit(
            lab.each, lambda node: _run_on_node(node, text, outputs[node.name], stop), nodes
        )
        while not wait([future], 1).done:
            # Only for a person: the outputs of a batch run must not depend on its speed.
            if questions.is_interactive() and (last_lines := _format_last_lines(outputs)) != shown:
                (handle.update if shown else handle.display)({"text/plain": last_lines}, raw=True)
                shown = last_lines
            if time.monotonic() > deadline:
                deadline += limit
                if not any(_is_installing(node, limit) for node in list_running(lab)):
                    stop.set()
    finally:
        stop.set()
        pool.shutdown(wait=False)
    results = future.result()  # after an error or an interrupt, the last lines stay
    if shown:
        handle.update({"text/plain": "", "text/html": ""}, raw=True)
    return results


def list_running(lab: Lab) -> tuple[Node, ...]:
    """Return the nodes that have power."""
    return tuple(node for node in lab if node.state == "running")


def _run_on_node(node: Node, text: str, output: bytearray, stop: Event) -> Result:
    """Run a script in a login shell, as `halab ssh` does, so it finds programs in /usr/local/bin.

    The output is added to `output` as it arrives. The event `stop` ends the script early.
    """
    script = _long_cells.encode(
        f"{WATCHER}\nexec {_long_cells.make_bash_command(text)} < /dev/null 2>&1"
    )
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
        while not (finished := ssh.has_finished(channel)) and not stop.is_set():
            select.select([channel], [], [], 0.2)
            if channel.recv_ready():
                append_with_limit(output, channel.recv(ssh.CHUNK_BYTES))
                last_output = time.monotonic()
            is_quiet = time.monotonic() - last_output > key_wait
            if is_quiet and WAITING_FOR_KEY.search(output[-20:].decode(errors="replace")):
                break
            if channel.recv_stderr_ready():  # the login shell's, not the cell's
                channel.recv_stderr(ssh.CHUNK_BYTES)
        status = channel.recv_exit_status() if finished else TIMED_OUT
        if status == -1:  # paramiko's value for a channel that has closed without a status
            raise EOFError("connection lost")
    return Result(node.name, text, status, output.decode(errors="replace"), "")


def _is_installing(node: Node, limit: float) -> bool:
    """Tell whether apt or dpkg has made progress on this node in the last `limit` seconds."""
    with suppress(HalabError):
        return bool(node.run(FIND_PROGRESS, f"{limit / 60:.3f}").stdout)
    return False


def _format_last_lines(outputs: dict[str, bytearray]) -> str:
    """Return the last few lines of each node's output so far."""
    lines = []
    for name, output in outputs.items():
        last = EDITOR_SCREEN.sub("", output[-4000:].decode(errors="replace")).splitlines()[-6:]
        if last and len(outputs) > 1:
            lines.append(f"--- {name}")
        lines += last
    return "\n".join(lines)


def wrap_for_shadow_cib(name: str, text: str) -> str:
    """Return a script that runs the text on a shadow CIB.

    Pacemaker's sockets belong to the network namespace. So in a new one, neither a commit nor a pcs
    without `-f` reaches the cluster.
    """
    # With CIB_shadow instead, crm_simulate would write its events into the shadow.
    return f"""export CIB_file={shlex.quote(pacemaker.SHADOW.format(name))}
[ -e "$CIB_file" ] || {{ echo "$CIB_file is missing; run the cell that makes it"; exit 1; }}
unshare --net bash -ec {shlex.quote(text)}"""
