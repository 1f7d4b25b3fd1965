"""The exam's sentences say what was seen, and carry no advice."""

from types import SimpleNamespace

import pytest

from halab.our_checks.ch09_exam import _findings


@pytest.mark.parametrize(
    ("holders", "servers", "names", "end"),
    [
        ([], (), None, "No node holds the address IP."),
        (["a", "b"], ("a",), None, "at the same time."),
        (["a"], (), None, "runs Apache on no node."),
        (["a"], ("a",), ["a", "b"], "the page names a and b."),
        (["a"], ("a",), None, "URL gives no page that names this node."),
    ],
)
def test_the_first_thing_that_a_page_lacks(holders, servers, names, end):
    seen = {"the address is on": holders, "the cluster runs Apache on": servers}
    seen["the page names"] = names
    assert _findings.describe_page(seen, SimpleNamespace(address="IP", url="URL")).endswith(end)


def test_a_view_of_the_cluster_is_reduced_to_its_difference():
    want = {"name": "shop", "nodes ready": 3, "votes for quorum": 2, "stops without quorum": True}
    said = _findings.describe_cluster("a", want | {"stops without quorum": False}, want)
    assert said == "a would keep its resources running without quorum."
