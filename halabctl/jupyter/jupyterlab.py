"""The student's JupyterLab: a server inside the lab host that runs as the lab's owner.

    python -m halabctl.jupyter.jupyterlab FOLDER SOCKETS URL student|solved

This program puts the chapters into the student's own folder and then becomes Jupyter's server,
which listens on a unix socket. `halabctl.jupyter.proxy` starts it and connects the machine's
browser to it. `URL` is the server's address in the browser. An address with a path belongs to a
JupyterHub, which admits the user. Any other one needs a token. Links use only the path of `URL`:
behind a forwarded port, the browser knows the server by another host and port.

The server and the kernels keep their files in `FOLDER/.jupyter`. The Jupyter and IPython
configuration in the user's home is ignored.
"""

import fcntl
import json
import os
import re
import secrets
import shutil
import sys
from importlib.metadata import version
from pathlib import Path
from typing import NoReturn
from urllib.parse import urlsplit

from halab.core import student_files
from halab.core.command import build_python_command
from halab.core.errors import HalabError, UsageError, convert_os_error
from halab.core.files import refuse_untrusted, write_text
from halab.core.paths import IN_CHECKOUT, NOTEBOOKS, RUNS
from halab.core.settings import Settings
from halab.core.template import render
from halab.core.timeouts import seconds
from halab.course.variant import rename_nodes
from halab.desk.cell_timer import JUPYTERLAB_VARIABLE
from halab.lab import shell_profile
from halab.lab.lab import get_current_lab
from halabctl.code_folders import TEMPLATES
from halabctl.editions import submission, work_copies
from halabctl.file_trees import make_folder
from halabctl.jupyter.first_page import WELCOME, Overview
from halabctl.jupyter.proxy import ADDRESS_FILE, LOG, SERVER_FOLDER, SOCKET
from halabctl.migrations import pages

#: Where JupyterLab keeps which tabs are open (jupyterlab_server chooses the name of the file).
WORKSPACE = "lab/workspaces/default-37a8.jupyterlab-workspace"


