file_systems() { stat -f -c '%t %S %b %c %f %a' -- "$@" 2>/dev/null; }
stored_on() (
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	printf '%s|%s' "$(mount_options "$dir")" "$(file_systems "$dir")"
)
sizes_of() (
	set -f
	# shellcheck disable=SC2086 # the kernel escapes spaces
	[ -z "$1" ] || file_systems $1 | while read -r line; do printf '%s,' "$line"; done
)
mounted_in_memory() {
	grep -E '^[^ ]+ [^ ]+ (tmpfs|ramfs) |^/dev/z?ram[0-9]' </proc/self/mounts |
		grep -Ev '^[^ ]+ [^ ]*/(kubelet|containerd|containers|docker)/' | (
		plain='' disks=''
		while read -r _ point kind _; do
			case $kind in tmpfs | ramfs) plain="$plain $point" ;; *) disks="$disks $point" ;; esac
		done
		printf '%s|%s' "$(sizes_of "$plain")" "$(sizes_of "$disks")"
	)
}
if [ -r /proc/self/mounts ]; then
	in_memory="$(mounted_in_memory)|$(grep -s ^MemTotal: /proc/meminfo)"
	say 'data is on' "$(stored_on "$datadir")|$in_memory"
	say 'certificates are on' "$(stored_on "$certificates")|$in_memory"
	say 'record is on' "$(stored_on "${record%/*}")|$in_memory"
fi
