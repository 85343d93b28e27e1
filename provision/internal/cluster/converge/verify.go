package converge

import (
	"context"
	"fmt"

	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/plan"
)

// Verifier verifies the cluster after its changes.
type Verifier struct {
	*engine.Run
	members      *membership.Cluster
	observer     *Observer
	ledger       *Ledger
	certificates *Certificates
}

// Verify verifies that every member is healthy, and records the IDs on the hosts. The members then
// need their former addresses no longer.
func (s *Verifier) Verify(ctx context.Context) error {
	views, err := s.members.Verify(ctx)
	if err != nil {
		return err
	}
	s.observer.Roster.Views = views
	if err := s.On(s.Hosts, func(h *engine.Host) error { return recordIDs(ctx, h, views[h.Name]) }); err != nil {
		return err
	}
	s.ledger.remember()
	return s.On(s.Hosts, func(h *engine.Host) error { return s.certificates.writePeerFiles(ctx, h, plan.WriteAfterMove) })
}

// recordIDs compares the member with what the host remembers, and records its IDs.
func recordIDs(ctx context.Context, h *engine.Host, v etcdclient.View) error {
	cluster := fmt.Sprintf("%x", v.ClusterID)
	if was := h.Facts.Record.ClusterID; was != "" && was != cluster {
		cause := fmt.Errorf("%s: the member is in cluster %s, but this host was in cluster %s, "+
			"so the data directory belongs to another cluster", h.Name, cluster, was)
		return hint.Add(cause, "run muster status: it offers to adopt data that was restored by hand; "+
			"otherwise stop the member and restore the right directory")
	}
	h.Take(plan.WriteIDs)
	return install.Verified(ctx, h, cluster, fmt.Sprintf("%x", v.MemberID))
}
