# Run a script in a copy of the nodes' root file system, which only this program sees.
#
#   unshare --mount --net --pid --fork sh pcs.sh IMAGE FOLDER
#
# IMAGE is the folder of the nodes' image: `rootfs` and the packages in `repo`. The script is
# FOLDER/steps and runs in FOLDER, after crmsh has been installed beside pcs. There is no network, and
# the image lets no package start a daemon.
set -e
image=$1 folder=$2
work=$folder/layers
root=$work/root
mkdir "$work"
mount -t tmpfs tmpfs "$work"
mkdir "$root" "$work/upper" "$work/work"
mount -t overlay -o "lowerdir=$image/rootfs,upperdir=$work/upper,workdir=$work/work" overlay "$root"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mkdir "$root/repo" "$root/steps"
mount --bind "$image/repo" "$root/repo"
mount --bind "$folder" "$root/steps"
echo 'deb [trusted=yes] file:/repo ./' > "$root/etc/apt/sources.list"
exec chroot "$root" env -i PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 TERM=dumb sh -ec '
    export DEBIAN_FRONTEND=noninteractive
    apt-get -q update
    apt-get -q install -y pacemaker pacemaker-cli-utils crmsh resource-agents fence-virt
    cd /steps
    . ./steps
'
