"""Run a module of halab as a program: `python -P -m halab._program MODULE [ARGUMENT…]`."""

import atexit
import gc
import runpy
import sys


def collect_less() -> None:
    """Our short programs would spend a fifth of their time looking for garbage among modules."""
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)


if __name__ == "__main__":
    collect_less()
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
