"""How a command gets into the lab host: it becomes root, starts the host, and reruns itself there.

Outside the lab host, a command only prepares. Its real work happens inside, as the lab's owner.
This module also has what all commands share: their signal handling and their output.
"""

import os
import pwd
import select
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import NoReturn

import psutil
from rich.console import Console as Screen

from halab.access import terminal
from halab.core.command import build_python_command
from halab.core.errors import HostDown, ImageError, LabError, MachineLacks, UsageError
from halab.core.files import get_calling_user
from halab.core.paths import IN_CHECKOUT, RUNS, WRITABLE, LabPaths
from halab.core.settings import PREFIX, Settings, load, require_course
from halab.course import clusters
from halab.drills import lab_lock
from halab.host import saved_clusters, student_side
from halab.host.lab_host import Host, readable_umask
from halab.lab.lab import Lab, get_current_lab
from halabctl.checker.busy import mark_busy
from halabctl.cli import own_folders, own_session
from halabctl.jupyter import proxy
from halabctl.machine import doctor
from halabctl.migrations import labs
from halabctl.root_side import ending, inherited, inotify, system_host
from halabctl.root_side.broker import snapshot_cache
from halabctl.root_side.engines.selection import make_engine
from halabctl.root_side.images import mirror_access, package_requests
from halabctl.root_side.images.machine_disk import MachineImage
from halabctl.root_side.images.root_file_system import Image
from halabctl.root_side.isolation import cgroups
from halabctl.root_side.startup import start
lazy from halabctl.root_side.engines import ssh_admission

#: The exit code of a command that a person interrupted (bash(1): 128 + SIGINT).
INTERRUPTED = 130
#: Where commands print. No emoji: rich would read a heart into `ocf:heartbeat:apache`.
screen = Screen(highlight=False, soft_wrap=True, emoji=False)
#: Starts a program in a new session. The caller must forward signals to it.
_SETSID = ("setsid", "--wait", "setpriv", "--pdeathsig", "TERM")
#: Starts a program in a new session, and forwards signals to it. For a caller that execs it.
_OWN_SESSION = (sys.executable, "-I", "-S", own_session.__file__)


def handle_signals() -> None:
    """Let Ctrl-C, SIGTERM and SIGHUP end this command in order."""
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number in _list_ending_signals():
        signal.signal(number, _interrupt)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # while it is ignored, every program "succeeds"
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _list_ending_signals() -> list[int]:
    """Return the signals that end a command: SIGTERM, and SIGHUP unless nohup(1) has started us."""
    is_ignored = signal.getsignal(signal.SIGHUP) == signal.SIG_IGN
    return [signal.SIGTERM] if is_ignored else [signal.SIGTERM, signal.SIGHUP]


def restore_default_signals() -> None:
    """Let signals end this process silently, where Python would print a traceback.

    This is for the moment between the end of a command and that of its process.
    """
    for number in (signal.SIGINT, *_list_ending_signals()):
        signal.signal(number, signal.SIG_DFL)


def _interrupt(number: int, frame: object) -> NoReturn:
    """Treat a signal as Ctrl-C, once: a second one must not disturb the end of the first."""
    for ending_signal in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending_signal, signal.SIG_IGN)
    streams = select.poll()
    for stream in (1, 2):
        streams.register(stream, 0)
    # poll(2) reports a stdout or stderr that has hung up. A failed write would end a repair.
    for stream, _ in streams.poll(0):
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream)
    lab_lock.withdraw_name()
    raise KeyboardInterrupt


def become_root() -> None:
    """Return if this process is root; otherwise run the same command again through sudo.

    Raises MachineLacks if there is no sudo, or if it refuses.
    """
    if os.geteuid() == 0:
        return
    if not shutil.which("sudo"):
        user = pwd.getpwuid(os.getuid()).pw_name
        raise MachineLacks(
            f"no root access: you are {user}, and sudo is not installed",
            fix="run halab as root, or install sudo",
        )
    if subprocess.run(["sudo", "env", "true"], check=False).returncode:
        raise MachineLacks(
            "sudo does not let you become root",
            fix="run halab as root, or as a user who may use sudo",
        )
    settings = [f"{name}={value}" for name, value in os.environ.items() if name.startswith(PREFIX)]
    keep_options = mirror_access.sudo_options()
    if (
        keep_options
        and subprocess.run(["sudo", *keep_options, "env", "true"], check=False).returncode
    ):
        keep_options = []  # sudo has said why; most commands download nothing
    os.execvp(
        "sudo",
        ["sudo", *keep_options, "env", *settings, *build_python_command("halab", *sys.argv[1:])],
    )


