"""The pcs commands in the book do the same as the crm commands beside them (`make pcs`).

Commands about the configuration need no lab. The crm commands of all chapters run in order, each
on one copy of the configuration and its pcs command on another copy. Then the two must mean the
same. The other commands run on a cluster and must have the same effect there.
"""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import nbformat
import pytest
from lxml import etree

from halab.cluster import pacemaker
from halab.core.command import run_here
from halab.core.shell import Shell
from halab.core.timeouts import eventually
from halab.course import chapters, pcs
from halab.drills import until
from halab.lab.images.root_file_system import Image
from tests.live.livelab import Live, labs

pytestmark = pytest.mark.slow
SCRIPT = Path(__file__).with_name("pcs.sh")
#: Runs the script where nobody sees its mounts and processes, and ends it together with the test.
PRIVATE = "setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child".split()
#: Commands that need a running cluster.
LIVE = ("crm node", "crm report", "crm resource cleanup")


def typed() -> list[str]:
    """Return the crm commands of all chapters that need no cluster, as a person types them."""
    found = []
    for name in chapters.pick(None, None):
        for cell in nbformat.read(chapters.path(name), as_version=4).cells:
            if cell.cell_type == "code":
                found += pcs.commands(cell.source)
    found = [command.replace("%ss", "5s").replace("%s", "pacemaker02") for command in found]
    return [command for command in found if not command.startswith(LIVE)]


COMMANDS = typed()

# -- the configuration ----------------------------------------------------------------------------

#: What the cells get from the lab, the fence agent that chapter 07 adds, and an empty configuration
#: of three nodes.
START = """
ln -s fence_xvm /usr/sbin/fence_liar
HOSTNAME=pacemaker02 VIP=192.168.100.100 NODES="pacemaker01 pacemaker02 pacemaker03"
map=$(for node in $NODES; do printf '%s:%s;' $node $node; done)
cibadmin --empty > cib.xml
for node in $NODES; do
    CIB_file=cib.xml cibadmin --create -o nodes -X "<node id='${node#pacemaker0}' uname='$node'/>"
done
"""
#: One command and its pcs command, each on a copy of the configuration. The next step begins with
#: the one that crm left.
STEP = """
mkdir {number}
cp cib.xml {number}/before.xml
cp cib.xml {number}/crm.xml
cp cib.xml {number}/pcs.xml
(
    export CIB_file=$PWD/{number}/crm.xml
    {crm}
) > {number}/crm.txt 2> {number}/crm.err || touch {number}/failed
(
    pcs() {{ command pcs {file} "$@" || touch {number}/failed; }}
    {pcs}
) > {number}/pcs.txt 2> {number}/pcs.err
cp {number}/crm.xml cib.xml
"""
#: Elements with a name that a person chose, or that people use. All other ids are left out.
NAMED = ("node", "primitive", "rsc_location", "rsc_colocation", "rsc_order")
#: Defaults that pcs writes and crm does not (Pacemaker Explained, "Ordering Constraints").
DEFAULTS = {("first-action", "start"), ("then-action", "start")}


