"""Chapter 04: mistakes with the address."""

from collections.abc import Iterator

from halab.drills import until
from halab.lab.lab import Lab
from tests.mutants import (
    AFTER_ADDRESSES,
    AFTER_APACHE,
    AFTER_FAILURES,
    AFTER_HOLDER,
    AFTER_IP,
    alternative,
    holder,
    mutant,
    spare,
)
from tests.mutants.incidents import fault_of
from tests.mutants.pacemaker import (
    BEGUN,
    OVER,
    add,
    configured,
    edit_resources,
    lying,
    replace_in,
    set_meta,
    set_parameter,
    settled,
    values,
)

#: A command that deletes the default stickiness.
NO_STICKINESS = "crm_attribute --type rsc_defaults --name resource-stickiness --delete"


def ignore_failures(interval: str) -> str:
    """Return a command that makes the monitors of this interval ignore failures."""
    return edit_resources(f's/interval="{interval}"/& on-fail="ignore"/')


@mutant("04/resource", f"{AFTER_IP} 05/order")
def nobody_watches_the_address(lab: Lab) -> Iterator[None]:
    """ClusterIP has no monitor operation: a lost address would go unnoticed."""
    with configured(
        lab, "cibadmin --delete --force --xpath \"//primitive[@id='ClusterIP']/operations\""
    ):
        yield


@mutant("04/resource", AFTER_IP)
def watched_three_times_a_day(lab: Lab) -> Iterator[None]:
    """`interval=30000` was copied from the name of an operation, where it means milliseconds: here
    it means seconds.
    """
    with configured(lab, edit_resources('s/interval="30s"/interval="30000"/')):
        yield


@mutant(
    fails="01/addresses 04/resource 04/one_holder 05/runs_with_the_address",
    skips=f"{AFTER_ADDRESSES} {AFTER_IP} {AFTER_HOLDER} {AFTER_APACHE}",
)
def the_wrong_address(lab: Lab) -> Iterator[None]:
    """The virtual IP has a typing mistake."""
    change = set_parameter("ClusterIP", "ip", lab.settings.virtual_ip + 1)
    with configured(
        lab, "crm --wait resource stop ClusterIP", change, "crm --wait resource start ClusterIP"
    ):
        yield


@mutant("04/resource 05/colocation 05/order 05/recovers", AFTER_IP)
def unmanaged(lab: Lab) -> Iterator[None]:
    """ClusterIP was set to unmanaged for a moment and left so."""
    with configured(lab, "crm resource unmanage ClusterIP"):
        yield


@mutant(
    fails="04/one_holder 04/one_holder_each 05/runs_with_the_address 05/one_holder_each",
    skips=f"{AFTER_HOLDER} {AFTER_APACHE}",
)
def a_second_holder(lab: Lab) -> Iterator[None]:
    """The address was added by hand on a second node. The page answers, and crm_mon shows one
    holder.
    """
    node = spare(lab)
    node.check_output("ip addr add %s/24 dev eth0", lab.virtual_ip)
    yield
    node.check_output("ip addr del %s/24 dev eth0", lab.virtual_ip)


@mutant(
    fails="04/one_holder 04/one_holder_each 05/runs_with_the_address 05/one_holder_each",
    skips=f"{AFTER_HOLDER} {AFTER_APACHE}",
)
def a_second_holder_who_hides_it(lab: Lab) -> Iterator[None]:
    """A second node holds the address, but its `ip` command does not show it."""
    node = spare(lab)
    node.check_output("ip addr add %s/32 dev lo", lab.virtual_ip)
    with lying(node, "ip", f"/{lab.virtual_ip}/d"):
        yield
    node.check_output("ip addr del %s/32 dev lo", lab.virtual_ip)


@mutant("04/holder_is_the_clusters")
def a_node_lies_about_the_holder(lab: Lab) -> Iterator[None]:
    """crm_mon on one node says that this node itself holds the address."""
    node = spare(lab)
    with lying(
        node,
        "crm_mon",
        f'/<resource id="ClusterIP"/,/<\\/resource>/s/<node name="[^"]*"/<node name="{node.name}"/',
    ):
        yield