@contextmanager
def as_owner() -> Iterator[None]:
    """Let root write files in the block as the user who called halab (seteuid(2))."""
    if os.geteuid() or student_side.is_here():
        yield
        return
    user = get_calling_user()
    os.setegid(user.pw_gid)
    os.seteuid(user.pw_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)


def enter(*, machine: bool = False) -> Lab:
    """Return the lab, from inside its lab host. Raises HostDown.

    Outside the lab host, this does not return: the process becomes the same command inside. With
    `machine`, that runs on the machine's side.
    """
    lab = get_current_lab()
    if not lab.host.inside:
        become_root()
        mark_as_used(lab.host)
        if machine:
            _wait_for_own_cluster(lab.host)
        command = _make_command_inside(
            lab.host, *sys.argv[1:], machine=machine, new_session=_OWN_SESSION
        )
        if lab.host.record.has_two_sides and not machine:  # our caller may have left us open files
            os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
        _join_limits(lab.host)
        os.execvp(command[0], command)
    clusters.enter(lab)
    return lab


def mark_as_used(host: Host) -> None:
    """Record that somebody works in this lab, so `halab down` asks, and no snapshot is cached."""
    saved_clusters.untouched_mark(host.paths).unlink(missing_ok=True)


def rerun_inside(*, machine: bool = False) -> int:
    """Run this command again inside the lab host; return its exit code. Raises HostDown.

    With `machine` it runs on the machine's side, as root. Unlike `enter`, this process waits, so
    that an interrupted command can end in order.
    """
    become_root()
    host = get_current_lab().host
    if machine:
        _wait_for_own_cluster(host)
    return run_inside(host, *sys.argv[1:], machine=machine)


def _wait_for_own_cluster(host: Host) -> None:
    """Bring the student's cluster back after an incident, for a command on the machine's side.

    Only the student's side does that, before any command (`halabctl.cli.own_cluster`).
    """
    if saved_clusters.is_own_cluster_due(host.paths) and (code := run_inside(host, "exec", "true")):
        sys.exit(code)


def start_host_for_run(*folders: Path) -> Host:
    """Become root, start the lab host unless it runs, and let notebooks write to these folders.

    They may also write to `runs/`, where the commands that run chapters put their results.
    """
    own_folders.refuse_foreign(RUNS, "allow that with `halab up --empty --work runs`")
    runs = [RUNS] if RUNS in list_course_folders() else []
    return ensure_host_runs(*runs, *folders)


def ensure_host_runs(*folders: Path) -> Host:
    """Become root, start the lab host unless it runs, and let notebooks write to these folders.

    This is for a command without results, so it leaves an unrelated `runs/` alone.
    """
    become_root()
    host = Host(load())
    with host.locked(announce_wait):
        start_host(host)
        own_folders.lend(host, list_course_folders(), folders)
    return host


def list_course_folders() -> list[Path]:
    """Return the folders in the working directory that an installed halab lends to notebooks.

    A checkout gets none, because its lab host knows the checkout's folders already.
    """
    # In the container, halab runs in /work, which needs no second `work`.
    wanted = [folder for folder in WRITABLE if folder.name != folder.parent.name or folder.exists()]
    return [] if IN_CHECKOUT else wanted


def run_inside(host: Host, *argv: str, machine: bool = False) -> int:
    """Run `halab ARGV` inside the lab host; return its exit code. Raises HostDown.

    With `machine` it runs on the machine's side, as root.
    A terminal's Ctrl-C also reaches nsenter, which would end before the command that it runs. So
    nsenter ignores it; the command inside handles it again (`handle_signals`).
    """
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    package_requests.serve(host)
    command = _make_command_inside(host, *argv, machine=machine, new_session=_SETSID)

    def prepare_child() -> None:
        _join_limits(host)
        if command[0] == _SETSID[0]:
            own_session.hide_keyboard()

    with subprocess.Popen(command, pass_fds=host.lock, preexec_fn=prepare_child) as nsenter:
        received = forward_signals(nsenter.pid)
        status = nsenter.wait()
    if signal.SIGINT in received or (received and status < 0):
        # nsenter ignores the signal, so its status does not say that the command ended by it.
        return INTERRUPTED
    if status < 0 or host.process is None:
        raise HostDown(
            f"lab {host.settings.name} was ended while this command ran in it", fix="halab up"
        )
    return status


def _join_limits(host: Host) -> None:
    """Put this process under the lab's limits for memory and processes."""
    with suppress(FileNotFoundError):  # the lab has just ended, and the command will say so
        cgroups.enter(host.settings.name)


