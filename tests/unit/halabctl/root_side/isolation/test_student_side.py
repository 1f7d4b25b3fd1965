"""The student's side: root in the lab's network, and nobody on the machine. Needs root, no lab."""

import ctypes
import json
import os
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from halab.core.command import build_python_command
from halab.core.paths import ROOT
from halab.host import restricted, student_side
from halab.host.user_ids import STUDENTS
from halabctl.migrations import taken_folders
from halabctl.root_side.isolation import student_mounts
from halabctl.root_side.isolation.student_mounts import DEVICES
from tests.lengthy import lengthy_except
from tests.needs import needs_mounts

pytestmark = needs_mounts

#: Plays the supervisor, in mounts and a network of its own, until stdin ends.
SUPERVISOR = """
import subprocess, sys
from pathlib import Path
from halab.core.paths import LAB_HOST_MARKER
from halabctl.root_side.isolation import student_namespaces
lab = Path(sys.argv[1])
student_namespaces.enter_network()
for folder in ("/run", "/mnt"):
    subprocess.run(["mount", "-t", "tmpfs", "halab", folder], check=True)
Path("/mnt/answers").touch()
subprocess.run("cp -a /etc /run/etc && mount --bind /run/etc /etc", shell=True, check=True)
Path("/etc/apt").mkdir(exist_ok=True)
Path("/etc/apt/auth.conf").write_text("machine mirror login me password made-up")
Path("/etc/my proxy.sh").write_text("export http_proxy=http://me:made-up@proxy:3128")
student_namespaces.FILTERED_LIBVIRT_FOLDER.mkdir(parents=True)
LAB_HOST_MARKER.write_text("mine")
student_namespaces.prepare(lab)
print(flush=True)
sys.stdin.read()
"""
#: Enters a user namespace as nsenter does, and stays there before it becomes the user inside.
ENTERING = """
import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)
assert libc.setns(os.open(sys.argv[1], os.O_RDONLY), 0x10000000) == 0, ctypes.get_errno()
print(flush=True)
sys.stdin.read()
"""
#: Where the course and its Python are. The side sees them in a home too.
PROGRAMS = (ROOT, Path(sys.prefix), Path(sys.base_prefix))
Cell = Callable[[str], subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """State and cache with two labs and an image, as on a machine."""
    top = tmp_path_factory.mktemp("top")
    for path in ("state/mine/nodes/disk", "state/mine/keys", "state/other", "cache/image"):
        (top / path).mkdir(parents=True)
    record = {"settings": {}, "uid": 0, "group": "root", "instance": "x", "start": "x"}
    (top / "state/mine/records").mkdir()
    (top / "state/mine/records/host.json").write_text(
        json.dumps(record | {"image": str(top / "cache/image")})
    )
    return top


@pytest.fixture(scope="module")
def supervisor(folder: Path) -> Iterator[int]:
    argv = ["unshare", "--mount", sys.executable, "-c", SUPERVISOR, str(folder / "state/mine")]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin and process.stdout
        assert process.stdout.readline() == b"\n"
        yield process.pid
        process.stdin.close()


@pytest.fixture
def cell(supervisor: int) -> Cell:
    """Run a shell command on the student's side."""
    way = student_side.build_entry_prefix(supervisor, f"--target={supervisor}", "--net")

    def run(command: str) -> subprocess.CompletedProcess[str]:
        argv = [*way, "sh", "-c", f"supervisor={supervisor}; {command}"]
        return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)

    return run


def test_it_sees_its_own_lab_and_no_disk_image_or_home(cell: Cell, folder: Path) -> None:
    seen = cell(f"ls {folder} {folder}/state {folder}/state/mine").stdout.split("\n\n")
    assert [part.split()[1:] for part in seen] == [
        ["state"],
        ["mine"],
        ["desk", "keys", "nodes", "records"],
    ]
    assert cell(f"ls -A {folder}/state/mine/nodes").stdout == ""
    for home in ("/home", "/root"):
        needed = [path for path in PROGRAMS if path.is_relative_to(home)]
        seen = cell(f"ls -A {home}").stdout.split()
        assert set(seen) == {path.relative_to(home).parts[0] for path in needed}


@pytest.mark.parametrize(
    ("path", "seen"),
    [
        (ROOT / "work", True),
        (Path("/etc/passwd"), True),
        (Path("/var/lib/class"), False),
        (Path("/var/tmp/class"), False),
        (Path("/tmp/class"), False),
        (Path("/home/teacher/class"), False),
        (Path("/srv/class"), False),
        (Path("/"), False),
    ],
)
def test_which_folders_of_the_machine_it_sees(path: Path, seen: bool) -> None:
    assert student_mounts.is_visible(path) == seen


