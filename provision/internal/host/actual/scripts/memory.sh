# shellcheck disable=SC2086 # the kernel escapes spaces
file_systems() { if_exists stat -f -c '%t %S %b %c %f %a' -- "$@"; }
stored_on() {
	section stored-on "$1"
	mount_of_dir "$2"
	printf '%s\n' "$options"
	file_systems "$dir"
}
mounted_in_memory() {
	search -E '^[^ ]+ [^ ]+ (tmpfs|ramfs) |^/dev/z?ram[0-9]' /proc/self/mounts | {
		plain='' disks=''
		while read -r _ point kind _; do
			case $point in */kubelet/* | */containerd/* | */containers/* | */docker/*) continue ;; esac
			case $kind in tmpfs | ramfs) plain="$plain $point" ;; *) disks="$disks $point" ;; esac
		done
		set -f
		[ -z "$plain" ] || file_systems $plain
		if [ -n "$disks" ]; then section ram-disks; file_systems $disks; fi
	}
}
if [ -r /proc/self/mounts ]; then
	section memory; [ ! -e /proc/meminfo ] || search ^MemTotal: /proc/meminfo
	section tmpfs; mounted_in_memory
	stored_on data "$datadir"
	stored_on certificates "$certificates"
	stored_on record "${record%/*}"
fi
