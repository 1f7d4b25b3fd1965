"""The pcs commands in the book do the same as the crm commands beside them.

Commands about the configuration need no lab. The crm commands of chapters 01 to 07 run in order,
each on one copy of the configuration and its pcs command on another copy. Then the two must mean
the same. The other commands run on a cluster and must have the same effect there.

`test_further.py` runs the forms of chapters 10 to 13. `tests/notebooks/test_shown.py` finds a form
that neither module runs.
"""

import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from lxml import etree

from halab.cluster import corosync, pacemaker
from halab.core import manifests
from halab.core.command import run_here
from halab.core.shell import Shell
from halab.core.timeouts import WAITS, eventually, seconds
from halab.drills import until
from halabctl.editions import pcs
from halabctl.root_side.images.root_file_system import Image
from tests.live.livelab import Live, labs
from tests.live.pcs_commands import COMMANDS
from tests.live.servers import offer

pytestmark = pytest.mark.slow
SCRIPT = Path(__file__).with_name("pcs.sh")
#: Runs the script where nobody sees its mounts and processes, and ends it together with the test.
PRIVATE = "setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child".split()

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
#: A command -> what halab has done before it in the chapter: a fault, or the end of an experiment.
BEFORE = {
    "crm resource param ClusterIP delete nic": "crm resource param ClusterIP set nic eth1",
    'crm resource param Fencing set pcmk_host_map "$map"': (
        "crm resource param Fencing set pcmk_host_map pacemaker03:pacemaker3"
    ),
    "crm configure fencing_topology Liar": "crm configure delete fencing_topology",
}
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
        same = pcs.find(command).translate(command)
        file = "" if command.startswith("crm ra") else f"-f $PWD/{number}/pcs.xml"
        if command in BEFORE:
            text += f"CIB_file=$PWD/cib.xml {BEFORE[command]}\n"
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
    """The names and values of the configuration that a tool printed. Only crm shows node ids."""
    words = set(re.findall(r"[\w.-]+", (step / f"{tool}.txt").read_text()))
    known = set()
    for part in etree.parse(step / "before.xml").iterfind("configuration//*"):
        known |= {part.get("uname")} if part.tag == "node" else set(part.values())
    return words & known


# -- a running cluster ----------------------------------------------------------------------------


@pytest.fixture(scope="module")
def live() -> Iterator[Live]:
    """A lab after chapter 05, with the packages of chapter 13."""
    with labs() as make:
        one = make().after("05")
        offer(one, manifests.read_all()["13-membership"])
        yield one


@pytest.fixture(params=["crm", "pcs"])
def tool(request: pytest.FixtureRequest) -> Callable[[str], str]:
    """Return a crm command as it is, or its pcs command."""
    if request.param == "crm":
        return str
    return lambda command: pcs.find(command).translate(command)


@pytest.mark.inside
def test_a_node_goes_into_standby_and_comes_back(live: Live, tool: Callable[[str], str]) -> None:
    first, second = live.lab.node(1), live.lab.node(2)
    first.check_output(tool(f"crm node standby {second.name}"))
    eventually(lambda: pacemaker.status(first).standby == (second.name,), within="fact")
    first.check_output(tool(f"crm node online {second.name}"))
    until.all_ready(live.lab)


@pytest.mark.inside
def test_the_status_names_the_nodes_and_the_resources(live, tool):
    status = live.lab.node(1).check_output(tool("crm status"))
    for name in ("ClusterIP", "WebSite", *(node.name for node in live.lab)):
        assert name in status


@pytest.mark.inside
def test_the_cluster_stops_and_starts_on_one_node(live, tool):
    first, second, third = live.lab.nodes
    third.check_output(tool("crm cluster stop"), timeout=WAITS["election"])
    assert not third.run("systemctl is-active corosync pacemaker").ok  # neither of them
    eventually(lambda: pacemaker.status(first).online == (first.name, second.name), within="daemon")
    third.check_output(tool("crm cluster start"), timeout=WAITS["election"])
    until.all_ready(live.lab)
    until.idle(first)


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
    found = pacemaker.list_constraints(pacemaker.cib(node))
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


@pytest.mark.inside
def test_a_resource_stops_and_starts(live, tool):
    first = live.lab.node(1)
    first.check_output(tool("crm resource stop WebSite"))
    eventually(lambda: not pacemaker.status(first).resources.get("WebSite"), within="resource")
    first.check_output(tool("crm resource start WebSite"))
    until.runs(live.lab, "WebSite")
    until.idle(first)


@pytest.mark.inside
def test_a_resource_restarts(live, tool):
    home = live.lab.node(until.runs(live.lab, "WebSite"))
    before = home.check_output("pgrep --oldest apache2")
    home.check_output(tool("crm resource restart WebSite"), timeout=WAITS["resource"])
    until.idle(home)
    assert home.check_output("pgrep --oldest apache2") != before