def test_it_sees_no_other_folder_at_the_top(cell: Cell, folder: Path) -> None:
    kept = {path.parts[1] for path in (*PROGRAMS, folder)} | {"dev", "run", "var"}
    for top in Path("/").iterdir():
        if top.is_dir() and not top.is_symlink() and top.name not in kept | student_mounts.SYSTEM:
            assert cell(f"ls -A {top}").stdout == ""


def test_it_sees_only_a_list_of_what_is_in_var(cell: Cell) -> None:
    allowed = [*map(Path, student_mounts.IN_VAR), Path("/var/run"), Path("/var/tmp"), *PROGRAMS]
    for path in map(Path, cell("find /var").stdout.splitlines()):
        assert any(path.is_relative_to(one) or one.is_relative_to(path) for one in allowed)
    assert cell("touch /var/tmp/mine && getent passwd root").returncode == 0


def test_it_sees_no_password_of_a_mirror_or_proxy(cell: Cell) -> None:
    assert cell("ls '/etc/my proxy.sh' /etc/hosts").returncode == 0
    assert cell("grep --recursive --files-with-matches made-up /etc").stdout == ""


@pytest.mark.parametrize(
    "call",
    lengthy_except(
        [
            "os.chmod('file', 0o4755)",
            "os.chmod('file', 0o2755)",
            "os.chmod(os.open('file', os.O_RDONLY), 0o4755)",
            "os.chmod('file', 0o4755, dir_fd=os.open('.', os.O_RDONLY))",
            "os.open('new', os.O_CREAT, 0o4755)",
            "os.mknod('new', 0o4755)",
            "os.setxattr('file', 'security.capability', bytes([0, 0, 0, 2]) + bytes(16))",
        ],
        "os.chmod('file', 0o4755)",
    ),
)
def test_it_can_make_no_file_that_runs_with_other_rights(cell: Cell, call: str) -> None:
    assert cell("cd /tmp; touch file; chmod 755 file; cp --archive file copy").returncode == 0
    done = cell(f'cd /tmp; {sys.executable} -S -c "import os; {call}"')
    assert re.search("not (permitted|supported)", done.stderr)
    assert cell("find /tmp -type f -perm /6000").stdout == ""


def test_it_has_harmless_devices_only(cell: Cell) -> None:
    found = cell(
        "for path in /dev/* /dev/pts/*; do"
        " test ! -L $path && test -b $path -o -c $path && echo $path; done"
    )
    terminals = {"/dev/pts/ptmx", "/dev/pts/0"}  # the second one belongs to another test
    assert set(found.stdout.split()) - terminals == {f"/dev/{name}" for name in DEVICES}


def test_a_program_gets_a_terminal(cell: Cell) -> None:
    assert cell("script -qec 'tty' /dev/null").stdout.split() == ["/dev/pts/0"]


def test_its_root_is_an_ordinary_user_of_the_machine(cell: Cell) -> None:
    done = cell("id -u; cat /proc/self/uid_map")
    assert done.stdout.split() == ["0", "0", str(STUDENTS.outside), str(STUDENTS.count)]


def test_it_changes_the_labs_network(cell: Cell) -> None:
    done = cell(
        "set -e; ip link add ubuntu_br type bridge; ip addr add 10.0.0.1/24 dev ubuntu_br;"
        "sysctl -q -w net.ipv4.ip_forward=1; nft add table ip halab; nft list tables",
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "table ip halab\n", "")


@pytest.mark.parametrize(
    "attack",
    [
        "mount -t tmpfs x /mnt",
        "mount --bind /etc /mnt",
        "umount -l /run",
        "mknod /run/disk b 7 0 && cat /run/disk",
        ": >> /etc/passwd",
        ": >> /proc/sys/kernel/core_pattern",
        "ls /proc/$supervisor/root/",
        "ls -l /proc/$supervisor/fd/",
        "kill -0 $supervisor",
        "nsenter --target $supervisor --mount true",
        "cat /etc/shadow",
        "hostname $(hostname)",
        "chroot /proc/$supervisor/root true",
        f"touch '{ROOT}/halab/__init__.py'",
    ],
)
def test_what_root_may_do_on_the_machine_is_refused(cell: Cell, attack: str) -> None:
    """Each attack would change nothing if it succeeded."""
    done = cell(attack)
    assert done.returncode != 0
    assert re.search("denied|not permitted|must be (superuser|root)|Read-only", done.stderr)


def test_it_cannot_trace_a_process_of_root_that_enters(cell: Cell, supervisor: int) -> None:
    """It could let that process write any file of the machine (CVE-2015-8709)."""
    namespace = f"/proc/{supervisor}/fd/{student_side.USER}"
    argv = [sys.executable, "-S", "-c", ENTERING, namespace]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as entering:
        assert entering.stdin and entering.stdout and entering.stdout.readline() == b"\n"
        done = cell(f"ls /proc/{entering.pid}/root/")
        entering.stdin.close()
    assert done.returncode != 0 and "denied" in done.stderr


