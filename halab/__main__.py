"""The entry point of the command `halab`, and of `python -m halab`."""

import os
import signal
import sys

lazy from halab._program import reduce_garbage_collection
lazy from halabctl.cli.main import main as command


def main() -> None:
    """Prepare this process, then load and run the command."""
    # While the modules load, Ctrl-C ends the command without a traceback. Later,
    # `halabctl.cli.lab_host_entry.handle_signals` takes over.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    reduce_garbage_collection()
    if "/usr/sbin" not in os.get_exec_path():  # as after `su`
        os.environ["PATH"] = os.pathsep.join([*os.get_exec_path(), "/usr/sbin"])
    command()


if __name__ == "__main__":
    if not sys.flags.safe_path:
        sys.path.pop(0)  # the working directory, which may be a stranger's
    main()
