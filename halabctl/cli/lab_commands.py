"""The commands about the lab: start it, look at it, work in it, end it."""

import json
import os
import shlex
import sys
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

import click
lazy from jupyter_core.paths import jupyter_data_dir

from halab.access import network_guard, terminal
from halab.core.capabilities import NodeState
from halab.core.errors import HalabError, LabError, UsageError
from halab.core.settings import CONSOLE_PASSWORD, load
from halab.course import clusters
from halab.desk.narration import narrate
from halab.drills import lab_lock
from halab.host import saved_clusters, student_side
from halab.host.broker import Client
from halab.host.lab_host import Host
from halab.lab.lab import Lab, get_current_lab
from halabctl.cli import own_cluster, own_folders, snapshot_lab
from halabctl.cli.lab_host_entry import (
    announce_wait,
    become_root,
    ensure_host_runs,
    enter,
    is_jupyterlab_open,
    list_course_folders,
    make_printer,
    remove_lab,
    run_inside,
    screen,
    start_host,
)
from halabctl.code_folders import TEMPLATES
from halabctl.jupyter.kernel import papermill_arguments, papermill_paths
from halabctl.migrations import labs
from halabctl.root_side import ending, lent_folders
from halabctl.root_side.images import package_requests
from halabctl.run import batch_reports
lazy from halabctl.jupyter.kernel import relay
lazy from halabctl.run import booting

#: Options after a command's first argument belong to the program that it starts.
PASS_OPTIONS_THROUGH = {"ignore_unknown_options": True, "allow_interspersed_args": False}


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
    Resumes a lab that is stopped, also after a reboot or a crash, and completes one that is
    incomplete.

    Example: HALAB_NODES=4 halab up
    """
    lab = get_current_lab()
    if not lab.host.inside:
        become_root()
        host = Host(load())
        with host.locked(announce_wait):
            start_host(host, agreed=agreed)
            own_folders.lend(
                host, list_course_folders(), [lent_folders.resolve(work)] if work else []
            )
            return _resume_inside(host) if empty else run_inside(host, "up")
    is_complete = own_cluster.bring_back_if_due() and all(
        node.state is NodeState.RUNNING for node in lab
    )
    with lab_lock.lock_lab(lab, "`halab up`"):
        if saved_clusters.stopped_mark(lab.settings.paths).exists():
            with narrate("waiting for the nodes to boot"):
                is_complete = booting.resume(lab, make_printer())
        # `lab.up` would replace the student's own rule for NAT, so we skip it for a complete lab.
        if not is_complete and not empty:
            lab.up(make_printer())
    return 0


def _resume_inside(host: Host) -> int:
    """Boot the nodes of a stopped lab, and take back a drill's faults. Returns the exit code."""
    needs_resuming = (
        saved_clusters.stopped_mark(host.paths).exists()
        or saved_clusters.is_own_cluster_due(host.paths)
        or lab_lock.find_killed_drill(host.paths)
    )
    return run_inside(host, "up", "--empty") if needs_resuming else 0


@click.command()
@click.option("--json", "as_json", is_flag=True, help="print JSON")
def status(as_json: bool) -> int:
    """Show the actual state of the lab and of each node.

    Also shows the size of a stopped lab, and the clusters that `halab restore` can bring back. The
    exit code is 0 if the lab runs, else 3.

    Example: halab status --json
    """
    lab = get_current_lab()
    if not lab.host.inside:
        become_root()
        if not lab.host.outdated and lab.host.running:
            return run_inside(lab.host, *sys.argv[1:])
    facts = lab.status()
    facts["run"] = facts["running"] and saved_clusters.is_run_in_progress(lab.settings.paths)
    facts["command"] = (
        (lab_lock.read_holder(lab.settings.paths) or "a command") if facts["run"] else ""
    )
    facts["faults_of"] = lab_lock.find_killed_drill(lab.settings.paths)
    facts |= _read_disk_status(lab, running=facts["running"])
    if as_json:
        click.echo(json.dumps(facts, indent=1))
    else:
        _print_status(lab, facts)
    return 0 if facts["running"] else LabError.exit_code


