package service

import "muster/provision/internal/etcd/inflow"

// Bytes that bring the member no further must not keep muster waiting for ever.
const (
	// mostSnapshots is the number of transfers after which another one is no progress. etcd begins each from
	// the start, so over a link that breaks, or is slower than the writes, none would be the last.
	mostSnapshots = 3
	// mostIdleBytes may arrive without a change of the applied index.
	mostIdleBytes = 256 << 20
)

// arrival follows a member that receives its data, and has nothing to apply yet.
type arrival struct {
	// atIndex is the first sample with the present applied index.
	first, atIndex, last inflow.Sample
}

// advances reports whether data has arrived since the last sample.
func (a *arrival) advances(now inflow.Sample) bool {
	if now.At.IsZero() {
		return false
	}
	if restarted := now.Bytes < a.last.Bytes; a.first.At.IsZero() || restarted {
		*a = arrival{first: now, atIndex: now}
	}
	last := a.last
	a.last = now
	if now.Applied != a.atIndex.Applied {
		a.atIndex = now
	}
	if now.ReceivesSnapshot() {
		return now.EndedSnapshots < a.first.EndedSnapshots+mostSnapshots
	}
	// While the index moves, it shows better than the bytes whether the member comes closer to the others.
	return now.Applied == last.Applied && now.ReceivesEntries(last) && now.Bytes-a.atIndex.Bytes < mostIdleBytes
}
