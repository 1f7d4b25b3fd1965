"""One JupyterHub, two users, one machine: each user has a separate lab."""

import os
import pwd
import re
import shutil
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import expect

from halab.core.settings import Settings
from halab.core.timeouts import eventually
from halabctl.classroom.graders import leftovers
from halabctl.classroom.records.results import Results
from halabctl.root_side import replays
from tests.browser.desk import SOON, Desk
from tests.chromium import chromium
from tests.install.remote_kernel import RemoteKernel
from tests.live import hand_ins, hubs
from tests.live.hubs import OTHER, OWNER, USERS
from tests.live.livelab import Live

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not shutil.which("configurable-http-proxy"), reason="needs node-configurable-http-proxy"
    ),
]

SPAWNER = 'c.JupyterHub.spawner_class = "halab.desk.hub_spawner.LabSpawner"\n'
#: The hub that docs/jupyterhub.md describes. Chromium finds all such names on 127.0.0.1.
SUBDOMAINS = 'c.JupyterHub.subdomain_host = c.JupyterHub.bind_url.replace("127.0.0.1", "localhost")'
TRUST = "c.LabSpawner.users_trust_each_other = True"


def lab_of(user: str) -> Live:
    return Live({"HALAB_NAME": f"hub-{pwd.getpwnam(user).pw_uid}"})


@pytest.fixture
def users() -> Iterator[None]:
    """Two accounts on this machine."""
    made = []
    try:
        for name in USERS:
            subprocess.run(["useradd", "--create-home", name], check=True)
            made.append(name)
        yield
    finally:
        for name in made:
            lab_of(name).close()
            subprocess.run(["userdel", "--remove", name], check=False, capture_output=True)


@pytest.fixture
def hub(users: None, tmp_path: Path, request) -> Iterator[httpx.Client]:
    """A client with the rights of the hub's administrator."""
    with hubs.running(tmp_path, SPAWNER + getattr(request, "param", TRUST)) as client:
        yield client


def server_of(user: str, hub: httpx.Client) -> RemoteKernel:
    """Start a user's server, and return a kernel in it."""
    hubs.start(hub, user)
    url = f"{hub.base_url}/user/{user}"
    return RemoteKernel(url, hubs.token(hub, user), "01-environment.ipynb")


@pytest.mark.parametrize("hub", [""], indirect=True)
def test_no_server_starts_while_all_users_share_a_host_name(hub: httpx.Client) -> None:
    answer = hub.post(f"/hub/api/users/{OWNER}/server")
    assert answer.is_error and "subdomain_host" in answer.text
    assert not lab_of(OWNER).lab.host.process


@pytest.mark.parametrize("hub", [f'{TRUST}\nc.Spawner.mem_limit = "1G"'], indirect=True)
def test_a_notebook_cannot_take_all_memory(hub: httpx.Client) -> None:
    greedy = "import subprocess, sys; code = '[1] * 200_000_000'\n"
    greedy += "print(subprocess.run([sys.executable, '-c', code]).returncode)"
    assert "-9" in server_of(OWNER, hub).run(greedy)


def test_only_the_owner_gets_into_a_lab(hub: httpx.Client) -> None:
    hubs.start(hub, OWNER)
    routes = [*hubs.routes(hub), ("GET", "cluster/now"), ("GET", "cluster/page/")]
    visitors = hubs.visitors(hub)
    for address in (str(hub.base_url), hubs.own_port(hub)):
        for name, headers in visitors.items():
            expected = routes if name in hubs.ADMITTED else []
            assert hubs.served(address, routes, headers) == expected, f"{name} at {address}"


@pytest.mark.parametrize("hub", [SUBDOMAINS], indirect=True)
def test_the_owner_works_in_a_browser_and_keeps_the_points(hub: httpx.Client) -> None:
    hubs.start(hub, OWNER)
    with chromium() as browser:
        own = f"http://{OWNER}.localhost:{hub.base_url.port}"
        desk = Desk(browser.new_page(), f"{own}/user/{OWNER}")
        expect.set_options(timeout=2 * SOON)
        desk.page.goto(f"{desk.base}/")
        desk.page.get_by_label("Username").fill(OWNER)
        desk.page.get_by_role("button", name="Sign in").click()
        expect(desk.node("pacemaker03").locator(".state")).to_have_text("not made")
        with desk.page.expect_popup() as popup:
            desk.page.get_by_role("link", name="live picture").click()
        expect(popup.value).to_have_url(f"{desk.base}/cluster/")
        popup.value.close()
        desk.new_notebook()
        cell = desk.type_and_run('import halab; halab.check("01-environment")')
        expect(cell).to_contain_text("points")
        desk.tab("welcome.md")
        expect(desk.first_page.locator("tr", has_text="1. The env")).not_to_contain_text("– of")
    hubs.stop(hub, OWNER)
    hubs.start(hub, OWNER)
    page = Path(f"~{OWNER}/ha-workbook/welcome.md").expanduser().read_text()
    assert " of 16 |\n| [2." in page and "– of 16 |" not in page


