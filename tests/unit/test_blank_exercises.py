"""`make exercises`, without a lab."""

import gc
import os
from contextlib import ExitStack

import nbformat

from halabctl.run import chain
from tests.exercises.__main__ import execute


def test_a_notebook_leaves_no_file_open():
    """All exercises run in one process, and select(2) knows only 1024 descriptors."""
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell("1")])
    counts = []
    with ExitStack() as stack:
        kernel = chain.start_kernel(stack)
        for _ in range(2):
            assert execute(notebook, kernel) == []
            gc.collect()
            counts.append(len(os.listdir("/proc/self/fd")))
    assert counts[1] <= counts[0]
