"""A web server for the packages that the nodes install.

    python -m halabctl.root_side.package_server ADDRESS FOLDER MARK

Runs in the lab host (`halabctl.root_side.daemons`). ADDRESS need not exist yet. While the file
MARK exists, the lab grades a hand-in.
"""

import socket
import sys
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import TCPServer

#: linux/in.h; Python's socket module has no name for it.
IP_FREEBIND = 15
#: The folder with the packages that the user has added. No grade may depend on them.
OWN = "own"


class Handler(SimpleHTTPRequestHandler):
    """Serves the folder, but no hand-in gets the user's own packages."""

    grading: Path

    def translate_path(self, path: str) -> str:
        """Return the file for a URL's path, or "" for one that a grading lab must not get."""
        file = super().translate_path(path)
        is_hidden = Path(file).is_relative_to(Path(self.directory, OWN)) and self.grading.exists()
        return "" if is_hidden else file


class PackageServer(ThreadingHTTPServer):
    """Serves a folder on an address that may come later, as the bridge's does (ip(7))."""

    def server_bind(self) -> None:
        """Bind to the address, whether an interface has it or not.

        `HTTPServer` would also look up its own name, and wait for an unreachable name server.
        """
        self.socket.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        TCPServer.server_bind(self)


def main() -> None:
    """Serve until killed."""
    address, folder, mark = sys.argv[1:]
    Handler.grading = Path(mark)
    handler = partial(Handler, directory=folder)
    PackageServer((address, 80), handler).serve_forever()


if __name__ == "__main__":
    main()
