mounts=
[ ! -r /proc/self/mounts ] || mounts=$(grep -Ev '^[^ ]+ /(run|var/lib/kubelet)/' </proc/self/mounts)
mount_options() (
	[ -r /proc/self/mounts ] || exit 0
	dir=$1 best='' found=
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	dir=$(readlink -f "$dir")
	set -f
	IFS=$newline
	for mount in $mounts; do # read would make a system call for each byte
		mount=${mount#* }
		point=${mount%% *} mount=${mount#* }
		type=${mount%% *} mount=${mount#* }
		case $dir/ in
		"${point%/}"/*) [ "${#point}" -lt "${#best}" ] || best=$point found=${mount%% *},type=$type ;;
		esac
	done
	echo ",$found,"
)
takes_programs() {
	case $(mount_options "$1") in *,ro,* | *,noexec,*) return 1 ;; esac
	[ -d "$1" ]
}
has_programs() { [ -e "$1/$server" ] || [ -e "$1/$client" ]; }
closed_on() (
	dir=$1
	while [ -n "$dir" ]; do
		case $(stat -L -c '%U %G %a' -- "$dir" 2>/dev/null) in
		"$user "* | *" $group "*) ;;
		*[0246]) echo "$dir"; exit ;;
		esac
		dir=${dir%/*}
	done
)
if [ "$fixed" = false ]; then
	programs=@UsualProgramDir@ other=@OtherProgramDir@
	if ! has_programs "$programs" && { has_programs "$other" || ! takes_programs "$programs"; }; then
		programs=$other
		say 'program directory' "$programs"
	fi
fi
seen_tools=
# shellcheck disable=SC2086 # splits PATH
for dir in $(IFS=:; echo $PATH) /snap/bin /opt/bin /opt/*/bin; do
	for tool in "$dir/etcdctl" "$dir/etcdutl"; do
		[ -x "$tool" ] || continue
		case " $seen_tools " in *" $tool "*) continue ;; esac
		seen_tools="$seen_tools $tool"
		case $(readlink -f "$tool") in */musterctl) ;; *) say 'other tool' "$tool" ;; esac
	done
done
say 'programs allow' "$(mount_options "$programs")|$(closed_on "$programs")"
say 'data allows' "$(mount_options "$datadir")|$(closed_on "${datadir%/*}")"
say 'config allows' "$(mount_options /etc/systemd/system)|"
if [ -d "$programs" ] && ! takes_programs "$programs"; then
	for dir in /var/lib /opt /etc /run; do
		if takes_programs "$dir"; then say 'tool directory' "$dir"; break; fi
	done
fi
if ! takes_programs /var/tmp; then
	for dir in /var/lib "$programs" /opt /run; do
		if takes_programs "$dir"; then say 'temporary directory' "$dir"; break; fi
	done
fi
if [ -r /proc/sys/kernel/random/boot_id ] && [ -r /proc/net/fib_trie ]; then
	say identity "$({ cat /proc/sys/kernel/random/boot_id /proc/net/fib_trie /proc/net/if_inet6; stat -c %d:%i /run; } 2>/dev/null | sha256sum)"
fi
if [ -r /etc/fapolicyd/fapolicyd.conf ] && systemctl is-active fapolicyd >/dev/null 2>&1; then
	grep -Eq '^ *permissive *= *1' </etc/fapolicyd/fapolicyd.conf || say fapolicyd enforces
	grep -Eq '^ *integrity *= *(size|ima|sha256)' </etc/fapolicyd/fapolicyd.conf && say fapolicyd integrity
	cat /etc/fapolicyd/*.rules 2>/dev/null | grep -Eq "^allow.* (path=$programs/$server|dir=$programs/?|uid=$user)( |\$)" && say fapolicyd allowed
	for file in /etc/fapolicyd/fapolicyd.trust /etc/fapolicyd/trust.d/*; do
		[ -f "$file" ] && grep -E "^$programs/$server " <"$file" | while read -r _ _ sum; do say trusted "$sum"; done
	done
fi
