package collector

import (
	"context"
	_ "embed"
	"strings"

	"muster/provision/internal/etcd/etcdconfig"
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
//
//go:embed scripts/running.sh
var runningScript string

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
