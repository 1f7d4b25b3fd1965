"""The proxy between JupyterHub and one user's JupyterLab. It asks the hub about every request.

    python -m halabctl.jupyter.hub_proxy SOCKET

JupyterLab listens on the unix socket and has no token, so only this proxy keeps other users out.
It extends the standalone proxy of jupyter-server-proxy, which in version 4.6 checks HTTP requests
but lets every WebSocket pass. `halabctl.jupyter.hub_server` starts it with the hub's environment.
"""

import sys

from jupyter_server_proxy.standalone.app import StandaloneProxyServer


class HubProxy(StandaloneProxyServer):
    """A standalone proxy that serves only a user whom the hub allows to use this server."""

    def make_proxy_handler(self) -> tuple[type, dict]:
        unchecked, arguments = super().make_proxy_handler()

        class Checked(unchecked):  # type: ignore[valid-type,misc]
            def prepare(self) -> None:
                """tornado calls this first, and goes no further with a request that it answers."""
                if self.current_user:
                    return
                if self.request.method in ("GET", "HEAD") and "Upgrade" not in self.request.headers:
                    # For another user who has logged in, JupyterHub turns this into 403.
                    self.redirect(self.get_login_url())
                else:
                    self.send_error(403)

        return Checked, arguments


if __name__ == "__main__":
    # The proxy wants to start the server itself, so it gets a command that does nothing.
    HubProxy.launch_instance(
        ["--absolute-url", f"--unix-socket={sys.argv[1]}", "--", "sleep", "infinity"]
    )
