import subprocess
from contextlib import suppress
from pathlib import Path

import paramiko
import pytest
from cryptography.exceptions import UnsupportedAlgorithm
from hypothesis import given
from hypothesis import strategies as st

from halab.access.keys import Keys, derive_public_key
from halab.core.errors import LabError
from halab.core.settings import Settings
from tests.damage import PROPERTY, damaged

#: A key that belongs to nothing.
PRIVATE = """-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAMwAAAAtzc2gtZW
QyNTUxOQAAACDxSbOOZd2m2FMJXLK/ziRzfA7GJrPGjrHgx0amtE4UPAAAAIhZN4CwWTeA
sAAAAAtzc2gtZWQyNTUxOQAAACDxSbOOZd2m2FMJXLK/ziRzfA7GJrPGjrHgx0amtE4UPA
AAAEBJ06v+q1B8AzrgOIeAN96g11QEW0ed0Dqm1rIvFdv4KPFJs45l3abYUwlcsr/OJHN8
DsYms8aOseDHRqa0ThQ8AAAAAAECAwQF
-----END OPENSSH PRIVATE KEY-----
"""


@pytest.fixture
def keys(tmp_path: Path) -> Keys:
    return Keys(tmp_path)


def test_the_owners_key_is_made_once_and_private(keys: Keys) -> None:
    first = keys.user.read_text()
    assert keys.user.read_text() == first
    assert keys.user.stat().st_mode & 0o777 == 0o600


def test_keys_are_ed25519_that_paramiko_reads(keys: Keys) -> None:
    read = paramiko.Ed25519Key(filename=str(keys.user))
    assert f"{read.get_name()} {read.get_base64()}" == keys.user_public()


def test_each_node_has_a_host_key_of_its_own(keys: Keys, settings: Settings) -> None:
    found = [keys.host(i) for i in settings.identities]
    assert len({*found, keys.user.read_text()}) == 4
    assert found == [keys.host(i) for i in settings.identities]
    assert all(
        (keys.folder / f"{i.name}.host").stat().st_mode & 0o777 == 0o600
        for i in settings.identities
    )


def test_known_hosts_accepts_a_node_by_name_and_by_address(keys: Keys, settings: Settings) -> None:
    hosts = paramiko.HostKeys(str(keys.known_hosts(settings.identities)))
    for node in settings.identities:
        own = paramiko.Ed25519Key(filename=str(keys.folder / f"{node.name}.host"))
        assert hosts.check(node.name, own)
        assert hosts.check(str(node.address), own)


def test_known_hosts_refuses_another_nodes_key(keys: Keys, settings: Settings) -> None:
    hosts = paramiko.HostKeys(str(keys.known_hosts(settings.identities)))
    other = paramiko.Ed25519Key(filename=str(keys.folder / "pacemaker02.host"))
    assert not hosts.check("pacemaker01", other)


def test_known_hosts_follows_the_number_of_nodes(keys: Keys, settings: Settings) -> None:
    keys.known_hosts(settings.identities[:2])
    assert len(keys.known_hosts(settings.identities).read_text().splitlines()) == 3


def test_known_hosts_is_left_alone_when_nothing_changed(keys: Keys, settings: Settings) -> None:
    path = keys.known_hosts(settings.identities)
    before = path.stat().st_mtime_ns
    keys.known_hosts(settings.identities)
    assert path.stat().st_mtime_ns == before


def test_the_public_line_is_the_one_that_ssh_keygen_prints(keys: Keys) -> None:
    told = subprocess.run(
        ["ssh-keygen", "-y", "-f", str(keys.user)], capture_output=True, text=True, check=True
    ).stdout
    assert told.split()[:2] == derive_public_key(keys.user.read_text()).split()


def test_a_damaged_private_key_is_an_error() -> None:
    with pytest.raises(ValueError, match=r"(?i)key"):
        derive_public_key(
            "-----BEGIN OPENSSH PRIVATE KEY-----\nnonsense\n-----END OPENSSH PRIVATE KEY-----\n"
        )


def test_damaged_keys_are_named_with_the_way_out(keys: Keys, settings: Settings) -> None:
    node = settings.identities[0]
    keys.host(node)
    for path, ask in (
        (keys.user, keys.user_public),
        (keys.folder / f"{node.name}.host", lambda: keys.known_hosts(settings.identities)),
    ):
        whole = path.read_bytes()
        for content in (b"", b"\xff\x00", whole[: len(whole) // 2]):
            path.write_bytes(content)
            with pytest.raises(LabError, match=f"{path} is damaged") as raised:
                ask()
            assert raised.value.fix == "halab down, then halab up"


def test_a_damaged_file_of_known_hosts_is_written_anew(keys: Keys, settings: Settings) -> None:
    path = keys.known_hosts(settings.identities)
    whole = path.read_bytes()
    path.write_bytes(b"\xff\xfe")
    assert keys.known_hosts(settings.identities).read_bytes() == whole


@PROPERTY
@given(st.data())
def test_any_text_is_a_private_key_or_an_error(data: st.DataObject) -> None:
    with suppress(ValueError, UnsupportedAlgorithm):
        derive_public_key(data.draw(damaged(PRIVATE)))


@pytest.mark.parametrize("name", ["id_ed25519", "pacemaker01.host"])
def test_a_link_in_place_of_a_key_is_not_followed(tmp_path, settings, name):
    for folder in ("keys", "roots"):
        (tmp_path / folder).mkdir()
    (tmp_path / "keys" / name).symlink_to(Keys(tmp_path / "roots").user)
    keys = Keys(tmp_path / "keys")
    with pytest.raises(LabError, match="it is a link"):
        keys.user_public()
        keys.known_hosts(settings.identities)
