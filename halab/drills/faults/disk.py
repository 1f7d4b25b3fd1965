"""Faults of what is on a node's disk."""

from collections.abc import Iterator
from contextlib import contextmanager

from halab.cluster.pacemaker import SAVED
from halab.drills.node_repair import (
    APACHE,
    BACKUP,
    CONF,
    FULL,
    WRITTEN_FOLDERS,
    repair_after,
    repair_cib_file,
)
lazy from halab.lab.node import Node

#: Copies a folder into a file system of its own with a little free space, mounts it over the
#: folder, and fills it to the last block. The mount cannot simply be moved there: systemd shares
#: all mounts, and a shared mount cannot be moved (mount(8), "The move operation").
FILL = """set -e; dir=%s; size=$(du -sk $dir | cut -f1); tmp=$(mktemp -d)
mount -t tmpfs -o size=$((size + 512))k %s $tmp
cp -a $dir/. $tmp; mount --bind $tmp $dir; umount $tmp; rmdir $tmp
dd if=/dev/zero of=$dir/full bs=4k status=none || true"""


@contextmanager
def disk_full(node: Node) -> Iterator[None]:
    """Fill the disk where corosync, pacemaker and the logs write.

    The node's own disk is the machine's, so small full file systems with the same content are
    mounted there."""
    with repair_after(node):
        for folder in WRITTEN_FOLDERS:
            node.check_output(FILL, folder, FULL)
        yield


@contextmanager
def conf_damaged(node: Node) -> Iterator[None]:
    """Cut corosync.conf off in its middle. Nobody notices before corosync reads it again."""
    with repair_after(node):
        node.check_output("cp -p %s %s", CONF, CONF + BACKUP)
        node.check_output("truncate -s $(($(stat -c %%s %s) / 2)) %s", CONF, CONF)
        yield


@contextmanager
def apache_damaged(node: Node) -> Iterator[None]:
    """Move Apache's configuration file away. Nobody notices before Apache starts there."""
    with repair_after(node):
        node.check_output("mv %s %s", APACHE, APACHE + BACKUP)
        yield


@contextmanager
def cib_damaged(node: Node) -> Iterator[None]:
    """Cut the CIB on this node's disk off in its middle.

    Nobody notices before pacemaker reads or writes it.

    Afterwards the node fetches the CIB from the others. For that, pacemaker is restarted there, and
    its resources move."""
    try:
        with repair_after(node):
            node.check_output("truncate -s $(($(stat -c %%s %s) / 2)) %s", SAVED, SAVED)
            yield
    finally:
        repair_cib_file(node)
