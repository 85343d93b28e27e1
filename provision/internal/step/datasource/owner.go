package datasource

import (
	"fmt"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/engine"
)

// CheckOwner refuses a run after which the cluster would write into a location that has the backup of a cluster with
// another name. spans are those of backup.to. more is added to the hint.
func CheckOwner(s *Run, spans []archive.Span, more string) error {
	if s.Spared {
		return nil
	}
	own := report.Writer{Name: s.Cluster.Name, Token: s.Cluster.Token}
	for _, span := range spans {
		if name := own.Owner(report.Writer{Name: span.ClusterName, Token: span.Token}); name != "" && name != own.Name {
			cause := fmt.Errorf("%s has the backup of cluster %s (timeline %s), so cluster %s must not write there",
				s.Cluster.Backup.To, name, span.Name(), own.Name)
			return engine.Local(hint.Add(cause, "no host was changed; give this cluster a backup.to of its own"+more))
		}
	}
	return nil
}
