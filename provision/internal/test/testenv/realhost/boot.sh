#!/bin/sh
# The first process of a host, in new namespaces. $1 is the root directory.
set -eu

mount --rbind "$1" "$1"
cd "$1"
while read -r type options point; do
  mkdir -p "$point"
  mount -t "$type" -o "$options" "$type" "$point"
done <<END
proc rw proc
sysfs ro sys
cgroup2 rw sys/fs/cgroup
tmpfs mode=0755 run
tmpfs mode=0755 dev
tmpfs mode=1777 dev/shm
devpts newinstance,gid=5,ptmxmode=0666 dev/pts
END
# The settings of the kernel belong to the machine that runs the test.
mount --bind -o ro proc/sys proc/sys
cat proc/sys/kernel/random/uuid >run/boot_id
mount --bind -o ro run/boot_id proc/sys/kernel/random/boot_id
cp -a /dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero dev
ln -s pts/ptmx dev/ptmx

pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=muster-test /sbin/init
