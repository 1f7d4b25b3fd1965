"""Jupyter's kernel `halab`. A client that is inside a lab host already gets a plain ipykernel."""

import os
import sys

lazy from halabctl.jupyter.kernel import relay

if __name__ == "__main__":
    if "HALAB_INSIDE" in os.environ:
        os.execv(sys.executable, [sys.executable, "-m", "ipykernel_launcher", *sys.argv[1:]])
    relay.main()