def _read_disk_status(lab: Lab, *, running: bool) -> dict[str, object]:
    """Return the part of the status from the lab's folder: its size and its kept clusters."""
    host, paths = lab.host, lab.settings.paths
    stopped = not (
        running or host.process or host.nodes_outlive_it
    ) and saved_clusters.is_resumable(paths)
    return {
        "stopped": stopped,
        "size": saved_clusters.measure_size(paths.folder) if stopped else None,
        "incident": clusters.is_practice_cluster(lab),
        "replaced": [kept.model_dump() for kept in saved_clusters.list_kept(paths)],
    }


def _print_status(lab: Lab, facts: dict) -> None:
    """Print the status for a person: the lab, each node, and each kept cluster."""
    if facts["outdated"]:
        state = "running, but with an older version of halab (halab stop, then halab up)"
    elif facts["running"]:
        state = "running"
    elif not lab.host.inside and lab.host.process:
        state = "does not answer (halab up says why)"
    elif lab.host.nodes_outlive_it:
        state = "incomplete: its machines still run (halab up, or halab down)"
    elif facts["stopped"]:
        size = f"{facts['size'] / 10**6:.0f} MB"
        state = f"not running; it is stopped, and takes {size} of disk (halab up resumes it)"
    else:
        state = "not running"
    screen.print(f"lab {facts['name']} ({facts['engine']}, {facts['release']}): {state}")
    if facts["run"]:
        screen.print(f"  {facts['command']} is in progress", markup=False)
    if facts["faults_of"]:
        screen.print(
            f"  broken: {facts['faults_of']} did not end in order, and has left its faults; "
            "`halab up` takes them back"
        )
    for node in facts["nodes"]:
        answers = ", answers" if node["ssh"] else ""
        screen.print(f"  {node['name']}  {node['address']}  {node['state']}{answers}")
    if clusters.is_tour_cluster(lab):
        screen.print("  the cluster is the tour's; `halab tour --end` brings your own back")
    elif facts["incident"]:
        screen.print("  the cluster is an incident's; `halab incident leave` brings your own back")
    for kept in facts["replaced"]:
        whose = "halab's" if kept["maker"] else "your"
        replaced_by = (
            "an incident or the tour" if kept["by"] == saved_clusters.INCIDENT else kept["by"]
        )
        description = f"{whose} cluster that {replaced_by} replaced on {kept['time']}"
        if kept["incident"]:
            description += ", made for an incident"
        elif kept["chapters"]:
            description += f", with the results of chapter {kept['chapters']:02d}"
        screen.print(f"  `halab restore {kept['number']}`: {description}")


@click.command(context_settings=PASS_OPTIONS_THROUGH)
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
        click.echo(f"Press Enter. If {node} asks, log in as root, password {CONSOLE_PASSWORD}.")
        terminal.attach(link.fileno())


@click.command()
def stop() -> int:
    """Stop the lab, and keep its cluster.

    Frees the lab's memory. `halab up` and `halab lab` boot the same disks again.

    Example: halab stop
    """
    lab = get_current_lab()
    host, name = lab.host, lab.settings.name
    if host.inside:
        raise UsageError(
            "halab stop cannot run inside the lab host, which it ends",
            fix="run it in a terminal of your machine",
        )
    become_root()
    is_private = lab.settings.capabilities.private_host
    if (host.nodes_outlive_it or not is_private) and not host.outdated:
        raise UsageError(
            f"the nodes of lab {name} do not run in its lab host, so halab does not stop them",
            fix="shut them down yourself; `halab up` goes on when they are back",
        )
    had_jupyterlab = is_jupyterlab_open(lab)
    with suppress(HalabError):  # it is stopped already, or its broker is gone
        Client(host.paths.broker).ask("save_cluster")
    snapshot_lab.remove(host)
    ending.end(host)  # This also ends a command that runs in it and holds the lock.
    with host.locked(announce_wait):
        labs.migrate(host)
        if saved_clusters.is_resumable(host.paths) or host.nodes_outlive_it or not is_private:
            ending.stop(host)
            screen.print(f"lab {name} is stopped; `halab up` or `halab lab` resumes it")
        else:
            ending.remove(host)
            screen.print(f"lab {name} is not running, and has no nodes to keep")
    _mention_jupyterlab(had_jupyterlab)
    return 0


