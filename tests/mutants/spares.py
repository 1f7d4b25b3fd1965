"""Nodes that do not serve now and could not, although everything answers."""

from collections.abc import Iterator

from halab.lab.lab import Lab
from tests.mutants import everywhere, mutant, spare
from tests.mutants.boot import file
from tests.mutants.incidents import fault_of
from tests.mutants.pacemaker import configured, set_parameter

AGENT = "/usr/lib/ocf/resource.d/heartbeat/apache"
CONF = "/etc/apache2/apache2.conf"
OWN = "/etc/apache2/site.conf"


@mutant("05/every_node_could_serve")
def a_site_that_one_node_lacks(lab: Lab) -> Iterator[None]:
    """WebSite has a configuration file of its own, and one node does not have it."""
    everywhere(lab, "cp %s %s", CONF, OWN)
    with configured(lab, set_parameter("WebSite", "configfile", OWN)):
        spare(lab).check_output("rm %s", OWN)
        yield
    everywhere(lab, "rm -f %s", OWN)


@mutant("05/every_node_could_serve")
def port_80_taken_on_a_spare(lab: Lab) -> Iterator[None]:
    """Another program has port 80 on a node, for requests from that node only."""
    node = spare(lab)
    node.check_output("systemd-run --quiet --unit=other python3 -m http.server --bind 127.0.0.1 80")
    yield
    node.check_output("systemctl stop other")


@mutant("05/every_node_could_serve")
def requests_dropped_on_a_spare(lab: Lab) -> Iterator[None]:
    """A rule on a node drops its answers from port 80, as a firewall would."""
    node = spare(lab)
    node.check_output("ip rule add ipproto tcp sport 80 blackhole")
    yield
    node.check_output("ip rule del ipproto tcp sport 80 blackhole")


@mutant("05/every_node_could_serve")
def no_http_client_on_a_spare(lab: Lab) -> Iterator[None]:
    """A node has neither curl nor wget, and the agent asks Apache with one of them."""
    node = spare(lab)
    with fault_of(lab, "palermo", node):
        yield
    node.check_output("apt-get -qq install curl")  # the incident's repair installs only wget


@mutant("05/every_node_could_serve")
def no_agent_on_a_spare(lab: Lab) -> Iterator[None]:
    """The resource agent of Apache is missing on a node."""
    node = spare(lab)
    node.check_output("mv %s /root/apache.agent", AGENT)
    yield
    node.check_output("mv /root/apache.agent %s", AGENT)


@mutant("05/every_node_could_serve")
def another_user_on_a_spare(lab: Lab) -> Iterator[None]:
    """On one node, Apache should run as a user who does not exist there."""
    node, variables = spare(lab), "/etc/apache2/envvars"
    text = node.get(variables)
    node.check_output("sed -i 's/APACHE_RUN_USER=.*/APACHE_RUN_USER=web/' %s", variables)
    yield
    node.put(text, variables)


@mutant("05/pages_differ")
def a_second_site_answers_first(lab: Lab) -> Iterator[None]:
    """index.html is right, but on one node another site answers, with a page without a name."""
    node = spare(lab)
    site = "<VirtualHost *:80>\n  DocumentRoot /var/www/other\n</VirtualHost>\n"
    with (
        file(node, "/var/www/other/index.html", "It works!\n"),
        file(node, "/etc/apache2/sites-enabled/000-a.conf", site),
    ):
        yield
