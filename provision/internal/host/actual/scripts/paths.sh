# real_path resolves the links in a path, also if it or their targets do not exist.
real_path() (
	dir=$1 rest=
	for _ in 1 2 3 4 5 6 7 8; do
		while [ -n "$dir" ] && [ ! -e "$dir" ] && [ ! -L "$dir" ]; do rest=/${dir##*/}$rest dir=${dir%/*}; done
		if [ -e "${dir:-/}" ]; then
			dir=$(readlink -f "${dir:-/}") || failed $? readlink || exit
			printf '%s\n' "${dir%/}$rest"
			exit
		fi
		target=$(readlink "$dir") || failed $? readlink || exit
		case $target in /*) dir=${target%/} ;; *) dir=${dir%/*}/${target%/} ;; esac
	done
	printf '%s\n' "$1" # the links form a loop
)
# planned_mounts prints the mount points above a path that /etc/fstab or a mount unit of systemd has.
# It resolves only those above $datadir, because the server of another one may hang.
planned_mounts() {
	{
		[ ! -e /etc/fstab ] || must cat /etc/fstab
		echo
		for unit in /etc/systemd/system/*.mount; do [ ! -f "$unit" ] || search '^Where=' "$unit"; done
	} | while read -r device point _ options _; do
		case $device,$options, in '#'* | *,noauto,*) continue ;; Where=*) point=${device#Where=} ;; esac
		point=${point%/}
		case ${datadir:?}/ in "${point:-none}"/*) point=$(real_path "$point") ;; esac
		case $1/ in "${point:-none}"/*) printf '%s\n' "$point" ;; esac
	done
}
