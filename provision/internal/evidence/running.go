package evidence

import (
	"context"
	"strings"

	"muster/provision/internal/etcdconfig"
	"muster/provision/remote"
)

// Running is what runs on a host. It can contain secrets, and is not a part of Evidence.
type Running struct {
	// Etcds include those that do not count. Kubernetes has only processes that count.
	Etcds, Kubernetes []Process
	// Pods are the static pods with an etcd, by the path of the manifest.
	Pods map[string]*etcdconfig.Pod
}

// runningScript knows an etcd by its name, or by the database that it has mapped.
const runningScript = `mapping=$(grep -ls /member/snap/db /proc/[0-9]*/maps 2>/dev/null)
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue
	case $name in
	etcd | kube-apiserver | kube-controller) ;;
	etcdctl | etcdutl | muster*) continue ;;
	*) case $mapping in *"$dir/maps"*) ;; *) continue ;; esac ;;
	esac
	print_process "$dir" "$name" || continue
	part environ; cat "$dir/environ" || [ ! -e "$dir/exe" ] || exit
	case $starter in 'unit '*) unit=${starter#* } ;; *) continue ;; esac
	part 'unit text'; systemctl cat "$unit"
	part 'bound by'; systemctl show -p BoundBy --value "$unit"
	part transient; systemctl show -p Transient --value "$unit"
done
for file in /etc/kubernetes/manifests/*; do
	if [ -f "$file" ]; then part manifest; printf '%s\n' "$file"; cat "$file" || exit; fi
done`

// ReadRunning needs root.
func ReadRunning(ctx context.Context, h Host) Reading[Running] {
	ctx, cancel := within(ctx, h.Remote.Limit(scriptTimeout))
	defer cancel()
	parts, err := readParts(ctx, h.Remote, remote.Command{Label: "look for a running etcd", Script: runningScript})
	r := Running{Pods: map[string]*etcdconfig.Pod{}}
	for _, p := range parts {
		if file, text, _ := strings.Cut(p.text, "\n"); p.name == "manifest" {
			if pod, err := etcdconfig.OfManifest(text); err == nil { // the others run no etcd
				r.Pods[file] = pod
			}
		}
	}
	for _, p := range processesIn(parts) {
		switch {
		case strings.HasPrefix(p.Name, "kube-"):
			if p.Counts && p.HostNetwork {
				r.Kubernetes = append(r.Kubernetes, p)
			}
		case len(p.Arguments) == 0 || p.Arguments[0] != "gateway" && p.Arguments[0] != "grpc-proxy":
			r.Etcds = append(r.Etcds, p)
		}
	}
	return readingOf(r, err)
}
