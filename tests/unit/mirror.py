"""A small Debian mirror that the real apt reaches only through a proxy with a password."""

import base64
import hashlib
import socket
import subprocess
import threading
from contextlib import contextmanager
from functools import cache, partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from urllib.parse import urlsplit

PASSWORD = "open-sesame"


@cache
def build_package(name, version, fields):
    """Return the bytes of a package with the program /usr/bin/NAME."""
    with TemporaryDirectory() as folder:
        tree, deb = Path(folder, "tree"), Path(folder, "made.deb")
        (tree / "DEBIAN").mkdir(parents=True)
        (tree / "DEBIAN").chmod(0o755)
        (tree / "DEBIAN/control").write_text(fields)
        (tree / "usr/bin").mkdir(parents=True)
        (tree / "usr/bin" / name).write_text(version)
        md5 = hashlib.md5(version.encode()).hexdigest()
        (tree / "DEBIAN/md5sums").write_text(f"{md5}  usr/bin/{name}\n")
        subprocess.run(["dpkg-deb", "-z1", "--build", tree, deb], check=True, capture_output=True)
        return deb.read_bytes()


def package(folder, name, version="1", depends=""):
    """Write a package with the program /usr/bin/NAME. Return its stanza for an index."""
    fields = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: a\n"
    fields += f"Depends: {depends}\n" * bool(depends) + "Description: b\n"
    deb, content = folder / f"{name}_{version}_all.deb", build_package(name, version, fields)
    folder.mkdir(parents=True, exist_ok=True)
    deb.write_bytes(content)
    digest = hashlib.sha256(content).hexdigest()
    return f"{fields}Filename: ./{deb.name}\nSize: {len(content)}\nSHA256: {digest}\n\n"


def publish(folder, *packages):
    """Make a folder a mirror of trixie with these (name, version, depends)."""
    index = "".join(package(folder, *one) for one in packages).encode()
    own = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    name = f"main/binary-{own}/Packages"
    path = folder / "dists/trixie" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(index)
    (folder / "dists/trixie/Release").write_text(
        f"Codename: trixie\nDate: Thu, 01 Jan 2026 00:00:00 UTC\nArchitectures: {own}\n"
        f"Components: main\nSHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {name}\n"
    )


class Proxy(SimpleHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        login = base64.b64encode(f"me:{PASSWORD}".encode()).decode()
        if self.headers["Proxy-Authorization"] != f"Basic {login}":
            return self.send_error(407)
        self.path = urlsplit(self.path).path
        self.server.asked.append(Path(self.path).name)
        return super().do_GET()

    def log_message(self, *_):
        pass


@contextmanager
def behind_a_proxy(folder):
    """Give the `url` of the mirror in this folder, its `proxy`, and the files that were `asked`."""
    handler = partial(Proxy, directory=folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server.asked = []
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield SimpleNamespace(
                folder=folder,
                url=f"http://127.0.0.1:{closed.getsockname()[1]}/",
                proxy=f"http://me:{PASSWORD}@127.0.0.1:{server.server_port}/",
                asked=server.asked,
            )
        finally:
            server.shutdown()


def configure_apt(monkeypatch, folder, text):
    """Let this text be all that the machine says about apt and proxies."""
    for name in ("http_proxy", "https_proxy", "no_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)
    (folder / "apt.conf").write_text(f'Dir::Etc {{ Main "/dev/null"; Parts "/dev/null"; }};{text}')
    monkeypatch.setenv("APT_CONFIG", str(folder / "apt.conf"))
