// Package metrics names what a member counts. Where the meaning is etcd's, so
// are name, type, labels and buckets: dashboards and alerts that were made for
// etcd find what they ask for. The rest is under muster_.
//
// The parts of a member hold the collectors they feed; each costs a few atomic
// operations to feed.
package metrics

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/kvserver/internal/store/machine"
)

// Replica is what replication counts.
type Replica struct {
	// FsyncSeconds is how long the log took to take entries in, the flush to the
	// disk included; LogBytes is how much it took.
	FsyncSeconds prometheus.Histogram
	LogBytes     prometheus.Gauge
	// CommitSeconds is how long the state machine took for what it was given at
	// once, which ends in one write to the store.
	CommitSeconds prometheus.Histogram
	SlowApplies   prometheus.Counter

	// WriteSeconds and ReadSeconds are how long clients of this member waited until
	// a write was applied, and until a linearizable read could begin.
	WriteSeconds, ReadSeconds prometheus.Histogram

	LeaderChanges     prometheus.Counter
	ProposalsPending  prometheus.Gauge
	ProposalsFailed   prometheus.Counter
	BatchRequests     prometheus.Histogram
	Forwarded         prometheus.Counter
	ReadRounds        prometheus.Counter
	SlowReads         prometheus.Counter
	FailedReads       prometheus.Counter
	HeartbeatFailures prometheus.Counter
	Handovers         *prometheus.CounterVec // by reason
	Slow              *prometheus.GaugeVec   // by reason

	// SnapshotInstalls are under way; SnapshotSeconds is how long it took to
	// receive one.
	SnapshotInstalls prometheus.Gauge
	SnapshotSeconds  prometheus.Histogram

	Operations *machine.Operations
	Appends    Appends
	Peers      Peers
}

// Appends are the messages in which leaders send the log, those without entries
// included.
type Appends struct{ Sent, Received atomic.Uint64 }

// SlowRead is what a read may wait for before it is counted as slow.
const SlowRead = time.Second

// Peers is what goes between this member and each other one, whose id, in
// hexadecimal, is the label.
type Peers struct {
	Sent, Received        *prometheus.CounterVec   // bytes
	SendFailures          *prometheus.CounterVec   // requests
	RoundTrip             *prometheus.HistogramVec // seconds
	Active                *prometheus.GaugeVec     // 1 while it answers
	Disconnected          *prometheus.CounterVec
	SnapshotsSent         *prometheus.CounterVec
	SnapshotsFailed       *prometheus.CounterVec
	SnapshotsBeingSent    *prometheus.GaugeVec
	SnapshotSendSeconds   *prometheus.HistogramVec
	SnapshotsReceived     *prometheus.CounterVec
	SnapshotReceiveFailed *prometheus.CounterVec

	SnapshotsBeingReceived *prometheus.GaugeVec
	SnapshotReceiveSeconds *prometheus.HistogramVec

	observer atomic.Pointer[ProbeObserver]
}

// ProbeObserver is told of every probe: how long the answer of a member took, or
// that there was none.
type ProbeObserver func(to uint64, took time.Duration, err error)

// etcd's buckets of short and of long times, in seconds.
func short() []float64 { return prometheus.ExponentialBuckets(0.001, 2, 14) }
func long() []float64  { return prometheus.ExponentialBuckets(0.1, 2, 10) }

type factory struct{ promauto.Factory }

