package checkup

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/provision/archive"
	"muster/provision/engine"
	"muster/provision/internal/copies"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/ledger"
	"muster/provision/membership"
)

// apartFrom reports whether no host has a member of a cluster, nor of another one that is no copy.
func (c *checkup) apartFrom(clusterID string) bool {
	for i, h := range c.Observation.Hosts {
		former := h.ClusterID == clusterID && (h.CloneOf != "" || h.WasRemoved())
		ofCopy := h.ClusterID != clusterID && c.hosts[i].Facts.Record.Copy
		if h.ClusterID != "" && !former && !ofCopy {
			return false
		}
	}
	return true
}

// findOriginal looks for a quorum at the endpoints that clones, the ledger and the backup know.
func (c *checkup) findOriginal(ctx context.Context, remembered ledger.Entry) {
	from := slices.IndexFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.Unreachable == "" })
	var known []diagnosis.Original
	for _, h := range c.Observation.Hosts {
		if h.CloneOf != "" {
			known = append(known, diagnosis.Original{ClusterID: h.ClusterID, Endpoints: []string{h.CloneOf}})
		}
	}
	known = append(known, diagnosis.Original{ClusterID: remembered.ClusterID, Endpoints: endpoints(remembered.Members)})
	for _, span := range c.foreignEnds() {
		known = append(known, originalOf(span))
	}
	for _, candidate := range known {
		if from >= 0 && c.apartFrom(candidate.ClusterID) && c.hasQuorum(ctx, c.hosts[from], candidate) {
			c.Original = &candidate
			return
		}
	}
}

func originalOf(span archive.Span) diagnosis.Original {
	return diagnosis.Original{ClusterID: span.Cluster, Endpoints: strings.Fields(strings.ReplaceAll(span.Endpoints, ",", " "))}
}

// foreignEnds returns the ends of the histories in the backup that may be those of an original.
func (c *checkup) foreignEnds() []archive.Span {
	return slices.DeleteFunc(archive.Candidates(c.Spans(), time.Time{}), func(span archive.Span) bool {
		return !c.apartFrom(span.Cluster) || slices.Contains(c.Ledger.Replaced, span.Cluster)
	})
}

// hasQuorum reports whether a member of a cluster has a leader. Without certificates, a majority that
// listens has to do.
func (c *checkup) hasQuorum(ctx context.Context, from *engine.Host, cluster diagnosis.Original) bool {
	var asking sync.WaitGroup
	var listening, led atomic.Int32
	for _, at := range cluster.Endpoints {
		if slices.ContainsFunc(c.hosts, func(h *engine.Host) bool { return h.Serving.ClientURL == at }) {
			continue
		}
		asking.Go(func() {
			if status := c.statusAt(ctx, from, at); status != nil && status.Leader != 0 && hexID(status.Header.ClusterId) == cluster.ClusterID {
				led.Add(1)
			} else if c.client == nil && membership.IsListening(ctx, from, at) {
				listening.Add(1)
			}
		})
	}
	asking.Wait()
	return led.Load() > 0 || int(listening.Load()) > len(cluster.Endpoints)/2
}

// findWriter finds an original behind a firewall: its continuous backup still grows. It waits only if
// the last write is recent.
func (c *checkup) findWriter(ctx context.Context, tools *copies.Reader) {
	if c.Backup == nil {
		return
	}
	pause := min(c.Backup.Every*3/2, time.Minute) + time.Second
	recent := slices.DeleteFunc(c.foreignEnds(), func(span archive.Span) bool { return time.Since(span.To) > 2*pause })
	if len(recent) == 0 {
		return
	}
	select {
	case <-time.After(pause):
	case <-ctx.Done():
		return
	}
	c.readStore(ctx, tools)
	for _, now := range c.foreignEnds() {
		if slices.ContainsFunc(recent, func(then archive.Span) bool { return then.Name() == now.Name() && then.Index < now.Index }) {
			c.Original = new(originalOf(now))
		}
	}
}
