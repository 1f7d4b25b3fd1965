# The initrd of a guest that halab 0.5 installed starts this path.
exec /bin/sh /mnt/source/install/guest/init.sh