def rerun_and_cache_snapshots(host: Host, *options: str) -> int:
    """Run this command again inside the lab host; then offer its snapshots to the cache."""
    code = run_inside(host, *sys.argv[1:], *options)
    if code != INTERRUPTED:
        # A cache that cannot be written changes no verdict.
        with suppress(OSError, LabError), show_spinner("keeping the disks for later resets"):
            snapshot_cache.publish(host)
    return code


def _make_command_inside(
    host: Host, *argv: str, machine: bool, new_session: Sequence[str]
) -> list[str]:
    """Return the command line that runs `halab ARGV` inside the lab host.

    Notebooks can trace what runs on their side, and could type commands on its terminal
    (ioctl_tty(2), TIOCSTI). So nothing there gets our terminal. It gets one of its own, or, if a
    stream is redirected, the command `new_session` starts it without any.
    """
    inherited.set_limits()
    command = host.build_command_inside(*build_python_command("halab", *argv), as_root=machine)
    if machine or not host.record.has_two_sides:
        return command
    if all(os.isatty(stream) for stream in range(3)):
        return [sys.executable, "-I", terminal.__file__, *command]
    return [*new_session, *command]


def forward_signals(nsenter: int) -> list[int]:
    """Forward SIGINT, SIGTERM and SIGHUP to the children of the process `nsenter`.

    Returns the list that collects the signals as they arrive. `kill`, and CI that ends a job,
    reach only this process. So does a terminal's Ctrl-C, unless the children share the terminal.
    """
    received: list[int] = []

    def forward(number: int, frame: object) -> None:
        """Pass one signal on (signal(7))."""
        received.append(number)
        with suppress(psutil.NoSuchProcess, ProcessLookupError):  # the command has just ended
            shares_terminal = sys.stdin.isatty() and os.getsid(nsenter) == os.getsid(0)
            if number != signal.SIGINT or not shares_terminal:
                for child in psutil.Process(nsenter).children():
                    child.terminate()

    for number in (signal.SIGINT, *_list_ending_signals()):
        signal.signal(number, forward)
    return received


@readable_umask()
def start_host(host: Host, *, agreed: bool = False) -> None:
    """Build the image and start the lab host, as far as they are missing. Needs root.

    `agreed`: the user agrees to the changes on the machines of an inventory. Raises MachineLacks,
    LabError, and UsageError if the lab runs with other settings.
    """
    host.refuse_outdated()
    labs.migrate(host)
    settings = host.settings
    if settings.course:
        require_course(settings.course)
    image = Image(settings) if settings.capabilities.makes_nodes else None
    facts: dict[str, object] = {}
    if not host.process:
        inherited.require_limits()
        doctor.require(settings)
    _require_inotify(host)
    if host.process or host.nodes_outlive_it:  # It keeps the image that it was started with.
        require_same_settings(host, settings)
        if host.nodes_outlive_it:
            system_host.admit_again(settings, port=not host.process)
    elif _can_resume(host):  # A stopped lab keeps its image, too.
        doctor.require_memory(settings)
    elif image:
        facts = _prepare_images(host, image)
    else:
        facts = ssh_admission.admit(settings, make_printer(), agreed=agreed)
    start(host, image, get_calling_user(), facts)


def _require_inotify(host: Host) -> None:
    """Raise MachineLacks if other labs leave too few inotify instances for one more."""
    settings = host.settings
    will_start_containers = settings.capabilities.shares_kernel and not (
        host.process or host.nodes_outlive_it
    )
    if will_start_containers and not inotify.has_room_for(settings.nodes):
        raise inotify.make_exhausted_error(f"lab {settings.name}")


def _can_resume(host: Host) -> bool:
    """Tell whether the lab is stopped, and fits the settings and the image.

    A stopped lab that does not fit is removed if nobody has worked in it. Otherwise, this raises
    UsageError or LabError.
    """
    if not saved_clusters.is_resumable(host.paths):
        return False
    try:
        require_same_settings(host, host.settings)
        _require_same_image(host)
    except UsageError, LabError:
        if not saved_clusters.untouched_mark(host.paths).exists():
            raise
        ending.remove(host)
        return False
    return True


def _require_same_image(host: Host) -> None:
    """Raise ImageError if the image of a stopped lab was built again, with other packages."""
    record, image = host.record, Image(host.settings)
    if str(image.folder) == record.image and image.built and image.contents != record.image_digest:
        raise ImageError(
            f"the disks of lab {host.settings.name} need the image {record.image_digest}, "
            f"but {image.folder} has newer packages",
            fix="put the old image back; to give up the disks instead: halab down, then halab up",
        )