@mutant("04/arp")
def a_stranger_answers(lab: Lab) -> Iterator[None]:
    """Another machine on the bridge has the same address."""
    mac, bridge = holder(lab).mac, lab.settings.bridge
    # The host itself keeps the holder's address, so the page always answers.
    lab.host.check_output(
        "ip neigh replace %s lladdr %s dev %s nud permanent", lab.virtual_ip, mac, bridge
    )
    # A bridge takes the lowest hardware address of its ports. The new port's address must be a
    # higher one: if the bridge's address changed, the host would lose its neighbour entries.
    lab.host.check_output("ip netns add stranger")
    lab.host.check_output(
        "ip link add stranger address fe:ff:ff:9b:d5:99 type veth peer name other netns stranger"
    )
    lab.host.check_output("ip -n stranger link set other name eth0 address 52:54:00:9b:d5:99")
    lab.host.check_output(
        "ip link set stranger master %s up && ip -n stranger addr add %s/24 dev eth0",
        bridge,
        lab.virtual_ip,
    )
    lab.host.check_output("ip -n stranger link set eth0 up")
    yield
    lab.host.check_output(
        "ip link del stranger; ip netns del stranger; ip neigh del %s dev %s || true",
        lab.virtual_ip,
        bridge,
    )


@mutant("04/stickiness")
def no_stickiness(lab: Lab) -> Iterator[None]:
    """The stickiness is zero again."""
    with configured(lab, "crm configure rsc_defaults resource-stickiness=0"):
        yield


@mutant("04/stickiness 04/no_leftovers")
def stickiness_below_a_wish(lab: Lab) -> Iterator[None]:
    """The stickiness is 10, and the location constraint of the experiment has a score of 50."""
    favourite = f"crm configure location likes ClusterIP 50: {holder(lab).name}"
    with configured(lab, "crm configure rsc_defaults resource-stickiness=10", favourite):
        yield


@mutant("04/stickiness")
def stickiness_of_its_own(lab: Lab) -> Iterator[None]:
    """The default is right, but ClusterIP has a stickiness of its own."""
    with configured(lab, set_meta("ClusterIP", "resource-stickiness", 0)):
        yield


@mutant("04/no_leftovers")
def a_favourite_left_behind(lab: Lab) -> Iterator[None]:
    """The location constraint of the experiment was not deleted."""
    with configured(lab, f"crm configure location likes ClusterIP 50: {holder(lab).name}"):
        yield


@mutant("04/no_leftovers")
def tied_by_a_pattern(lab: Lab) -> Iterator[None]:
    """A location constraint has a pattern that matches all resources."""
    tie = f"<rsc_location id='tied' rsc-pattern='.*' node='{holder(lab).name}' score='50'/>"
    with configured(lab, f'cibadmin --create --scope constraints --xml-text "{tie}"'):
        yield


@mutant("04/well_placed")
def an_address_too_wide(lab: Lab) -> Iterator[None]:
    """`nic=eth0 cidr_netmask=16`: the holder takes far more addresses for its own network."""
    commands = (
        "crm --wait resource stop ClusterIP",
        set_parameter("ClusterIP", "cidr_netmask", 16),
        set_parameter("ClusterIP", "nic", "eth0"),
        "crm --wait resource start ClusterIP",
    )
    with configured(lab, *commands):
        yield
        # The agent would not find the address again once its mask has changed.
        lab.nodes[0].check_output("crm --wait resource stop ClusterIP")


@alternative
def stickiness_without_end(lab: Lab) -> Iterator[None]:
    """The stickiness is +INFINITY, and the monitor's interval is written in ISO 8601."""
    stickiness = "crm configure rsc_defaults resource-stickiness=+INFINITY"
    with configured(lab, stickiness, edit_resources('s/interval="30s"/interval="PT30S"/')):
        yield


@mutant("04/no_failures 05/no_failures", AFTER_FAILURES)
def a_failure_not_cleaned_up(lab: Lab) -> Iterator[None]:
    """An operation failed, the cluster recovered, and nobody cleaned up."""
    lab.nodes[0].check_output(
        "crm_resource --fail --resource ClusterIP --node %s", holder(lab).name
    )
    settled(lab)
    yield
    lab.nodes[0].check_output("crm_resource --cleanup")
    settled(lab)


@mutant("03/unhindered 04/no_orphans 05/no_orphans 05/tidy")
def an_orphan(lab: Lab) -> Iterator[None]:
    """A resource was deleted while it ran, and `stop-orphan-resources` is false."""
    add = "crm configure primitive Try ocf:pacemaker:Dummy op monitor interval=30s"
    with configured(
        lab, "crm_attribute --type crm_config --name stop-orphan-resources --update false", add
    ):
        lab.nodes[0].check_output("cibadmin --delete --force --xpath \"//primitive[@id='Try']\"")
        settled(lab)
        yield
    settled(lab)
    lab.nodes[0].check_output("crm_resource --cleanup")
    settled(lab)


@mutant("04/not_at_boot")
def the_address_at_boot(lab: Lab) -> Iterator[None]:
    """The virtual IP was "made permanent" in a node's interface file: after its next boot two nodes
    hold it.
    """
    with fault_of(lab, "ulsan"):
        yield


