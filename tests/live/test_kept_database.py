"""Containers run while halab copies their disks, so a standby's copy can be ahead."""

import os
import sys

import pytest

from tests.incidents.__main__ import expect, halab, on_first_node

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("image")]

PSQL = "psql -h 192.168.100.201 -U postgres -At"
#: The first node's disk is copied first, so both standbys get ahead of a primary there.
SWITCH = """crm_resource --resource DbClone --locate | grep 'pacemaker01 Promoted' ||
    crm_resource --resource DbClone --move --promoted --node pacemaker01
crm_resource --wait; crm_resource --resource DbClone --clear
crm_resource --resource DbClone --locate | grep 'pacemaker01 Promoted'"""
WRITE = f"""{PSQL} -c 'create table orders (n int); insert into orders values (0)'
systemd-run sh -c "while sleep 0.2; do {PSQL} -c 'insert into orders values (1)'; done" """
KEEP_AND_RESTORE = """
from halabctl import chapter_choice; from halabctl.run import snapshots
from halab.lab.lab import get_current_lab

lab, way = get_current_lab(), chapter_choice.list_notebooks_up_to("12-database")
rows = "psql -h 192.168.100.201 -U postgres -Atc 'select count(*) from orders'"
before = int(lab[1].check_output(rows))
snapshots.take(lab, way, print)
assert int(lab[1].check_output(rows)) > before + 5, "the client did not write during the copy"
lab.down()
snapshots.restore(lab, way, print)
"""


def test_both_standbys_stream_from_disks_that_were_kept_during_writes():
    lab = f"kept-database-{os.getpid()}"
    try:
        expect(0, halab(lab, "run", "--from", "12", "--to", "12"))
        expect(0, on_first_node(lab, SWITCH))
        expect(0, on_first_node(lab, WRITE))
        expect(0, halab(lab, "exec", "--root", "--", sys.executable, "-c", KEEP_AND_RESTORE))
        streaming = "select count(*) from pg_stat_replication where state = 'streaming'"
        before = "select count(*) from orders where n = 0"
        assert expect(0, on_first_node(lab, f'{PSQL} -c "{streaming}" -c "{before}"')) == "2\n1\n"
    finally:
        halab(lab, "down", "--yes")
