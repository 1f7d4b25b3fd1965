pcs cluster cib /root/new.xml
new="pcs -f /root/new.xml"
$new stonith create fence fence_xvm pcmk_host_list="$NODES" op monitor interval=60s
$new resource create $IP ocf:heartbeat:IPaddr2 ip=$ADDRESS cidr_netmask=${SUBNET#*/} \
    op monitor interval=5s
$new resource create $WEB ocf:heartbeat:apache configfile=/etc/apache2/apache2.conf \
    statusurl=http://127.0.0.1:$PORT/server-status \
    op monitor interval=3s meta migration-threshold=$THRESHOLD
$new resource group add site $IP $WEB
$new resource defaults update resource-stickiness=$STICKINESS
$new constraint location site prefers $PREFERRED=50
pcs cluster cib-push /root/new.xml --config
crm_resource --wait