@mutant("04/well_placed")
def the_holder_has_it_twice(lab: Lab) -> Iterator[None]:
    """The address was added by hand, with another prefix, on the node where the cluster runs it:
    the agent will remove only its own.
    """
    node = holder(lab)
    node.check_output("ip addr add %s/32 dev eth0", lab.virtual_ip)
    yield
    node.check_output("ip addr del %s/32 dev eth0", lab.virtual_ip)


@mutant("04/recovers 05/order")
def a_lost_address_is_ignored(lab: Lab) -> Iterator[None]:
    """ClusterIP's monitor has `on-fail=ignore`: the cluster sees that the address is missing and
    does nothing.
    """
    with configured(lab, ignore_failures("30s")):
        yield


# -- a stickiness that is in force, or not ---------------------------------------------------------


@mutant(
    "03/verified 04/stickiness",
    shows="Pacemaker ignores `resource-stickness` in `rsc_defaults`, because the option is spelt "
    "`resource-stickiness`. So ClusterIP has no stickiness.",
)
def a_misspelt_stickiness(lab: Lab) -> Iterator[None]:
    """The only stickiness is `resource-stickness=100`."""
    misspelt = "crm_attribute --type rsc_defaults --name resource-stickness --update 100"
    with configured(lab, NO_STICKINESS, misspelt):
        yield


@mutant("04/stickiness")
def a_stickiness_of_the_past(lab: Lab) -> Iterator[None]:
    """The stickiness of 100 is in a set whose rule is over."""
    past = values("meta_attributes", "resource-stickiness", 100, rule=OVER)
    with configured(lab, NO_STICKINESS, add("rsc_defaults", past)):
        yield


@mutant("04/stickiness")
def a_stickiness_that_is_outscored(lab: Lab) -> Iterator[None]:
    """Two sets have a stickiness, and the one with the higher score says 0."""
    low = values("meta_attributes", "resource-stickiness", 100, 1)
    high = values("meta_attributes", "resource-stickiness", 0, 2)
    with configured(lab, NO_STICKINESS, add("rsc_defaults", high), add("rsc_defaults", low)):
        yield


@alternative
def a_stickiness_that_wins(lab: Lab) -> Iterator[None]:
    """The set with the higher score says 100 by a rule that is in force. The last one says 0."""
    high = values("meta_attributes", "resource-stickiness", 100, 2, rule=BEGUN)
    low = values("meta_attributes", "resource-stickiness", 0, 1)
    with configured(lab, NO_STICKINESS, add("rsc_defaults", high), add("rsc_defaults", low)):
        yield


# -- monitors --------------------------------------------------------------------------------------


def monitors(*attributes: str) -> str:
    """Return a command that gives ClusterIP these monitors in place of its own."""
    operations = ""
    for number, text in enumerate(attributes):
        operations += f'<op id="new-{number}" name="monitor" {text}/>'
    return edit_resources(f's|<op .*interval="30s".*/>|{operations}|')


def cancel_old_monitors(lab: Lab) -> None:
    """Cancel monitors that are no longer configured: pacemaker leaves them on nodes where the
    resource is stopped.
    """
    lab.nodes[0].check_output("crm_resource --refresh --resource ClusterIP")
    until.idle(lab.nodes[0])


@alternative
def a_deep_monitor_first(lab: Lab) -> Iterator[None]:
    """ClusterIP has a rare, thorough monitor before the ordinary one."""
    with configured(lab, monitors('interval="10min" timeout="60s"', 'interval="30s"')):
        yield


@alternative
def a_monitor_while_stopped(lab: Lab) -> Iterator[None]:
    """A monitor with `role=Stopped` looks for the address on the other nodes, too."""
    with configured(lab, monitors('interval="45s" role="Stopped"', 'interval="30s"')):
        yield
    cancel_old_monitors(lab)


@mutant("04/resource", f"{AFTER_IP} 05/order")
def watched_only_while_stopped(lab: Lab) -> Iterator[None]:
    """The only monitor has `role=Stopped`: nobody looks at the address where it runs."""
    with configured(lab, monitors('interval="30s" role="Stopped"')):
        yield
    cancel_old_monitors(lab)


@mutant("04/resource", f"{AFTER_IP} 05/order")
def a_disabled_monitor(lab: Lab) -> Iterator[None]:
    """The monitor was disabled for a test."""
    with configured(lab, monitors('interval="30s" enabled="false"')):
        yield


@mutant("04/resource", AFTER_IP)
def watched_from_tomorrow(lab: Lab) -> Iterator[None]:
    """The monitor has a start delay of a day."""
    with configured(lab, monitors('interval="30s" start-delay="24h"')):
        yield


