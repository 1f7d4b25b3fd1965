"""One JupyterHub, two users, one machine: each user has a separate lab."""

import pwd
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import expect

from halab.core.timeouts import eventually
from tests.browser.desk import SOON, Desk
from tests.chromium import chromium
from tests.install.remote_kernel import RemoteKernel
from tests.live import hubs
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
