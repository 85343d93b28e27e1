package hostdata

// What process_starter prints first. For root outside any container, without a unit, it prints "root".
const (
	// ByUnit is followed by the name of a service of the system.
	ByUnit = "unit"
	// ByPod is followed by the UID of a static pod.
	ByPod = "pod"
	// ByEngine is Docker or another engine of the system. Such a process does not count.
	ByEngine = "engine"
)

// StarterFunctions has the one rule for the processes that muster believes. Any user and any pod can
// choose the name and the arguments of a process, and muster runs as root.
//
//	process_starter PID    prints what has started the process, and succeeds only if the process counts
//
// Only root decides in which cgroup a process is, except below user.slice. With both versions of
// cgroups, the one that systemd does not use has only the root. A host that is itself a container can
// see the groups above its own.
//
// A service has started its main process, the children of a shell that is its main process, and the
// program after which it is named. cron and sshd have children, too.
//
// The UID of a static pod is a hash, unless its manifest sets one. Those from the API have hyphens. Without
// cgroupsPerQOS only the mount of the termination log has the UID; a pod can add mounts, but not remove that one.
//
// A user's process also has the real ID of root while a setuid program asks for a password.
const StarterFunctions = `process_group() {
	group=
	while read -r line; do
		case ${line#*:} in :/?* | name=systemd:/?*) group=${group:-${line#*:*:}} ;; esac
	done <"/proc/$1/cgroup"
}
process_status() {
	while read -r key value _; do [ "$key" != "$2:" ] || return 0; done <"/proc/$1/status"
	value=
}
process_shares() { [ "$(readlink "/proc/$1/ns/$2")" = "$(readlink "/proc/self/ns/$2")" ]; }
process_has_our_users() { [ "$(cat "/proc/$1/uid_map")" = "$(cat /proc/self/uid_map)" ]; }
process_runs_for() {
	main=$(systemctl show -p MainPID --value "$2")
	[ "$main" != "$1" ] || return 0
	read -r name <"/proc/$1/comm"
	case $name in etcd | kube-*) case $2 in *"$name"*) return 0 ;; esac ;; esac
	process_status "$1" PPid
	case $(readlink "/proc/$main/exe") in *sh | */busybox) [ "$value" = "$main" ] ;; *) false ;; esac
}
process_pods() {
	case $group in
	*kubepods*[/-]pod[0-9a-f]*)
		pod=${group#*kubepods*[/-]pod}
		echo "${pod%%[./]*}"
		;;
	*) process_shares "$1" mnt || ! process_has_our_users "$1" || grep -oE '/[0-9a-f-]{32,}/containers/' "/proc/$1/mountinfo" | cut -d / -f 2 ;;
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
			case $pod in *[-_]*) grep -qE "uid\"?: *[\"']?${pod%%[-_]*}-.*${pod##*[-_]}" /etc/kubernetes/manifests/* || exit 1 ;; esac
		done
		[ -z "$pod" ] || { echo "pod $pod" && exit; }
		case $group in */docker-* | */docker/* | *libpod*) echo engine && exit 1 ;; esac
		if ! process_shares "$1" pid && process_has_our_users "$1"; then echo engine && exit 1; fi
		;;
	esac
	process_status "$1" Uid
	[ "$value" = 0 ] && [ ! -u "/proc/$1/exe" ] && process_shares "$1" pid && process_shares "$1" user && echo root
) 2>/dev/null
`

// APIServerUnitsFunction prints the names of the services that start a kube-apiserver. Only root can write their files.
const APIServerUnitsFunction = `apiserver_units() {
	grep -lsE -e '--etcd-(servers|cafile)|^ExecStart=[^ ]*/kube-apiserver' /etc/systemd/system/*.service /usr/lib/systemd/system/kube*.service |
		while read -r file; do
			case $file in *@.service) ;; /etc/*) echo "${file##*/}" ;; *) [ -e "/etc/systemd/system/${file##*/}" ] || echo "${file##*/}" ;; esac
		done
}
`
