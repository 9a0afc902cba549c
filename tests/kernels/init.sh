#!/bin/busybox sh
# The first process of a guest. It prepares the machine, and then runs each line that guest.py sends to the second serial port.
set -e
[ $$ = 1 ] || { echo "This script is only for the guests of make test-kernels." >&2; exit 1; }
/bin/busybox --install -s /bin
mkdir -p /proc /sys /dev /etc /data
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
for module in /modules/*; do
    insmod "$module"
done
echo 'ringslot:x:1000:1000::/:/bin/sh' >/etc/passwd
ip link set lo up
ip link set eth0 up
# QEMU forwards ports to this address.
ip address add 10.0.2.15/24 dev eth0

set +e
exec </dev/ttyS1 >/dev/ttyS1 2>&1
stty raw -echo
echo "status=0"
# The `read` of BusyBox forgets the start of a line if a child ends meanwhile, and the first process inherits the nodes. So a subshell reads.
(
    while read -r line; do
        sh -c "$line" </dev/null
        echo "status=$?"
    done
)
