# The initrd of a guest that halab 0.5 installed starts this path.
[ $$ = 1 ] || { echo "init.sh: this is not process 1 of the guest; use make lab GUEST=1" >&2; exit 2; }
exec /bin/sh /mnt/source/install/guest/init.sh
