"""The machine under the lab is not changed, and every process has the user that it should have."""

import contextlib
import json
import os
import pwd
import shutil
import stat
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from halab.core.locks import is_held
from halab.core.timeouts import eventually
from halab.host.student_side import HOME
from halab.host.user_ids import STUDENTS
from halabctl.jupyter.proxy import SERVER_FOLDER
from halabctl.root_side.isolation.cgroups import ROOT
from tests.live.livelab import REPOSITORY, finish


def output(*argv: str) -> str:
    """Return the standard output of a command on the machine."""
    return subprocess.run(argv, capture_output=True, text=True, check=True).stdout


def machine() -> dict[str, object]:
    """Return what a lab must leave unchanged. Other labs may start and end meanwhile."""
    links, addresses = [], []
    for link in json.loads(output("ip", "-j", "addr")):
        links.append((link["ifindex"], link["ifname"], tuple(link["flags"])))
        addresses += [address["local"] for address in link["addr_info"]]
    return {
        "links": sorted(links),
        "addresses": sorted(addresses),
        "routes": output("ip", "-j", "route", "show", "table", "all"),
        "firewall": output("nft", "list", "ruleset"),
        "mounts": Path("/proc/self/mountinfo").read_text(),
        "forwarding": Path("/proc/sys/net/ipv4/ip_forward").read_text(),
        "core pattern": Path("/proc/sys/kernel/core_pattern").read_text(),
        "namespaces": output("ip", "netns", "list"),
    }


def traces(name: str) -> list[str]:
    """Return the processes, cgroups and files on this machine that have a lab's name."""
    found = []
    for process in psutil.process_iter(["cmdline"]):
        command = " ".join(process.info["cmdline"] or [])
        if name in command:
            found.append(command)
    for folder, pattern in (
        (ROOT, f"*/halab-{name}"),
        (ROOT, f"halab-{name}"),
        (Path("/var/lib/halab"), f"*{name}*"),
    ):
        found += map(str, folder.glob(pattern))
    return found


def ended(process: psutil.Process) -> bool:
    """Report whether a process has ended, even if the machine's init has not reaped it yet."""
    try:
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_the_machine_is_the_same_during_and_after_a_lab(new_lab):
    before = machine()
    lab = new_lab().up()
    holder = psutil.Process(lab.lab.host.process.pid)
    everything = [holder, *holder.children(recursive=True)]
    assert traces(lab.name)
    assert machine() == before
    assert lab.halab("down", "--yes").ok
    assert machine() == before
    assert traces(lab.name) == []
    assert [p for p in everything if not ended(p)] == []


def test_a_nodes_first_process_has_no_privileges_on_the_machine(live):
    everything = psutil.Process(live.lab.host.process.pid).children(recursive=True)
    first = [p for p in everything if p.name() in ("systemd", "init")]
    inits = [p for p in first if p.uids().real == 1_000_000]
    assert len(inits) == len(live.lab.nodes)


def test_exec_keeps_the_working_directory_and_returns_the_exit_status(live):
    assert live.halab("exec", "--", "sh", "-c", "exit 7").status == 7
    assert live.halab("exec", "--", "pwd").stdout == f"{REPOSITORY}\n"
    missing = live.halab("exec", "--", "no-such-program")
    assert missing.status == 2 and "no-such-program" in missing.stderr


def test_only_the_owner_can_read_the_keys(live):
    keys = live.settings.paths.keys
    assert stat.S_IMODE(keys.stat().st_mode) == 0o700
    assert {stat.S_IMODE(p.stat().st_mode) for p in keys.iterdir() if p.name != "known_hosts"} == {
        0o600
    }


# -- through sudo ---------------------------------------------------------------------------------


@pytest.fixture
def new_user():
    """Make a user who may use sudo without a password. All are removed afterwards."""
    made: list[str] = []
    if not shutil.which("sudo"):
        pytest.skip("sudo is not installed on this machine")
    sudoers = Path(f"/etc/sudoers.d/halab-live-{os.getpid()}")

    def make() -> pwd.struct_passwd:
        name = f"halab-live-{os.getpid()}-{len(made)}"
        subprocess.run(["useradd", "--create-home", "--shell", "/bin/bash", name], check=True)
        made.append(name)
        rule = "Defaults:{0} env_keep += PYTHONPATH\n{0} ALL=(ALL:ALL) NOPASSWD: ALL\n"
        sudoers.write_text("".join(rule.format(one) for one in made))
        sudoers.chmod(0o440)
        become = ["setpriv", f"--reuid={name}", "--clear-groups", "sudo", "--non-interactive"]
        if subprocess.run([*become, "true"], check=False).returncode:
            pytest.skip("no user can become root by sudo on this machine")
        return pwd.getpwnam(name)

    yield make
    sudoers.unlink(missing_ok=True)
    for name in made:
        subprocess.run(["userdel", "--remove", name], check=True, capture_output=True)


