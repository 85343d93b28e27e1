package replica

import (
	"context"
	"sync"
	"time"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/internal/store/machine"
)

// probeInterval is about etcd's.
const probeInterval = 3 * time.Second

// prober sends a request to every other member at regular intervals, so that the
// metrics always have the round-trip times.
type prober struct {
	self       uint64
	members    func() []machine.Member
	removed    func() []uint64
	peers      *peers
	metrics    *metrics.Peers
	roundTrips *roundTrips
	interval   time.Duration
}

// run probes until ctx ends.
func (p *prober) run(ctx context.Context) {
	answered := map[uint64]bool{}
	for {
		present := map[uint64]bool{}
		var mu sync.Mutex
		var probes sync.WaitGroup
		for _, member := range p.members() {
			if member.ID == p.self {
				continue
			}
			probes.Go(func() {
				took, err := p.probe(ctx, member)
				if ctx.Err() != nil {
					return
				}
				p.metrics.Probed(p.self, member.ID, took, err, answered[member.ID])
				mu.Lock()
				present[member.ID] = err == nil
				mu.Unlock()
				if err == nil {
					p.roundTrips.observe(member.ID, took)
				}
			})
		}
		probes.Wait()
		for _, member := range p.removed() { // each time, because a late message creates its series again
			p.metrics.Forget(p.self, member)
		}
		answered = present
		if !tick(ctx, periodic.Until(p.interval)) {
			return
		}
	}
}

func (p *prober) probe(ctx context.Context, member machine.Member) (took time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	client, err := p.peers.ready(ctx, member.ID, member.PeerURLs)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	_, err = client.Term(ctx, &peerpb.TermRequest{})
	return time.Since(began), err
}
