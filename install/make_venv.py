"""Make a virtual environment with the Python that .python-version names.

    /usr/bin/python3 install/make_venv.py FOLDER

Debian 12 and 13 have no such Python. If the machine has none either, conda-forge's build goes into
FOLDER/base. Debian's own Python runs this, so it needs only the standard library of 3.11.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from python_packages import LOCK, ROOT, for_uv, pip_settings, proxy_of_apt

VERSION = (ROOT / ".python-version").read_text().strip()
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
#: Prints the real path of a Python that can make an environment and compile libvirt-python.
USABLE = """import ensurepip, os, sys, sysconfig
assert os.path.exists(sysconfig.get_path("include") + "/Python.h")
print(os.path.realpath(sys.executable))"""
FETCH = Path(__file__).with_name("fetch_python.py")


def on_the_machine() -> Path | None:
    """Return the machine's own, unless it lies in a home, where other users could not run it."""
    for folder in os.get_exec_path():
        if python := shutil.which(f"python{VERSION}", path=folder):
            done = subprocess.run([python, "-c", USABLE], capture_output=True, text=True)
            real = done.stdout.strip()
            if real and not real.startswith(("/root/", "/home/")):
                return Path(real)
    return None


def fetch(prefix: Path) -> None:
    """Install conda-forge's Python into this folder, with the lock's rattler and PyYAML."""
    locked = "".join(re.findall(r"(?m)^(?:py-rattler|pyyaml)==.*\n(?: .*\n)*", LOCK.read_text()))
    with TemporaryDirectory() as folder:
        python = f"{folder}/bin/python"
        pip = [python, "-m", "pip", "--disable-pip-version-check"]
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        settings = pip_settings(subprocess.check_output([*pip, "config", "list"], text=True))
        # rattler reads uv's variables for a proxy and for certificates.
        env = os.environ | proxy_of_apt(settings) | for_uv(settings)[1]
        env["RATTLER_CACHE_DIR"] = f"{folder}/cache"
        install = [*pip, "install", "--no-deps", "--require-hashes", "--requirement=/dev/stdin"]
        subprocess.run(install, input=locked, text=True, env=env, check=True)
        subprocess.run([python, FETCH, f"python={VERSION}", prefix], env=env, check=True)
    # Trust what the machine trusts, such as a company's own authority.
    (prefix / "ssl/cert.pem").unlink()
    (prefix / "ssl/cert.pem").symlink_to(CERTIFICATES)
    # Much of conda's bytecode is stale. Notebooks cannot renew it, and root would then own it.
    library = prefix / f"lib/python{VERSION}"
    subprocess.run([prefix / "bin/python", "-m", "compileall", "-q", library], check=True)


def make(venv: Path) -> None:
    """After `install/offline`, the archive's Python is the one to take."""
    python = on_the_machine()
    if python is None:
        python = venv / f"base/bin/python{VERSION}"
        if unpacked := os.environ.get("SETUP_PYTHON"):
            shutil.copytree(unpacked, venv / "base", symlinks=True)
        else:
            fetch(venv / "base")
    subprocess.run([python, "-m", "venv", venv], check=True)


def main(venv: Path) -> None:
    """Replace the folder, or leave it as it was. The new one gets the same group of packages."""
    with TemporaryDirectory(dir=venv.parent, prefix=".venv-") as folder:
        old = Path(folder, "old")
        if venv.exists():
            venv.rename(old)
        try:
            make(venv)
        except BaseException:
            shutil.rmtree(venv, ignore_errors=True)
            if old.exists():
                old.rename(venv)
            raise
        if (old / ".lock").exists():
            (venv / ".lock").write_text((old / ".lock").read_text().partition(" ")[0])


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]).absolute())
    except subprocess.CalledProcessError:
        sys.exit(
            f"cannot fetch Python {VERSION}; name a mirror of conda-forge in CONDA_CHANNEL_ALIAS, "
            f"or install python{VERSION} outside your home"
        )
