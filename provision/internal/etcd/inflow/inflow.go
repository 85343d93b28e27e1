// Package inflow tells from the metrics of a member, musterd or etcd, whether it is receiving its data.
package inflow

import (
	"time"

	"muster/kvserver/report"
)

// leastRate, in bytes a second, is ten times what heartbeats and the other messages of an idle cluster take.
// leastBytes keeps one heartbeat between two close samples from reaching that rate.
const leastRate, leastBytes = 16 << 10, 64 << 10

// Sample is the metrics of a member at one time. It is zero for a member that has not answered.
type Sample struct {
	At time.Time
	// Snapshots are arriving, and EndedSnapshots have arrived or failed.
	Snapshots, EndedSnapshots uint64
	// Bytes are from other members. etcd counts a message, and so a snapshot, only at its end.
	Bytes              uint64
	Committed, Applied uint64
}

// Parse reads the body of /metrics.
func Parse(metrics []byte, at time.Time) Sample {
	sum := func(name string) (total uint64) {
		for _, series := range report.Series(metrics, name) {
			total += uint64(series.Value)
		}
		return total
	}
	return Sample{
		At:             at,
		Snapshots:      sum("etcd_network_snapshot_receive_inflights_total"),
		EndedSnapshots: sum("etcd_network_snapshot_receive_success") + sum("etcd_network_snapshot_receive_failures"),
		Bytes:          sum("etcd_network_peer_received_bytes_total"),
		Committed:      sum("etcd_server_proposals_committed_total"),
		Applied:        sum("etcd_server_proposals_applied_total"),
	}
}

// ReceivesSnapshot needs no second sample, because both servers give up a transfer that has stalled for some seconds.
func (s Sample) ReceivesSnapshot() bool { return s.Snapshots > 0 }

// ReceivesEntries reports whether the member waits only for log entries, which have been arriving since an earlier sample.
// Its applied index need not move: over a slow link, etcd sends the first large entry again with each heartbeat.
func (s Sample) ReceivesEntries(earlier Sample) bool {
	if earlier.At.IsZero() || s.Bytes < earlier.Bytes+leastBytes {
		return false
	}
	hasAppliedAll := s.Applied >= s.Committed
	return hasAppliedAll && float64(s.Bytes-earlier.Bytes) >= leastRate*s.At.Sub(earlier.At).Seconds()
}
