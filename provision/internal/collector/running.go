package collector

import (
	"context"
	_ "embed"
	"strings"

	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/query"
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
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label: "look for a running etcd", Functions: processFunctions, Script: runningScript,
	})
	r := Running{Pods: map[string]*etcdconfig.Pod{}}
	for _, s := range sections.Named("manifest") {
		if pod, err := etcdconfig.OfManifest(s.Output); err == nil { // the others run no etcd
			r.Pods[s.Subject] = pod
		}
	}
	for _, p := range processesIn(sections) {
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