@pytest.fixture
def checkout():
    """A copy of this repository that every user can read."""
    folder = Path(f"/var/tmp/halab-live-{os.getpid()}")
    for part in ("halab", "halabctl", "notebooks"):
        shutil.copytree(REPOSITORY / part, folder / part)
    shutil.copy(REPOSITORY / "pyproject.toml", folder)  # it makes the folder a checkout
    yield folder
    shutil.rmtree(folder)


def start_as_user(
    lab,
    user: pwd.struct_passwd,
    checkout: Path,
    *argv: str,
    path: str = os.environ["PATH"],
    out=subprocess.PIPE,
):
    """Start a halab command with umask 077. Nodes must be able to read the lab's files anyway."""
    ids = (f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}")
    command = ["setpriv", *ids, "--init-groups", "env", "-i"]
    env = {
        **lab.env,
        "PATH": path,
        "HOME": user.pw_dir,
        "PYTHONPATH": str(checkout),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    process = subprocess.Popen(
        [*command, *(f"{k}={v}" for k, v in env.items()), sys.executable, "-m", "halab", *argv],
        cwd=checkout,
        text=True,
        stdin=subprocess.DEVNULL,
        stdout=out,
        stderr=subprocess.PIPE,
        umask=0o077,
    )
    lab.started.append(process)
    return process


def as_user(
    lab, user: pwd.struct_passwd, checkout: Path, *argv: str, path: str = os.environ["PATH"]
):
    """Run a halab command as a user. Returns its result."""
    return finish(start_as_user(lab, user, checkout, *argv, path=path))


def skip_unless_runnable(lab, user: pwd.struct_passwd, checkout: Path) -> None:
    """Skip the test where other users cannot run this Python."""
    if as_user(lab, user, checkout, "--version").status:
        pytest.skip(f"another user cannot run {sys.executable} here")


def test_a_user_with_sudo_has_a_lab_of_their_own(new_lab, new_user, checkout):
    user, other, lab = new_user(), new_user(), new_lab(nodes=2)
    skip_unless_runnable(lab, user, checkout)
    with contextlib.ExitStack() as stack:
        stack.callback(lab.halab, "down", "--yes")  # before the users are removed
        done = as_user(lab, user, checkout, "up")
        assert done.ok, done.stderr
        done = as_user(lab, user, checkout, "exec", "--", "sh", "-c", "id -un; echo $HOME; pwd")
        assert done.stdout.split() == ["root", HOME, str(checkout)]  # of the lab's network only
        keys = lab.settings.folder / "keys"
        for path in (keys, *keys.iterdir()):
            assert path.stat().st_uid == STUDENTS.outside, path
        assert stat.S_IMODE(keys.stat().st_mode) == 0o700
        done = as_user(lab, user, checkout, "ssh", "pacemaker01", "hostname; stat -c %a /etc")
        assert done.stdout.split() == ["pacemaker01", "755"]
        assert as_user(lab, user, checkout, "status").ok
        assert as_user(lab, user, checkout, "up").ok
        refused = as_user(lab, other, checkout, "up")
        assert refused.status == 2
        assert user.pw_name in refused.stderr and "HALAB_NAME" in refused.stderr
        assert lab.lab.host.record.uid == user.pw_uid
        done = as_user(lab, user, checkout, "down", "--yes")
        assert done.ok, done.stderr
    assert traces(lab.name) == []


def test_sigterm_to_a_users_halab_lab_ends_jupyterlab_in_the_lab_host_too(
    new_lab, new_user, checkout, tmp_path
):
    """The processes behind sudo belong to root, so the user cannot end them directly."""
    user, lab, log = new_user(), new_lab(nodes=2), tmp_path / "log"
    skip_unless_runnable(lab, user, checkout)
    folder = Path(user.pw_dir) / "work"
    with contextlib.ExitStack() as stack:
        stack.callback(lab.halab, "down", "--yes")  # before the users are removed
        with log.open("w") as out:
            command = start_as_user(
                lab, user, checkout, "lab", "--no-browser", str(folder), out=out
            )
        eventually(
            lambda: "JupyterLab is open" in log.read_text(), within=90, what="JupyterLab is open"
        )
        command.terminate()
        assert finish(command).status == 0
        assert "JupyterLab is closed" in log.read_text().splitlines()[-1]
        assert not is_held(folder / SERVER_FOLDER / "lock")


def test_a_user_without_sudo_gets_an_error_that_says_so(new_lab, new_user, checkout, tmp_path):
    user, lab = new_user(), new_lab()
    skip_unless_runnable(lab, user, checkout)
    empty = as_user(lab, user, checkout, "up", path="/nonexistent:/bin/halab-none")
    assert empty.status == 3 and "sudo" in empty.stderr and "as root" in empty.stderr
    Path(f"/etc/sudoers.d/halab-live-{os.getpid()}").unlink()
    denied = as_user(lab, user, checkout, "up")
    assert denied.status == 3 and "sudo" in denied.stderr and "root" in denied.stderr
