"""A new account with the user id of a deleted one does not get that one's lab."""

import grp
import json
import os
import pwd

import pytest

from halab.host.lab_host import Host
from halabctl.jupyter import hub_account


@pytest.fixture
def host(about, settings):
    return Host(settings)


def account(home):
    """Our own user, with this folder as its home."""
    home.mkdir(exist_ok=True)
    user = pwd.getpwuid(os.getuid())
    return pwd.struct_passwd((*user[:5], str(home), user.pw_shell))


@pytest.mark.skipif(os.geteuid() != 0, reason="setpriv needs root")
def test_only_the_home_that_has_the_token_gets_the_lab(host, tmp_path):
    old, new = account(tmp_path / "old"), account(tmp_path / "new")
    hub_account.record_token(host, hub_account.read_token(old))
    for user, is_owner in ((old, True), (new, False)):
        token = hub_account.read_token(user)
        assert hub_account.is_lab_of_account(host, user, token, tmp_path) is is_owner


@pytest.mark.parametrize("has_notebooks", [True, False])
@pytest.mark.parametrize("has_group", [True, False])
def test_a_lab_without_a_token_keeps_its_owner(host, about, tmp_path, has_notebooks, has_group):
    user = account(tmp_path)
    group = grp.getgrgid(user.pw_gid).gr_name if has_group else "deleted"
    host.paths.host_record.write_text(json.dumps(about | {"group": group}))
    notebooks = tmp_path if has_notebooks else tmp_path / "missing"
    is_owner = hub_account.is_lab_of_account(host, user, "new", notebooks)
    assert is_owner == (has_notebooks and has_group)


def test_a_lab_that_is_set_aside_stays_whole_and_private(host, monkeypatch):
    monkeypatch.setattr(hub_account.ending, "stop", lambda host: None)  # a real lab may run here
    for number in (1, 2):
        host.folder.mkdir(exist_ok=True)
        (host.folder / "disk").write_text(f"student {number}")
        assert hub_account.set_lab_aside(host) == f"halab-old{number}"
        assert not host.folder.exists()
    first = host.folder.with_name("halab-old1")
    assert (first / "disk").read_text() == "student 1"
    assert first.stat().st_mode & 0o077 == 0
