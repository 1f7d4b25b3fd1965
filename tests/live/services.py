"""Services as administrators set them up, for the tests of `halab drill`."""

SHOP, REDIS = "192.168.100.101", "192.168.100.102"
#: On every node. Apache has port 80, so nginx gets 8080, which redirects, and 443.
INSTALL = """set -e
apt-get -qq install -y nginx redis-server >/dev/null 2>&1 || dpkg -s nginx redis-server >/dev/null
systemctl disable --now nginx redis-server 2>/dev/null
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop \\
    -keyout /etc/nginx/shop.key -out /etc/nginx/shop.crt 2>/dev/null
cat > /etc/nginx/sites-enabled/default <<'END'
server { listen 8080; return 301 https://$host/; }
server {
    listen 443 ssl;
    ssl_certificate shop.crt;
    ssl_certificate_key shop.key;
    if (-f /etc/nginx/backend-down) { return 502; }
    return 200 "Welcome";
}
END
sed -i 's/^bind .*/bind 0.0.0.0/; s/^protected-mode yes/protected-mode no/' /etc/redis/redis.conf
echo 'repl-diskless-sync-delay 0' >> /etc/redis/redis.conf
# The agent promotes a fenced primary again if it is back first, so its disk needs every write.
echo 'appendonly yes' >> /etc/redis/redis.conf
cat > /usr/local/bin/redis-server <<'END'
#!/bin/sh
test -e /etc/redis/hang && exec sleep 600
exec /usr/bin/redis-server "$@"
END
chmod 755 /usr/local/bin/redis-server
"""
ADD_SHOP = f"""crm --force configure <<END
primitive ShopIP IPaddr2 params ip={SHOP} cidr_netmask=24 op monitor interval=10s timeout=20s
primitive ShopApp systemd:nginx op start timeout=30s op stop timeout=15s \\
  op monitor interval=5s timeout=30s
group Shop ShopIP ShopApp
commit
END
crm_resource --wait"""
ADD_REDIS = f"""crm --force configure <<END
primitive Redis ocf:heartbeat:redis params bin=/usr/local/bin/redis-server \\
  meta migration-threshold=1 \\
  op start timeout=25s op stop timeout=30s op promote timeout=30s op demote timeout=30s \\
  op monitor interval=5s role=Promoted timeout=20s \\
  op monitor interval=6s role=Unpromoted timeout=20s
clone RedisClone Redis meta promotable=true notify=true
primitive RedisIP IPaddr2 params ip={REDIS} cidr_netmask=24 op monitor interval=10s timeout=20s
colocation with-primary inf: RedisIP RedisClone:Promoted
order after-promotion Mandatory: RedisClone:promote RedisIP:start
commit
END
sleep 10; crm_resource --wait"""
SHOP_CLIENT = ("--resource", "Shop", "--target", f"https://{SHOP}/", "--expect", "Welcome")
WRITE = f"redis-cli -h {REDIS} SET key$N 1 | grep -x OK"
WRITE_AND_WAIT = (
    rf'printf "SET key$N 1\nWAIT 1 1000\n" | redis-cli -h {REDIS} | xargs | grep -Ex "OK [12]"'
)
VERIFY = ("--resource", "RedisClone", "--verify", f"redis-cli -h {REDIS} EXISTS key$N | grep -x 1")
