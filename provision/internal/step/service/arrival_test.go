package service

import (
	"fmt"
	"testing"
	"time"

	"muster/provision/internal/etcd/inflow"
)

func TestArrivingDataCountsAsProgress(t *testing.T) {
	type look struct {
		snapshots, received, failed, kib, committed, applied int
		want                                                 bool
	}
	for name, looks := range map[string][]look{
		"only heartbeats":        {{}, {kib: 16}, {kib: 32}},
		"one snapshot":           {{}, {snapshots: 1, want: true}, {snapshots: 1, want: true}, {received: 1}},
		"a stalled snapshot":     {{snapshots: 1, want: true}, {failed: 1}},
		"a link that breaks":     {{snapshots: 1, want: true}, {snapshots: 1, failed: 2, want: true}, {snapshots: 1, failed: 3}},
		"slower than the writes": {{snapshots: 1, want: true}, {snapshots: 1, received: 3}},
		"failures of yesterday":  {{snapshots: 1, failed: 9, want: true}, {snapshots: 1, failed: 10, want: true}},
		"large log entries":      {{kib: 1000}, {kib: 2000, want: true}, {kib: 2500, want: true}, {kib: 2500}},
		"entries without an end": {{}, {kib: 200_000, want: true}, {kib: 400_000}},
		"it applies nothing":     {{}, {kib: 1000, committed: 50}},
		"it follows the writes":  {{}, {kib: 1000, committed: 50, applied: 50}},
		"after a restart":        {{kib: 9000}, {kib: 10}, {kib: 1000, want: true}},
	} {
		var a arrival
		if a.advances(inflow.Sample{}) {
			t.Errorf("%s: a member that does not answer makes progress", name)
		}
		for i, l := range looks {
			metrics := fmt.Appendf(nil, `etcd_network_snapshot_receive_inflights_total{From="a"} 0
etcd_network_snapshot_receive_inflights_total{From="b"} %d
etcd_network_snapshot_receive_success{From="b"} %d
etcd_network_snapshot_receive_failures{From="b"} %d
etcd_network_peer_received_bytes_total{From="b"} %d
etcd_server_proposals_committed_total %d
etcd_server_proposals_applied_total %d
`, l.snapshots, l.received, l.failed, l.kib<<10, l.committed, l.applied)
			if got := a.advances(inflow.Parse(metrics, time.Unix(int64(10*i), 0))); got != l.want {
				t.Errorf("%s: look %d shows progress: %v", name, i, got)
			}
		}
	}
}
