"""Clones and groups, and the changes of a CIB that must see through them."""

from lxml import etree

from halab.cluster import resource_tree, scheduler

CIB = """<cib><configuration><crm_config><cluster_property_set id="options">
  <nvpair id="opt-in" name="symmetric-cluster" value="false"/></cluster_property_set></crm_config>
<resources><clone id="Both"><group id="Site"><primitive id="IP"/><primitive id="Web"/></group>
  </clone><primitive id="Other"/></resources>
<constraints><rsc_location id="allowed" rsc="Both" node="one" score="0"/></constraints>
</configuration><status><lrm_resource id="Web:1"/><lrm_resource id="Other"/></status></cib>"""


def test_each_kind_of_resource_resolves_to_its_primitives():
    cib = etree.fromstring(CIB)
    assert (
        resource_tree.list_member_ids(cib, "Both")
        == resource_tree.list_member_ids(cib, "Site")
        == ["IP", "Web"]
    )
    assert resource_tree.list_member_ids(cib, "Web") == ["Web"]
    assert resource_tree.list_member_ids(cib, "Gone") == []
    assert [one.get("id") for one in resource_tree.list_parents(cib, "Web")] == ["Site", "Both"]


def test_without_its_locations_an_opt_in_cluster_may_still_run_everything():
    free = scheduler.copy_without_locations(scheduler.copy_without_locations(etree.fromstring(CIB)))
    assert free.xpath("//nvpair[@name='symmetric-cluster']/@value") == ["true"]
    ids = free.xpath("//configuration//@id")
    assert len(ids) == len(set(ids))


def test_a_group_is_stopped_and_forgotten_with_all_its_instances():
    cib = etree.fromstring(CIB)
    stopped = scheduler.copy_with_stopped(cib, "Site")
    assert stopped.xpath("//primitive[.//nvpair[@value='Stopped']]/@id") == ["IP", "Web"]
    assert scheduler.copy_without_history(cib, "Site").xpath("//lrm_resource/@id") == ["Other"]
