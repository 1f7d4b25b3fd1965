"""The lab host: private namespaces with their own libvirtd, for the nodes and the notebooks.

It starts and ends apart from the nodes: `halab up` on the machine starts it, chapter 01 makes the
nodes in it, and `halab stop` or `halab down` on the machine ends it. When its first process dies,
every process in it dies with it. The lab's folder stays until `halab down`.
"""

import base64
import json
import os
import pwd
import re
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from halab.core import answers
from halab.core.command import Result, quote, run_here
from halab.core.errors import DeadlinePassed, HostDown, LabError
from halab.core.locks import lock_or_wait
from halab.core.paths import LAB_HOST_MARKER
from halab.core.process import Process, pidfd_open
from halab.core.records import read_record
from halab.core.settings import PREFIX, Settings
from halab.core.timeouts import seconds
from halab.host import cgroup_tree, saved_clusters, student_side, virsh_address
from halab.host.broker import Client
from halab.host.host_record import REVISION, HostRecord

#: The caller's variables that a program on the student's side gets.
PASSED_ON = re.compile(
    rf"{PREFIX}.*|LC_.*|LANG|TZ|TERM|COLORTERM|NO_COLOR|COLUMNS|LINES|PATH|PYTHONPATH|PYTHONUTF8"
)

#: A proxy is for downloads. It cannot reach the nodes, and its address may have a password.
PROXY = re.compile(r"(?i)(https?|all|no)_proxy")

#: The environment variable that names the lab in whose lab host a process runs.
INSIDE_VARIABLE = "HALAB_INSIDE"
#: The namespaces of a lab host, as options of unshare(1) and nsenter(1) -> as flags of setns(2).
NAMESPACES = {
    "--net": os.CLONE_NEWNET,
    "--mount": os.CLONE_NEWNS,
    "--uts": os.CLONE_NEWUTS,
    "--ipc": os.CLONE_NEWIPC,
    "--pid": os.CLONE_NEWPID,
    "--cgroup": 0x02000000,  # CLONE_NEWCGROUP, which not every build of Python has
}
#: libvirt's socket for clients that may only look (libvirtd.conf(5), unix_sock_ro_perms).
LIBVIRT_READ_ONLY = "/run/libvirt/libvirt-sock-ro"
#: Runs a program in the folder "$0", or in / where notebooks do not see that folder.
IN_FOLDER = 'cd "$0" 2> /dev/null || cd /; exec "$@"'
#: The advice that always works for a damaged lab.
START_AFRESH = "halab down, then halab up"
#: The advice for a lab whose files are intact; it loses nothing.
RESTART = "halab stop, then halab up"


@contextmanager
def readable_umask() -> Iterator[None]:
    """Use the umask 022 in this block, so that other users can read what root creates.

    The lab's owner and the nodes' users need that, and the caller's umask(2) may forbid it.
    """
    saved_umask = os.umask(0o022)
    try:
        yield
    finally:
        os.umask(saved_umask)


