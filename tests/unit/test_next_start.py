"""How the checks of chapter 11 compare a daemon with its files."""

import os
import random
import subprocess
from pathlib import Path

import pytest

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.core.timeouts import eventually

next_start = manifests.import_course_module(CHECKS / "ch11_load_balancing/next_start.py")
CAPTURED = Path(__file__).parent / "captured" / "trixie"
DUMP = (CAPTURED / "keepalived.data").read_text()
SOCKETS = (CAPTURED / "ss-balancer.txt").read_text()


def shell(script, folder):
    return subprocess.run(["bash", "-c", script], cwd=folder, capture_output=True, text=True).stdout


@pytest.mark.parametrize(
    ("change", "noticed"),
    [
        ("true", False),
        ("echo more >> unit/file", True),
        ("mv older unit/file", True),
        ("ln -sf ../older unit/file", True),
        ("echo more >> linked", True),
        ("echo more >> unit/file; touch pid", False),
        ("rm pid", True),
    ],
)
def test_each_way_to_change_a_file_is_noticed(tmp_path, change, noticed):
    shell("mkdir unit; touch unit/file older linked pid; ln -s ../linked unit/link", tmp_path)
    os.utime(tmp_path / "older", (1, 1))
    shell("touch pid", tmp_path)
    started = (tmp_path / "pid").stat().st_mtime_ns

    def later():
        (tmp_path / "clock").touch()
        return (tmp_path / "clock").stat().st_mtime_ns > started

    eventually(later, within="fact", every=0.005)
    script = next_start.CHANGED.replace("/etc/", "")
    assert bool(shell(f"{change}; unit=unit pid_file=pid\n{script}", tmp_path)) == noticed


def test_the_files_are_those_that_the_unit_names(tmp_path):
    (tmp_path / "default").mkdir()
    (tmp_path / "default" / "unit").write_text('EXTRAOPTS="-f more.d"\n')
    systemctl = """systemctl() { case $3 in
        Environment) echo 'CONFIG=main.cfg "EXTRAOPTS=-S /run/master.sock"' ;;
        *) echo '{ path=/x ; argv[]=/x -Ws -f $CONFIG $EXTRAOPTS ; ignore_errors=no ; pid=1 }' ;;
    esac; }"""
    script = (next_start.UNIT % ()).replace("/etc/", "./")
    assert shell(f"{systemctl}; unit=unit; {script} echo $files", tmp_path) == "main.cfg more.d\n"


def test_a_copy_of_haproxy_takes_no_socket_of_the_real_one(tmp_path):
    lines = "stats socket /run/a\nbind 10.0.0.1:80,10.0.0.2:80 v4v6\nbind :8080\nbind /run/b\n"
    (tmp_path / "more.d").mkdir()
    (tmp_path / "main.cfg").write_text(lines)
    (tmp_path / "more.d" / "a.cfg").write_text("server a 10.0.0.3:80\n")
    (tmp_path / "more.d" / "a.cfg.old").write_text("bind :80\n")
    script = next_start.COPY.partition(" > /run/")[0]
    assert shell(f"files='main.cfg more.d'; {script}", tmp_path).splitlines() == [
        "",
        "bind :18080 v4v6",
        "bind 127.0.0.1:18081",
        "bind 127.0.0.1:18081",
        "server a 10.0.0.3:80",
    ]


def test_the_ports_of_listening_sockets():
    assert next_start.parse_ports(SOCKETS) == {"22", "80", "8080"}


@pytest.mark.parametrize(
    ("old", "new", "differs"),
    [
        ("State = BACKUP", "State = MASTER", False),
        ("Effective priority = 50", "Effective priority = 35", False),
        ("scope global", "scope global set", False),
        ("Status = GOOD", "Status = BAD", False),
        ("Virtual Router ID = 51", "Virtual Router ID = 52", True),
        ("100.200/24", "100.201/24", True),
        ("'haproxy'", "'haprox'", True),
        ("     proxy weight 0\n", "", True),
    ],
)
def test_keepalived_is_compared_by_settings_and_not_by_state(old, new, differs):
    assert old in DUMP
    one, other = (
        next_start.parse_keepalived_settings(DUMP),
        next_start.parse_keepalived_settings(DUMP.replace(old, new)),
    )
    assert bool(next_start.describe_difference(one, other)) == differs
    assert bool(next_start.describe_difference(other, one)) == differs


def test_output_that_is_cut_off_yields_nothing_new():
    draw = random.Random(1)
    for text, parse in (
        (DUMP, next_start.parse_keepalived_settings),
        (SOCKETS, next_start.parse_ports),
    ):
        for _ in range(100):
            part = text[: draw.randrange(len(text))]
            parse(part)
            assert set(parse(part.rpartition("\n")[0])) <= set(parse(text))