def test_a_folder_that_an_older_halab_took_is_given_back_but_nothing_behind_a_link(tmp_path):
    for name in ("elsewhere", "work/folder", "work/others"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "work/link").symlink_to(tmp_path / "elsewhere")
    after = {"work": 1234, "work/folder": 1234, "work/link": 1234, "elsewhere": STUDENTS.outside}
    for name in after:
        os.lchown(tmp_path / name, STUDENTS.outside, STUDENTS.outside)
    taken_folders.give_back(tmp_path / "work", 1234, 1234)
    assert {name: (tmp_path / name).lstat().st_uid for name in after} == after
    assert (tmp_path / "work/others").stat().st_uid == 0


def test_it_shares_no_memory_with_the_machine(cell: Cell) -> None:
    shared = Path("/dev/shm/halab-test")
    done = cell(f"touch {shared} && readlink /proc/self/ns/ipc")
    assert done.returncode == 0 and not shared.exists()
    assert done.stdout.strip() != os.readlink("/proc/self/ns/ipc")


@pytest.mark.lengthy
def test_a_folder_is_shared_while_it_runs(cell: Cell, supervisor: int, folder: Path) -> None:
    mine = folder / "home" / "my work"
    mounts = f"/proc/{supervisor}/fd/{student_side.MOUNTS}"
    command = build_python_command(
        "halabctl.root_side.isolation.student_mounts", str(folder / "state/mine"), mounts, str(mine)
    )
    for _ in range(2):  # another command may share it again
        subprocess.run(command, check=True, umask=0o077)
    assert cell(f"touch '{mine}/answers'").returncode == 0
    assert (mine / "answers").stat().st_uid == 0


@pytest.mark.lengthy
def test_another_disk_is_hidden_until_it_is_shared(
    cell: Cell, supervisor: int, folder: Path
) -> None:
    assert cell("ls /mnt").stdout == ""
    mounts = f"/proc/{supervisor}/fd/{student_side.MOUNTS}"
    command = build_python_command(
        "halabctl.root_side.isolation.student_mounts", str(folder / "state/mine"), mounts, "/mnt"
    )
    for _ in range(2):
        subprocess.run(["nsenter", f"--target={supervisor}", "--mount", *command], check=True)
    assert cell("ls /mnt; touch /mnt/more").stdout == "answers\n"


@pytest.mark.lengthy
def test_a_folder_inside_a_shared_one_leaves_no_mount_on_the_machine(
    cell: Cell, supervisor: int, folder: Path
) -> None:
    """systemd makes all mounts shared, and so does this machine of our own."""
    top = folder / "course"
    top.mkdir()
    mounts = f"/proc/{supervisor}/fd/{student_side.MOUNTS}"
    command = build_python_command(
        "halabctl.root_side.isolation.student_mounts", str(folder / "state/mine"), mounts
    )
    script = f"""
        mount -t tmpfs halab {top}; mount --make-shared {top}; mkdir {top}/runs
        "$@" {top} {top}/runs
        grep -o '{top}[^ ]*' /proc/self/mountinfo
    """
    argv = ["unshare", "--mount", "sh", "-ec", script, "sh", *command]
    assert subprocess.check_output(argv, text=True).split() == [str(top)]
    assert cell(f"touch {top}/runs/report").returncode == 0


def test_no_folder_is_shared_through_a_link(supervisor: int, folder: Path) -> None:
    (folder / "swapped").symlink_to(folder / "cache")
    mounts = f"/proc/{supervisor}/fd/{student_side.MOUNTS}"
    command = build_python_command(
        "halabctl.root_side.isolation.student_mounts", str(folder / "state/mine"), mounts
    )
    done = subprocess.run([*command, str(folder / "swapped/image")], capture_output=True, text=True)
    assert done.returncode == 1 and "Not a directory" in done.stderr


def test_it_has_a_run_folder_and_a_home_to_write_to(cell: Cell) -> None:
    done = cell("set -e; touch /run/x /run/home/x; cat /run/halab/lab; ! touch /run/halab/lab")
    assert (done.returncode, done.stdout) == (0, "mine")


def test_a_program_there_gets_no_keys_of_whoever_starts_it(cell: Cell) -> None:
    keyring = f"ctypes.CDLL(None).syscall({restricted._KEYCTL}, 0, -3, 0)"  # linux/keyctl.h: id
    ours = eval(keyring, {"ctypes": ctypes})
    theirs = int(cell(f"{sys.executable} -S -c 'import ctypes; print({keyring})'").stdout)
    assert ours < 0 or ours != theirs
