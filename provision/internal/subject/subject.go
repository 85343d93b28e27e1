// Package subject describes the hosts of a run to package evidence, which knows no run.
package subject

import (
	"fmt"
	"slices"

	"muster/provision/engine"
	"muster/provision/internal/evidence"
)

// Of returns the cluster of a run, with the hosts that it leaves out at the end.
func Of(r *engine.Run) evidence.Subject {
	s := evidence.Subject{Cluster: r.Cluster}
	for _, h := range slices.Concat(r.Hosts, r.Absent) {
		s.Hosts = append(s.Hosts, Host(h))
	}
	return s
}

// Host returns one host of a run.
func Host(h *engine.Host) evidence.Host {
	known := evidence.Host{Name: h.Name, Want: h.Want, Remote: h.Remote, Facts: h.Facts, Serving: h.Serving, ClientPort: h.Server.ClientPort}
	if h.Remote == nil {
		known.Err = fmt.Errorf("%s cannot be reached", h.Name)
	}
	if h.Move != nil {
		known.NewDataDir = h.Move.To
	}
	return known
}
