"""The cells that we recommend for real servers show no secret to other users."""

import os
import re
import subprocess

import nbformat
import pytest

from halab.core.paths import NOTEBOOKS


def read_cell(cell_id):
    (path,) = NOTEBOOKS.glob(f"{cell_id[:2]}-*.ipynb")
    return next(cell.source for cell in nbformat.read(path, 4).cells if cell.id == cell_id)


def run_below(root, script):
    """Run a cell's script with the usual umask, and with the system's folders below `root`."""
    script = re.sub(r"/(usr/local/lib|usr/sbin|run|etc)/", rf"{root}\g<0>", script)
    subprocess.run(["bash", "-ec", script.partition("\n")[2]], umask=0o022, check=True)


def write_public(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def test_only_root_reads_the_cib_that_the_exporters_wrapper_keeps(tmp_path):
    kept = tmp_path / "run/exporter-cibadmin"
    write_public(kept, "password=old")
    write_public(tmp_path / "etc/ha_cluster_exporter.yaml", "")
    write_public(tmp_path / "usr/sbin/cibadmin", "#!/bin/sh\necho password=new", 0o755)
    run_below(tmp_path, read_cell("17-bound"))
    assert not kept.exists()

    write_public(kept, "password=old")  # an earlier wrapper was still running
    os.utime(kept, (0, 0))
    wrapper = tmp_path / "usr/local/lib/exporter/cibadmin"
    assert subprocess.check_output([wrapper], umask=0o022, text=True) == "password=new\n"
    assert kept.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("cell_id", ["07-14", "14-18"])
def test_a_fence_key_goes_into_a_private_file_even_if_a_public_one_exists(tmp_path, cell_id):
    key = tmp_path / "etc/cluster/fence_xvm.key"
    write_public(key, "old")
    until_written = re.match(r"(?s).*?/dev/urandom[^\n]*", read_cell(cell_id))[0]
    run_below(tmp_path, until_written)
    assert (key.stat().st_size, key.stat().st_mode & 0o077) == (4096, 0)