func (f factory) counter(name, help string) prometheus.Counter {
	return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (f factory) count(name, help string, value func() int64) {
	f.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

func (f factory) gauge(name, help string) prometheus.Gauge {
	return f.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

func (f factory) histogram(name, help string, buckets []float64) prometheus.Histogram {
	return f.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
}

func (f factory) counters(name, help string, labels ...string) *prometheus.CounterVec {
	return f.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

func (f factory) gauges(name, help string, labels ...string) *prometheus.GaugeVec {
	return f.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
}

func (f factory) histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return f.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// NewReplica makes the collectors and registers them; nil registers nowhere.
func NewReplica(registry prometheus.Registerer) *Replica {
	f := factory{promauto.With(registry)}
	operations := &machine.Operations{}
	f.count("etcd_mvcc_put_total", "Number of put keys.", operations.Puts.Load)
	f.count("etcd_mvcc_delete_total", "Number of deleted keys.", operations.Deletes.Load)
	f.count("etcd_mvcc_range_total", "Number of range requests served by this member.", operations.Ranges.Load)
	f.count("etcd_mvcc_txn_total", "Number of transactions, including read-only ones.", operations.Txns.Load)
	f.count("muster_store_write_stalls_total", "Number of times that writes waited for the database to flush or merge its files.",
		operations.Stalls.Count.Load)
	f.NewCounterFunc(prometheus.CounterOpts{Name: "muster_store_write_stall_seconds_total", Help: "Duration of the write stalls that have ended."},
		func() float64 { return time.Duration(operations.Stalls.Nanoseconds.Load()).Seconds() })
	return &Replica{
		Operations:   operations,
		FsyncSeconds: f.histogram("etcd_disk_wal_fsync_duration_seconds", "Duration of writing and syncing entries to the raft log.", short()),
		LogBytes:     f.gauge("etcd_disk_wal_write_bytes_total", "Number of bytes written to the raft log."),
		CommitSeconds: f.histogram("etcd_disk_backend_commit_duration_seconds",
			"Duration of committing a batch of requests to the database.", short()),
		SlowApplies:       f.counter("etcd_server_slow_apply_total", "Number of request batches that were slow to apply."),
		WriteSeconds:      f.histogram("muster_write_duration_seconds", "Duration of a write through this member, until it was applied.", short()),
		ReadSeconds:       f.histogram("muster_read_duration_seconds", "Time that a linearizable read through this member waited for the quorum check.", short()),
		LeaderChanges:     f.counter("etcd_server_leader_changes_seen_total", "Number of leader changes seen by this member."),
		ProposalsPending:  f.gauge("etcd_server_proposals_pending", "Number of client requests of this member that wait for the raft log."),
		ProposalsFailed:   f.counter("etcd_server_proposals_failed_total", "Number of client requests of this member that failed in the raft log or timed out."),
		BatchRequests:     f.histogram("muster_raft_batch_requests", "Number of requests per raft log entry written by this member as the leader.", prometheus.ExponentialBuckets(1, 2, 12)),
		Forwarded:         f.counter("muster_raft_forwarded_requests_total", "Number of requests that this member forwarded to the leader."),
		ReadRounds:        f.counter("muster_raft_read_rounds_total", "Number of quorum checks for linearizable reads; one check serves all waiting reads."),
		SlowReads:         f.counter("etcd_server_slow_read_indexes_total", "Number of linearizable reads that waited long for the read index from the leader."),
		FailedReads:       f.counter("etcd_server_read_indexes_failed_total", "Number of linearizable reads that got no read index from the leader."),
		HeartbeatFailures: f.counter("etcd_server_heartbeat_send_failures_total", "Number of heartbeats that this member as the leader did not send because its disk did not respond."),
		Handovers:         f.counters("muster_leader_handovers_total", "Number of times this member handed leadership to a faster one.", "reason"),
		Slow:              f.gauges("muster_slow_member", "1 while this member is much slower than a quorum of the others.", "reason"),
		SnapshotInstalls:  f.gauge("etcd_server_snapshot_apply_in_progress_total", "1 while a snapshot from the leader is being installed."),
		SnapshotSeconds:   f.histogram("etcd_snap_db_save_total_duration_seconds", "Duration of receiving a snapshot from the leader.", long()),
		Peers: Peers{
			Sent:                  f.counters("etcd_network_peer_sent_bytes_total", "Number of bytes sent to another member.", "To"),
			Received:              f.counters("etcd_network_peer_received_bytes_total", "Number of bytes received from another member.", "From"),
			SendFailures:          f.counters("etcd_network_peer_sent_failures_total", "Number of failed requests to another member.", "To"),
			RoundTrip:             f.histograms("etcd_network_peer_round_trip_time_seconds", "Round-trip time of a probe to another member.", prometheus.ExponentialBuckets(0.0001, 2, 16), "To"),
			Active:                f.gauges("etcd_network_active_peers", "1 while another member answers probes.", "Local", "Remote"),
			Disconnected:          f.counters("etcd_network_disconnected_peers_total", "Number of times another member stopped answering probes.", "Local", "Remote"),
			SnapshotsSent:         f.counters("etcd_network_snapshot_send_success", "Number of snapshots sent to another member.", "To"),
			SnapshotsFailed:       f.counters("etcd_network_snapshot_send_failures", "Number of snapshots that could not be sent to another member.", "To"),
			SnapshotsBeingSent:    f.gauges("etcd_network_snapshot_send_inflights_total", "Number of snapshots currently being sent to another member.", "To"),
			SnapshotSendSeconds:   f.histograms("etcd_network_snapshot_send_total_duration_seconds", "Duration of sending a snapshot to another member.", long(), "To"),
			SnapshotsReceived:     f.counters("etcd_network_snapshot_receive_success", "Number of snapshots received from another member.", "From"),
			SnapshotReceiveFailed: f.counters("etcd_network_snapshot_receive_failures", "Number of snapshots from another member that could not be received.", "From"),

			SnapshotsBeingReceived: f.gauges("etcd_network_snapshot_receive_inflights_total", "Number of snapshots currently being received from another member.", "From"),
			SnapshotReceiveSeconds: f.histograms("etcd_network_snapshot_receive_total_duration_seconds", "Duration of receiving a snapshot from another member.", long(), "From"),
		},
	}
}

// Leases is what the keeping of leases counts.
type Leases struct {
	Granted, Revoked prometheus.Counter
	Renewed, Expired prometheus.Counter // by this member, as the leader
	TTL              prometheus.Histogram
}

// NewLeases makes the collectors and registers them; nil registers nowhere.
func NewLeases(registry prometheus.Registerer) *Leases {
	f := factory{promauto.With(registry)}
	return &Leases{
		Granted: f.counter("etcd_debugging_lease_granted_total", "Number of granted leases."),
		Revoked: f.counter("etcd_debugging_lease_revoked_total", "Number of revoked leases, including expired ones."),
		Renewed: f.counter("etcd_debugging_lease_renewed_total", "Number of leases renewed by this member as the leader."),
		Expired: f.counter("etcd_debugging_server_lease_expired_total", "Number of leases that expired while this member was the leader."),
		TTL:     f.histogram("etcd_debugging_lease_ttl_total", "TTL of granted leases in seconds.", prometheus.ExponentialBuckets(1, 2, 24)),
	}
}
