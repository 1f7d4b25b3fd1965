"""A running broker of halab 0.5 or earlier starts its observer by this file's path."""

import runpy
from pathlib import Path

if __name__ == "__main__":
    now = Path(__file__).parents[3] / "halabctl/host/engines/lxc_observer.py"
    runpy.run_path(str(now), run_name="__main__")
