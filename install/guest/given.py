"""What the guest learns about its user: keys for SSH, settings, and the way to the mirrors."""

import os
import re
import runpy
import shlex
import shutil
import ssl
import subprocess
from pathlib import Path

from install.guest import DATA, MIRROR, ROOT, Failure

#: An uplink, or another kind of lab, would lead notebooks to this machine's network.
FIXED = {"uplink": "false", "engine": "lxc", "host": "private"}
PASSED = re.compile(
    r"HALAB_(?!STATE|CACHE|CONFIG)\w+|(?i:(https?|no)_proxy)|NO_COLOR"
    r"|PIP_INDEX_URL|CONDA_CHANNEL_ALIAS"
)


def settings() -> str:
    """The text of the user's halab.toml. Refuses settings that the guest cannot follow."""
    named = os.environ.get("HALAB_CONFIG")
    path = Path(named or ROOT / "halab.toml")
    text = path.read_text() if named or path.exists() else ""
    for name, value in FIXED.items():
        if _setting(name, text).lower() not in ("", value):
            raise Failure(f"the guest works only with {name} = {value}; remove that setting")
    if _setting("course", text):
        raise Failure("the guest cannot see chapters of your own; remove the setting course")
    return text


def _setting(name: str, text: str) -> str:
    written = re.search(rf"""(?m)^\s*{name}\s*=\s*["']?([\w/.~]+)""", text)
    return os.environ.get(f"HALAB_{name.upper()}", written[1] if written else "")


def lab() -> str:
    """All that decides which lab a command means."""
    own = sorted(pair for pair in os.environ.items() if pair[0].startswith("HALAB_"))
    return repr((ROOT, own, settings()))


def use_proxy_of_apt() -> None:
    """Where the user has set no proxy, take the one that the administrator gave to apt."""
    proxy = runpy.run_path(str(ROOT / "halabctl/root_side/images/mirror_access.py"))["apt_proxy"](
        MIRROR
    )
    if proxy:
        os.environ.setdefault("http_proxy", proxy["http_proxy"])


def variables(*, kvm: bool) -> dict[str, str]:
    """The environment of the commands in the guest."""
    found = {"MIRROR": MIRROR, "LANG": "C.UTF-8"}
    if not kvm and not _setting("timeout_scale", settings()):
        found["HALAB_TIMEOUT_SCALE"] = "10"
    found |= {name: value for name, value in os.environ.items() if PASSED.fullmatch(name)}
    found |= {f"HALAB_{name.upper()}": value for name, value in FIXED.items()}
    # QEMU shows this machine's loopback under another address.
    loopback = re.compile(r"(?<=[/@])(localhost|127\.0\.0\.1)(?=[:/]|$)")
    return {name: loopback.sub("10.0.2.2", value) for name, value in found.items()}


def write(*, kvm: bool) -> None:
    """Fill the folder that the guest sees as /mnt/given."""
    folder = DATA / "given"
    folder.mkdir(mode=0o700, exist_ok=True)
    for key in (DATA / "key", folder / "host-key"):
        if not key.exists():
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    shutil.copy(DATA / "key.pub", folder)
    (DATA / "known").write_text(f"guest {(folder / 'host-key.pub').read_text()}")
    (folder / "halab.toml").write_text(settings())
    lines = [f"export {name}={shlex.quote(value)}\n" for name, value in variables(kvm=kvm).items()]
    (folder / "environment").write_text("".join(lines))
    # A university's proxy may sign with a certificate of its own.
    for path in (ssl.get_default_verify_paths().cafile, "/etc/ssl/certs/ca-certificates.crt"):
        if path and os.path.exists(path):
            shutil.copyfile(path, folder / "certificates")
            break