def main() -> NoReturn:
    """Prepare the folder that is named on the command line, and become Jupyter's server."""
    folder, sockets = Path(sys.argv[1]), Path(sys.argv[2])
    base, edition = sys.argv[3].rstrip("/"), sys.argv[4]
    settings = get_current_lab().settings
    server_folder = make_server_folder(folder)
    token = secrets.token_hex(24)
    page = f"{base}/lab?token={token}"
    _lock_folder(server_folder / "lock", page)
    prefix = urlsplit(base).path
    if prefix and IN_CHECKOUT and RUNS.is_mount():
        _link_grades_to_folder(folder, settings.name)
    fill_student_folder(settings, folder, base, edition)
    configure(settings, server_folder, prefix)
    write_workspace(server_folder / WORKSPACE, base)
    (sockets / ADDRESS_FILE).write_text(page)
    os.chdir(folder)
    log = os.open(server_folder / LOG, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    os.dup2(log, 1)
    os.dup2(log, 2)
    command = build_python_command("jupyterlab", f"--ServerApp.sock={sockets / SOCKET}")
    os.execve(sys.executable, command, _make_environment(server_folder, sockets, token))


def make_server_folder(folder: Path) -> Path:
    """Make and return the folder of the server's files, in the student's folder.

    Raises UsageError when other users may change what lies in either: configuration, modules and
    notebooks in there are code that Jupyter runs.
    """
    refuse_untrusted(folder, "notebooks")
    server_folder = folder / SERVER_FOLDER
    make_folder(folder)
    server_folder.mkdir(
        mode=0o700, exist_ok=True
    )  # a default ACL may open the files in it to everyone
    refuse_untrusted(server_folder, "notebooks")
    return server_folder


def _make_environment(server_folder: Path, sockets: Path, token: str) -> dict[str, str]:
    """Return our environment for the server, with halab's folders for Jupyter and IPython."""
    env = {}
    for name, value in os.environ.items():
        if not name.startswith(("JUPYTER", "IPYTHON")):
            env[name] = value
    return env | {
        "JUPYTER_PREFER_ENV_PATH": "1",
        "JUPYTER_CONFIG_DIR": str(server_folder),
        "JUPYTER_DATA_DIR": str(server_folder / "data"),
        "JUPYTER_RUNTIME_DIR": str(sockets),
        "IPYTHONDIR": str(server_folder / "ipython"),
        "JUPYTER_TOKEN": token,
        JUPYTERLAB_VARIABLE: "1",
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }


def _lock_folder(path: Path, page: str) -> None:
    """Hold the lock of the student's folder, which has the page's address, until Jupyter ends.

    Raises UsageError with that address when another JupyterLab holds the lock.
    """
    file = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        address = os.read(file, 1000).decode(errors="replace")
        raise UsageError(
            f"JupyterLab is open already for this folder, at\n    {address}",
            fix="open that address, or press Ctrl-C in the terminal that started it",
        ) from None
    os.truncate(file, 0)
    os.write(file, page.encode())
    os.set_inheritable(file, True)


def fill_student_folder(settings: Settings, folder: Path, base: str, edition: str) -> None:
    """Put copies of the chapters, and the pages beside them, into the student's folder.

    A chapter that is there already gets our corrections, and keeps the student's work
    (`halabctl.editions.upgrade`). The first page says what happened.
    `base` is the address of the server in the browser, `edition` "student" or "solved".
    """
    overview, notes = Overview(settings, folder), []

    def tell(note: str) -> None:
        if note:
            notes.append(note)
            print(re.sub(r"\[.*?\]\((.*?)\)", r"\1", note), flush=True)  # links as file names

    ungraded = [Path(name).stem for name in submission.UNGRADED]
    for name in [*ungraded, *overview.rows, *overview.elsewhere]:
        tell(work_copies.provide(folder, name, settings.node_name, edition))
    pages.record_untouched(folder, settings.node_name)
    for page in NOTEBOOKS.glob("*.md"):
        tell(_provide_page(folder / page.name, rename_nodes(page.read_text(), settings.node_name)))
    helper = folder / submission.HELPER
    if not helper.exists() or not helper.stat().st_size:
        write_text(helper, submission.make_helper_notebook())
    page_values = {
        "base": urlsplit(base).path,
        "edition": edition,
        "example": list(overview.rows)[2],
    }
    text = render("welcome.md.j2", overview=overview.text(), notes=notes, **page_values)
    tell(_provide_page(folder / WELCOME, text))


def _provide_page(path: Path, text: str) -> str:
    """Write a page, unless we have nothing new for it. Returns a sentence about a copy, if any."""
    content = text.encode()
    if path.is_file() and path.stat().st_size and student_files.is_written_by_halab(path, content):
        return ""  # the student's notes stay where they are
    kept = student_files.write(path, content)
    return f"`{path.name}` was updated. Your old copy is `{kept.name}`." if kept else ""


def _link_grades_to_folder(folder: Path, lab: str) -> None:
    """Let grades go to the student's folder: in a hub's checkout, `runs/` ends with the lab."""
    link, target = RUNS / "checks" / lab, folder / RUNS.name / "checks" / lab
    target.mkdir(parents=True, exist_ok=True)
    link.parent.mkdir(parents=True, exist_ok=True)
    if not os.path.lexists(link):
        link.symlink_to(target)


def configure(settings: Settings, server_folder: Path, prefix: str = "") -> None:
    """Write the configuration of the server, of JupyterLab and of the kernels.

    With a `prefix`, the paths of all pages begin with it, and JupyterHub admits the user.
    """
    server = _make_server_config(settings, server_folder.parent)
    # Two extensions have a message for a server that does not answer, and only one can be on.
    unwanted_extension = (
        "halab:connection-lost" if prefix else "@jupyterlab/hub-extension:connectionlost"
    )
    disabled = {
        "@jupyter/nbgrader": True,
        unwanted_extension: True,
    }  # nbgrader's tools are for teachers
    if prefix:
        server["ServerApp"] |= {"base_url": f"{prefix}/", "allow_remote_access": True}
        server["IdentityProvider"]["token"] = ""
    files = {
        "jupyter_server_config.json": server,
        "labconfig/default_setting_overrides.json": LAB_SETTINGS,
        "labconfig/page_config.json": {"disabledExtensions": disabled},
        "ipython/profile_default/ipython_config.json": KERNEL_CONFIG,
        f"{EXTENSION}/package.json": EXTENSION_PACKAGE,
    }
    for name, content in files.items():
        path = server_folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(content, indent=1))
    shutil.copy(TEMPLATES / "cells.js", server_folder / EXTENSION)
    (server_folder / "bashrc").write_text(
        render("bashrc.j2", variables=shell_profile.render(settings))
    )


