"""Chapter 09: clusters that miss one item of their specification."""

from contextlib import contextmanager
from datetime import UTC, datetime

from halab.core import manifests
from halab.core.paths import CHECKS
from halab.drills import until
from tests.mutants import alternative, edited, everywhere, mutant, stop_in_turn
from tests.mutants.pacemaker import configured

STAGE = "09"
FILE = "/etc/corosync/corosync.conf"
PAGE = "/var/www/html/index.html"
AFTER_PAGE = (
    "09/together 09/preferred 09/apache_dies 09/power_cut 09/failback 09/fenced 09/cold_start"
)


def spec(lab):
    return manifests.import_course_module(CHECKS / "ch09_exam/chapter_09.py").draw_specification(
        lab.settings
    )


def spares(lab):
    return [node for node in lab if node.name != spec(lab).preferred]


def with_op(resource, **op):
    """Return a command that gives a resource this operation, in place of one of the same name."""
    name = f"//primitive[@id='{resource}']/operations"
    xml = " ".join(f'{key.replace("_", "-")}="{value}"' for key, value in op.items())
    return (
        f"cibadmin --delete-all --force --xpath \"{name}/op[@name='{op['name']}']\"; "
        f'cibadmin --modify --xml-text \'<primitive id="{resource}"><operations>'
        f'<op id="{resource}-changed-{op["name"]}" {xml}/></operations></primitive>\''
    )


@contextmanager
def corosync_with(lab, script):
    everywhere(lab, f"cp {FILE} /root/before.conf; sed -i %s {FILE}", script)
    lab.nodes[0].check_output("corosync-cfgtool -R")
    yield
    everywhere(lab, f"cp /root/before.conf {FILE}")
    lab.nodes[0].check_output("corosync-cfgtool -R")


def restart(lab):
    """Restart the whole cluster, in an order that lets no node be fenced."""
    stop_in_turn(lab)
    for command in ("restart corosync", "start pacemaker"):
        everywhere(lab, f"systemctl {command}")
    until.all_ready(lab)
    until.runs(lab, spec(lab).web_resource)


@mutant("09/cluster", f"09/encrypted 09/resources 09/page {AFTER_PAGE}")
def an_exam_without_quorum(lab):
    """Nodes without quorum keep their resources."""
    with configured(lab, "crm configure property no-quorum-policy=ignore"):
        yield


@mutant("09/cluster", f"09/encrypted 09/resources 09/page {AFTER_PAGE}")
def an_exam_whose_address_needs_no_quorum(lab):
    """The policy is right, but `requires=nothing` exempts the address from it."""
    with configured(lab, f"crm resource meta {spec(lab).address_resource} set requires nothing"):
        yield


@mutant("09/cluster", f"09/encrypted 09/resources 09/page {AFTER_PAGE}")
def an_exam_with_another_name_on_disk(lab):
    """One node's file has another name for the cluster than its running corosync."""
    with edited(lab.nodes[-1:], FILE, "s/cluster_name: .*/cluster_name: debian/"):
        yield


@mutant("09/cluster", f"09/encrypted 09/resources 09/page {AFTER_PAGE}")
def an_exam_that_expects_one_vote(lab):
    """`expected_votes: 1` is left over from the first node's start."""
    with edited(lab.nodes, FILE, "/provider:/a expected_votes: 1"):
        yield


@mutant("09/encrypted")
def an_exam_that_encrypts_until_the_restart(lab):
    """The running corosync encrypts, but its file no longer says so."""
    with edited(lab.nodes, FILE, "/crypto_/d"):
        yield


@mutant("09/encrypted")
def an_exam_in_clear_text(lab):
    """The traffic is authenticated, but not encrypted."""
    # Not by a reload: a node that loses its links during it would be fenced.
    with edited(lab.nodes, FILE, "s/aes256/none/"):
        restart(lab)
        yield
    restart(lab)


@mutant("09/resources", f"09/page {AFTER_PAGE}")
def an_exam_with_an_unmanaged_server(lab):
    """Apache was left unmanaged."""
    with configured(lab, f"crm resource unmanage {spec(lab).web_resource}"):
        yield


