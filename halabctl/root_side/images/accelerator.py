"""Choose QEMU's accelerator, by testing whether KVM really boots a guest on this machine.

`/dev/kvm` proves nothing: in a virtual machine its calls may answer, while guests hang or QEMU
gives up. So the lab boots its own kernel for a moment, without a disk. The kernel reaches the end
of its start and panics because it finds no root file system. The answer is remembered for this
machine, kernel and QEMU. A user who sets `accel = kvm` where KVM failed before has it probed again.
"""

import json
import os
import platform
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path

from halab.core.errors import MachineLacks
from halab.core.files import read_text, write_text
from halab.core.settings import Settings
from halab.core.timeouts import seconds

KVM = Path("/dev/kvm")
#: The last message of a kernel without a root file system (the kernel's init/do_mounts.c).
FINAL_MESSAGE = "Unable to mount root fs"
#: Seconds that the kernel has to get there; with KVM it takes about one.
BOOT_TIMEOUT = 10
#: An accelerator -> the factor for the waits of `halab.core.timeouts`. `tcg` is QEMU's emulation.
SLOWNESS = {"kvm": 1.0, "tcg": 5.0}
BOOTED = "the lab's kernel booted with it"
#: For a machine that was only too busy when KVM was probed.
RETRY_ADVICE = "`HALAB_ACCEL=kvm halab up` tries KVM again"


@dataclass(frozen=True)
class Answer:
    """The accelerator, `kvm` or `tcg`, and why."""

    accel: str
    why: str

    def __str__(self) -> str:
        return f"{self.accel} ({self.why})"


def choose(settings: Settings, kernel: Path) -> Answer:
    """Return the accelerator to use. Probes KVM if that was not done before.

    Raises MachineLacks when the settings ask for KVM and it does not work."""
    if settings.accel == "tcg":
        return Answer("tcg", "as set")
    is_kvm_required = settings.accel == "kvm"
    answer = read_cached_answer(settings, kernel)
    if answer is None or (is_kvm_required and answer.accel != "kvm"):
        answer = _probe(kernel)
        record = {"machine": _identify_machine(kernel), **asdict(answer)}
        write_text(_get_cache_file(settings), json.dumps(record))
    if is_kvm_required and answer.accel != "kvm":
        raise MachineLacks(
            f"KVM boots no guest on this machine: {answer.why}",
            fix="set accel = auto; halab then emulates the machines",
        )
    return answer


def _probe(kernel: Path) -> Answer:
    why_not = find_kvm_problem(kernel)
    return Answer("tcg", why_not) if why_not else Answer("kvm", BOOTED)


def read_cached_answer(settings: Settings, kernel: Path) -> Answer | None:
    """Return the answer of an earlier probe. None: this machine, kernel or QEMU was not probed."""
    try:
        record = json.loads(read_text(_get_cache_file(settings)))
        if record["machine"] != _identify_machine(kernel):
            return None
        return Answer(record["accel"], record["why"])
    except OSError, ValueError, KeyError, TypeError:
        return None


def find_kvm_problem(kernel: Path, device: Path = KVM) -> str:
    """Return why KVM does not boot this kernel here; empty when it does."""
    try:
        os.close(os.open(device, os.O_RDWR))
    except OSError as error:
        return f"{device}: {error.strerror}"
    try:
        return diagnose(*boot(kernel, "kvm", "host"))
    except OSError as error:
        return f"QEMU: {error.strerror}"


def boot(kernel: Path, accel: str, cpu: str, timeout: float = BOOT_TIMEOUT) -> tuple[str, str, str]:
    """Boot a kernel for `timeout` seconds at most.

    Return what its console printed, what QEMU printed, and how it ended. Raises OSError when there
    is no QEMU."""
    limit = seconds(timeout)
    argv = [f"qemu-system-{platform.machine()}", *_build_qemu_options(kernel, accel, cpu)]
    try:
        process = subprocess.run(
            argv,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=limit,
            check=False,
        )
        console, errors = process.stdout, process.stderr
        end = f"QEMU ended with status {process.returncode}"
    except subprocess.TimeoutExpired as expired:
        console, errors = expired.stdout or b"", expired.stderr or b""
        end = f"the guest was not at its end after {limit:g} s"
    return console.decode(errors="replace"), errors.decode(errors="replace"), end


def _build_qemu_options(kernel: Path, accel: str, cpu: str) -> list[str]:
    """Return QEMU's options to boot a kernel with no device but a serial console (qemu(1))."""
    return [
        "-nodefaults",
        "-no-reboot",
        *("-accel", accel),
        *("-machine", "q35"),
        *("-cpu", cpu),
        *("-m", "256"),
        *("-display", "none"),
        *("-serial", "stdio"),
        *("-kernel", str(kernel)),
        *("-append", "console=ttyS0 panic=-1"),
    ]


def diagnose(console: str, errors: str, end: str) -> str:
    """Return why the guest did not get to its end; empty when it did.

    The arguments are those that `boot` returns."""
    if FINAL_MESSAGE in console:
        return ""
    reasons = [f"{KVM} is there"]
    printed = [line.strip() for line in errors.splitlines() if line.strip()]
    if printed:
        reasons.append(printed[0])
    elif not console:
        reasons.append("the guest's kernel said nothing")
    reasons.append(end)
    return "; ".join(reasons)


def _get_cache_file(settings: Settings) -> Path:
    return settings.cache / "accelerator.json"


def _identify_machine(kernel: Path) -> list[str]:
    """Return what an answer depends on: host name, host kernel, /dev/kvm, QEMU, guest kernel."""
    try:
        status = os.stat(KVM)
        device = f"{status.st_uid}:{status.st_gid}:{status.st_mode:o}"
    except OSError:
        device = "none"
    version = subprocess.run(
        [f"qemu-system-{platform.machine()}", "--version"],
        check=False,
        capture_output=True,
        text=True,
    ).stdout
    qemu, _, _ = version.partition("\n")
    return [platform.node(), platform.release(), device, qemu, str(kernel)]