def _prepare_images(host: Host, image: Image) -> dict[str, object]:
    """Build what the nodes start from; return what the lab host records about it."""
    settings = host.settings
    doctor.require_memory(settings)
    facts = {} if settings.capabilities.private_host else system_host.admit(settings)
    build_image(image)
    facts |= make_engine(host).prepare(image, build_image)
    doctor.require_memory(settings)  # An emulated machine needs more, and now we know which it is.
    if "accel" in facts:
        screen.print(
            f"accelerator of the machines: {facts['accel']} ({facts['why']})", markup=False
        )
    return facts


def remove_lab(host: Host) -> None:
    """End a lab and remove everything of it. Needs root; safe if there is no such lab."""
    ending.end(host)  # This also ends a command that runs in it and holds the lock.
    with host.locked(announce_wait):
        labs.migrate(host)
        if host.nodes_outlive_it:
            _remove_survivors(host)
        ending.remove(host)


def _remove_survivors(host: Host) -> None:
    """Remove nodes and network of a lab on this machine's own libvirtd (`host = "system"`).

    They outlive the lab host, so it is started once more to remove them.
    """
    settings = host.settings
    if record := host.readable_record:
        # The lab's owner may have changed the record. It does not say where root writes.
        trusted_settings = {"name": settings.name, "state": settings.state, "cache": settings.cache}
        settings = record.load_settings().model_copy(update=trusted_settings)
    lab = Lab(settings)
    system_host.admit_again(lab.settings, port=False)
    start(lab.host, None, get_calling_user(), {})
    lab.down(make_printer())
    ending.end(lab.host)
    with suppress(OSError):  # Other labs may use this folder.
        system_host.RUN.rmdir()


def require_same_settings(host: Host, settings: Settings) -> None:
    """Raise UsageError if the lab was started with other settings; `timeout_scale` may differ."""
    recorded = host.record.settings
    for key, value in settings.model_dump(mode="json").items():
        recorded_value = recorded.get(key)
        if key == "course" and recorded_value != value:
            if not host.process:  # it leaves no trace on the nodes
                continue
            message = (
                f"lab {settings.name} runs with course={recorded_value}, but you ask for {value}"
            )
            raise UsageError(message, fix="`halab stop` keeps its nodes; then try again")
        if key != "timeout_scale" and recorded_value != value:
            started = f"lab {settings.name} was started with {key}={recorded_value}"
            raise UsageError(
                f"{started}, but you ask for {key}={value}",
                fix="use its settings, or another HALAB_NAME; "
                "to give up its nodes instead: halab down, then halab up",
            )


def build_image(image: Image | MachineImage) -> None:
    """Build an image unless it is built: one changing line on a terminal, plain lines in a log."""
    if image.built:
        return
    inherited.set_limits()

    def show_line(text: str) -> None:
        """Print what mmdebstrap says about its steps and errors."""
        if text.startswith(("I:", "E:")):
            screen.print(f"  {text}", markup=False)

    packed = isinstance(image, Image) and image.packed.exists()
    building = f"{'unpacking' if packed else 'building'} the image {image.folder.name}"
    if not screen.is_interactive:
        screen.print(f"{building} (about a minute)")
        image.build(show_line)
        return
    with screen.status(building) as status:
        image.build(lambda text: status.update(f"{building}: {text[:90]}"))


def show_spinner(text: str) -> AbstractContextManager[object]:
    """On a terminal, show a spinner with this text during a `with` block."""
    return screen.status(text) if screen.is_interactive else nullcontext()


def announce_wait() -> None:
    """Print that this command waits for another one to release the lab."""
    screen.print("another command changes this lab; waiting for it")


def make_printer() -> Callable[[str], None]:
    """Return a function that prints one line, without reading `[…]` as markup."""
    return lambda text: screen.print(text, markup=False)


def is_jupyterlab_open(lab: Lab) -> bool:
    """Tell whether somebody has JupyterLab open in this lab."""
    return any(map(proxy.is_listening, lab.settings.paths.desk.glob(f"*/{proxy.SOCKET}")))


@contextmanager
def hold_lab(lab: Lab, command: str = "`halab run`", *, reentrant: bool = False) -> Iterator[None]:
    """Hold the lab, and mark it as busy. Raises UsageError if another command holds it."""
    with lab_lock.lock_lab(lab, command, reentrant=reentrant), mark_busy(lab.settings.paths):
        yield


def refuse_if_lab_is_held(paths: LabPaths) -> None:
    """Raise UsageError while a command holds the lab, even a run that is busy elsewhere."""
    if saved_clusters.is_run_in_progress(paths):
        raise lab_lock.make_refusal(lab_lock.read_holder(paths) or "`halab run`")
