package hostdata

import (
	_ "embed"

	"muster/provision/base/section"
)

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
var StarterFunctions = section.Functions + starterSource

//go:embed scripts/starter.sh
var starterSource string

// APIServerUnitsFunction prints the names of the services that start a kube-apiserver. Only root can write their files.
var APIServerUnitsFunction = section.Functions + `apiserver_units() {
	answers 1,2 grep -lsE -e '--etcd-(servers|cafile)|^ExecStart=[^ ]*/kube-apiserver' ` +
	`/etc/systemd/system/*.service /usr/lib/systemd/system/kube*.service |
		while read -r file; do
			case $file in *@.service) ;; /etc/*) echo "${file##*/}" ;; *) [ -e "/etc/systemd/system/${file##*/}" ] || echo "${file##*/}" ;; esac
		done
}
`
