<pacemaker-result api-version="2.38" request="crm_mon -1 --output-as=xml --exclude=operations">
  <summary>
    <stack type="corosync" pacemakerd-state="running"/>
    <current_dc present="true" version="3.0.0-3.0.0" name="pacemaker03" id="3" with_quorum="true" mixed_version="false"/>
    <last_update time="Sat Dec 26 08:58:11 2026" origin="pacemaker01"/>
    <last_change time="Sat Dec 26 08:57:38 2026" user="root" client="root" origin="pacemaker01"/>
    <nodes_configured number="3"/>
    <resources_configured number="7" disabled="0" blocked="0"/>
    <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" maintenance-mode="false" stop-all-resources="false" stonith-timeout-ms="60000" priority-fencing-delay-ms="0"/>
  </summary>
  <nodes>
    <node name="pacemaker01" id="1" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="false" resources_running="4" type="member"/>
    <node name="pacemaker02" id="2" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="false" resources_running="1" type="member"/>
    <node name="pacemaker03" id="3" online="true" standby="false" standby_onfail="false" maintenance="false" pending="false" unclean="false" health="green" feature_set="3.20.0" shutdown="false" expected_up="true" is_dc="true" resources_running="2" type="member"/>
  </nodes>
  <resources>
    <resource id="ClusterIP" resource_agent="ocf:heartbeat:IPaddr2" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker01" id="1" cached="true"/>
    </resource>
    <resource id="WebSite" resource_agent="ocf:heartbeat:apache" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker01" id="1" cached="true"/>
    </resource>
    <resource id="Fencing" resource_agent="stonith:fence_xvm" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker03" id="3" cached="true"/>
    </resource>
    <clone id="DbClone" multi_state="true" unique="false" maintenance="false" managed="true" disabled="false" failed="false" failure_ignored="false" target_role="Started">
      <resource id="Db" resource_agent="ocf:heartbeat:pgsqlms" role="Unpromoted" target_role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker02" id="2" cached="true"/>
      </resource>
      <resource id="Db" resource_agent="ocf:heartbeat:pgsqlms" role="Unpromoted" target_role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker03" id="3" cached="true"/>
      </resource>
      <resource id="Db" resource_agent="ocf:heartbeat:pgsqlms" role="Promoted" target_role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
        <node name="pacemaker01" id="1" cached="true"/>
      </resource>
    </clone>
    <resource id="DbIP" resource_agent="ocf:heartbeat:IPaddr2" role="Started" active="true" orphaned="false" blocked="false" maintenance="false" managed="true" failed="false" failure_ignored="false" nodes_running_on="1">
      <node name="pacemaker01" id="1" cached="true"/>
    </resource>
  </resources>
  <node_attributes>
    <node name="pacemaker01">
      <attribute name="master-Db" value="1001"/>
    </node>
    <node name="pacemaker02">
      <attribute name="master-Db" value="1000"/>
    </node>
    <node name="pacemaker03">
      <attribute name="master-Db" value="990"/>
    </node>
  </node_attributes>
  <node_history/>
  <fence_history>
    <fence_event action="reboot" target="pacemaker02" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:57:16.915343Z"/>
    <fence_event action="reboot" target="pacemaker01" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:56:40.055345Z"/>
    <fence_event action="reboot" target="pacemaker02" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:54:56.591350Z"/>
    <fence_event action="reboot" target="pacemaker01" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:54:18.115352Z"/>
    <fence_event action="reboot" target="pacemaker02" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:53:37.783354Z"/>
    <fence_event action="reboot" target="pacemaker01" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:50:36.455363Z"/>
    <fence_event action="reboot" target="pacemaker02" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker03" completed="2026-12-26 08:49:48.155366Z"/>
    <fence_event action="reboot" target="pacemaker01" client="pacemaker-controld.139" origin="pacemaker03" status="success" delegate="pacemaker02" completed="2026-12-26 08:49:14.159368Z"/>
  </fence_history>
  <status code="0" message="OK"/>
</pacemaker-result>
