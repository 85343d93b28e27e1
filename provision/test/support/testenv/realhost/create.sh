#!/bin/bash
set -euo pipefail
rootfs=$1 dir=$2 name=$3 address=$4 link=$5
mkdir "$dir"/{root,changes,work}
mount -t overlay -o "lowerdir=$rootfs,upperdir=$dir/changes,workdir=$dir/work" overlay "$dir/root"

ip netns add "$link"
ip link add "$link" up master hosts type veth peer name eth0 netns "$link"
ip -n "$link" -batch - <<END
link set lo up
link set eth0 address $(printf 02:00:00:00:00:%02x "${address##*.}") up
address add $address/24 dev eth0
route add default dev eth0
END

cd "$dir/root"
rm -f etc/{machine-id,resolv.conf} etc/ssh/ssh_host_*
echo "$name" >etc/hostname
md5sum <<<"$dir" | cut -c1-32 >etc/machine-id
printf '%s\n' '127.0.0.1 localhost' "$address $name" >etc/hosts
: >etc/resolv.conf
ssh-keygen -q -t ed25519 -N '' -f etc/ssh/ssh_host_ed25519_key
[ ! -e ~/.ssh/known_hosts ] || sed -i "/^$address /d" ~/.ssh/known_hosts
echo "$address $(<etc/ssh/ssh_host_ed25519_key.pub)" >>~/.ssh/known_hosts
for home in root home/admin; do install -D -m 0644 ~/.ssh/id_ed25519.pub $home/.ssh/authorized_keys; done
for unit in getty.target {apt-daily,apt-daily-upgrade,dpkg-db-backup,fstrim,e2scrub_all}.timer \
	{console-getty,e2scrub_reap,modprobe@}.service systemd-{binfmt,modules-load,pstore,sysctl,timesyncd,udevd}.service; do
	ln -sf /dev/null "etc/systemd/system/$unit"
done
