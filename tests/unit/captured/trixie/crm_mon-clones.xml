<pacemaker-result api-version="2.38" request="crm_mon -1 --output-as=xml">
  <summary>
    <stack type="corosync" pacemakerd-state="running"/>
    <current_dc present="true" version="3.0.0-3.0.0" name="pacemaker02" id="2" with_quorum="true" mixed_version="false"/>
    <last_update time="Fri Dec 25 13:29:22 2026" origin="pacemaker01"/>
    <last_change time="Fri Dec 25 13:29:13 2026" user="root" client="root" origin="pacemaker01"/>
    <nodes_configured number="3"/>
    <resources_configured number="8" disabled="0" blocked="0"/>
    <cluster_options stonith-enabled="false" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" stop-all-resources="false" stonith-timeout-ms="60000" priority-fencing-delay-ms="0"/>
  </summary>
  <nodes>
    <node name="pacemaker01" id="1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="false" resources_running="4" type="member"/>
    <node name="pacemaker02" id="2" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="true" resources_running="2" type="member"/>
    <node name="pacemaker03" id="3" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
  </nodes>
  <resources>
    <resource id="ClusterIP" resource_agent="ocf:heartbeat:IPaddr2" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker01" id="1" cached="true"/>
    </resource>
    <resource id="WebSite" resource_agent="ocf:heartbeat:apache" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker01" id="1" cached="true"/>
    </resource>
    <clone id="Everywhere-clone" multi_state="false" unique="false" maintenance="false" managed="true" disabled="false" failed="false" failure_ignored="false">
      <resource id="Everywhere" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker02" id="2" cached="true"/>
      </resource>
      <resource id="Everywhere" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker03" id="3" cached="true"/>
      </resource>
      <resource id="Everywhere" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker01" id="1" cached="true"/>
      </resource>
    </clone>
    <clone id="Banned-clone" multi_state="false" unique="false" maintenance="false" managed="true" disabled="false" failed="false" failure_ignored="false">
      <resource id="Banned" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker02" id="2" cached="true"/>
      </resource>
      <resource id="Banned" resource_agent="ocf:pacemaker:Dummy" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker01" id="1" cached="true"/>
      </resource>
      <resource id="Banned" resource_agent="ocf:pacemaker:Dummy" role="Stopped" active="false" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="0"/>
    </clone>
  </resources>
  <node_history>
    <node name="pacemaker02">
      <resource_history id="Everywhere" orphan="false" migration-threshold="1000000">
        <operation_history call="100" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:19 2026" exec-time="79ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="Banned" orphan="false" migration-threshold="1000000">
        <operation_history call="106" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:20 2026" exec-time="118ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="pacemaker03">
      <resource_history id="Everywhere" orphan="false" migration-threshold="1000000">
        <operation_history call="57" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:19 2026" exec-time="112ms" queue-time="0ms"/>
      </resource_history>
    </node>
    <node name="pacemaker01">
      <resource_history id="ClusterIP" orphan="false" migration-threshold="1000000">
        <operation_history call="54" task="probe" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:14 2026" exec-time="527ms" queue-time="0ms"/>
        <operation_history call="54" task="probe" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:14 2026" exec-time="527ms" queue-time="0ms"/>
        <operation_history call="55" task="monitor" rc="0" rc_text="OK" interval="30000ms" last-rc-change="Fri Dec 25 13:29:15 2026" exec-time="360ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="WebSite" orphan="false" migration-threshold="1000000">
        <operation_history call="60" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:16 2026" exec-time="1127ms" queue-time="0ms"/>
        <operation_history call="61" task="monitor" rc="0" rc_text="OK" interval="60000ms" last-rc-change="Fri Dec 25 13:29:18 2026" exec-time="430ms" queue-time="0ms"/>
      </resource_history>
      <resource_history id="Everywhere" orphan="false" migration-threshold="1000000">
        <operation_history call="67" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:19 2026" exec-time="131ms" queue-time="2ms"/>
      </resource_history>
      <resource_history id="Banned" orphan="false" migration-threshold="1000000">
        <operation_history call="73" task="start" rc="0" rc_text="OK" last-rc-change="Fri Dec 25 13:29:20 2026" exec-time="96ms" queue-time="0ms"/>
      </resource_history>
    </node>
  </node_history>
  <bans>
    <ban id="cli-ban-Banned-clone-on-pacemaker03" resource="Banned-clone" node="pacemaker03" weight="-1000000" promoted-only="false" master_only="false"/>
  </bans>
  <status code="0" message="OK"/>
</pacemaker-result>
