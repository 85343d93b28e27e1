file_systems() { stat -f -c '%t %S %b %c %f %a' -- "$@" 2>/dev/null; }
stored_on() (
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	printf '%s|%s' "$(mount_options "$dir")" "$(file_systems "$dir")"
)
mounted() (
	set -f
	points=$(grep -E "$1" </proc/self/mounts | grep -Ev '^[^ ]+ [^ ]*/(kubelet|containerd|containers|docker)/' | cut -d ' ' -f 2)
	# shellcheck disable=SC2086 # the kernel escapes spaces
	[ -z "$points" ] || file_systems $points | while read -r line; do printf '%s,' "$line"; done
)
if [ -r /proc/self/mounts ]; then
	in_memory="$(mounted '^[^ ]+ [^ ]+ (tmpfs|ramfs) ')|$(mounted '^/dev/z?ram[0-9]')|$(grep -s ^MemTotal: /proc/meminfo)"
	say 'data is on' "$(stored_on "$datadir")|$in_memory"
	say 'certificates are on' "$(stored_on "$certificates")|$in_memory"
	say 'record is on' "$(stored_on "${record%/*}")|$in_memory"
fi