LAB_SETTINGS = {
    "@jupyterlab/filebrowser-extension:browser": {"showLastModifiedColumn": False},
    "@jupyterlab/apputils-extension:notification": {
        "fetchNews": "false",
        "checkForUpdates": False,
    },
    "@jupyterlab/notebook-extension:tracker": {
        "autoStartDefaultKernel": True,
        # The live picture leaves a notebook little room, and a long line would be cut off.
        "codeCellConfig": {"lineNumbers": False, "lineWrap": True},
    },
    "@jupyterlab/docmanager-extension:plugin": {"defaultViewers": {"markdown": "Markdown Preview"}},
}
#: The server's side of nbgrader's tools, which are for teachers, and slow to load.
NBGRADER_EXTENSIONS = [
    f"nbgrader.server_extensions.{name}"
    for name in ("formgrader", "validate_assignment", "assignment_list", "course_list")
]
#: Our extension of JupyterLab, in the server's folder, and its description for JupyterLab.
EXTENSION = "data/labextensions/halab"
EXTENSION_PACKAGE = {
    "name": "halab",
    "version": version("halab"),
    "jupyterlab": {"_build": {"load": "cells.js", "extension": "./cells"}},
}
#: A cell with a magic may be the first one that a student runs.
KERNEL_CONFIG = {
    "InteractiveShellApp": {
        "exec_lines": [
            "import halab.desk.magics; halab.desk.magics.register(get_ipython())",
            "import halab.desk.cell_errors; halab.desk.cell_errors.install(get_ipython())",
            "import halab.desk._guide; halab.desk._guide.install(get_ipython())",
        ]
    }
}


def _make_server_config(settings: Settings, folder: Path) -> dict:
    """Return the configuration of Jupyter's server for the student's folder."""
    bashrc = str(folder / SERVER_FOLDER / "bashrc")
    return {
        "IdentityProvider": {"cookie_name": f"halab-{settings.name}"},
        "ServerApp": {
            "allow_root": True,
            "answer_yes": True,
            "jpserver_extensions": {
                Overview.__module__: True,
                **dict.fromkeys(NBGRADER_EXTENSIONS, False),
            },
            "open_browser": False,
            "root_dir": str(folder),
            "sock_mode": "0600",
            # Not a login shell, which would replace the PATH to the command halab.
            "terminado_settings": {"shell_command": ["/bin/bash", "--rcfile", bashrc, "-i"]},
        },
        "TerminalsExtensionApp": {"terminal_manager_class": "halabctl.jupyter.terminals.Terminals"},
        "LabApp": {"extension_manager": "readonly", "default_url": "/lab"},
        # Kernels listen on no port: anyone who reached one could do what the student may do.
        "KernelManager": {"transport": "ipc"},
        "ServerProxy": {
            # The browser reaches no address of the lab; `halabctl.jupyter.live.live_picture` shows
            # what it may see.
            "host_allowlist": [],
            "servers": {"cluster": _configure_live_picture(), "page": _configure_virtual_ip_tile()},
        },
    }


def _configure_live_picture() -> dict:
    """Return jupyter-server-proxy's settings for the live picture, which ends with the server."""
    return {
        "command": [
            *("setpriv", "--pdeathsig", "TERM"),
            *build_python_command("halabctl.jupyter.live.live_picture", "{unix_socket}"),
        ],
        "unix_socket": True,
        "timeout": seconds(30),
        "new_browser_tab": False,
        "launcher_entry": _make_tile("Live cluster"),
    }


def _configure_virtual_ip_tile() -> dict:
    """Return the settings of a tile that opens the page at the virtual IP in a browser's tab.

    In a panel, the browser would send no cookies when a link in that page is followed, so Jupyter
    would answer with its login page.
    """
    return {
        "unix_socket": "/nonexistent",
        "new_browser_tab": True,
        "launcher_entry": {**_make_tile("The virtual IP"), "path_info": "cluster/page/"},
    }


def _make_tile(title: str) -> dict[str, str]:
    return {"title": title, "icon_path": str(TEMPLATES / "live.svg")}


def write_workspace(path: Path, base: str) -> None:
    """Write JupyterLab's arrangement of tabs: the first page beside the live picture.

    If the student has an arrangement already, only the address of the live picture is replaced. A
    damaged one is written anew.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    try:
        text = path.read_text()
        json.loads(text)
    except OSError, ValueError, RecursionError:
        text = (TEMPLATES / "workspace.json").read_text()
    picture = json.dumps(f"{urlsplit(base).path}/cluster/")
    # The old address may have a host, or another hub's prefix.
    write_text(path, re.sub(r'"(https?:)?(/[^"]*)?/cluster/"', lambda _: picture, text))


if __name__ == "__main__":
    try:
        main()
    except (HalabError, OSError) as failure:
        error = convert_os_error(failure) if isinstance(failure, OSError) else failure
        print(f"halab: {error}", file=sys.stderr)
        sys.exit(error.exit_code)