def test_two_users_have_labs_of_their_own(hub: httpx.Client) -> None:
    first, second = (server_of(user, hub) for user in USERS)
    for kernel in (first, second):
        kernel.run("import halab; lab = halab.lab(); lab.up()")
        assert "3" in kernel.run("print(len([n for n in lab.nodes if n.state.name == 'RUNNING']))")
    # Neither user can reach the other's nodes, processes or files, or read the hub's key.
    first.run("lab.nodes[0].power_off()")
    assert "3" in second.run("print(len([n for n in lab.nodes if n.state.name == 'RUNNING']))")
    processes = "import subprocess; print(subprocess.getoutput('ps -e -o args'))"
    assert OTHER not in first.run(processes)
    assert "JUPYTERHUB_API_TOKEN" not in first.run("import os; print(dict(os.environ))")
    answer = first.http.get(f"{hub.base_url}/user/{OTHER}/api/contents")
    assert answer.status_code in (302, 403)

    for user in USERS:
        hubs.stop(hub, user)
    eventually(
        lambda: not any(lab_of(user).lab.host.process for user in USERS),
        within="boot",
        what="both labs have stopped",
    )


def find_graders() -> set[str]:
    """The ids of the processes that have a grading lab now. A second pass has that of the first."""
    matches = [leftovers.NAME.fullmatch(folder.name) for folder in Settings().state.iterdir()]
    return {
        match[1] for match in matches if match and Live({"HALAB_NAME": match[0]}).lab.host.process
    }


def prepare_replay(user: str, hub: httpx.Client, **answers: str) -> RemoteKernel:
    """Start a user's server with chapter 01 solved, but for these answers. Returns a kernel."""
    # An earlier account with this user id may have replayed the same answers.
    (Settings().cache / replays.FOLDER / f"{lab_of(user).name}.json").unlink(missing_ok=True)
    kernel = server_of(user, hub)
    kernel.link.settimeout(1200)
    notebook = {"type": "notebook", "content": hand_ins.solved(hand_ins.ONE, **answers)}
    kernel.http.put(f"/api/contents/{hand_ins.ONE}.ipynb", json=notebook).raise_for_status()
    return kernel


def submit(kernel: RemoteKernel, user: str, options: str = "") -> str:
    """Run `halab submit` in a cell, and return its lines."""
    command = f"halab submit --student {user} --chapters 01 {options}"
    return kernel.run(f"import subprocess; print(subprocess.getoutput({command!r}))")


def test_two_replays_overlap_and_each_equals_its_own_grade(hub, new_lab, tmp_path) -> None:
    """This needs four labs: those of the two students, and one for each replay."""
    kernels = {
        OWNER: prepare_replay(OWNER, hub),
        OTHER: prepare_replay(OTHER, hub, nat="%%host\nnft add table ip halab"),
    }
    earlier_graders, most_graders = find_graders(), 0
    with ThreadPoolExecutor() as threads:
        outputs = {user: threads.submit(submit, kernels[user], user) for user in USERS}
        while wait(outputs.values(), timeout=0.5).not_done:
            most_graders = max(most_graders, len(find_graders() - earlier_graders))
    said = {user: output.result() for user, output in outputs.items()}
    assert most_graders >= 2 and "in the queue" not in str(said), said

    for user in USERS:
        hubs.stop(hub, user)
    zip_files = [os.path.expanduser(f"~{user}/ha-workbook/{user}.zip") for user in USERS]
    options = ("--chapters", "01", "--out", str(tmp_path / "results"))
    done = new_lab().halab("grade", *zip_files, *options, timeout=1200)
    assert done.ok, done.stdout + done.stderr
    outcomes = Results(tmp_path / "results").outcomes
    points = {user: outcomes[user].chapters[0].points for user in USERS}
    assert points == {OWNER: 16, OTHER: 13}
    for user in USERS:
        assert re.search(rf"01-environment +– +{points[user]:g} of 16", said[user]), said[user]


@pytest.fixture
def one_core() -> Iterator[None]:
    """Let the programs that start from here have one core, which is enough for one replay."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cores)})
    yield
    os.sched_setaffinity(0, cores)


def test_a_replay_that_must_wait_shows_its_place_and_runs_later(one_core, hub) -> None:
    kernels = {user: prepare_replay(user, hub) for user in USERS}
    earlier_graders, most_graders = find_graders(), 0
    with ThreadPoolExecutor() as threads:
        outputs = [threads.submit(submit, kernels[user], user) for user in USERS]
        while wait(outputs, timeout=0.5).not_done:
            most_graders = max(most_graders, len(find_graders() - earlier_graders))
    said = [output.result() for output in outputs]
    assert most_graders == 1, said
    assert sum("you are number 1 in the queue" in text for text in said) == 1, said
    assert all(re.search(r"01-environment +– +16 of 16", text) for text in said), said


def test_the_next_server_has_the_same_nodes(hub: httpx.Client) -> None:
    start = "import halab; lab = halab.lab(); "
    server_of(OWNER, hub).run(start + "lab.up(); lab[2].put('mine', '/root/notes')")
    hubs.stop(hub, OWNER)
    assert "mine" in server_of(OWNER, hub).run(start + "print(lab[2].get('/root/notes'))")


def test_a_new_account_with_a_reused_id_gets_a_new_lab(hub: httpx.Client) -> None:
    start = "import halab; lab = halab.lab(); "
    server_of(OWNER, hub).run(start + "lab.up(); lab[2].put('mine', '/root/notes')")
    hubs.stop(hub, OWNER)
    uid = pwd.getpwnam(OWNER).pw_uid
    subprocess.run(["userdel", "--remove", OWNER], check=True, capture_output=True)
    subprocess.run(["useradd", "--create-home", f"--uid={uid}", OWNER], check=True)
    old = Live({"HALAB_NAME": f"hub-{uid}-old1"})
    try:
        assert "absent" in server_of(OWNER, hub).run(start + "print(lab[2].state)")
        assert "it is stopped" in old.halab("status").stdout
    finally:
        assert old.halab("down", "--yes").ok
    assert not old.lab.host.folder.exists()
