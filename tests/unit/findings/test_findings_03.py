"""What the checks of chapter 03 say after a failure."""

from unittest.mock import MagicMock

import pytest

from halab._checks.ch03_pacemaker import _findings


@pytest.mark.parametrize("planted", [True, False])
def test_the_diagnosis_keeps_its_answer(planted):
    lab = MagicMock()
    lab.nodes[0].run.return_value.ok = planted
    advice = "`maintenance-mode=true` in crm_config is the cause\n`undo`"
    hint = _findings.hindrance(lab, "nothing starts", advice).hint
    assert ("maintenance" in hint) is not planted


def test_the_node_that_names_another_dc_is_blamed():
    assert _findings.dc({"a": "a", "b": "c", "c": "c"}).sentence.startswith("On a,")
