package evidence

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/desired"
	"muster/provision/remote"
)

// componentsLimit ends the wait for a machine whose disk hangs.
const componentsLimit = 20 * time.Second

// printFile omits a key that is in the same file as a certificate.
const printFile = `print_file() {
	printf '\n@file\n%s\n' "$(stat -L -c %Y -- "$1" 2>/dev/null)"
	[ -e "$1" ] || return 0
	inside=
	while IFS= read -r line || [ -n "$line" ]; do
		case $line in *'BEGIN CERTIFICATE'*) inside=1 ;; esac
		[ -z "$inside" ] || printf '%s\n' "$line"
		case $line in *'END CERTIFICATE'*) inside= ;; esac
	done <"$1"
}
`

// componentsScript prints records that begin with a line "@KIND". A process in another network namespace
// belongs to a nested cluster. The kernel cuts the name of a process at 15 characters.
// With both versions of cgroups, the one that systemd does not use has only the root.
//
// Any user can give a process one of these names, and muster opens the files in its arguments as root. So
// only root, the kubelet and the system's units count. A user can name the groups below a unit, and can
// become root by a setuid program.
const componentsScript = `print_file "$1" || exit
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue
	case $name in kube-apiserver | kube-controller | kube-scheduler) ;; *) continue ;; esac
	[ "$(readlink "$dir/ns/net")" = "$(readlink /proc/self/ns/net)" ] || continue
	group=$(grep -m 1 -E '(^0:|:name=systemd):/.' "$dir/cgroup") main=
	case $group in *.service) main=$(systemctl show -p MainPID "${group##*/}") ;; esac
	case ${group#*:*:} in
	/kubepods*) counts=yes ;;
	*.service/* | *.scope/*) counts= ;;
	*"$name"*.service) counts=yes ;;
	*) [ "$main" = "MainPID=${dir##*/}" ] && counts=yes || counts= ;;
	esac
	program=$(readlink "$dir/exe")
	case ${program##*/} in "$name"*) ! grep -qs -E '^Uid:[[:space:]]+0[[:space:]]' "$dir/status" || counts=yes ;; esac
	[ -n "$counts" ] || continue
	printf '\n@process\n%s\n%s\n%s\n%s\n' "$(cat "$dir/stat")" "$(grep '^btime ' /proc/stat)" "$group" "$main"
	cat "$dir/cmdline"
done
for name in kube-apiserver kube-controller-manager kube-scheduler; do
	[ -e "/etc/kubernetes/manifests/$name.yaml" ] || continue
	set -- /var/log/pods/kube-system_"$name"-*
	if [ -e "$1" ] && systemctl is-active kubelet >/dev/null; then printf '\n@pod\n%s' "$name"; fi
done
true`

// ControlPlaneMachine is the control plane of one machine.
type ControlPlaneMachine struct {
	Processes []Component
	// Delivered is the client certificate at the path that muster manages.
	Delivered ComponentFile
}

// ReadComponents needs root.
func ReadComponents(ctx context.Context, host *remote.Host) (m ControlPlaneMachine, err error) {
	limit := host.Limit(componentsLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	m.Delivered.Path = desired.KubernetesCert
	result, err := host.Run(ctx, remote.Command{Label: "list the processes of Kubernetes", Functions: printFile, Script: componentsScript, Args: []string{m.Delivered.Path}})
	if err != nil {
		return m, err
	}
	for record := range strings.SplitSeq(result.Stdout, "\n@") {
		switch kind, text, _ := strings.Cut(record, "\n"); kind {
		case "file":
			m.Delivered.fill(text)
		case "process":
			if p, ok := parseComponent(text); ok {
				m.Processes = append(m.Processes, p)
			}
		case "pod":
			if !slices.ContainsFunc(m.Processes, func(p Component) bool { return p.Name == text }) {
				m.Processes = append(m.Processes, Component{Name: text, Pod: true})
			}
		}
	}
	return m, readFiles(ctx, host, m.Processes)
}

func (f *ComponentFile) fill(record string) {
	changed, text, _ := strings.Cut(record, "\n")
	if seconds, err := strconv.ParseInt(changed, 10, 64); err == nil {
		f.Text, f.Changed = text, time.Unix(seconds, 0)
	}
}

var podGroup = regexp.MustCompile(`kubepods|/k8s\.io/`)

// parseComponent returns false for another program with a similar name, and for a process that has just ended.
func parseComponent(record string) (p Component, ok bool) {
	const startField, ticksPerSecond = 21, 100 // proc(5)
	lines := strings.SplitN(record, "\n", 5)
	stat := strings.Fields(lines[0])
	if len(lines) < 5 || len(stat) <= startField {
		return p, false
	}
	var boot, ticks int64
	if _, err := fmt.Sscanf(lines[1]+" "+stat[startField], "btime %d %d", &boot, &ticks); err != nil {
		return p, false
	}
	p = Component{PID: stat[0], Started: time.Unix(boot, 0).Add(time.Duration(ticks) * (time.Second / ticksPerSecond)), args: strings.Split(lines[4], "\x00")}
	p.Name, p.Pod = path.Base(p.args[0]), podGroup.MatchString(lines[2])
	// A process that was started by hand is in the unit of sshd or of a container runtime.
	if unit := path.Base(lines[2]); lines[3] == "MainPID="+p.PID || lines[3] != "" && strings.Contains(unit, p.Name) {
		p.Unit = unit
	}
	p.CA.Path, p.Client.Path = p.Flag("etcd-cafile"), p.Flag("etcd-certfile")
	return p, slices.Contains([]string{APIServer, ControllerManager, Scheduler}, p.Name)
}

// readFiles reads the files as the processes see them, which may be in containers.
func readFiles(ctx context.Context, host *remote.Host, all []Component) error {
	var files []*ComponentFile
	var paths []string
	for i, p := range all {
		for _, f := range []*ComponentFile{&all[i].CA, &all[i].Client} {
			if f.Path != "" {
				files, paths = append(files, f), append(paths, p.sees(f.Path))
			}
		}
	}
	if len(files) == 0 {
		return nil
	}
	result, err := host.Run(ctx, remote.Command{
		Label: "read the certificates of the kube-apiserver", Functions: printFile, Script: `for file in "$@"; do print_file "$file" || exit; done`, Args: paths,
	})
	for i, record := range strings.SplitN(result.Stdout, "\n@file\n", len(files)+1)[1:] {
		files[i].fill(record)
	}
	return err
}

// sees returns the path at which root finds a file of the process.
func (p Component) sees(file string) string {
	if path.IsAbs(file) {
		return "/proc/" + p.PID + "/root" + file
	}
	return "/proc/" + p.PID + "/cwd/" + file
}
