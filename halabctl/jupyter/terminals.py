"""JupyterLab's terminals. One with a name such as `ssh_pacemaker01` only ever shows that node.

The name decides, because JupyterLab also opens yesterday's terminals again, by their names.
"""

import re
from typing import Any

from jupyter_server_terminals.terminalmanager import TerminalManager

#: `cells.js` makes these names. Jupyter allows no hyphen in them, and a host name has no `_`.
NODE_TERMINAL_NAME = re.compile(r"(ssh|console)_([A-Za-z0-9]\w*)")
LOGIN_LOOP = """trap : INT
while :; do
    halab "$1" "$2"
    printf '\\nThe connection to %s has ended. Press Enter to connect again.\\n' "$2"
    read -rs || exit
done"""


class Terminals(TerminalManager):
    """Starts a login on a node in place of the lab host's shell."""

    def new_terminal(self, **options: Any) -> Any:
        """Start a terminal's program (terminado's TermManagerBase)."""
        if match := NODE_TERMINAL_NAME.fullmatch(options.get("name") or ""):
            command, node = match[1], match[2].replace("_", "-")
            options["shell_command"] = ["/bin/bash", "-c", LOGIN_LOOP, "halab", command, node]
        return super().new_terminal(**options)
