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
# The kernel belongs to the machine that runs the test.
for point in proc/sys proc/sysrq-trigger; do
  [ ! -e $point ] || mount --bind -o ro $point $point
done
cat proc/sys/kernel/random/uuid >run/boot_id
mount --bind -o ro run/boot_id proc/sys/kernel/random/boot_id
cp -a /dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero dev
ln -s pts/ptmx dev/ptmx

pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
# The OOM killer must take a host before the programs of that machine. Without CAP_SYS_RESOURCE,
# no unit can get a negative OOMScoreAdjust.
echo 1000 >/proc/self/oom_score_adj
exec setpriv --bounding-set=-sys_resource --inh-caps=-sys_resource env -i container=muster-test /sbin/init
