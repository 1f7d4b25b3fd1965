"""A real JupyterHub on 127.0.0.1 with two users, and requests to the server of one of them."""

import os
import secrets
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
from websocket import WebSocketBadStatusException, create_connection

from halab.core.timeouts import eventually

OWNER, OTHER = USERS = ("halab-hub-a", "halab-hub-b")
#: The keys of `visitors`.
ADMITTED = ("owner's token", "owner's cookies")
REFUSED = ("no login", "unknown token", "other's token", "other's cookies")
#: Every password is right, and the test has a key.
CONFIG = """
c.JupyterHub.authenticator_class = "dummy"
c.Authenticator.allowed_users = {users}
c.JupyterHub.bind_url = "http://127.0.0.1:{port}"
c.JupyterHub.hub_port = {hub}
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.1:{api}"
c.JupyterHub.services = [dict(name="test", api_token="{key}")]
c.JupyterHub.load_roles = [
    dict(name="test", services=["test"], scopes=["admin:users", "admin:servers", "tokens", "proxy"])
]
"""
#: A method of HTTP or `WebSocket`, and a path in the owner's server.
Route = tuple[str, str]
Headers = dict[str, str]


@contextmanager
def running(folder: Path, spawner: str) -> Iterator[httpx.Client]:
    """Run a hub with this configuration of its spawner. Gives a client that administers it."""
    port, internal, api = _free_ports(3)
    key = secrets.token_hex()
    config = folder / "config.py"
    about = {"port": port, "hub": internal, "api": api, "key": key}
    config.write_text(CONFIG.format(users=set(USERS), **about) + spawner)
    env = {**os.environ, "CONFIGPROXY_AUTH_TOKEN": secrets.token_hex()}
    env["NODE_PATH"] = "/usr/share/nodejs"  # only Debian's own Node.js looks there by default
    command = [sys.executable, "-P", "-m", "jupyterhub", f"--config={config}"]
    headers = {"Authorization": f"token {key}"}
    with (
        subprocess.Popen(command, env=env, cwd=folder) as process,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", headers=headers, timeout=60) as client,
    ):
        try:
            eventually(
                lambda: client.get("/hub/api/").status_code == 200,
                within="boot",
                retry=(httpx.TransportError,),
                what="the hub answers",
            )
            yield client
        finally:
            process.terminate()


def _free_ports(count: int) -> list[int]:
    """Ports of 127.0.0.1 that nothing listens on."""
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [listener.getsockname()[1] for listener in listeners]
    for listener in listeners:
        listener.close()
    return ports


def start(hub: httpx.Client, user: str) -> None:
    """Start a user's server, and wait for it."""
    hub.post(f"/hub/api/users/{user}/server").raise_for_status()
    what = f"{user} has a server"
    eventually(lambda: not _server(hub, user).get("pending"), within=400, every=1, what=what)
    assert _server(hub, user)["ready"]


def stop(hub: httpx.Client, user: str) -> None:
    """Stop a user's server, and wait for its end."""
    hub.delete(f"/hub/api/users/{user}/server").raise_for_status()
    eventually(lambda: not _server(hub, user), within="boot", what=f"{user} has no server")


def _server(hub: httpx.Client, user: str) -> dict:
    return hub.get(f"/hub/api/users/{user}").json()["servers"].get("", {})


def own_port(hub: httpx.Client) -> str:
    """The address at which users of the machine reach the owner's server without the hub."""
    return hub.get("/hub/api/proxy").json()[f"/user/{OWNER}/"]["target"]


def token(hub: httpx.Client, user: str) -> str:
    """A new token with all rights of this user."""
    return hub.post(f"/hub/api/users/{user}/tokens", json={}).json()["token"]


def visitors(hub: httpx.Client) -> dict[str, Headers]:
    """The headers of each kind of visitor."""
    return {
        "no login": _headers(),
        "unknown token": _headers(key=secrets.token_hex(16)),
        "other's token": _headers(key=token(hub, OTHER)),
        "other's cookies": _headers(*_cookies(hub, OTHER)),
        "owner's token": _headers(key=token(hub, OWNER)),
        "owner's cookies": _headers(*_cookies(hub, OWNER)),
    }


def _headers(*cookies: str, key: str = "") -> Headers:
    """Headers that pass Jupyter's XSRF check, so that only the login can cause a refusal."""
    same = secrets.token_hex(16)
    headers = {"Cookie": "; ".join([*cookies, f"_xsrf={same}"]), "X-XSRFToken": same}
    if key:
        headers["Authorization"] = f"token {key}"
    return headers


def _cookies(hub: httpx.Client, user: str) -> list[str]:
    """Log in as a browser does, and open the owner's JupyterLab. Returns all cookies."""
    with httpx.Client(base_url=hub.base_url, timeout=60) as browser:
        browser.get("/hub/login")
        form = {"username": user, "password": "any", "_xsrf": browser.cookies["_xsrf"]}
        assert browser.post("/hub/login", data=form).status_code == 302
        page = browser.get(f"/user/{OWNER}/lab", follow_redirects=True)
        assert page.status_code == (200 if user == OWNER else 403)
        return [f"{one.name}={one.value}" for one in browser.cookies.jar if one.name != "_xsrf"]


def routes(hub: httpx.Client) -> list[Route]:
    """Start a terminal and a kernel as the owner. Returns a route of each kind."""
    api, headers = f"/user/{OWNER}/api", _headers(key=token(hub, OWNER))
    terminal = hub.post(f"{api}/terminals", headers=headers).json()["name"]
    kernel = hub.post(f"{api}/kernels", headers=headers).json()["id"]
    return [
        ("GET", "lab"),
        ("GET", "api/contents"),
        ("HEAD", "files/welcome.md"),
        ("POST", "api/contents"),
        ("DELETE", "api/contents/untitled"),
        ("OPTIONS", "api/contents"),
        ("WebSocket", f"terminals/websocket/{terminal}"),
        ("WebSocket", f"api/kernels/{kernel}/channels"),
        ("WebSocket", "api/events/subscribe"),
        ("GET", "cluster/"),
    ]


def served(address: str, asked: list[Route], headers: Headers) -> list[Route]:
    """The routes that a visitor gets. The others must be refused, or lead to the hub's login."""
    found = []
    for method, path in asked:
        url = f"{address}/user/{OWNER}/{path}"
        if method == "WebSocket":
            status = handshake(url, headers)
        else:
            answer = httpx.request(method, url, headers=headers, timeout=60)
            if answer.headers.get("Location", "").startswith("/hub/api/oauth2/authorize"):
                continue
            status = answer.status_code
        assert status < 300 or status == 403, f"{method} {url}: {status}"
        if status != 403:
            found.append((method, path))
    return found


def handshake(url: str, headers: Headers, origin: str | None = None) -> int:
    """Open a WebSocket, and close it. Returns the status of the answer."""
    try:
        link = create_connection(
            url.replace("http", "ws", 1), header=headers, origin=origin, timeout=60
        )
    except WebSocketBadStatusException as refusal:
        return refusal.status_code
    link.close()
    return 101
