"""What the experiments of chapter 06 change: nft tables, and corosync.conf."""

import json
import re
import subprocess
from unittest.mock import Mock

import pytest

from halab.core.paths import NOTEBOOKS
from halab.host import packet_filter
from halab.our_checks.ch06_drills import experiments
from halab.our_checks.common import partition

LOADED = re.findall(r'"table (\w+ \w+) \{', (NOTEBOOKS / "06-drills.ipynb").read_text())


def test_the_experiments_undo_the_tables_that_their_cells_load():
    assert set(LOADED) == {partition.TABLE}


def test_heal_deletes_them_and_leaves_a_table_of_the_student():
    names = [table.removeprefix("netdev ") for table in LOADED]
    host = Mock()
    tables = [{"table": {"name": name}} for name in [*names, "mine"]]
    host.run.return_value.stdout = json.dumps({"nftables": tables})
    packet_filter.heal(host)
    assert [call.args[1] for call in host.run.call_args_list[1:]] == names != []


@pytest.mark.parametrize("line", ["", "  consensus: 2400\n"])
def test_the_long_token_keeps_a_fixed_consensus_as_a_comment(monkeypatch, tmp_path, capsys, line):
    def run(command, path):
        return Mock(ok=not subprocess.call(command % path, shell=True))

    conf = tmp_path / "corosync.conf"
    conf.write_text(f"totem {{\n{line}}}\n")
    for name, value in {
        "CONF": conf,
        "prepare_and_find_holder": Mock(),
        "token_timeout": Mock(),
    }.items():
        monkeypatch.setattr(experiments, name, value)
    lab = Mock(settings=Mock(token=1000), each=lambda do: {"a": do(Mock(run=run))})
    experiments._triple_the_token(lab)
    assert conf.read_text() == f"totem {{\n{line and '#' + line}}}\n"
    assert ("`consensus:`" in capsys.readouterr().out) == bool(line)
