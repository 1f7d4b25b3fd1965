"""The paths of the package, of the course, of its output, and of each lab's files.

In a checkout the notebooks and the checks stand beside the package. A wheel has copies of them as
data of the package (`setup.py`).
"""

from dataclasses import dataclass
from pathlib import Path

PACKAGE = Path(__file__).parent.parent
TEMPLATES = PACKAGE / "templates"
#: The package behind the command, which always lies beside this one.
APPLICATION = PACKAGE.with_name("halabctl")
#: True if the package is in a checkout of the project, and not installed from a wheel.
IN_CHECKOUT = (PACKAGE.parent / "pyproject.toml").is_file()
_COURSE = PACKAGE.parent if IN_CHECKOUT else PACKAGE / "_data"
NOTEBOOKS = _COURSE / "notebooks"
CHECKS = _COURSE / "checks"
#: Where halab writes `runs/` and `build/`: the checkout, elsewhere the working directory.
ROOT = PACKAGE.parent if IN_CHECKOUT else Path.cwd()
RUNS = ROOT / "runs"
#: The folders there that notebooks write to: results, and a student's own copies of the chapters.
WRITABLE = (RUNS, ROOT / "work")
#: This file exists only inside a lab host, so it tells a process where it runs.
LAB_HOST_MARKER = Path("/run/halab/lab")


@dataclass(frozen=True)
class LabPaths:
    """The paths of one lab's files. They outlast a stop, and `halab down` removes them all.

    The lab's owner writes to `keys`, `progress` and `locks`, which have mode 0700 and which nobody
    else can read. Everything else belongs to root.
    """

    folder: Path

    @property
    def change_lock(self) -> Path:
        """Held by the command that changes the lab. It must outlive the lab's folder."""
        return self.folder.parent / f".{self.folder.name}.lock"

    @property
    def holds_a_lab(self) -> bool:
        """True if the folder holds a lab, even a damaged one or one of an older release."""
        names = ("host.json", "process.json", "host.log", "keys", "records")
        return any((self.folder / name).exists() for name in names)

    # -- root's --------------------------------------------------------------------------------

    @property
    def records(self) -> Path:
        """The records of the lab host."""
        return self.folder / "records"

    @property
    def host_record(self) -> Path:
        """The settings, the image and the owner that the lab host was started with."""
        return self.records / "host.json"

    @property
    def process_record(self) -> Path:
        """The process that holds the lab host's namespaces."""
        return self.records / "process.json"

    @property
    def report(self) -> Path:
        """The verdicts that the machine's side gave in this lab."""
        return self.records / "report.json"

    @property
    def predictions(self) -> Path:
        """What notebooks predicted, as the broker registered it."""
        return self.records / "predictions.json"

    @property
    def logs(self) -> Path:
        """The output of the supervisor and of the daemons, one file each."""
        return self.folder / "logs"

    @property
    def socket(self) -> Path:
        """The socket through which the supervisor runs commands, with `host = "system"`."""
        return self.folder / "supervisor.sock"

    @property
    def starting_broker(self) -> Path:
        """The broker's socket until the lab host is ready; then it becomes `broker`."""
        return self.folder / "starting-broker.sock"

    @property
    def broker(self) -> Path:
        """The broker's socket, through which the student's side asks the machine's side."""
        return self.folder / "broker.sock"

    @property
    def nodes(self) -> Path:
        """The nodes' disks, in one folder per node."""
        return self.folder / "nodes"

    @property
    def lower(self) -> Path:
        """The golden root file system, mounted as the nodes' user namespace sees it."""
        return self.folder / "lower"

    @property
    def snapshots(self) -> Path:
        """Copies of the nodes' disks from the end of a chapter."""
        return self.folder / "checkpoints"

    # -- the owner's ---------------------------------------------------------------------------

    @property
    def keys(self) -> Path:
        """SSH keys, and nothing else."""
        return self.folder / "keys"

    @property
    def desk(self) -> Path:
        """The folders with JupyterLab's sockets. Each belongs to the user who started it."""
        return self.folder / "desk"

    @property
    def progress(self) -> Path:
        """What the owner did in this lab."""
        return self.folder / "progress"

    @property
    def attempts(self) -> Path:
        """How often each check was graded."""
        return self.progress / "attempts.json"

    @property
    def ledger(self) -> Path:
        """What was predicted and measured for each fault."""
        return self.progress / "ledger.json"

    @property
    def exercises(self) -> Path:
        """One empty file for each exercise that was checked."""
        return self.progress / "exercises"

    @property
    def reset(self) -> Path:
        """The output of the run that brought the lab to the start of a chapter."""
        return self.progress / "reset"

    @property
    def last_reset(self) -> Path:
        """The file that names the chapter of the last reset."""
        return self.progress / "last-reset"

    @property
    def locks(self) -> Path:
        """The lock files of the commands that run in the lab."""
        return self.folder / "locks"

    @property
    def attempts_lock(self) -> Path:
        """Held for a moment by whoever counts an attempt."""
        return self.locks / "attempts.lock"

    @property
    def run_lock(self) -> Path:
        """Held by the one command that may change the cluster (`halab.drills.lab_lock`)."""
        return self.locks / "run.lock"

    @property
    def drill_lock(self) -> Path:
        """Held until a drill has repaired its faults, which may be after the end of its command."""
        return self.locks / "drill.lock"
