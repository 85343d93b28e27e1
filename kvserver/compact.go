package kvserver

import (
	"context"
	"slices"

	"github.com/jonboulle/clockwork"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/api/etcdapi"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/maintenance/compaction"
	"muster/kvserver/internal/store/machine"
)

func (s *Server) compactor() compaction.Config {
	return compaction.Config{
		Revision: s.replica.Machine().Revision, Leading: s.leads, Clock: clockwork.NewRealClock(), Logger: s.config.Logger,
		Compact: func(ctx context.Context, rev int64) error { return s.propose(ctx, machine.OwnCompaction(rev)) },
	}
}

// compactAutomatically runs the automatic compaction.
func (s *Server) compactAutomatically(ctx context.Context) (err error) {
	config := s.compactor()
	if config.Retention, err = s.config.retention(); err != nil {
		return err
	}
	s.serve("automatic compaction", func() error { compaction.Run(ctx, config); return nil })
	return nil
}

func (c *Config) retention() (compaction.Retention, error) {
	return compaction.ParseRetention(c.AutoCompactionMode, c.AutoCompactionRetention)
}

// compactNearQuota starts that compaction, unless it is off.
func (s *Server) compactNearQuota(ctx context.Context) {
	if !s.config.CompactNearQuota || s.config.quota() < 0 {
		return
	}
	store, wake := s.replica.Machine(), make(chan struct{}, 1)
	isNoSpace := func(alarm *pb.AlarmMember) bool { return alarm.GetAlarm() == pb.AlarmType_NOSPACE }
	near := &compaction.NearQuota{
		Config: s.compactor(), Quota: s.config.quota(), Settle: s.settleSpace, OldVersions: store.Space().OldVersions,
		InUse: store.Space().InUse, Compacted: store.CompactedRevision, ByClients: store.ClientCompactions,
		NoSpace: func() bool { return slices.ContainsFunc(store.Alarms(), isNoSpace) },
	}
	// The state machine wakes it, because the leader serves none of the writes that arrive at followers.
	store.Space().NotifyFrom(near.Threshold(), wake)
	s.serve("timer of the compaction near the quota", func() error {
		for range periodic.Every(ctx.Done(), s.config.Platform.Interval(compaction.LookInterval)) {
			select {
			case wake <- struct{}{}:
			default:
			}
		}
		return nil
	})
	s.serve("compaction near the quota", func() error {
		found, err := store.Range(ctx, &pb.RangeRequest{Key: []byte(etcdapi.CompactorKey), CountOnly: true})
		near.Begin(err != nil || found.Count > 0)
		for {
			select {
			case <-wake:
				near.Look(ctx)
			case <-ctx.Done():
				return nil
			}
		}
	})
}

func (s *Server) settleSpace(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, s.config.requestTimeout())
	defer cancel()
	if err := s.replica.Linearize(asking); err != nil {
		return err
	}
	defer s.load.Hurry()()
	return s.replica.Machine().Space().Scrub(ctx)
}
