"""An interrupt waits for a running import, in a real kernel."""

from contextlib import ExitStack

import pytest

from tests.twice import Kernel

#: Like yaml, this package needs the name that the first import of its module gives it.
PACKAGE = """
import os, signal, sys, time
import pieces.one
if not hasattr(sys, "interrupted"):
    sys.interrupted = True
    for press in range(2):
        os.kill(os.getpid(), signal.SIGINT)
        time.sleep(0.1)
ANSWER = pieces.one.ANSWER
"""
#: Interrupts the first cell when it imports one of yaml's later modules.
IN_YAML = """
import os, signal, sys
assert "yaml" not in sys.modules
def hook(event, args):
    if event == "import" and args[0] == "yaml.dumper" and not hasattr(sys, "interrupted"):
        sys.interrupted = True
        os.kill(os.getpid(), signal.SIGINT)
sys.addaudithook(hook)
"""
ENDLESS = "import os, time\nwhile True: os.kill(os.getpid(), 2); time.sleep(0.1)"


@pytest.fixture
def run(tmp_path):
    with ExitStack() as stack:
        kernel = Kernel(stack)
        kernel.run(f"import sys; sys.path.insert(0, {str(tmp_path)!r})", 50)

        def cell(source):
            done = kernel.run(source, 50)
            assert not done.interrupted, "the cell's own interrupt was lost"
            return done.text

        yield cell


def test_the_first_cell_works_after_an_interruption(run):
    assert run(IN_YAML) == ""
    assert "KeyboardInterrupt" in run("%load_ext halab")
    assert run("'node' in get_ipython().magics_manager.magics['cell']") == "True\n"
    assert run("%load_ext halab\nimport yaml\nyaml.safe_load('42')") == "42\n"


def test_the_import_of_a_later_cell_ends_first(run, tmp_path):
    (tmp_path / "pieces").mkdir()
    (tmp_path / "pieces/__init__.py").write_text(PACKAGE)
    (tmp_path / "pieces/one.py").write_text("ANSWER = 42")
    run("%load_ext halab")
    assert "KeyboardInterrupt" in run("import pieces")
    assert run("import pieces; pieces.ANSWER") == "42\n"


def test_a_later_interrupt_ends_an_endless_import(run, tmp_path):
    (tmp_path / "endless.py").write_text(ENDLESS)
    run("%load_ext halab\nfrom halab.desk import _whole_imports; _whole_imports.PATIENCE = 0.2")
    assert "KeyboardInterrupt" in run("import endless")
    assert run("sys.getprofile() is None") == "True\n"