@mutant("09/resources", f"09/page {AFTER_PAGE}")
def an_exam_with_a_dummy_for_the_address(lab):
    """The resource with the address's name is a Dummy, and another resource has the address."""
    name = spec(lab).address_resource
    text = (
        f"primitive {name} ocf:pacemaker:Dummy op monitor interval=5s\n"
        f"primitive real IPaddr2 params ip={spec(lab).address} op monitor interval=5s\n"
        f"colocation real-with-dummy inf: real {name}\n"
    )
    with configured(lab, f"echo '{text}' | crm --force configure load update -"):
        yield


@mutant("09/resources")
def an_exam_that_ignores_a_lost_address(lab):
    """The address has a monitor, but `on-fail=ignore` discards its result."""
    command = with_op(spec(lab).address_resource, name="monitor", interval="5s", on_fail="ignore")
    with configured(lab, command):
        yield


@mutant("09/fenced")
def an_exam_with_a_copied_page(lab):
    """A node that does not serve now has the page of another node."""
    with edited(spares(lab)[-1:], PAGE, f"s/.*/{spec(lab).preferred}/"):
        yield


@mutant("09/page", AFTER_PAGE)
def an_exam_with_a_nameless_page(lab):
    """The page does not name its node."""
    everywhere(lab, "echo hello > /var/www/html/index.html")
    yield
    everywhere(lab, "uname -n > /var/www/html/index.html")


@mutant("09/page", AFTER_PAGE)
def an_exam_whose_page_names_all_nodes(lab):
    """The page names its own node first, and then lists all nodes."""
    with edited(lab.nodes, "/var/www/html/index.html", f"$a {' '.join(one.name for one in lab)}"):
        yield


@mutant("09/together")
def an_exam_with_apache_at_boot(lab):
    """Apache is enabled, as Debian leaves it: each node that boots starts a second one."""
    everywhere(lab, "systemctl -q enable apache2")
    yield
    everywhere(lab, "systemctl -q disable apache2")


@mutant("09/together")
def an_exam_with_a_group_in_the_wrong_order(lab):
    """A group has Apache first, and the address after it."""
    group = f"crm configure group site {spec(lab).web_resource} {spec(lab).address_resource}"
    with configured(lab, "crm configure delete together address-first", group):
        yield


@mutant("09/together")
def an_exam_without_an_order(lab):
    """Nothing says that the address starts first."""
    with configured(lab, "crm configure delete address-first"):
        yield


@mutant("09/together")
def an_exam_with_an_optional_order(lab):
    """The order holds only if both resources start or stop anyway."""
    command = """cibadmin --modify --xml-text '<rsc_order id="address-first" kind="Optional"/>'"""
    with configured(lab, command):
        yield


@mutant("09/together")
def an_exam_with_apache_on_every_node(lab):
    """Apache is a clone, and the address follows it."""
    address, web = spec(lab).address_resource, spec(lab).web_resource
    commands = (
        "crm configure delete together address-first",
        f"crm configure clone all {web}",
        f"crm configure colocation together inf: {address} all",
        "crm_resource --wait",
    )
    with configured(lab, *commands):
        yield


@mutant("09/preferred")
def an_exam_with_another_favourite(lab):
    """The preference names the wrong node."""
    other = next(node.name for node in lab if node.name != spec(lab).preferred)
    with configured(lab, f"crm configure location wrong {spec(lab).address_resource} 60: {other}"):
        yield


@mutant("09/apache_dies")
def an_exam_with_the_other_threshold(lab):
    """After a death of Apache, the site moves if it should stay, and the other way round."""
    limit = 3 if spec(lab).moves_after_crash else 1
    command = f"crm resource meta {spec(lab).web_resource} set migration-threshold {limit}"
    with configured(lab, command):
        yield


@mutant("09/apache_dies")
def an_exam_with_a_late_monitor(lab):
    """The monitor's interval is just below the limit, and leaves no time for the start."""
    interval = f"{spec(lab).outage - 1}s"
    with configured(lab, with_op(spec(lab).web_resource, name="monitor", interval=interval)):
        yield


@mutant("09/apache_dies")
def an_exam_that_ignores_a_dead_apache(lab):
    """Apache has a monitor, but `on-fail=ignore` discards its result."""
    command = with_op(spec(lab).web_resource, name="monitor", interval="3s", on_fail="ignore")
    with configured(lab, command):
        yield


