"""halab can remove the nft tables that the cells of chapter 06 load."""

import json
import re
from unittest.mock import Mock

from halab._checks.ch06_drills import experiments
from halab._checks.common import partition
from halab.core.paths import NOTEBOOKS
from halab.host import packet_filter

LOADED = re.findall(r'"table (\w+ \w+) \{', (NOTEBOOKS / "06-drills.ipynb").read_text())


def test_the_experiments_undo_the_tables_that_their_cells_load():
    assert set(LOADED) == {partition.TABLE, experiments.LOSSY}


def test_heal_deletes_them_and_leaves_a_table_of_the_student():
    names = [table.removeprefix("netdev ") for table in LOADED]
    host = Mock()
    tables = [{"table": {"name": name}} for name in [*names, "mine"]]
    host.run.return_value.stdout = json.dumps({"nftables": tables})
    packet_filter.heal(host)
    assert [call.args[1] for call in host.run.call_args_list[1:]] == names != []