class Host:
    """The lab host of one lab, seen from outside (as root) or from inside (as the lab's owner)."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.paths = settings.paths
        self.folder = settings.folder
        #: The lock's descriptor while this process holds it. A command that this process starts
        #: inherits it, and so holds the lock as well.
        self.lock: tuple[int, ...] = ()

    def __repr__(self) -> str:
        try:
            state = "running" if self.running else "not running"
        except LabError:
            state = "damaged"
        return f"<lab host {self.settings.name}: {state}>"

    # -- its records ---------------------------------------------------------------------------

    @property
    def record(self) -> HostRecord:
        """The settings, the image and the owner that the lab host was started with.

        Raises HostDown when it does not run, and LabError when it runs and its record is missing or
        damaged.
        """
        record = self._read_record(self.paths.host_record, HostRecord, self._has_remains)
        if record is None:
            raise HostDown(f"lab {self.settings.name} is not running", fix="halab up")
        return record

    @property
    def process(self) -> Process | None:
        """The process that holds the namespaces, as it recorded itself; None when there is none.

        Raises LabError when it runs and its record is missing or damaged.
        """
        process = self._read_record(
            self.paths.process_record, Process, lambda: self.find_holder() is not None
        )
        return process if process and process.alive else None

    @property
    def readable_record(self) -> HostRecord | None:
        """The record; None when it is missing or damaged."""
        with suppress(LabError):
            return read_record(self.paths.host_record, HostRecord, fix=START_AFRESH)
        return None

    @property
    def outdated(self) -> bool:
        """True while the lab host runs, and an earlier release of halab has started it."""
        if record := self.readable_record:
            return record.revision != REVISION and (self.inside or bool(self.holders()))
        return (self.folder / "host.json").exists() and bool(
            self.holders()
        )  # the record's old place

    def refuse_outdated(self) -> None:
        """Raise LabError if it is `outdated`. Only `stop`, `down` and `status` work then."""
        if self.outdated:
            raise LabError(
                f"an older version of halab still runs lab {self.settings.name}",
                fix="on your machine, run `halab stop` and then `halab up`; your cluster stays",
            )

    def _read_record[T](
        self, path: Path, kind: type[T], is_required: Callable[[], bool]
    ) -> T | None:
        """Read a record, or return None if it is missing or damaged.

        If `is_required()` says that the lab exists nevertheless, raise LabError instead.
        """
        name = self.settings.name
        fix = RESTART if kind is Process and self._can_stop else START_AFRESH
        try:
            record = read_record(path, kind, fix=fix)
        except LabError:
            if is_required():
                raise
            return None
        if record is None and is_required():
            self.refuse_outdated()
            raise LabError(f"lab {name} has lost its record {path}", fix=fix)
        return record

    @property
    def _can_stop(self) -> bool:
        return self.settings.capabilities.private_host and self.paths.host_record.exists()

    def _has_remains(self) -> bool:
        """Tell whether processes, nodes or disks exist that only `halab down` would remove."""
        return (
            os.environ.get(INSIDE_VARIABLE) == self.settings.name
            or self.find_holder() is not None
            or self.nodes_outlive_it
            or saved_clusters.is_resumable(self.paths)
        )

    # -- what it is ----------------------------------------------------------------------------

    @property
    def inside(self) -> bool:
        """True when this process runs in this lab host."""
        if os.environ.get(INSIDE_VARIABLE) != self.settings.name:
            return False
        # The lab host of existing machines shares the machine's /run.
        return LAB_HOST_MARKER.exists() or bool(self.record.settings.get("machines"))

    @property
    def nodes_outlive_it(self) -> bool:
        """True if the nodes and their network belong to this machine (`host = "system"`).

        If so, they stay when no process of the lab host runs any more.
        """
        record = self.readable_record
        if not record:
            return self.settings.capabilities.outlives_host and self.folder.exists()
        return record.capabilities is not None and record.capabilities.outlives_host

    @property
    def nameserver(self) -> object:
        """The name server of the nodes: the server outside, or this machine's own."""
        if self.settings.capabilities.private_host:
            return self.settings.outside_address
        return self.record.nameserver or self.settings.outside_address

    @property
    def running(self) -> bool:
        """True when it runs and answers the caller. Raises LabError as `process` does."""
        if not self.inside and self.process is None:
            return False
        return self.answers

    @property
    def answers(self) -> bool:
        """True when it is ready, and its broker answers the caller."""
        return Client(self.paths.broker).answers

    # -- commands as root in it ----------------------------------------------------------------

    def run(
        self,
        command: str,
        *args: object,
        timeout: float = 60,
        input: bytes | None = None,
    ) -> Result:
        """Run a shell command in the lab host; `%s` are replaced by quoted arguments.

        It runs as the root of the side that this process is on, or of the machine's side when this
        process is outside. Never raises for an exit status. Raises HostDown, DeadlinePassed (after
        `timeout` seconds, times HALAB_TIMEOUT_SCALE).
        """
        line = quote(command, *args)
        return answers.ask(
            lambda: self._run(line, seconds(timeout), input),
            Result,
            *("lab host", line, answers.digest(input)),
        )

    def _run(self, line: str, timeout: float, input: bytes | None) -> Result:
        """Run a command line directly if we are root or outside, else through the supervisor."""
        argv = ["sh", "-c", line]
        if not self.inside:
            argv = self.build_command_inside(*argv, as_root=True)
        if not self.inside or os.geteuid() == 0:
            result = run_here(*argv, timeout=timeout, input=input, where="host")
            return replace(result, command=line)
        request = {"argv": ["sh", "-c", line], "timeout": timeout}
        if input is not None:
            request["input"] = base64.b64encode(input).decode()
        answer = self._ask_supervisor(request, timeout + 5)
        if "error" in answer:
            error = DeadlinePassed if answer["error"] == "DeadlinePassed" else LabError
            raise error(f"lab host: `{line}` within {timeout:g} s", answer["message"])
        return Result("host", line, answer["status"], answer["stdout"], answer["stderr"])

    def check_output(
        self,
        command: str,
        *args: object,
        timeout: float = 60,
        input: bytes | None = None,
    ) -> str:
        """Run a command as `run` does, and return stdout. Raises LabError if it fails."""
        return self.run(command, *args, timeout=timeout, input=input).check(LabError)

    @property
    def name(self) -> str:
        """Where its commands run, for messages."""
        return "host"

    def _ask_supervisor(self, request: dict, timeout: float) -> dict:
        """Send one request to the supervisor, and return its answer. Raises HostDown."""
        with self._connect(timeout) as link:
            try:
                link.sendall(json.dumps(request).encode() + b"\n")
                line = link.makefile("rb").readline()
            except OSError as error:
                raise self._make_no_answer_error(error) from None
        if not line.endswith(b"\n"):
            raise HostDown(
                f"lab {self.settings.name} refused the connection: it has just ended, or you are "
                "neither its owner nor root",
                fix="halab status",
            )
        return json.loads(line)

    @contextmanager
    def _connect(self, timeout: float | None = None) -> Iterator[socket.socket]:
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(timeout)
            try:
                link.connect(str(self.paths.socket))
            except OSError as error:
                raise self._make_no_answer_error(error) from None
            yield link

    def _make_no_answer_error(self, error: OSError) -> HostDown:
        name = self.settings.name
        return HostDown(f"lab {name} does not answer: {error.strerror or error}", fix="halab up")

    # -- its life ------------------------------------------------------------------------------

    @contextmanager
    def locked(self, waiting: Callable[[], None] = lambda: None) -> Iterator[None]:
        """Let one command at a time change a lab.

        A second one calls `waiting` once and waits for the first.
        """
        with readable_umask():
            self.settings.state.mkdir(parents=True, exist_ok=True)
        with lock_or_wait(self.paths.change_lock, waiting) as file:
            self.lock = (file.fileno(),)
            try:
                yield
            finally:
                self.lock = ()

    def holders(self) -> list[Process]:
        """Return the living processes that hold the namespaces: recorded, or found by search.

        A zombie does not hold them: where process 1 does not reap, as in a container, it stays.
        """
        recorded = None
        with suppress(LabError):
            recorded = read_record(self.paths.process_record, Process, fix=START_AFRESH)
        return [process for process in (recorded, self.find_holder()) if process and process.alive]

    def find_holder(self) -> Process | None:
        """Search the lab's cgroups for the process that holds the namespaces; None without one.

        No record is needed for it: the holder joins the lab's cgroups first of all processes, and
        it has the lab's folder among its arguments. A lab of the same name with another
        `HALAB_STATE` has another folder.
        """
        members = []
        for pid in cgroup_tree.list_pids(self.settings.name):
            with suppress(OSError):
                arguments = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
                if os.fsencode(self.folder) in arguments:
                    members.append(Process.from_pid(pid))
        living = [process for process in members if process.alive]
        return min(living, key=lambda process: process.ticks, default=None)

    @property
    def student_mounts(self) -> str:
        """The file of the mount namespace of the student's side. Raises HostDown, LabError."""
        return f"/proc/{self._first_process.children[0]}/fd/{student_side.MOUNTS}"

    @property
    def machine_mounts(self) -> str:
        """The file of the mount namespace of the machine's side. Raises HostDown, LabError."""
        return f"/proc/{self._first_process.pid}/ns/mnt"

    @property
    def _first_process(self) -> Process:
        """The first process in the lab host. Raises HostDown, LabError."""
        process = self.process
        children = process.children if process else []
        if not children:
            raise HostDown(f"lab {self.settings.name} is not running", fix="halab up")
        return Process.from_pid(children[0])

    def build_command_inside(self, *argv: str, as_root: bool = False) -> list[str]:
        """Return the command line that runs `argv` in the lab host. It needs root.

        It runs as notebooks do, or with `as_root` on the machine's side. Raises HostDown, and
        LabError when a record is missing or damaged, or when the lab is outdated.
        """
        self.refuse_outdated()
        first_process, record = self._first_process, self.record
        is_student_side = record.has_two_sides and not as_root
        owner = pwd.getpwuid(0 if as_root else record.uid)
        # When nsenter is killed, the command that it has started must end too.
        setpriv = ["setpriv", "--pdeathsig", "TERM"]
        nsenter = ["nsenter", f"--target={first_process.pid}", *NAMESPACES, "--"]
        if is_student_side:
            shared = [option for option in NAMESPACES if option not in ("--mount", "--ipc")]
            nsenter = student_side.build_entry_prefix(
                first_process.children[0], f"--target={first_process.pid}", *shared
            )
        elif owner.pw_uid != 0:
            setpriv += [f"--reuid={owner.pw_uid}", f"--regid={owner.pw_gid}", "--init-groups"]
        return [
            *(_build_env_filter() if is_student_side else ()),
            *nsenter,
            *setpriv,
            *("sh", "-c", IN_FOLDER, os.getcwd()),
            "env",
            *(f"--unset={name}" for name in _list_outside_variables()),
            *(
                f"{key}={value}"
                for key, value in self._build_environment(owner, record, as_root).items()
            ),
            *argv,
        ]

    def join_as_root(self) -> None:
        """Move this process to the machine's side of the lab host. Raises as the method above.

        It must be root, and have only one thread. It keeps its process id outside (setns(2)).
        """
        self.refuse_outdated()
        variables = self._build_environment(pwd.getpwuid(0), self.record, as_root=True)
        folder, first_process = os.getcwd(), pidfd_open(self._first_process.pid)
        os.setns(first_process, sum(NAMESPACES.values()))
        os.close(first_process)
        with suppress(OSError):  # setns has taken us to /
            os.chdir(folder)
        for name in _list_outside_variables():
            os.environ.pop(name, None)
        os.environ.update(variables)

    def _build_environment(
        self, owner: pwd.struct_passwd, record: HostRecord, as_root: bool
    ) -> dict[str, str]:
        """Return the variables that tell a command in the lab host its user and its lab."""
        environment = {
            INSIDE_VARIABLE: self.settings.name,
            "HOME": owner.pw_dir,
            "USER": owner.pw_name,
            "LOGNAME": owner.pw_name,
        }
        if record.has_two_sides and not as_root:
            environment |= {"HOME": student_side.HOME, "USER": "root", "LOGNAME": "root"}
        if not as_root and (uri := virsh_address.get_uri(self.settings)):
            environment["LIBVIRT_DEFAULT_URI"] = uri
        settings = self.settings.scale_timeouts(record.slowness)
        for key in ("name", "state", "timeout_scale"):
            environment[f"{PREFIX}{key.upper()}"] = str(getattr(settings, key))
        if course := record.settings.get("course"):
            environment[f"{PREFIX}COURSE"] = course
        if self.nodes_outlive_it:
            for key in ("engine", "host"):
                environment[f"{PREFIX}{key.upper()}"] = record.settings[key]
        return environment


def _list_outside_variables() -> list[str]:
    """Return the variables that no program in a lab host gets: its record has these settings."""
    settings = [f"{PREFIX}{key}" for key in ("ENGINE", "HOST", "MACHINES")]
    return settings + [name for name in os.environ if PROXY.fullmatch(name)]


def _build_env_filter() -> list[str]:
    """Return a command prefix that drops most of our variables, which notebooks could read."""
    kept = [f"{name}={value}" for name, value in os.environ.items() if PASSED_ON.fullmatch(name)]
    return ["env", "--ignore-environment", *kept]
