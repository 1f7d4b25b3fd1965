"""`install-packages.sh`, with programs of our own in place of apt-get, dpkg-query and sudo."""

import os
import subprocess
from pathlib import Path

import pytest

from halabctl.cli.machine_commands import INSTALL_SCRIPT

#: arping is installed, everything else is missing.
DPKG_QUERY = 'for package; do :; done\n[ "$package" != arping ] || printf installed\n'
LOG = 'echo "$*" >> "$LOG"\n'
POLICY = "/usr/sbin/policy-rc.d"
APT_FAILS = LOG + 'case "$*" in *install*) exit 100 ;; esac\n'


@pytest.fixture
def programs(tmp_path: Path) -> Path:
    """The folder of the programs that the script finds first; the user has sudo."""
    folder = tmp_path / "bin"
    folder.mkdir()
    add(folder, "id", "echo 1000\n")
    add(folder, "dpkg-query", DPKG_QUERY)
    add(folder, "apt-get", "exit 1\n")
    add(folder, "sudo", LOG)
    return folder


def add(folder: Path, name: str, script: str) -> None:
    (folder / name).write_text("#!/bin/sh\n" + script)
    (folder / name).chmod(0o755)


def install(
    programs: Path, *packages: str, **env: str
) -> tuple[subprocess.CompletedProcess, list[str]]:
    """Run the script; return it, and the commands that sudo was given.

    On a machine that has a policy-rc.d the script leaves it alone, so here it has another place.
    """
    log = programs.parent / "log"
    log.write_text("")
    script = programs.parent / "script"
    (programs.parent / "os-release").write_text("ID=debian")
    text = INSTALL_SCRIPT.read_text().replace(
        "/etc/os-release", str(programs.parent / "os-release")
    )
    assert POLICY in text
    script.write_text(text.replace(POLICY, str(programs.parent / "policy")))
    done = subprocess.run(
        ["/bin/sh", str(script), *packages],
        env={"PATH": f"{programs}:{os.environ['PATH']}", "LOG": str(log), **env},
        capture_output=True,
        text=True,
        check=False,
    )
    return done, log.read_text().splitlines()


def test_only_missing_packages_are_installed_through_sudo(programs: Path) -> None:
    done, commands = install(programs, "arping", "mmdebstrap", "nftables")
    assert done.returncode == 0, done.stderr
    assert done.stdout == "setup: installing Debian packages: mmdebstrap nftables\n"
    apt = [command for command in commands if "apt-get" in command]
    assert [command.split("DPkg::Lock::Timeout=300 ")[1] for command in apt] == [
        "update",
        "install -y --no-remove --no-install-recommends mmdebstrap nftables",
    ]


@pytest.mark.parametrize("allowed", [True, False])
def test_apt_gets_the_users_proxy_if_sudo_allows_that(programs: Path, allowed: bool) -> None:
    if not allowed:
        add(programs, "sudo", 'case "$1" in --preserve-env*) exit 1 ;; esac\n' + LOG)
    done, commands = install(programs, "nftables", http_proxy="http://me:secret@127.0.0.1:1")
    assert done.returncode == 0 and "secret" not in str(commands)
    apt = [command for command in commands if "apt-get" in command]
    assert [one.startswith("--preserve-env=http_proxy,") for one in apt] == [allowed, allowed]


def test_installed_services_do_not_start(programs: Path) -> None:
    policy = programs.parent / "policy"
    _, commands = install(programs, "fence-virtd")
    assert [commands[1], commands[-1]] == [f"tee {policy}", f"rm -f {policy}"]
    assert "systemctl --quiet disable fence_virtd.service" in commands


def test_a_policy_that_the_machine_has_already_stays(programs: Path) -> None:
    (programs.parent / "policy").write_text("the machine's own")
    _, commands = install(programs, "nftables")
    assert [command for command in commands if "policy" in command] == []


def test_nothing_happens_when_no_package_is_missing(programs: Path) -> None:
    done, commands = install(programs, "arping")
    assert (done.returncode, done.stdout, done.stderr, commands) == (0, "", "", [])


def test_apt_that_fails_exits_3_and_cleans_up(programs: Path) -> None:
    add(programs, "sudo", APT_FAILS)
    done, commands = install(programs, "nftables")
    assert (done.returncode, done.stderr) == (3, "setup: apt-get install failed\n")
    assert commands[-1] == f"rm -f {programs.parent / 'policy'}"


def test_without_root_and_sudo_the_packages_are_named(programs: Path, tmp_path: Path) -> None:
    (programs / "sudo").unlink()
    add(programs, "dpkg", "")  # the script calls it on a derivative of Debian
    done = subprocess.run(
        ["/bin/sh", str(INSTALL_SCRIPT), "nftables"],
        env={"PATH": str(programs)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (
        3,
        "setup: cannot install packages without root or sudo; as root, install: nftables\n",
    )


@pytest.mark.parametrize(
    ("about", "name"),
    [
        ("ID=fedora\nVERSION_ID=43\nPRETTY_NAME='Fedora Linux 43'", "Fedora Linux 43"),
        ('ID=debian\nVERSION_ID="11"\nPRETTY_NAME="Debian 11"', "Debian 11"),
    ],
)
def test_other_systems_are_refused_with_the_way_out(tmp_path: Path, about: str, name: str) -> None:
    (tmp_path / "os-release").write_text(about)
    text = INSTALL_SCRIPT.read_text()
    assert "/etc/os-release" in text
    script = text.replace("/etc/os-release", str(tmp_path / "os-release"))
    argv = ["/bin/sh", "-c", script, "sh", "nftables"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 3
    assert done.stderr.startswith(f"setup: {name} is not Debian 12 or 13; use the container image")


def test_a_dead_source_is_only_a_warning(programs):
    add(programs, "sudo", LOG + 'case "$*" in *update) exit 100 ;; esac\n')
    done, commands = install(programs, "nftables")
    assert done.returncode == 0 and "could not update" in done.stderr
    assert commands[-2].endswith(" nftables")


def test_a_user_whom_sudo_refuses_is_asked_once(programs):
    add(programs, "sudo", LOG + "exit 1\n")
    done, commands = install(programs, "nftables")
    assert (done.returncode, commands) == (3, ["true"]) and "become root" in done.stderr


def test_the_other_arping_is_not_removed(programs):
    add(programs, "dpkg-query", DPKG_QUERY.replace("arping", "iputils-arping"))
    done, commands = install(programs, "arping")
    assert (done.returncode, commands) == (3, ["true"]) and "if you agree" in done.stderr


@pytest.mark.parametrize("status", [0, 100])
def test_during_setup_apt_is_shown_only_if_it_fails(programs, tmp_path, status):
    add(programs, "sudo", f'case "$*" in *" install "*) echo Unpacking; exit {status} ;; esac\n')
    log, step = tmp_path / "setup.log", INSTALL_SCRIPT.parents[2] / "install/step"
    log.touch()
    done, _ = install(programs, *"abcde", SETUP_STEP=str(step), SETUP_LOG=str(log))
    assert done.stdout.rstrip(" .\n") == "setup: installing Debian packages: a b c and 2 more"
    assert (done.returncode, "Unpacking" in done.stderr) == ((3, True) if status else (0, False))
    assert log.read_text() == "Unpacking\n"
