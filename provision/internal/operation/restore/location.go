package restore

import (
	"context"

	"muster/provision/internal/step/datasource"
	"muster/templates/shellword"
)

// checkLocation refuses a restore whose cluster would write into the backup of a cluster with another name. It comes after
// findPresent, which decides whether the cluster is a copy. A recovery and an interrupted restore go on, because their
// cluster is down; its members then check the location themselves.
func (s *validation) checkLocation(ctx context.Context) error {
	if s.plan.recovers || s.plan.course().Inherits {
		return nil
	}
	more := ""
	if s.snapshot.Source.Place != "" { // the source must not change with the inventory
		more = ", and name the source: " + shellword.Join("muster", "restore", s.snapshot.Source.Place)
	}
	return datasource.CheckOwner(s.observer.Sources(), s.evidence.read(ctx).Spans(), more)
}
