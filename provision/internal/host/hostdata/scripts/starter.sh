process_group() {
	group=
	while read -r line; do
		case ${line#*:} in :/?* | name=systemd:/?*) group=${group:-${line#*:*:}} ;; esac
	done <"/proc/$1/cgroup"
} 2>/dev/null # the process has ended
process_status() {
	while read -r key value _; do [ "$key" != "$2:" ] || return 0; done <"/proc/$1/status"
	value=
} 2>/dev/null # the process has ended
# The links of a process cannot be read after its end, or without the right to trace it.
process_link() { readlink "$1" || { status=$? && [ -e "$1" ] && failed "$status" readlink; }; }
process_shares() { [ "$(process_link "/proc/$1/ns/$2")" = "$(process_link "/proc/self/ns/$2")" ]; }
process_has_our_users() { [ "$(if_exists cat "/proc/$1/uid_map")" = "$(if_exists cat /proc/self/uid_map)" ]; }
process_runs_for() {
	main=$(must systemctl show -p MainPID --value "$2")
	[ "$main" != "$1" ] || return 0
	{ read -r name <"/proc/$1/comm"; } 2>/dev/null
	case $name in etcd | kube-*) case $2 in *"$name"*) return 0 ;; esac ;; esac
	process_status "$1" PPid
	case $(process_link "/proc/$main/exe") in *sh | */busybox) [ "$value" = "$main" ] ;; *) false ;; esac
}
process_pods() {
	case $group in
	*kubepods*[/-]pod[0-9a-f]*)
		pod=${group#*kubepods*[/-]pod}
		echo "${pod%%[./]*}"
		;;
	*)
		process_shares "$1" mnt || ! process_has_our_users "$1" ||
			answers 1,2 grep -soE '/[0-9a-f-]{32,}/containers/' "/proc/$1/mountinfo" | must cut -d / -f 2
		;;
	esac
}
process_starter() (
	set +e
	process_group 1
	top=${group%/init.scope}
	process_group "$1"
	group=${group#"$top"}
	case $group in
	/user.slice/*) ;;
	*.scope/*.slice* | *.scope/kubepods* | *.scope/*.service | *.service/*.service | /docker/*/* | /lxc*) exit 1 ;;
	*.service) if process_runs_for "$1" "${group##*/}"; then echo "unit ${group##*/}" && exit; fi ;;
	*)
		pod=
		for pod in $(process_pods "$1"); do
			case $pod in *[-_]*) ;; *) continue ;; esac
			answers 1,2 grep -qsE "uid\"?: *[\"']?${pod%%[-_]*}-.*${pod##*[-_]}" /etc/kubernetes/manifests/* || exit 1
		done
		[ -z "$pod" ] || { echo "pod $pod" && exit; }
		case $group in */docker-* | */docker/* | *libpod*) echo engine && exit 1 ;; esac
		if ! process_shares "$1" pid && process_has_our_users "$1"; then echo engine && exit 1; fi
		;;
	esac
	process_status "$1" Uid
	[ "$value" = 0 ] && [ ! -u "/proc/$1/exe" ] && process_shares "$1" pid && process_shares "$1" user && echo root
)
