"""A verdict names the setting that a student used in place of a fence device."""

from unittest.mock import MagicMock

import pytest

from halab.our_checks.common import pair_findings


@pytest.mark.parametrize("value", ["false\n", "true\n", ""])
def test_fencing_that_is_off_is_named_beside_the_missing_device(value, monkeypatch):
    monkeypatch.setattr(pair_findings.stonith, "read_devices", lambda node: {})
    node = MagicMock()
    node.run.return_value.stdout = value
    sentence = pair_findings.explain_cannot_fence(node, node, "").sentence
    assert "no fence device" in sentence
    assert ("stonith-enabled" in sentence) == ("false" in value)
