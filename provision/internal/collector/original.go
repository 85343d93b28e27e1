package collector

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/internal/diagnosis"
)

// apartFrom reports whether no host has a member of a cluster, nor of another one that is no copy.
func (c *reader) apartFrom(clusterID string) bool {
	for i, read := range c.Hosts {
		h := read.Facts.OrZero()
		former := h.ClusterID == clusterID && (read.Clone.Present() || h.WasRemoved())
		ofCopy := h.ClusterID != clusterID && c.hosts[i].Facts.Record.Copy
		if h.ClusterID != "" && !former && !ofCopy {
			return false
		}
	}
	return true
}

// findOriginal looks for a quorum at the endpoints that clones, the ledger and the backup know.
func (c *reader) findOriginal(ctx context.Context) (_ diagnosis.Original, unknown error) {
	var known []diagnosis.Original
	for _, h := range c.Hosts {
		if h.Clone.Present() {
			known = append(known, diagnosis.Original{ClusterID: h.Facts.OrZero().ClusterID, Endpoints: []string{h.Clone.OrZero()}})
		}
	}
	ledger := c.Ledger.OrZero()
	known = append(known, diagnosis.Original{ClusterID: ledger.ClusterID, Endpoints: endpoints(ledger.Members), Moves: c.replacesAllMembers()})
	for _, span := range c.foreignEnds() {
		known = append(known, originalOf(span))
	}
	for _, candidate := range known {
		if !c.apartFrom(candidate.ClusterID) {
			continue
		}
		serves, err := c.hasQuorum(ctx, candidate)
		if serves {
			return candidate, nil
		}
		unknown = cmp.Or(unknown, err)
	}
	return diagnosis.Original{}, cmp.Or(unknown, absent("the cluster runs on no other machines"))
}

func originalOf(span archive.Span) diagnosis.Original {
	return diagnosis.Original{ClusterID: span.Cluster, Endpoints: strings.Fields(strings.ReplaceAll(span.Endpoints, ",", " "))}
}

// foreignEnds returns the ends of the histories in the backup that may be those of an original.
func (c *reader) foreignEnds() []archive.Span {
	replaced := c.OwnLedger().Replaced
	return slices.DeleteFunc(c.Catalog().Ends().Windows(), func(span archive.Span) bool {
		return !c.apartFrom(span.Cluster) || slices.Contains(replaced, span.Cluster)
	})
}

// hasQuorum reports whether a member of a cluster has a leader, or else why one could not be asked.
// Without certificates, open ports on a majority count as a quorum.
func (c *reader) hasQuorum(ctx context.Context, cluster diagnosis.Original) (bool, error) {
	var asking sync.WaitGroup
	var listening, led atomic.Int32
	errs := make([]error, len(cluster.Endpoints))
	for i, at := range cluster.Endpoints {
		if slices.ContainsFunc(c.hosts, func(h *Host) bool { return h.Serving.ClientURL == at }) {
			continue
		}
		asking.Go(func() {
			status, err := c.statusAt(ctx, c.anyHost(nil), at)
			if err == nil && status.Leader != 0 && hexID(status.Header.ClusterId) == cluster.ClusterID {
				led.Add(1)
			} else if errors.Is(err, errNoClient) {
				listening.Add(1)
			}
			if !reading.IsAbsent(err) {
				errs[i] = err
			}
		})
	}
	asking.Wait()
	return led.Load() > 0 || int(listening.Load()) > len(cluster.Endpoints)/2, cmp.Or(errs...)
}
