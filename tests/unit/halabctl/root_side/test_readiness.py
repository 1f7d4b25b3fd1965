"""Nothing of a lab host counts as ready before it has its owner, its mode and its listener."""

import fcntl
import os
import socket
import sys
import threading
from pathlib import Path

import pytest

from halab.host.broker import Client
from halabctl.root_side import daemons, outside_world, package_server
from halabctl.root_side.broker import power_proxy
from halabctl.root_side.broker.listener import Broker
from halabctl.root_side.isolation import cgroups


def test_the_broker_answers_only_when_its_socket_has_its_owner(tmp_path, monkeypatch):
    path, seen = tmp_path / "broker.sock", []
    monkeypatch.setattr(os, "chown", lambda *_: seen.append(Client(path).answers))
    with Broker(path, os.getuid(), {}):
        assert seen == [False] and Client(path).answers
        assert path.stat().st_mode & 0o777 == 0o600


def test_the_broker_leaves_the_umask_to_its_other_threads(tmp_path, monkeypatch):
    bind = Broker.server_bind

    def beside_a_thread(broker):
        (tmp_path / "during").mkdir()
        bind(broker)

    (tmp_path / "before").mkdir()
    monkeypatch.setattr(Broker, "server_bind", beside_a_thread)
    with Broker(tmp_path / "broker.sock", os.getuid(), {}):
        assert (tmp_path / "during").stat().st_mode == (tmp_path / "before").stat().st_mode


def test_the_power_proxy_has_its_name_only_when_it_has_its_owner(tmp_path, monkeypatch):
    path, seen = tmp_path / "libvirt-sock", []
    monkeypatch.setattr(sys, "argv", ["", str(path), "4711", "lxc:///system"])
    monkeypatch.setattr(os, "umask", lambda mask: 0)
    monkeypatch.setattr(os, "chown", lambda *_: seen.append(path.exists()))
    monkeypatch.setattr(
        power_proxy.PowerProxy, "serve_forever", lambda _: seen.append(Client(path).answers)
    )
    power_proxy.main()
    assert seen == [False, True]


def test_a_web_server_asks_no_name_server_before_it_listens(monkeypatch):
    monkeypatch.setattr(socket, "getfqdn", lambda name: pytest.fail(f"looked up {name}"))
    with package_server.PackageServer(("127.0.0.1", 0), outside_world.Greeter) as server:
        assert server.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)


def test_a_new_account_never_leaves_the_list_of_users_empty(tmp_path, monkeypatch):
    for kind in ("passwd", "group"):
        (tmp_path / kind).write_text("root:x:0:")
    opened, sizes = Path.open, []

    def watched(path, *args, **more):
        file = opened(path, *args, **more)
        sizes.append(path.stat().st_size)
        return file

    monkeypatch.setattr(daemons, "Path", lambda _: tmp_path)
    monkeypatch.setattr(os.path, "ismount", lambda _: True)
    monkeypatch.setattr(Path, "open", watched)
    daemons._add_account("student", 7)
    assert (tmp_path / "group").read_text() == "root:x:0:\nstudent:x:7:\n"
    assert min(sizes) > 0


def test_a_lab_in_a_container_pulls_no_other_lab_out_of_its_group(tmp_path):
    for name, text in {"type": "domain", "controllers": "", "procs": "1\n77\n"}.items():
        (tmp_path / f"cgroup.{name}").write_text(text)
    second = threading.Thread(target=cgroups._delegate, args=(tmp_path,))
    with (tmp_path / "cgroup.procs").open() as first:  # the lab whose process is 77
        fcntl.flock(first, fcntl.LOCK_EX)
        second.start()
        second.join(0.2)
        (tmp_path / "cgroup.procs").write_text("1\n")
    second.join()
    assert (tmp_path / "init" / "cgroup.procs").read_text() == "1"
