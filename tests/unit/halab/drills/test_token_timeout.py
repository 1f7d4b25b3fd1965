"""The token as a knob: what is written, what is waited for, and when a pause counts as forgiven."""

from collections.abc import Callable

import pytest

from halab.cluster import corosync
from halab.core.errors import UsageError
from halab.core.settings import Settings
from halab.lab.lab import Lab
from halab.our_checks.ch06_drills import token_timeout

Read = Callable[[str], str]


def test_only_the_token_changes_in_the_file(captured: Read) -> None:
    before = captured("corosync.conf")
    after = token_timeout.replace_token(before, 2500)
    assert after == before.replace("token: 1000", "token: 2500") != before


def test_a_file_without_a_token_gets_one() -> None:
    lines = token_timeout.replace_token("totem {\n  version: 2\n}\n", 700).splitlines()
    assert sorted(line.strip() for line in lines) == ["token: 700", "totem {", "version: 2", "}"]


def test_options_that_begin_like_the_token_are_left_alone() -> None:
    conf = (
        "totem {\n  token_coefficient: 0\n  token: 1000\n"
        "  token_retransmits_before_loss_const: 10\n}\n"
    )
    assert token_timeout.replace_token(conf, 3000) == conf.replace("token: 1000", "token: 3000")


def test_a_file_without_totem_is_an_error() -> None:
    with pytest.raises(UsageError, match="a section totem"):
        token_timeout.replace_token("quorum {\n}\n", 1000)


def test_who_joined_how_often(captured: Read) -> None:
    assert sorted(token_timeout.count_joins(corosync.parse_cmap(captured("cmap.txt")))) == [1, 2, 3]
    assert token_timeout.count_joins(
        {"runtime.members.2.join_count": "7", "runtime.members.2.status": "joined"}
    ) == {2: 7}


class Nodes:
    """Takes the place of corosync on all nodes: files by node, values in force, commands."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, lab: Lab, joins: list[int]) -> None:
        self.files = {node.name: b"# gr\xfcn\ntotem {\n  token: 1000\n}\n" for node in lab}
        self.token, self.joins = "1000", iter(joins)
        self.commands: list[str] = []
        for node in lab:
            monkeypatch.setattr(node, "get", lambda path, name=node.name: self.files[name])
            monkeypatch.setattr(
                node,
                "put",
                lambda data, path, name=node.name: self.files.update({name: data}),
            )
            monkeypatch.setattr(node, "check_output", self.run)
        monkeypatch.setattr(corosync, "joined", lambda node: [1, 2, 3])
        monkeypatch.setattr(corosync, "cmap", self.cmap)
        monkeypatch.setattr(token_timeout, "read_token_age", lambda node: 100)

    def run(self, command: str, *args: object, **_: object) -> str:
        self.commands.append(command)
        conf = next(iter(self.files.values())).decode("latin-1")
        self.token = conf.partition("token: ")[2].partition("\n")[0]
        return ""

    def cmap(self, node: object) -> dict[str, str]:
        token = int(self.token) + 650
        found = {
            "totem.token": self.token,
            "runtime.config.totem.token": str(token),
            "runtime.config.totem.consensus": str(token * 6 // 5),
        }
        return found | {"runtime.members.3.join_count": str(next(self.joins, 1))}


def test_the_token_is_written_everywhere_and_reloaded_once(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = Lab(settings)
    nodes = Nodes(monkeypatch, lab, [])
    assert token_timeout.set_token(lab, 2000) == (2650, 3180)
    assert set(nodes.files.values()) == {b"# gr\xfcn\ntotem {\n  token: 2000\n}\n"}
    assert nodes.commands == ["corosync-cfgtool -R"]