@mutant("09/power_cut")
def an_exam_with_a_fence_delay_for_a_spare(lab):
    """The fencing of one node waits longer than the outage may last. No drill cuts its power."""
    delay = f"{spares(lab)[0].name}:15s"
    with configured(lab, f"crm_resource -r fence -p pcmk_delay_base -v {delay}"):
        yield


@mutant("09/power_cut")
def an_exam_with_a_long_token(lab):
    """The token alone takes longer than the outage may."""
    with corosync_with(lab, "s/token: 1000/token: 7000/"):
        yield
    until.all_ready(lab)


@mutant("09/failback")
def an_exam_with_the_other_stickiness(lab):
    """The site moves back if it should stay, and the other way round."""
    value = 100 if spec(lab).failback else 0
    with configured(lab, f"crm configure rsc_defaults resource-stickiness={value}"):
        yield


@mutant("09/failback")
def an_exam_whose_stickiness_depends_on_the_hour(lab):
    """The site does the right thing now, and the other thing some hours later."""
    hour = (datetime.now(UTC).hour + 6) % 24
    value = 100 if spec(lab).failback else 0
    xml = (
        '<meta_attributes id="later" score="10"><rule id="later-rule" score="0">'
        '<date_expression id="later-date" operation="date_spec">'
        f'<date_spec id="later-hours" hours="{hour}"/></date_expression></rule>'
        f'<nvpair id="later-value" name="resource-stickiness" value="{value}"/></meta_attributes>'
    )
    with configured(lab, f"cibadmin --create --scope rsc_defaults --xml-text '{xml}'"):
        yield


@mutant("09/fenced")
def an_exam_whose_address_needs_no_fencing(lab):
    """With `requires=quorum`, the next node starts the address while the fencing goes on."""
    with configured(lab, "crm configure rsc_defaults requires=quorum"):
        yield


@mutant("09/fenced")
def an_exam_that_trusts_unseen_nodes(lab):
    """With `startup-fencing=false`, a node that is missing at the start counts as stopped."""
    with configured(lab, "crm configure property startup-fencing=false"):
        yield


@mutant("09/power_cut")
def an_exam_with_a_long_token_on_disk(lab):
    """The files have a token of a minute, which the next start would load."""
    with edited(lab, FILE, "/token:/d; s/^totem {/&\\n  token: 60000/"):
        yield


@mutant("09/fenced")
def an_exam_that_ignores_a_failed_stop(lab):
    """With `on-fail=ignore`, an address that could not be stopped starts on a second node."""
    command = with_op(spec(lab).address_resource, name="stop", interval="0", on_fail="ignore")
    with configured(lab, command):
        yield


@mutant("09/fenced")
def an_exam_without_fencing(lab):
    """Fencing is off."""
    with configured(lab, "crm configure property stonith-enabled=false"):
        yield


@mutant("09/cold_start")
def an_exam_that_does_not_boot(lab):
    """No node starts pacemaker at boot."""
    everywhere(lab, "systemctl -q disable pacemaker")
    yield
    everywhere(lab, "systemctl -q enable --now pacemaker")
    until.all_ready(lab)


@alternative
def an_exam_that_opts_in_by_ping(lab):
    """A resource may run only where a constraint allows it: the site, where a ping succeeds."""
    text = (
        f"primitive ping ocf:pacemaker:ping params host_list={lab.settings.host_address} "
        "dampen=1s attempts=1 op monitor interval=60s\nclone pings ping\n"
    )
    for name in ("fence", "pings"):
        text += f"location {name}-anywhere {name} rule 0: defined #uname\n"
    for name in (spec(lab).address_resource, spec(lab).web_resource):
        text += f"location {name}-connected {name} rule 0: defined pingd and pingd gt 0\n"
    commands = (
        f"echo '{text}' | crm configure load update -",
        "crm_resource --wait",
        "crm_attribute --name symmetric-cluster --update false",
        "crm_resource --wait",
    )
    with configured(lab, *commands):
        yield


@alternative
def an_exam_with_html40_in_the_page(lab):
    """Before the node's name, the page has another word of letters and two digits."""
    with edited(lab.nodes, PAGE, '1i <html xmlns="http://www.w3.org/TR/REC-html40">'):
        yield
