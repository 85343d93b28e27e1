package restore

import (
	"context"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/preflight"
)

// storedCopies is the number of copies of a snapshot that are on a host at most: the snapshot, and the
// store that is created from it, which needs more while it is created.
const storedCopies = 3

// Room returns the free space in bytes that data from a snapshot of a size needs.
func Room(size int64) int64 { return storedCopies*size + preflight.DataMinimum }

// Preflight refuses to begin when the restore cannot succeed. Existing data is moved aside if it
// belongs to this cluster.
func (s *Restore) Preflight(ctx context.Context) error {
	if err := preflight.Outdated(s.Run, s.PKI); err != nil {
		return err
	}
	if err := s.Checks.CheckHosts(s.evidence(ctx)); err != nil {
		return err
	}
	found, err := preflight.Examiner{Run: s.Run, Store: s.PKI}.Examine(s.Hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock, s.checkRoom,
		preflight.AsRoot(preflight.Ports(nil)),
	)
	if err != nil {
		return err
	}
	if err := s.Checks.Refuse(found); err != nil {
		return err
	}
	if err := s.Servers.FindPrograms(ctx); err != nil {
		return err
	}
	data := converge.NewData{Hosts: s.due(), Builds: s.plan().Builds, Size: s.Contents.Size, InUse: s.inUse}
	if err := s.Servers.CheckOutcome(ctx, data); err != nil {
		return err
	}
	return preflight.Paths{Run: s.Run, Programs: s.Programs, Members: s.Hosts, IsNew: func(*engine.Host) bool { return true }}.Check(ctx)
}

func (s *Restore) checkRoom(e *preflight.Exam) error {
	if s.getsData(e.Host) {
		datasource.CheckRoom(e, "restoring the snapshot", Room(s.Contents.Size))
	}
	return nil
}
