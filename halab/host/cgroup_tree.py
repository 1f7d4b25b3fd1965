"""Find a lab's cgroups and their processes (cgroups(7)). This module changes nothing."""

import os
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
CONTROLLERS = ("cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids")


def is_pure_v2(root: Path = ROOT) -> bool:
    """Tell whether the machine has only the unified hierarchy of cgroup v2."""
    return (root / "cgroup.controllers").exists()


def list_hierarchies(root: Path = ROOT) -> list[Path]:
    """Return the v1 hierarchies that this machine has mounted, including systemd's."""
    names = (*CONTROLLERS, "systemd")
    return [root / name for name in names if (root / name / "cgroup.procs").exists()]


def list_folders(lab: str, root: Path = ROOT) -> list[Path]:
    """Return this lab's cgroup folders, whether they exist or not."""
    parents = [root] if is_pure_v2(root) else list_hierarchies(root)
    return [parent / f"halab-{lab}" for parent in parents]


def list_pids(lab: str) -> set[int]:
    """Return the pids of all processes in the lab's cgroups, including those of its nodes."""
    all_pids: set[int] = set()
    for folder in list_folders(lab):
        for path, _, files in os.walk(folder):
            if "cgroup.procs" not in files:
                continue
            try:
                pids = Path(path, "cgroup.procs").read_text().split()
            except OSError:  # the group is gone, or it is a threaded one (cgroups(7))
                continue
            all_pids |= {int(pid) for pid in pids}
    return all_pids