@mutant("04/recovers 05/order")
def blocked_by_a_failure(lab: Lab) -> Iterator[None]:
    """ClusterIP's monitor has `on-fail=block`: after a failure the cluster does nothing more."""
    with configured(lab, monitors('interval="30s" on-fail="block"')):
        yield


@mutant("04/recovers 05/order 05/recovers")
def failures_ignored_by_default(lab: Lab) -> Iterator[None]:
    """`on-fail=ignore` is the default of all operations."""
    with configured(lab, "crm_attribute --type op_defaults --name on-fail --update ignore"):
        yield


@alternative
def an_address_from_a_template(lab: Lab) -> Iterator[None]:
    """ClusterIP gets its agent and its monitor from a template."""
    template = (
        '<template id="Address" class="ocf" provider="heartbeat" type="IPaddr2"><operations '
        'id="looks"><op id="look" name="monitor" interval="PT30S"/></operations></template>'
    )
    agent = 'id="ClusterIP" class="ocf" provider="heartbeat" type="IPaddr2"'
    with configured(
        lab,
        add("resources", template),
        replace_in(
            "resources", f"<primitive {agent}>", '<primitive id="ClusterIP" template="Address">'
        ),
        monitors(),
    ):
        yield


# -- parameters and nodes --------------------------------------------------------------------------


@mutant("04/resource", AFTER_IP)
def another_address_on_a_spare(lab: Lab) -> Iterator[None]:
    """A rule gives ClusterIP another address on one node."""
    rule = (
        f'<rule id="there" score="0"><expression id="there-name" attribute="#uname" '
        f'operation="eq" value="{spare(lab).name}"/></rule>'
    )
    other = (
        f'<instance_attributes id="other" score="9">{rule}<nvpair id="other-ip" name="ip" '
        f'value="{lab.settings.virtual_ip + 1}"/></instance_attributes>'
    )
    start = '<instance_attributes id="ClusterIP-instance_attributes">'
    with configured(lab, replace_in("resources", start, other + start)):
        yield


@mutant("04/well_placed")
def an_address_for_itself(lab: Lab) -> Iterator[None]:
    """The address has a prefix of 32 bits. The task asks for 24."""
    commands = (
        "crm --wait resource stop ClusterIP",  # the agent looks for the address with its mask
        set_parameter("ClusterIP", "cidr_netmask", 32),
        "crm --wait resource start ClusterIP",
    )
    with configured(lab, *commands):
        yield
        lab.nodes[0].check_output("crm --wait resource stop ClusterIP")


@mutant(
    fails="04/one_holder 04/one_holder_each 05/runs_with_the_address 05/one_holder_each 05/tidy",
    skips=f"{AFTER_HOLDER} {AFTER_APACHE}",
)
def two_resources_for_one_address(lab: Lab) -> Iterator[None]:
    """A second resource has the same address, and runs on another node. `ip addr del` does not
    help: the cluster adds the address again.
    """
    # With another mask, the agent does not find the first address when it looks for the second.
    # With stickiness, the second one would also keep ClusterIP off its node.
    second = (
        f"crm configure primitive Again ocf:heartbeat:IPaddr2 params ip={lab.virtual_ip} "
        "cidr_netmask=32 op monitor interval=30s meta target-role=Stopped resource-stickiness=0"
    )
    apart = "crm configure colocation apart -inf: Again ClusterIP"
    with configured(lab, second, apart, "crm --wait resource start Again"):
        yield
        lab.nodes[0].check_output("crm --wait resource stop Again")
        # The host would go on sending to the second node for a while.
        lab.host.check_output("ip neigh flush to %s", lab.virtual_ip)


@mutant("04/recovers 05/colocation 05/recovers")
def too_heavy_for_the_others(lab: Lab) -> Iterator[None]:
    """ClusterIP uses more than the other nodes have, with `placement-strategy=utilization`."""
    home = holder(lab).name
    weigh = (
        "crm_resource --resource ClusterIP --utilization --set-parameter cpu --parameter-value 2"
    )
    strength = f"crm_attribute --node {home} --name cpu --update 4 --utilization"
    with configured(lab, strength, weigh, "crm configure property placement-strategy=utilization"):
        yield


@mutant("04/recovers 04/no_failures 05/no_failures 05/recovers", AFTER_FAILURES)
def a_count_without_a_failure(lab: Lab) -> Iterator[None]:
    """A fail count of INFINITY keeps ClusterIP from a node, and no failure is listed."""
    count = (
        f"crm_attribute --node {spare(lab).name} --name 'fail-count-ClusterIP#start_0' "
        "--lifetime reboot"
    )
    lab.nodes[0].check_output(f"{count} --update INFINITY")
    settled(lab)
    yield
    lab.nodes[0].check_output(f"{count} --delete")
    settled(lab)
