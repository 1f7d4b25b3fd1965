"""Keep a user's files the user's on a file system without idmapped mounts.

NFS, ramfs and the shared folders of Docker Desktop are examples. There, bindfs(1) shows the files
to notebooks as their own. All functions that change something need root.
"""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from halab.core.errors import MachineLacks
from halab.host.user_ids import STUDENTS
from halabctl.root_side import lent_folders
from halabctl.root_side.isolation import idmap, libc

#: bindfs runs as root, so notebooks may set no owner and no file capability through it. It caches
#: nothing, because the user changes the same files from outside.
OPTIONS = "chown-deny,chgrp-deny,xattr-none,nosuid,nodev,attr_timeout=0,entry_timeout=0"


def clone_with_bindfs(folder: Path, user: int, group: int) -> int:
    """Return a cloned mount of a folder that shows this user's files as the student root's.

    bindfs ends when the mount is gone. Raises MachineLacks.
    """
    # Only the thread gets new mounts, and it passes them on to bindfs.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(_mount_bindfs, folder, user, group).result()


def _mount_bindfs(folder: Path, user: int, group: int) -> int:
    """Run bindfs on the folder in a new mount namespace, and return a clone of its mount."""
    os.unshare(os.CLONE_FS | os.CLONE_NEWNS)
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    with lent_folders.pin_folder(folder) as pinned_path:
        source = idmap.clone(pinned_path)
    idmap.forbid_links(source)  # a notebook could lead bindfs out of the folder
    id_options = [f"--map={user}/{STUDENTS.outside}:@{group}/@{STUDENTS.outside}"]
    if is_owned_by_every_viewer(
        folder, user, group
    ):  # bindfs runs as root, so it would see no file of the user
        id_options = [f"--force-user={STUDENTS.outside}", f"--force-group={STUDENTS.outside}"]
        id_options += [f"--create-for-user={user}", f"--create-for-group={group}"]
    mount_point = Path("/tmp")  # unlike the folder, it has a path that no notebook can change
    idmap.attach(source, mount_point)
    try:
        command = ["bindfs", *id_options, "-o", OPTIONS, str(mount_point), str(mount_point)]
        subprocess.run(command, check=True, capture_output=True, text=True)
    except FileNotFoundError:
        raise _make_error(folder, "bindfs is not installed") from None
    except subprocess.CalledProcessError as error:
        raise _make_error(folder, f"bindfs failed: {error.stderr.strip()}") from None
    tree = idmap.clone(mount_point)
    libc.unmount(mount_point)
    return tree


def is_owned_by_every_viewer(folder: Path, user: int, group: int) -> bool:
    """Tell whether every user sees the folder as their own, as on a Mac's share. Needs root."""
    if user == 0 or folder.stat().st_uid != 0:
        return False
    as_user = ["setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups"]
    command = [*as_user, "stat", "--format=%u", "."]
    process = subprocess.run(command, cwd=folder, check=False, capture_output=True, text=True)
    return process.stdout.strip() == str(user)


def _make_error(folder: Path, why: str) -> MachineLacks:
    return MachineLacks(
        f"notebooks cannot write to {folder}: its file system has no idmapped mounts, and {why}",
        fix="run `halab setup`, or use a folder on a local disk",
    )