@pytest.fixture(scope="module")
def steps(image: Image, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the results of each command, by its number."""
    folder = tmp_path_factory.mktemp("pcs")
    text = START
    for number, command in enumerate(COMMANDS):
        same = pcs.find(command).with_words_of(command)
        file = "" if command.startswith("crm ra") else f"-f $PWD/{number}/pcs.xml"
        text += STEP.format(number=number, crm=command, pcs=same, file=file)
    (folder / "steps").write_text(text)
    argv = [*PRIVATE, "sh", str(SCRIPT), str(image.folder), str(folder)]
    done = run_here(*argv, timeout=1200)
    assert done.ok, done.stderr
    return folder


def meaning(element: etree._Element) -> tuple:
    """A part of the configuration without ids, defaults and order, so that it can be compared."""
    attributes = {(str(key), str(value)) for key, value in element.items()} - DEFAULTS
    if element.tag not in NAMED:
        attributes = {(key, value) for key, value in attributes if key != "id"}
    inner = [meaning(child) for child in element]
    inner = sorted(part for part in inner if part[1] or part[2])  # an empty element means nothing
    return element.tag, sorted(attributes), inner


def configuration(path: Path) -> tuple:
    """The meaning of a saved configuration."""
    found = etree.parse(path).find("configuration")
    assert found is not None
    return meaning(found)


@pytest.mark.parametrize("number", range(len(COMMANDS)), ids=COMMANDS)
def test_both_do_the_same_to_the_configuration(steps: Path, number: int) -> None:
    step = steps / str(number)
    errors = (step / "crm.err").read_text() + (step / "pcs.err").read_text()
    assert not (step / "failed").exists(), errors
    before, crm, other = (configuration(step / f"{name}.xml") for name in ("before", "crm", "pcs"))
    assert crm == other
    if COMMANDS[number].startswith("crm ra"):
        assert (step / "pcs.txt").read_text()
    elif COMMANDS[number].startswith("crm configure show"):
        assert values(step, "crm") <= values(step, "pcs")
    else:
        assert crm != before


def values(step: Path, tool: str) -> set[str]:
    """The names and values of the configuration that a tool printed."""
    words = set(re.findall(r"[\w.-]+", (step / f"{tool}.txt").read_text()))
    known = etree.parse(step / "before.xml").iter()
    return words & {str(value) for part in known for value in part.values()}


# -- a running cluster ----------------------------------------------------------------------------


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    """A lab after chapter 05, with pcs on its first node."""
    with labs() as make:
        one = make().after("05")
        install = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -q install -y pcs"
        one.within(lambda: one.lab.node(1).check_output(install, timeout=300), timeout=400)
        yield one


@pytest.fixture(params=["crm", "pcs"])
def tool(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """Return a crm command as it is, or its pcs command."""
    if request.param == "crm":
        return str
    return lambda command: pcs.find(command).with_words_of(command)


@pytest.mark.inside
def test_a_node_goes_into_standby_and_comes_back(live: Live, tool: Callable[[str], str]) -> None:
    first, second = live.lab.node(1), live.lab.node(2)
    first.check_output(tool(f"crm node standby {second.name}"))
    eventually(lambda: pacemaker.status(first).standby == (second.name,), within="fact")
    first.check_output(tool(f"crm node online {second.name}"))
    until.all_ready(live.lab)


@pytest.mark.inside
def test_a_service_moves_and_its_constraint_is_cleared(
    live: Live, tool: Callable[[str], str]
) -> None:
    first = live.lab.node(1)
    target = next(node for node in live.lab if node.name != live.lab.holder())
    first.check_output(tool(f"crm resource move WebSite {target.name}"))
    until.held(live.lab, by=target)
    assert [c["node"] for c in moves(first)] == [target.name]
    first.check_output(tool("crm resource clear WebSite"))
    assert moves(first) == []
    until.idle(first)
    assert live.lab.holder() == target.name


def moves(node: Shell) -> list[dict[str, str]]:
    """Return the constraints that a move has left."""
    found = pacemaker.constraints(pacemaker.cib(node))
    return [constraint for constraint in found if constraint["id"].startswith("cli-")]


@pytest.mark.inside
def test_a_failure_is_forgotten(live: Live, tool: Callable[[str], str]) -> None:
    first = live.lab.node(1)
    first.check_output(
        "crm_resource --fail --resource WebSite --node %s", until.runs(live.lab, "WebSite")
    )
    eventually(lambda: pacemaker.status(first).failures, within="resource")
    until.idle(first)
    first.check_output(tool("crm resource cleanup"))
    eventually(lambda: pacemaker.status(first).failures == (), within="fact")
    until.runs(live.lab, "WebSite")
