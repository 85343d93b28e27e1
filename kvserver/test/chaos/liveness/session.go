package liveness

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/chaos/cluster"
)

const (
	// ShortTTL must be enough while the leader changes. One renewal that waits for the request
	// timeout of a member loses such a lease.
	ShortTTL = 4 * time.Second
	// LongTTL must be enough for every fault.
	LongTTL = ServiceLimit
	// renewalPause is so short that every fault meets a renewal.
	renewalPause = 5 * time.Millisecond
	// A member that answers enoughReads in a row, with readPause between them, has had the time for
	// one renewal on any machine.
	enoughReads = 15
	readPause   = 100 * time.Millisecond
)

// Session is a lease that is renewed through one member. Like etcd's client, it waits for each
// answer without a timeout.
type Session struct {
	checker *Checker
	member  string
	client  pb.LeaseClient
	id      int64
	ttl     time.Duration
	renewed chan struct{}
	reads   atomic.Int64 // that the member has answered since the last renewal

	lost chan struct{}
	// waited is the time from the last successful renewal to the loss, and overloaded whether
	// the machine explains it.
	waited     time.Duration
	overloaded bool
}

// Hold grants a lease, and renews it until ctx ends.
func (c *Checker) Hold(ctx context.Context, m *cluster.Member, ttl time.Duration) (*Session, error) {
	client, err := c.Cluster.Leases(m)
	if err != nil {
		return nil, err
	}
	kv, err := c.Cluster.KV(m)
	if err != nil {
		return nil, err
	}
	s := &Session{checker: c, member: m.Name, client: client, ttl: ttl, renewed: make(chan struct{}), lost: make(chan struct{})}
	granting, cancel := c.Clock.WithTimeout(ctx, ServiceLimit)
	defer cancel()
	return s, cluster.Until(granting, func(attempt context.Context) error {
		sent, onClock := time.Now(), c.Clock.Now()
		granted, err := client.LeaseGrant(attempt, &pb.LeaseGrantRequest{TTL: int64(ttl.Seconds())})
		if err != nil {
			return fmt.Errorf("grant a lease through %s: %w", m.Name, err)
		}
		s.id = granted.GetID()
		go s.read(ctx, kv)
		go s.keep(ctx, sent, onClock)
		return nil
	})
}

func (s *Session) read(ctx context.Context, kv pb.KVClient) {
	for ; ctx.Err() == nil; <-time.After(readPause) {
		if _, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("health")}); err == nil {
			s.reads.Add(1)
		}
	}
}

func (s *Session) keep(ctx context.Context, last time.Time, lastOnClock time.Duration) {
	for ; ctx.Err() == nil; <-time.After(s.checker.Cluster.Pace(renewalPause)) {
		sent, onClock := time.Now(), s.checker.Clock.Now()
		left, err := cluster.Renew(ctx, s.client, s.id)
		if err != nil {
			continue
		}
		if left == 0 {
			s.waited = time.Since(last)
			uncounted := s.waited - (s.checker.Clock.Now() - lastOnClock)
			s.overloaded = uncounted > s.ttl/4 && s.reads.Load() < enoughReads
			close(s.lost)
			return
		}
		last, lastOnClock = sent, onClock
		s.reads.Store(0)
		select {
		case s.renewed <- struct{}{}:
		default:
		}
	}
}

// Survives checks that the lease can still be renewed.
func (s *Session) Survives(ctx context.Context, situation string) {
	limited, cancel := s.checker.Clock.WithTimeout(ctx, ServiceLimit)
	defer cancel()
	for range 2 { // the first answer can be older than the fault
		select {
		case <-s.renewed:
			continue
		case <-s.lost:
			if s.overloaded {
				s.checker.Happened(s.member, "lost a lease while the machine was overloaded")
			} else {
				s.checker.Violate("lease lost", "a lease of %v that was renewed through %s expired after %s; no renewal succeeded for %v", s.ttl, s.member, situation, s.waited.Round(time.Millisecond))
			}
		case <-limited.Done():
			if ctx.Err() == nil {
				s.checker.Violate("not served", "%s renews no lease %v after %s", s.member, ServiceLimit, situation)
			}
		}
		return
	}
}

// Revoke ends the lease through any member, so that LeasesExpire need not wait for it.
func (s *Session) Revoke(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, m := range s.checker.Cluster.Members() {
		if client, err := s.checker.Cluster.Leases(m); err == nil {
			if _, err := client.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: s.id}); err == nil {
				return
			}
		}
	}
}
