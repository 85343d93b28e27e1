package evidence

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"muster/provision/internal/etcdconfig"
	"muster/provision/remote"
)

// Process is an etcd, or a part of Kubernetes' control plane, that runs on a host.
type Process struct {
	PID, Name, Program, WorkingDir, Cgroup string
	Arguments                              []string
	// Flags are those of the arguments and of etcd's variables.
	Flags etcdconfig.Flags
	// Unit is the service that exists to run this process, and UnitText its files.
	Unit, UnitText string
	// BoundBy are the units that cannot run without that service.
	BoundBy     []string
	HostNetwork bool
}

// Running is what runs on a host. It can contain secrets, and is not a part of Evidence.
type Running struct {
	Etcds, Kubernetes []Process
	// Pods are the static pods with an etcd, by the path of the manifest.
	Pods map[string]*etcdconfig.Pod
}

// processScript knows an etcd by its name, or by the database that it has mapped. A service counts
// only if the process, or a shell that has started it, is its main process: cron and sshd have children, too.
const processScript = `mark=$1
part() { printf '%s%s\n' "$mark" "$1"; }
unit_of() (
	while IFS=: read -r _ _ group; do
		case $group in *.service) unit=${group##*/} ;; *) continue ;; esac
		[ "$(systemctl show -p Transient --value "$unit")" != yes ] || continue
		main=$(systemctl show -p MainPID --value "$unit")
		case $(readlink "/proc/$main/exe") in
		*sh | */busybox) grep -q "^PPid:.$main\$" "$1/status" || continue ;;
		*) [ "/proc/$main" = "$1" ] || continue ;;
		esac
		echo "$unit"
		break
	done <"$1/cgroup"
)
mapping=$(grep -ls /member/snap/db /proc/[0-9]*/maps 2>/dev/null)
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue
	case $name in
	etcd | kube-apiserver | kube-controller) ;;
	etcdctl | etcdutl | muster*) continue ;;
	*) case $mapping in *"$dir/maps"*) ;; *) continue ;; esac ;;
	esac
	part pid; echo "${dir##*/}"
	part name; echo "$name"
	for file in cmdline environ cgroup; do
		part "$file"
		cat "$dir/$file" || [ ! -e "$dir/exe" ] || exit
	done
	for link in exe cwd; do part "$link"; readlink "$dir/$link"; done
	if [ "$(readlink "$dir/ns/net")" = "$(readlink /proc/self/ns/net)" ]; then part network; echo host; fi
	unit=$(unit_of "$dir")
	if [ -n "$unit" ]; then
		part unit; echo "$unit"
		part 'unit text'; systemctl cat "$unit"
		part 'bound by'; systemctl show -p BoundBy --value "$unit"
	fi
	part end
done
for file in /etc/kubernetes/manifests/*; do
	if [ -f "$file" ]; then part manifest; echo "$file"; cat "$file" || exit; fi
done`

// ReadRunning needs root.
func ReadRunning(ctx context.Context, h Host) Reading[Running] {
	mark := rand.Text() // no process can have it in its arguments
	out, err := h.run(ctx, remote.Command{Label: "look for a running etcd", Script: processScript, Args: []string{mark}})
	if failed := (*remote.CommandError)(nil); errors.As(err, &failed) { // its output has the variables
		err = fmt.Errorf("%s: read the processes in /proc: %w", h.Name, cmp.Or(failed.Err, fmt.Errorf("exit status %d", failed.ExitStatus)))
	}
	return readingOf(parseRunning(strings.Split(out, mark)), err)
}

func parseRunning(parts []string) Running {
	r, fields := Running{Pods: map[string]*etcdconfig.Pod{}}, map[string]string{}
	for _, part := range parts {
		switch name, value, _ := strings.Cut(part, "\n"); name {
		case "manifest":
			file, text, _ := strings.Cut(value, "\n")
			if pod, err := etcdconfig.OfManifest(text); err == nil { // the others run no etcd
				r.Pods[file] = pod
			}
		case "end":
			r.add(fields)
			clear(fields)
		default:
			fields[name] = strings.TrimSuffix(value, "\n")
		}
	}
	return r
}

func (r *Running) add(fields map[string]string) {
	p := Process{
		PID: fields["pid"], Name: fields["name"], Program: strings.TrimSuffix(fields["exe"], " (deleted)"), WorkingDir: fields["cwd"], Cgroup: fields["cgroup"],
		Arguments: strings.Split(strings.TrimSuffix(fields["cmdline"], "\x00"), "\x00")[1:],
		Unit:      fields["unit"], UnitText: fields["unit text"], BoundBy: strings.Fields(fields["bound by"]), HostNetwork: fields["network"] != "",
	}
	p.Flags = etcdconfig.Of(p.Arguments, strings.Split(fields["environ"], "\x00"))
	switch {
	case fields["cmdline"] == "": // it has ended
	case strings.HasPrefix(p.Name, "kube-"):
		if p.HostNetwork {
			r.Kubernetes = append(r.Kubernetes, p)
		}
	case len(p.Arguments) == 0 || p.Arguments[0] != "gateway" && p.Arguments[0] != "grpc-proxy":
		r.Etcds = append(r.Etcds, p)
	}
}
