"""`modules.txt` has the path of each module of the releases, and says which were programs."""

import runpy
import shutil
import subprocess
import sys
import sysconfig
from importlib import import_module
from pathlib import Path

import pytest

from halab._compat import modules, split
from halab.core.paths import PACKAGE, ROOT
from halab.host.lab_host import Host
from halabctl.host import ending, lending

ROWS = [line.split() for line in Path(__file__).with_name("modules.txt").read_text().splitlines()]
#: Prints whether `-m` finds a program for each name, without running that program.
FIND = """
import runpy, sys
def run_module(name, **options):
    _, spec, code = runpy._get_module_details(name)
    exec(code) if spec.origin is None else print("__main__" in code.co_consts)
runpy.run_module = run_module
for name in sys.argv[1:]:
    run_module(name)
"""


def python(*argv, **options):
    return subprocess.run([sys.executable, *argv], capture_output=True, text=True, **options)


def test_every_released_path_imports():
    done = python("-c", "\n".join(f"import {row[0]}" for row in ROWS))
    assert (done.returncode, done.stderr) == (0, "")


def test_every_released_program_leads_to_a_program():
    programs = [row[0] for row in ROWS if row[1:]]
    done = python("-c", FIND, *programs)
    assert done.stdout.split() == ["True"] * len(programs), done.stderr


def test_an_old_path_passes_its_arguments_on():
    done = python("-m", "halab.cli._kernel", "--help", env={"HALAB_INSIDE": "lab"})
    assert done.returncode == 0 and "IPKernelApp" in done.stdout


def test_a_moved_module_is_the_same_object():
    for old, new in modules.MOVED.items():
        package, _, name = old.rpartition(".")
        assert import_module(old) is import_module(new) is getattr(sys.modules[package], name)
        assert import_module(old).__spec__.name == new


def test_a_name_that_left_its_module_is_still_found_there():
    for module, (home, names) in split.LEFT.items():
        for entry in names.split():
            old, _, new = entry.partition("=")
            assert getattr(import_module(module), old) is getattr(import_module(home), new or old)
        assert not hasattr(import_module(module), "never_there")


@pytest.mark.parametrize("name", ["end", "stop", "remove", "share"])
def test_the_methods_of_a_host_forward(name, settings, monkeypatch):
    host, called = Host(settings), []
    monkeypatch.setattr(lending if name == "share" else ending, name, called.append)
    getattr(host, name)()
    assert called == [host]


def test_a_running_broker_finds_its_observer_at_the_old_path(monkeypatch):
    run_path, started = runpy.run_path, []
    monkeypatch.setattr(runpy, "run_path", lambda path, run_name: started.append(path))
    run_path(str(PACKAGE / "lab/engines/lxc_observer.py"), run_name="__main__")
    assert started == [import_module("halabctl.host.engines.lxc_observer").__file__]


def test_an_installation_that_maps_only_halab_runs_the_command(tmp_path):
    """The application comes from beside the helper, never from the working directory."""
    (tmp_path / "halabctl.py").write_text("raise SystemExit('from the working directory')")
    code = f"""
import sys
from importlib.machinery import PathFinder
class Editable:
    def find_spec(name, path, target=None):
        return PathFinder.find_spec(name, [{str(ROOT)!r}]) if name == "halab" else None
sys.meta_path.append(Editable)
sys.path.append({sysconfig.get_path("purelib")!r})
from halab.__main__ import main
main()
"""
    done = python("-S", "-c", code, "--help", cwd=tmp_path)
    assert done.returncode == 0 and "doctor" in done.stdout, done.stderr


@pytest.mark.parametrize(("old", "new"), [("setup", "setup"), ("guest", "guest/halab")])
def test_a_script_that_a_manual_named_forwards(old, new, tmp_path):
    for folder in (".ci", "install"):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    assert (tmp_path / "install" / new).is_file()
    (tmp_path / "install" / new).write_text('printf "%s|" "$@"')
    assert subprocess.check_output([tmp_path / ".ci" / old, "a b", "c"]) == b"a b|c|"


def test_the_initrd_of_a_stored_guest_finds_its_script():
    target = (ROOT / "tools/guest/init.sh").read_text().split("/mnt/source/")[1].strip()
    assert (ROOT / target).read_text().startswith("# Process 1 of the guest")
