"""The picture of a lab says what each node is and does."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from matplotlib.colors import to_hex

from halab.access.addresses import Sight
from halab.cluster.pacemaker import Status, parse_status
from halab.desk import cluster_drawing, colours
from tests.drawings import faults, words
from tests.unit.conftest import CAPTURED

HELD, NOT, UNKNOWN = Sight.HELD, Sight.NOT_HELD, Sight.UNKNOWN


class Lab(list):
    """The nodes as the picture sees them; `sights` says which ones hold the virtual IP."""

    virtual_ip = "192.168.100.100"
    settings = SimpleNamespace(bridge="ubuntu_br", subnet="192.168.100.0/24")

    def __init__(self, states: list[str], sights: list[Sight]) -> None:
        super().__init__(
            SimpleNamespace(
                name=f"pacemaker{k:02}", address=f"192.168.100.{9 + k}", state=state, lab=self
            )
            for k, state in enumerate(states, 1)
        )
        self.sights = sights

    def holders(self) -> dict[str, Sight]:
        return {node.name: sight for node, sight in zip(self, self.sights, strict=True)}

    def list_extra_addresses(self, node):
        return getattr(node, "further", ())


def status(online, dc, resources, **roles):
    return Status(dc, True, online, (), (), resources, (), (), (), **roles)


STATUS = status(
    online=("pacemaker01", "pacemaker02"),
    dc="pacemaker02",
    resources={"WebSite": ("pacemaker01",), "ClusterIP": ("pacemaker01", "pacemaker03")},
)


def test_the_words_do_not_depend_on_where_resources_run() -> None:
    """nbval replaces the names of nodes, and compares the rest."""
    lab = Lab(["running"] * 2, [NOT] * 2)
    sentences = set()
    for web, address in ((0, 1), (1, 0)):
        resources = {"WebSite": (lab[web].name,), "ClusterIP": (lab[address].name,)}
        seen = status(online=STATUS.online, dc=lab[web].name, resources=resources)
        text = repr(cluster_drawing.draw_cluster(lab, seen))
        sentences.add(text.replace("pacemaker01", "X").replace("pacemaker02", "X"))
    assert len(sentences) == 1


@pytest.mark.parametrize("count", [2, 16])
def test_no_label_covers_another(count: int) -> None:
    picture = cluster_drawing.draw_cluster(Lab(["running"] * count, [HELD] * count), STATUS)
    for figure in (picture.wide, picture.narrow):
        assert not faults(figure)


def test_a_narrow_node_shortens_its_labels() -> None:
    long = status(
        online=STATUS.online, dc=None, resources={"a-resource-with-a-long-name": ("pacemaker01",)}
    )
    picture = cluster_drawing.draw_cluster(Lab(["running"] * 3, [HELD, NOT, NOT]), long)
    assert {"a-resource-with-a-long-name", "holds 192.168.100.100"} <= words(picture.wide)
    assert "virtual IP" in words(picture.narrow)
    assert not faults(picture.narrow)


def drawn(file, lab):
    return cluster_drawing.draw_cluster(lab, parse_status((CAPTURED / "trixie" / file).read_text()))


def fills(figure):
    """Text -> colour of each label."""
    labels = [text for text in figure.axes[0].texts if text.get_bbox_patch()]
    return {text.get_text(): to_hex(text.get_bbox_patch().get_facecolor()) for text in labels}


@pytest.mark.parametrize(
    ("file", "label"),
    [("crm_mon-failure.xml", "Broken: stopped"), ("crm_mon-clones.xml", "Banned: 1 of 3 stopped")],
)
def test_what_is_stopped_is_red_and_in_the_sentence(file, label):
    picture = drawn(file, Lab(["running"] * 3, [HELD, NOT, NOT]))
    assert repr(picture).endswith(f" {label}.")
    for figure in (picture.wide, picture.narrow):
        assert [text for text, fill in fills(figure).items() if fill == colours.BAD] == [label]
        assert not faults(figure)


def test_a_narrow_picture_keeps_roles_and_addresses_apart():
    lab = Lab(["running"] * 3, [HELD, HELD, NOT])
    lab[0].further = ("192.168.100.201",)
    figure = drawn("crm_mon-promoted.xml", lab).narrow
    labels = {text.replace("\n", " "): fill for text, fill in fills(figure).items()}
    assert labels == {
        **dict.fromkeys(("ClusterIP", "WebSite", "DbIP", "Db (promoted)"), colours.RESOURCE),
        "Db (unpromoted)": colours.SHEET,
        "Fencing": colours.RESOURCE,
        "virtual IP": colours.BAD,
        "…100.201": colours.ADDRESS,
    }
    assert not faults(figure)


def test_a_node_that_may_run_nothing_is_not_called_online():
    seen = replace(STATUS, standby=("pacemaker01",), maintenance=("pacemaker02",))
    picture = cluster_drawing.draw_cluster(Lab(["running"] * 2, [NOT] * 2), seen)
    assert repr(picture).startswith("2 nodes: 1 in standby, 1 in maintenance.")
    assert not faults(picture.narrow)
