package converge

import (
	"cmp"
	"context"

	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/preflight"
)

// NewData is the snapshot that a restore gives some hosts. It is zero for a command that keeps the data.
type NewData struct {
	Hosts []*engine.Host
	// Builds reports that a musterd of this release builds the new data on them.
	Builds bool
	// Size is that of the file. InUse reads it for the bytes that count for the quota of an etcd, or else of a musterd.
	Size  int64
	InUse func(ctx context.Context, ofEtcd bool) (int64, error)
	// Serves is set for the data of a running cluster, whose clients must not be worse off afterwards.
	Serves bool
}

// CheckOutcome judges the cluster that apply, a move or a restore will produce, and refuses before the first change.
// It comes after FindPrograms, because it depends on the server that each host gets.
func (s *Servers) CheckOutcome(ctx context.Context, data NewData) error {
	if err := kube.CheckRequests(ctx, s.Run); err != nil {
		return err
	}
	found := &preflight.Error{}
	s.checkJoining(ctx, found)
	s.checkRestoredQuota(ctx, found, data)
	s.checkWayBack(ctx, found, data)
	return cmp.Or(ctx.Err(), found.OrNil())
}

// CheckQuota is the part of CheckOutcome that needs no program.
func (s *Servers) CheckQuota(ctx context.Context, data NewData) error {
	found := &preflight.Error{}
	s.checkRestoredQuota(ctx, found, data)
	return cmp.Or(ctx.Err(), found.OrNil())
}
