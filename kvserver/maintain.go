package kvserver

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/jonboulle/clockwork"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/api/etcdapi"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/maintenance/corruptcheck"
	"muster/kvserver/internal/store/v2tree"
	"muster/kvserver/internal/store/v2tree/v2pb"
)

// recoverFromNoSpace starts to disarm NOSPACE automatically, and returns the proposer that lets
// kube-apiserver compact under the alarm. Without AutoDisarmNoSpace it only returns nil.
func (s *Server) recoverFromNoSpace(ctx context.Context) etcdapi.NoSpaceProposer {
	if !s.config.AutoDisarmNoSpace {
		return nil
	}
	s.serve("disarming NOSPACE", func() error { s.replica.DisarmNoSpace(ctx, s.config.disarmBelow()); return nil })
	return s.replica
}

// disarmBelow returns the bytes in use at which NOSPACE ends: 90 % of the quota. A small quota needs
// a larger share, or the next request would raise the alarm again.
func (c *Config) disarmBelow() int64 {
	quota := c.quota()
	if quota < 0 {
		return math.MaxInt64
	}
	return quota - max(quota/10, min(int64(c.MaxRequestBytes), quota/2))
}

// compareMembers runs the data corruption checks: it answers the checks of the other
// members, compares this member's data with theirs before it serves clients if that
// is configured, and does so at regular intervals while this member is the leader.
// member reports whether this member had data before this start.
func (s *Server) compareMembers(ctx context.Context, hashes *corruptcheck.Service, member bool) error {
	m := s.replica.Machine()
	hashes.Answer(m.History())
	checker := corruptcheck.New(corruptcheck.Config{
		Self: s.replica.Member(), Keys: m.History(),
		Members: func() (ids []uint64) {
			for _, member := range m.Members() {
				ids = append(ids, member.ID)
			}
			return ids
		},
		Revisions: func() (current, compacted int64) { return m.Revision(), m.CompactedRevision() },
		Conn:      s.replica.MemberConn,
		Linearize: s.replica.Linearize,
		Leading:   s.leads,
		Alarm:     s.raiseCorrupt,
		Reach:     2 * s.config.ElectionTimeout, Timeout: s.config.requestTimeout(), Clock: clockwork.NewRealClock(), Logger: s.config.Logger,
	})
	if member && s.config.InitialCorruptCheck {
		if err := s.checkAtStart(ctx, checker); err != nil {
			return fmt.Errorf("initial corruption check: %w", err)
		}
	}
	if interval := s.config.CorruptCheckTime; interval > 0 {
		s.serve("corruption check", func() error { checker.Watch(ctx, interval); return nil })
	}
	if s.config.CompactHashCheck {
		interval := s.config.CompactHashCheckTime
		s.serve("compaction hash check", func() error { checker.WatchCompactions(ctx, interval); return nil })
	}
	return nil
}

func (s *Server) raiseCorrupt(ctx context.Context, member uint64) error {
	return s.propose(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: member}})
}

// v2ExpiryInterval is how often the leader looks for expired v2 keys; the same as in
// etcd.
const v2ExpiryInterval = 500 * time.Millisecond

// expireV2 deletes expired v2 keys while this member is the leader, whether or not
// it serves the v2 API.
func (s *Server) expireV2(ctx context.Context) {
	for range periodic.Every(ctx.Done(), s.config.Platform.Interval(v2ExpiryInterval)) {
		term, leading := s.replica.Leading()
		if !leading {
			continue
		}
		next, some, err := s.replica.Machine().V2().NextExpiry()
		now := time.Now()
		if err == nil && (!some || next.After(now)) {
			continue
		}
		if err == nil {
			err = s.removeExpiredV2(ctx, term, now)
		}
		if err != nil && ctx.Err() == nil {
			s.config.Logger.Warn("cannot delete expired v2 keys; retrying", "error", err)
		}
	}
}

func (s *Server) removeExpiredV2(ctx context.Context, term uint64, now time.Time) error {
	request, err := v2tree.Wrap(&v2pb.Request{Method: v2pb.Request_SYNC, Time: now.UnixNano()})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.requestTimeout())
	defer cancel()
	outcome, err := s.replica.ProposeLeading(ctx, term, request)
	return errors.Join(err, outcome.Err)
}

func (s *Server) leads() bool {
	_, leading := s.replica.Leading()
	return leading
}

// propose replicates a request of this member's own.
func (s *Server) propose(ctx context.Context, request *pb.InternalRaftRequest) error {
	ctx, cancel := context.WithTimeout(ctx, s.config.requestTimeout())
	defer cancel()
	outcome, err := s.replica.Propose(ctx, request)
	if err == nil {
		err = outcome.Err
	}
	return err
}

// requests counts the operations on keys that this member has served or applied.
func (s *Server) requests() int64 {
	counts := s.metrics.replica.Operations
	return counts.Puts.Load() + counts.Deletes.Load() + counts.Ranges.Load() + counts.Txns.Load()
}
