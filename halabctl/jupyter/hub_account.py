"""Give a hub's lab only to the account that has worked in it. Needs root.

A lab is named after a user id, and useradd(8) gives the id of a deleted account to a later one.
So the lab's folder and the account's home share a random token, which a new account lacks.
"""

import grp
import pwd
import secrets
import subprocess
from itertools import count
from pathlib import Path

from halab.core.files import write_text
from halab.host.lab_host import Host
from halabctl.root_side import ending

#: The token's file, in the home folder and in the lab's records.
HOME_TOKEN, LAB_TOKEN = ".halab-account", "account"
#: Prints the token in the file "$0". Without that file, it first writes the token "$1" there.
_READ_OR_WRITE = 'test -s "$0" || (umask 077; echo "$1" > "$0") && head --bytes 100 "$0"'


def make_user_prefix(user: pwd.struct_passwd) -> list[str]:
    """Return the beginning of a command that runs as this user (setpriv(1))."""
    return [
        *("setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--init-groups"),
        *("--pdeathsig", "TERM"),
    ]


def read_token(user: pwd.struct_passwd) -> str:
    """Return the account's token, which its first server writes. Root opens no file in a home."""
    path = Path(user.pw_dir, HOME_TOKEN)
    command = [
        *make_user_prefix(user),
        "sh",
        "-c",
        _READ_OR_WRITE,
        str(path),
        secrets.token_hex(16),
    ]
    return subprocess.check_output(command, text=True, errors="replace").strip()


def is_lab_of_account(host: Host, user: pwd.struct_passwd, token: str, notebooks: Path) -> bool:
    """Tell whether the existing lab belongs to this account, whose folder is `notebooks`."""
    recorded = host.paths.records / LAB_TOKEN
    if recorded.exists():
        return recorded.read_text() == token
    # Labs of 0.8 have no token, but their owner has notebooks, and the group in the lab's record.
    record = host.readable_record
    is_same_group = record is None or record.group == grp.getgrgid(user.pw_gid).gr_name
    return is_same_group and notebooks.exists()


def record_token(host: Host, token: str) -> None:
    """Note in the lab's folder which account it belongs to."""
    write_text(host.paths.records / LAB_TOKEN, token, mode=0o600)


def set_lab_aside(host: Host) -> str:
    """Stop a lab, and rename it so that only root can open it. Returns its new name."""
    names = (f"{host.settings.name}-old{number}" for number in count(1))
    name = next(name for name in names if not host.folder.with_name(name).exists())
    with host.locked():
        ending.stop(host)
        host.folder.chmod(0o700)
        host.folder.rename(host.folder.with_name(name))
    return name