@click.command()
@click.option("--yes", "agreed", is_flag=True, help="do not ask before removing your work")
def down(agreed: bool = False) -> int:
    """End the lab, and remove its cluster.

    Removes the nodes, with everything on them, and the lab host. If you have worked in the lab,
    it asks first, or needs --yes where it has no terminal. `halab stop` keeps the cluster.

    Inside the lab host, it removes only the nodes. Without --yes, `halab restore` brings them back.

    Example: halab down
    """
    lab = get_current_lab()
    if lab.host.inside:
        if not agreed:
            clusters.make_room(lab, "halab down", make_printer())
        lab.down(make_printer())
        return 0
    become_root()
    if not agreed and saved_clusters.has_work(lab.settings.paths):
        loss = (
            f"lab {lab.settings.name} with your work on its nodes, and all that `halab restore` "
            "could bring back"
        )
        if not sys.stdin.isatty():
            raise UsageError(
                f"there is no terminal to ask whether halab may remove {loss}",
                fix="add --yes; or run `halab stop`, which keeps both",
            )
        question = f"This removes {loss}. `halab stop` would keep both. Remove them?"
        if not click.confirm(question, err=True):
            screen.print("nothing was removed")
            return 0
    had_jupyterlab = is_jupyterlab_open(lab)
    snapshot_lab.remove(lab.host)
    remove_lab(lab.host)
    batch_reports.remove(lab.settings.name)
    screen.print(f"lab {lab.settings.name} has ended")
    _mention_jupyterlab(had_jupyterlab)
    return 0


def _mention_jupyterlab(was_open: bool) -> None:
    if was_open:
        screen.print("this also ended JupyterLab; run `halab lab` to open it again")


@click.command(name="exec", context_settings=PASS_OPTIONS_THROUGH)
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
    if not get_current_lab().host.inside:
        papermill_arguments.choose_lab(
            command, f"{network_guard.find_halab_command()} exec --up -- "
        )
    if start and not get_current_lab().host.inside and (code := _resume_inside(ensure_host_runs())):
        sys.exit(code)
    if not get_current_lab().host.inside:
        become_root()
        package_requests.serve(get_current_lab().host)
    enter(machine=machine)
    papermill_paths.check(command)
    os.environ["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])
    # pytest would warn that it cannot write its cache into the checkout.
    if student_side.is_here():
        os.environ.setdefault("PYTEST_ADDOPTS", "-W ignore::pytest.PytestCacheWarning")
    try:
        os.execvp(command[0], command)
    except OSError as error:
        raise UsageError(f"cannot run {command[0]}: {error.strerror}") from None


@click.command(name="kernel")
@click.option("--install", is_flag=True, help="only offer the kernel to all your Jupyter clients")
def prepare_kernel(install: bool) -> int:
    """Prepare the lab for the Jupyter kernel `halab`.

    The kernel starts the lab by itself, but it cannot wait for a first image or ask for sudo's
    password. After this command, it needs neither, until the lab stops or no kernel has run for 10
    minutes.

    Example: halab kernel && papermill notebooks/01-environment.ipynb build/01.ipynb
    """
    if install:
        spec = json.loads((TEMPLATES / "kernel.json").read_text())
        spec["argv"][0] = sys.executable
        folder = Path(jupyter_data_dir(), "kernels", "halab")
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "kernel.json").write_text(json.dumps(spec, indent=1))
        click.echo(f"the kernel halab is in {folder}")
        return 0
    if not (host := get_current_lab().host).inside:
        if code := _resume_inside(ensure_host_runs()):
            return code
        if host.record.uid:
            relay.serve(host)
            click.echo(
                "halab now starts your kernels through root, without a password; this ends when "
                f"no kernel has run for {relay.IDLE_TIMEOUT // 60} minutes, or with `halab stop`"
            )
    click.echo(f"lab {host.settings.name} is ready; run your command now, or restart your kernel")
    return 0


COMMANDS = (up, status, ssh, console, stop, down, execute, prepare_kernel)
