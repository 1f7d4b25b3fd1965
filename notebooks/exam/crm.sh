crm configure load update - <<EOF
primitive fence stonith:fence_xvm params pcmk_host_list="$NODES" op monitor interval=60s
rsc_defaults resource-stickiness=$STICKINESS
primitive $IP ocf:heartbeat:IPaddr2 params ip=$ADDRESS cidr_netmask=${SUBNET#*/} op monitor interval=5s
primitive $WEB ocf:heartbeat:apache \
    params configfile=/etc/apache2/apache2.conf statusurl=http://127.0.0.1:$PORT/server-status \
    op monitor interval=3s meta migration-threshold=$THRESHOLD
colocation together INFINITY: $WEB $IP
order address-first Mandatory: $IP $WEB
location preferred $IP 50: $PREFERRED
EOF
crm_resource --wait