@pytest.mark.inside
def test_agents_and_help_are_shown(live, tool):
    first = live.lab.node(1)
    agents = first.check_output(tool("crm ra list ocf heartbeat")).split()
    assert {"IPaddr2", "apache"} <= set(agents) and "ping" not in agents
    assert "cleanup" in first.check_output(tool("crm help resource"))
    assert "standby" in first.check_output(tool("crm help node"))
    assert "stop" in first.check_output(tool("crm help cluster"))
    assert "colocation" in first.check_output(tool("crm configure help colocation"))


def test_a_report_has_the_configuration_and_a_log_of_every_node(live, tool):
    def files():
        first = live.lab.node(1)
        first.check_output("rm -f /root/report.tar.*")
        first.check_output(tool("crm report -f 2H /root/report"), timeout=2 * WAITS["election"])
        return first.check_output("tar --list --file /root/report.tar.*")

    found = live.within(files, timeout=seconds(300))
    assert "/cib.xml" in found
    for node in live.settings.identities:
        assert re.search(rf"/{node.name}/(journal|pacemaker)\.log", found), found


# -- forms that only pcs runs here, and commands from the notes -----------------------------------


def shown(node, form, more="", **words):
    """Run a form of the table with these words for its placeholders, and `more` after it."""
    command = pcs.PLACEHOLDER.sub(lambda place: words[place[0].strip("…")], form)
    return node.check_output(f"{command} {more}", timeout=WAITS["election"])


@pytest.mark.inside
def test_a_move_leaves_no_constraint(live):
    first = live.lab.node(1)
    target = next(node for node in live.lab if node.name != live.lab.holder())
    shown(first, "pcs resource move", f"WebSite {target.name}")
    assert live.lab.holder() == target.name and moves(first) == []


@pytest.mark.inside
def test_changes_in_a_file_reach_the_cluster_when_it_is_pushed(live):
    first, query = live.lab.node(1), "crm_attribute --name batch-limit --query --quiet"
    shown(first, "pcs cluster cib FILE", FILE="/root/new.xml")
    shown(first, "pcs -f FILE", "property set batch-limit=9", FILE="/root/new.xml")
    assert not first.run(query).ok
    shown(first, "pcs cluster cib-push FILE --config", FILE="/root/new.xml")
    assert first.check_output(query).strip() == "9"


def remove(first, node):
    shown(first, "pcs cluster node remove NODE", NODE=node.name)
    assert node.name not in pacemaker.status(first).known
    assert "2Node" in first.check_output("corosync-quorumtool -s")


def test_members_change_and_a_new_cluster_begins(live):
    """One test, because each part needs the one before it. It leaves no resource."""
    for part in (replace_a_node, add_a_quorum_device, set_up_a_cluster):
        live.within(lambda part=part: part(live.lab), timeout=seconds(400))


def replace_a_node(lab):
    first, third = lab.node(1), lab.node(3)
    second = {node: f"10.0.1.{number}" for number, node in enumerate(lab, 1)}
    lab.each(lambda node: node.check_output("ip addr add %s/24 dev eth0", second[node]))
    links = " ".join(f"{node.name}={address}" for node, address in second.items())
    first.check_output(f"pcs cluster link add {links}", timeout=WAITS["election"])
    remove(first, third)
    words = {"NODE": third.name, "ADDRESS": str(third.address), "SECOND": second[third]}
    shown(first, "pcs cluster node add NODE addr=ADDRESS addr=SECOND --start --enable", **words)
    until.all_ready(lab)
    assert second[third] in third.check_output("corosync-cfgtool -s")
    third.check_output("systemctl is-enabled corosync && systemctl is-enabled pacemaker")


def add_a_quorum_device(lab):
    first, server, third = lab.nodes
    remove(first, server)
    install = "apt-get -q install -y corosync-%s"
    lab.each(
        lambda node: node.check_output(
            install, "qnetd" if node is server else "qdevice", timeout=WAITS["election"]
        )
    )
    server.check_output("systemctl start corosync-qnetd")
    shown(
        first,
        "pcs quorum device add model net host=SERVER algorithm=ffsplit tls=required",
        SERVER=server.name,
    )
    votes = "corosync-quorumtool -s | grep 'Total votes: *3'"
    eventually(lambda: first.run(votes).ok and third.run(votes).ok, within="membership")
    assert re.search(r"TLS active:\s+Yes", first.check_output("corosync-qdevice-tool -sv"))


def set_up_a_cluster(lab):
    first, names = lab.node(1), " ".join(node.name for node in lab)
    lab.each(lambda node: shown(node, "pcs cluster destroy --yes"))
    shown(first, "pcs cluster setup NAME NODE…", NAME="anew", NODE=names)
    container = "system {\n  allow_knet_handle_fallback: yes\n}"
    lab.each(lambda node: node.check_output("echo %s >> /etc/corosync/corosync.conf", container))
    shown(first, "pcs cluster start --all")
    until.all_ready(lab)
    assert corosync.cmap(first)["totem.cluster_name"] == "anew"
