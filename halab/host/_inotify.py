"""How many labs fit under the kernel's limit of inotify instances for each user (inotify(7))."""

from pathlib import Path

LIMIT = Path("/proc/sys/fs/inotify/max_user_instances")
#: What systemd holds in a container. The root users of all nodes of all labs share one id.
PER_NODE = 6
RAISE = "sysctl -w fs.inotify.max_user_instances=1024"


def labs(nodes: int) -> int:
    """How many labs with so many containers fit."""
    return int(LIMIT.read_text()) // (PER_NODE * nodes)
