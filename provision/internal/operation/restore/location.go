package restore

import (
	"context"

	"muster/provision/internal/step/datasource"
	"muster/templates/shellword"
)

// CheckLocation refuses a restore whose cluster would write into the backup of a cluster with another name. It comes after
// FindPresent, which decides whether the cluster is a copy. A recovery and an interrupted restore go on, because their
// cluster is down; its members then check the location themselves.
func (s *Restore) CheckLocation(ctx context.Context) error {
	if s.Recovers || s.plan().Inherits {
		return nil
	}
	more := ""
	if s.Source.Place != "" { // the source must not change with the inventory
		more = ", and name the source: " + shellword.Join("muster", "restore", s.Source.Place)
	}
	return datasource.CheckOwner(s.Observer.Sources(), s.evidence(ctx).Spans(), more)
}
