"""Run a module of halab as a program: `python -P -m halab._program MODULE [ARGUMENT…]`."""

import atexit
import gc
import runpy
import sys


def reduce_garbage_collection() -> None:
    """Run the garbage collector less often, and not at all at exit.

    Otherwise our short programs would spend a fifth of their time scanning imported modules.
    """
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)


if __name__ == "__main__":
    reduce_garbage_collection()
    del sys.argv[0]
    runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
