package converge

import (
	"path"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
)

// Copy describes a cluster that was restored beside its running original.
type Copy struct {
	*engine.Run

	Is bool
	// Spares is the backup place of the original; empty if it has none.
	Spares string
	// Decided is set by a restore, whose result the records of the hosts do not show yet.
	Decided bool
}

// Find sets Is and Spares from the records of the hosts.
func (s *Copy) Find() {
	if s.Decided {
		return
	}
	recorded := s.Only(func(h *engine.Host) bool { return h.Facts.Record.CA != "" })
	if len(recorded) == 0 {
		s.Is, s.Spares = workstation.IsSeparate(s.Cluster), collector.SparedPlace(s.Cluster)
		return
	}
	s.Is, s.Spares = false, ""
	if !slices.ContainsFunc(recorded, func(h *engine.Host) bool { return !h.Facts.Record.Copy }) {
		s.Is, s.Spares = true, recorded[0].Facts.Record.Spares
	}
}

// BackupBelongsToOriginal reports whether the backup place of the inventory belongs to the original of this cluster.
func (s *Copy) BackupBelongsToOriginal() bool {
	b := s.Cluster.Backup
	return b != nil && b.To != "" && path.Clean(b.To) == path.Clean(s.Spares)
}

// OwnsBackup reports whether the cluster has a backup location that is not that of an original, as staging has.
func (s *Copy) OwnsBackup() bool {
	return s.Cluster.Backup != nil && s.Cluster.Backup.To != "" && !s.BackupBelongsToOriginal()
}

// End is for a cluster whose data is deleted: with that data it has ceased to be a copy.
func (s *Copy) End() error {
	return workstation.EndCopy(s.Cluster, s.OwnsBackup()) // that location has a history, of which only this ledger knows the end
}
