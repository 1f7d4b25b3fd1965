"""The commands about the lab: start it, look at it, work in it, end it."""

import json
import os
import shlex
import sys
from pathlib import Path
from typing import NoReturn

import click

from halab.access import terminal
from halab.cli import _papermill_paths
from halab.cli.lab_host_entry import (
    as_root,
    course_folders,
    end,
    enter,
    jupyterlab_open,
    printer,
    run_inside,
    screen,
    start_host,
    started_host,
    waiting,
)
from halab.core.errors import UsageError
from halab.core.files import full_path
from halab.core.locks import held
from halab.core.settings import load
from halab.host import student_side
from halab.host.lab_host import Host
from halab.lab.lab import Lab, current

#: Options after a command's first argument belong to the program that it starts.
VERBATIM = {"ignore_unknown_options": True, "allow_interspersed_args": False}


@click.command()
@click.option("--empty", is_flag=True, help="start the lab host only; chapter 01 makes the nodes")
@click.option(
    "--yes",
    "agreed",
    is_flag=True,
    help="with engine ssh: agree to the changes that halab makes on your machines",
)
@click.option(
    "--work",
    type=click.Path(path_type=Path, file_okay=False),
    help="a folder that notebooks may write to, besides `work` and `runs`",
)
def up(empty: bool, agreed: bool, work: Path | None) -> int:
    """Start the lab.

    Builds the image if it is missing, then starts the lab host, the network and the nodes.
    Completes a lab that is incomplete, for example after a crash.

    Example: HALAB_NODES=4 halab up
    """
    lab = current()
    if not lab.host.inside:
        as_root()
        host = Host(load())
        with host.locked(waiting):
            start_host(host, agreed=agreed)
            host.share(*course_folders(), *([full_path(work)] if work else []))
            return 0 if empty else run_inside(host, "up")
    lab.up(printer())
    return 0


@click.command()
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def status(as_json: bool) -> int:
    """Show the actual state of the lab and of each node.

    The exit code is 0 if the lab runs, else 3.

    Example: halab status --json
    """
    lab = current()
    if not lab.host.inside:
        as_root()
        if lab.host.running:
            return run_inside(lab.host, *sys.argv[1:])
    seen = lab.status()
    seen["run"] = seen["running"] and held(lab.settings.paths.run_lock)
    if as_json:
        click.echo(json.dumps(seen, indent=1))
    else:
        _print_status(lab, seen)
    return 0 if seen["running"] else 3


def _print_status(lab: Lab, seen: dict) -> None:
    """Print what `Lab.status` returns: a line for the lab, and one for each node."""
    if seen["running"]:
        state = "running"
    elif not lab.host.inside and lab.host.process:
        state = "does not answer (halab up says why)"
    elif lab.host.survives:
        state = "incomplete: its machines still run (halab up, or halab down)"
    else:
        state = "not running"
    screen.print(f"lab {seen['name']} ({seen['engine']}, {seen['release']}): {state}")
    if seen["run"]:
        screen.print("  `halab run` is in progress")
    for node in seen["nodes"]:
        answers = ", answers" if node["ssh"] else ""
        screen.print(f"  {node['name']}  {node['address']}  {node['state']}{answers}")


@click.command(context_settings=VERBATIM)
@click.argument("node")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
def ssh(node: str, command: tuple[str, ...]) -> NoReturn:
    """Log in to a node as root, or run a command there.

    Example: halab ssh pacemaker01 crm_mon -1
    """
    lab = enter()
    target = lab.node(node)
    options = {
        "IdentityFile": lab.keys.private_key(target.identity),
        "UserKnownHostsFile": lab.keys.known_hosts(lab.settings.identities),
        "StrictHostKeyChecking": "yes",
        "IdentitiesOnly": "yes",
        "LogLevel": "ERROR",
    }
    if target.ssh.root:  # The user is not root: sudo(8) makes them root on the node.
        if command:
            command = ("sudo", "--non-interactive", "bash", "-c", shlex.quote(" ".join(command)))
            options["RequestTTY"] = "auto"
        else:
            command = ("sudo", "--login")
            options["RequestTTY"] = "yes"
    argv = ["ssh", "-F", "/dev/null"]
    argv += [f"-o{name}={value}" for name, value in options.items()]
    argv += [f"{target.ssh.user}@{target.address}", *command]
    os.execvp("ssh", argv)


@click.command()
@click.argument("node")
def console(node: str) -> None:
    """Open a node's console, which needs no network. Ctrl-] leaves it.

    Example: halab console pacemaker01
    """
    lab = enter()
    with lab.engine.console(lab.node(node).identity) as link:
        terminal.attach(link.fileno())


@click.command()
def down() -> int:
    """End the lab.

    Removes the nodes, with everything on them, and the lab host. Inside the lab host, it removes
    only the nodes.

    Example: halab down
    """
    lab = current()
    if lab.host.inside:
        lab.down(printer())
        return 0
    as_root()
    desk = jupyterlab_open(lab)
    end(lab.host)
    screen.print(f"lab {lab.settings.name} has ended")
    if desk:
        screen.print("this also ended JupyterLab; run `halab lab` to open it again")
    return 0


@click.command(name="exec", context_settings=VERBATIM)
@click.option("--root", "machine", is_flag=True, help="run it as root of your machine")
@click.option("--up", "start", is_flag=True, help="first start the lab host, if it is not running")
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
def execute(machine: bool, command: tuple[str, ...], start: bool = False) -> NoReturn:
    """Run a program inside the lab host.

    It has the privileges of a notebook: it can change the lab's network, but not your machine.
    It can write to `runs` and `work`. Programs of halab's own Python, such as papermill and pytest,
    need no path.

    Example: halab exec -- ipython
    """
    if start and not current().host.inside:
        started_host()
    enter(machine=machine)
    _papermill_paths.check(command)
    os.environ["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])
    # pytest would warn that it cannot write its cache into the checkout.
    if student_side.here():
        os.environ.setdefault("PYTEST_ADDOPTS", "-W ignore::pytest.PytestCacheWarning")
    try:
        os.execvp(command[0], command)
    except OSError as error:
        raise UsageError(f"cannot run {command[0]}: {error.strerror}") from None


COMMANDS = (up, status, ssh, console, down, execute)
