package collector

import (
	"fmt"
	"slices"

	"muster/provision/internal/engine"
)

// TargetOf returns the cluster of a run, with the hosts that it leaves out at the end.
func TargetOf(r *engine.Run) Target {
	s := Target{Cluster: r.Cluster}
	for _, h := range slices.Concat(r.Hosts, r.Absent) {
		s.Hosts = append(s.Hosts, TargetHost(h))
	}
	return s
}

// TargetHost returns one host of a run.
func TargetHost(h *engine.Host) Host {
	known := Host{Name: h.Name, Want: h.Want, Remote: h.Remote, Facts: h.Facts, Serving: h.Serving, ClientPort: h.Server.ClientPort}
	if h.Remote == nil {
		known.Err = fmt.Errorf("%s cannot be reached", h.Name)
	}
	if h.Move != nil {
		known.NewDataDir = h.Move.To
	}
	return known
}
