# Process 1 of the guest. As in a container, a lab needs no systemd here.
# It powers off the machine on which it runs, so the guard comes first.
[ $$ = 1 ] || { echo "init.sh: this is not process 1 of the guest; use make lab GUEST=1" >&2; exit 2; }
set -eu
export PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive
trap 'busybox poweroff -f' EXIT # a panic would push the error out of sight

# Until dpkg has installed it, mount(8) may be setuid to the user who unpacked it.
at() { mkdir -p "$2" && busybox mount -t "$1" -o "${3:-rw}" "${2##*/}" "$2"; }
at proc /proc
at sysfs /sys
at cgroup2 /sys/fs/cgroup
at devtmpfs /dev
at devpts /dev/pts gid=5,mode=620
at tmpfs /dev/shm
at tmpfs /run mode=755
at tmpfs /tmp
at 9p /mnt/given ro,trans=virtio
mkdir -m 1777 /run/lock
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin; ln -s fd/1 /dev/stdout; ln -s fd/2 /dev/stderr
. /mnt/given/environment
# A killed guest should lose only the last seconds of its cluster.
busybox sysctl -qw vm.dirty_expire_centisecs=200 vm.dirty_writeback_centisecs=100

[ ! -d /debs ] || depmod
modprobe --all virtio_net loop tun overlay
# These are the addresses of QEMU's user network.
busybox ip link set lo up
busybox ip link set eth0 up
busybox ip address add 10.0.2.15/24 dev eth0
busybox ip route add default via 10.0.2.2
echo nameserver 10.0.2.3 > /etc/resolv.conf
echo 127.0.0.1 localhost guest > /etc/hosts
hostname guest
echo "deb $MIRROR trixie main" > /etc/apt/sources.list
[ ! -f /mnt/given/certificates ] || for path in etc/ssl/certs usr/local/share/ca-certificates; do
    install -D -m 644 /mnt/given/certificates /$path/ca-certificates.crt
done

[ ! -d /debs ] || sh /mnt/source/install/guest/install.sh

for folder in work runs; do # without a cache, so a saved file is on the user's machine at once
    at 9p /srv/ha-workbook/$folder trans=virtio,cache=none,msize=262144,nosuid,nodev
done
install -m 644 /mnt/source/install/guest/command.sh /mnt/given/key.pub /run
install -m 600 /mnt/given/host-key /run
mkdir -p /run/sshd
/usr/sbin/sshd -f /dev/null -h /run/host-key -o AuthorizedKeysFile=/run/key.pub \
    -o AuthenticationMethods=publickey
echo "guest: ready"
exec tini -- sleep infinity
