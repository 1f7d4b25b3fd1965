"""papermill, nbval and other Jupyter clients, outside the lab host, with the kernel `halab`.

Each command runs in an empty network, so a missing guard could reach no other computer.
"""

import json
import os
import re
import socket
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import nbformat
import psutil
import pytest
from jupyter_client.manager import KernelManager
from nbformat.v4 import new_code_cell, new_notebook

from halab.core.timeouts import eventually
from halab.host.user_ids import STUDENTS
from tests.live.livelab import REPOSITORY

BIN = Path(sys.executable).parent
CHAPTER = "notebooks/01-environment.ipynb"
BEGIN = "%load_ext halab\nimport halab\nlab = halab.lab()"


def started(live, line):
    # The kernel would take an inner pytest for one of this test run's workers.
    env = {key: value for key, value in os.environ.items() if not key.startswith("PYTEST_")}
    return subprocess.Popen(
        ["unshare", "--net", "sh", "-c", f"ip link set lo up; exec {line}"],
        cwd=REPOSITORY,
        env=env | live.env | {"PATH": f"{BIN}:/usr/sbin:/usr/bin"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def typed(live, line, status=0):
    process = started(live, line)
    text, _ = process.communicate(timeout=400)
    assert process.returncode == status, text
    return text


def notebook(folder, *cells):
    spec = {"kernelspec": {"name": "halab", "display_name": "", "language": "python"}}
    made = new_notebook(cells=[new_code_cell(cell) for cell in cells], metadata=spec)
    nbformat.write(made, folder / "small.ipynb")
    return folder / "small.ipynb"


@contextmanager
def open_notebook(live, **options):
    manager = KernelManager(kernel_name="halab", **options)
    manager.start_kernel(env=os.environ | live.env)
    client = manager.client()
    try:
        client.start_channels(hb=False)
        client.wait_for_ready(60)
        yield manager, client
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


def value(client, expression):
    reply = client.execute("", user_expressions={"it": expression}, reply=True, timeout=30)
    return reply["content"]["user_expressions"]["it"]["data"]["text/plain"]


@pytest.fixture
def untouched(live):
    assert live.halab("ssh", "pacemaker01", "touch", "mine").ok
    yield
    assert live.halab("ssh", "pacemaker01", "rm", "mine").ok


def test_another_kernel_changes_nothing_and_names_ours(live, untouched, tmp_path):
    line = f"papermill -k python3 -p nodes 3 {CHAPTER} {tmp_path}/out.ipynb"
    assert f"{line} --kernel=halab" in typed(live, line, 1)


def test_an_output_that_would_be_lost_is_named_before_a_cell_runs(live, untouched):
    for output in ("out.ipynb", "/tmp/out.ipynb", "runs/no/such.ipynb"):
        text = typed(live, f"halab exec -- papermill -p nodes 3 {CHAPTER} {output}", 2)
        assert f"cannot write {output}" in text


def test_a_cell_has_no_privilege_and_can_be_interrupted_and_restarted(live):
    with open_notebook(live) as (manager, client):
        assert str(STUDENTS.outside) in value(client, "open('/proc/self/uid_map').read()")
        client.execute("import time; print(flush=True); time.sleep(300)", stop_on_error=False)
        eventually(lambda: client.get_iopub_msg(timeout=30)["msg_type"] == "stream", within=30)
        manager.interrupt_kernel()
        assert value(client, "'time' in dir()") == "True"
        manager.restart_kernel()
        client.wait_for_ready(60)
        assert value(client, "'time' in dir()") == "False"


def test_a_client_that_demands_encryption_gets_it(live):
    with open_notebook(live, transport_encryption="required") as (_, client):
        assert value(client, "bool(get_ipython().kernel.parent.curve_secretkey)") == "True"


def test_jupyters_own_restart_leaves_a_stopped_lab_stopped(live):
    with open_notebook(live) as (manager, client):
        assert live.halab("stop").ok
        eventually(lambda: not manager.is_alive(), within="daemon")
        for status in ("error", "ok"):  # the second restart is the user's
            manager.restart_kernel(now=True)
            client.wait_for_ready(60)
            reply = client.execute("%%host\ntrue", reply=True, timeout=30)
            assert reply["content"]["status"] == status
            assert bool(live.lab.host.process) == (status == "ok")


def test_a_link_in_place_of_a_socket_leads_nowhere_on_the_machine(live, tmp_path):
    with socket.socket(socket.AF_UNIX) as ours, open_notebook(live) as (manager, client):
        ours.bind(str(tmp_path / "s"))
        ours.listen()
        ours.setblocking(False)
        path = "get_ipython().kernel.parent.ip + '-5'"
        plant = f"import os; os.remove({path}); os.symlink('{tmp_path}/s', {path})"
        assert client.execute(plant, reply=True, timeout=30)["content"]["status"] == "ok"
        with socket.create_connection(("127.0.0.1", manager.hb_port), 30) as link:
            assert link.recv(1) == b""
        with pytest.raises(BlockingIOError):
            ours.accept()


def test_nothing_outlives_a_killed_client(live, tmp_path):
    with started(live, f"jupyter execute {notebook(tmp_path, '!sleep 300')}") as client:
        family = eventually(
            lambda: psutil.Process(client.pid).children(recursive=True),
            lambda found: any(one.name() == "sleep" for one in found),
            within=60,
            retry=(psutil.Error,),
        )
        client.kill()
    alive = psutil.wait_procs(family, 15)[1]
    assert not [one for one in alive if one.status() != psutil.STATUS_ZOMBIE]
    assert "halab-kernel" not in live.halab("exec", "ls", "/tmp").stdout


def test_a_wrong_magic_fails_with_its_message(live, tmp_path):
    path = notebook(tmp_path, BEGIN, "%%node\ntrue", "# why\n%%node pacemaker01\ntrue")
    text = typed(live, f"pytest --nbval-lax {path}", 1)
    assert "2 failed, 1 passed" in text and "must be the cell's first line" in text
    assert "required: node" in typed(live, f"papermill {path} {tmp_path}/out.ipynb", 1)


def test_a_batch_run_runs_no_cell_on_the_cluster_of_an_open_notebook(live, untouched, tmp_path):
    path = notebook(tmp_path, BEGIN, "halab.remove_nodes(lab)", "%%node pacemaker01\nrm mine")
    with open_notebook(live):
        assert "notebook is open" in typed(live, f"pytest --nbval-lax {path}", 1)


def test_a_students_cluster_restores_after_twelve_batch_runs(live, untouched, tmp_path):
    path = notebook(tmp_path, BEGIN, "halab.remove_nodes(lab); lab[1].make_disk(); lab[1].define()")
    for _ in range(12):
        typed(live, f"jupyter execute {path}")
    assert live.halab("restore").ok


def test_parameters_start_their_lab_or_name_the_command_that_works(live, tmp_path):
    line = f"papermill {notebook(tmp_path, BEGIN)} {tmp_path}/out.ipynb -p nodes 4"
    assert f"{line} -r lab_name nodes-4" in typed(live, line, 1)
    assert live.halab("down", "--yes").ok
    typed(live, line)
    assert len(json.loads(live.halab("status", "--json").stdout)["nodes"]) == 4


def test_the_readmes_commands_work_one_after_the_other_without_a_running_lab(live):
    readme = (REPOSITORY / "README.md").read_text()
    prepare, papermill, nbval = re.findall(r"(?m)^    ((?:halab|papermill|pytest) .*)$", readme)
    assert live.halab("down", "--yes").ok
    output = REPOSITORY / papermill.split()[-1]
    output.unlink(missing_ok=True)
    typed(live, prepare)
    typed(live, papermill)
    assert "16 of 16" in str(nbformat.read(output, as_version=4).cells)
    typed(live, nbval.replace("0[1-5]", "01"))  # test_nbval.py compares the other chapters
    typed(live, f"halab exec --up -- {papermill.replace('build/', 'runs/')}")


def test_papermill_and_nbval_take_the_tour_and_leave_the_students_nodes(new_lab, tmp_path):
    live = new_lab().up()
    assert live.halab("ssh", "pacemaker01", "touch mine").ok
    typed(live, f"papermill notebooks/tour.ipynb {tmp_path}/tour.ipynb")
    assert "4 passed" in typed(live, "pytest --nbval notebooks/tour.ipynb")
    assert "15 passed" in typed(live, "pytest --nbval notebooks/rehearsal.ipynb")
    assert live.halab("ssh", "pacemaker01", "test -e mine").ok


def test_a_folder_that_cells_cannot_see_is_named_with_the_remedy(live, tmp_path):
    (tmp_path / "helper.py").touch()
    command = f"jupyter execute {notebook(tmp_path, 'import helper')}"
    assert f"halab up --empty --work {tmp_path}" in typed(live, command, 1)
    typed(live, f"halab up --empty --work {tmp_path}")
    assert "cannot use" not in typed(live, command)
