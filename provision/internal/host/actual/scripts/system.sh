section program-directory
mounts=
[ ! -r /proc/self/mounts ] || mounts=$(search -Ev '^[^ ]+ /(run|var/lib/kubelet)/' /proc/self/mounts)
# mount_of_dir sets $best to the mount point of a directory, which need not exist, and $options to its options.
mount_of_dir() {
	best='' options=,,
	nearest "$1"
	[ -n "$mounts" ] || return 0
	resolved=$(readlink -f "$dir") || failed $? readlink || return 0
	set -f
	IFS=$newline
	for mount in $mounts; do # read would make a system call for each byte
		mount=${mount#* }
		point=${mount%% *} mount=${mount#* }
		type=${mount%% *} mount=${mount#* }
		case $resolved/ in
		"${point%/}"/*) [ "${#point}" -lt "${#best}" ] || best=$point options=,${mount%% *},type=$type, ;;
		esac
	done
	IFS=" 	$newline"
	set +f
}
takes_programs() {
	mount_of_dir "$1"
	case $options in *,ro,* | *,noexec,*) return 1 ;; esac
	[ -d "$1" ]
}
first_for_programs() {
	for candidate in "$@"; do
		if takes_programs "$candidate"; then printf '%s\n' "$candidate" && return; fi
	done
}
has_programs() { [ -e "$1/$server" ] || [ -e "$1/$client" ]; }
# restrictions NAME DIR [PATH] prints the mount of DIR, and the owners and modes of PATH and the directories above it.
restrictions() {
	section restrictions "$1"
	mount_of_dir "$2"
	printf '%s\n' "$options $best"
	dir=${3-}
	set --
	while [ -n "$dir" ]; do
		[ ! -e "$dir" ] || set -- "$@" "$dir"
		dir=${dir%/*}
	done
	[ $# -eq 0 ] || must stat -L -c '%U %G %a %n' -- "$@"
}
if [ "$fixed" = false ]; then
	programs=@UsualProgramDir@ other=@OtherProgramDir@
	if ! has_programs "$programs" && { has_programs "$other" || ! takes_programs "$programs"; }; then
		programs=$other
		printf '%s\n' "$programs"
	fi
fi
section other-tools
seen_tools=
# shellcheck disable=SC2086 # splits PATH
for dir in $(IFS=:; echo $PATH) /snap/bin /opt/bin /opt/*/bin; do
	for tool in "$dir/etcdctl" "$dir/etcdutl"; do
		[ -x "$tool" ] || continue
		case " $seen_tools " in *" $tool "*) continue ;; esac
		seen_tools="$seen_tools $tool"
		target=$(readlink -f "$tool") || failed $? readlink
		case $target in */musterctl) ;; *) printf '%s\n' "$tool" ;; esac
	done
done
restrictions programs "$programs" "$programs"
restrictions data "$datadir" "${datadir%/*}"
restrictions config /etc/systemd/system
section tool-directory
if [ -d "$programs" ] && ! takes_programs "$programs"; then first_for_programs /var/lib /opt /etc /run; fi
section temporary-directory
takes_programs /var/tmp || first_for_programs /var/lib "$programs" /opt /run
if [ -r /proc/sys/kernel/random/boot_id ] && [ -r /proc/net/fib_trie ]; then
	section identity
	{ if_exists cat /proc/sys/kernel/random/boot_id /proc/net/fib_trie /proc/net/if_inet6; must stat -c %d:%i /run; } | must sha256sum
fi
if [ -r /etc/fapolicyd/fapolicyd.conf ] && section fapolicyd && answers 3,4 systemctl is-active fapolicyd >/dev/null; then
	search -Eq '^ *permissive *= *1' /etc/fapolicyd/fapolicyd.conf || echo enforces
	search -Eq '^ *integrity *= *(size|ima|sha256)' /etc/fapolicyd/fapolicyd.conf && echo integrity
	for file in /etc/fapolicyd/*.rules; do
		[ -f "$file" ] && search -Eq "^allow.* (path=$programs/$server|dir=$programs/?|uid=$user)( |\$)" "$file" && echo allowed
	done
	for file in /etc/fapolicyd/fapolicyd.trust /etc/fapolicyd/trust.d/*; do
		[ ! -f "$file" ] || search -E "^$programs/$server " "$file"
	done
fi
