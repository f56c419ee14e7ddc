#!/bin/busybox sh
# PID 1 of a system that consists of BusyBox and the kernel's modules. It mounts the disk and starts the tests' shell.
# shellcheck shell=dash
b=/bin/busybox

$b mount -t devtmpfs dev /dev
for module in /modules/*; do
	$b insmod "$module" || echo "init: cannot load $module"
done
$b mount -t ext4 /dev/vda /root || echo "init: no root"
for directory in dev etc proc root run sys tmp var; do
	$b mkdir -p /root/$directory
done
$b cp -a /shoal /root/
$b mount --move /dev /root/dev
$b mount -t proc proc /root/proc
$b mount -t sysfs sys /root/sys
$b mount -t cgroup2 cgroup2 /root/sys/fs/cgroup
$b mount -t tmpfs run /root/run
$b chroot /root /bin/busybox --install -s
export HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin
exec $b switch_root /root /bin/sh /shoal/checks/shell.sh /dev/ttyS0
