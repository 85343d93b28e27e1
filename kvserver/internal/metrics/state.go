package metrics

import (
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/version"
	etcdruntime "go.etcd.io/etcd/pkg/v3/runtime"
	"go.etcd.io/etcd/server/v3/features"

	"muster/kvserver/internal/store/watch"
	"muster/kvserver/report"
)

// State is what a member can tell at any moment. Every function is called at
// each scrape.
type State struct {
	Member  uint64
	Leader  func() uint64
	Learner func() bool
	// Members are the ids of all, this one's included.
	Members func() []uint64
	Alarms  func() []*pb.AlarmMember
	// Committed and Applied are indexes of the raft log, of which LogEntries are
	// kept.
	Committed, Applied, LogEntries func() uint64
	// Size and InUse are bytes of the store, of which Quota may be in use.
	Size, InUse         func() int64
	Quota               int64
	Revision, Compacted func() int64
	AuthRevision        func() uint64
	Watches             func() watch.Stats
	// Expiries tell when the certificates of the ports expire, by the name of the
	// port.
	Expiries map[string]func() time.Time
	// Gates are the feature gates that are not at their default.
	Gates map[string]bool
}

// RegisterState registers what is read at each scrape: of the member, of the
// process and of Go.
func RegisterState(registry prometheus.Registerer, s State) {
	f := factory{promauto.With(registry)}
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		known{s, prometheus.NewDesc("etcd_network_known_peers", "1 for each known member.", []string{"Local", "Remote"}, nil)},
		raised{s, prometheus.NewDesc("etcd_debugging_server_alarms", "1 for each raised alarm.", []string{"server_id", "alarm_type"}, nil)},
	)
	self := ID(s.Member)
	f.label("etcd_server_id", "ID of this member.", "server_id", self)
	f.label("etcd_server_version", "etcd version that this member serves.", "server_version", version.Version)
	f.label(report.BuildInfo, "Release of musterd.", "version", report.Release())
	f.label("etcd_server_go_version", "Go version that musterd was built with.", "server_go_version", runtime.Version())
	f.label("etcd_cluster_version", "etcd version that the cluster serves.", "cluster_version", version.Cluster(version.Version))
	f.truth("etcd_server_has_leader", "1 while a leader is known.", func() bool { return s.Leader() != 0 })
	f.truth("etcd_server_is_leader", "1 while this member is the leader.", func() bool { return s.Leader() == s.Member })
	f.truth("etcd_server_is_learner", "1 while this member is a learner.", s.Learner)
	read(f, "etcd_server_proposals_committed_total", "Index of the last committed raft log entry.", s.Committed)
	read(f, "etcd_server_proposals_applied_total", "Index of the last applied raft log entry.", s.Applied)
	read(f, "muster_raft_log_entries", "Number of entries in the raft log.", s.LogEntries)
	read(f, "etcd_server_quota_backend_bytes", "Database size in bytes above which writes are refused.", func() int64 { return s.Quota })
	read(f, "etcd_mvcc_db_total_size_in_bytes", "Size of the database on disk in bytes.", s.Size)
	read(f, "etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes in use in the database.", s.InUse)
	read(f, "etcd_debugging_mvcc_current_revision", "Current revision of the keys.", s.Revision)
	read(f, "etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.", s.Compacted)
	read(f, "etcd_debugging_auth_revision", "Revision of users, roles and permissions.", s.AuthRevision)
	read(f, "etcd_debugging_mvcc_watch_stream_total", "Number of open watch streams.", func() int64 { return s.Watches().Streams })
	read(f, "etcd_debugging_mvcc_watcher_total", "Number of watchers.", func() int64 { return s.Watches().Watchers })
	read(f, "etcd_debugging_mvcc_slow_watcher_total", "Number of slow watchers, which read events from the history.", func() int64 { return s.Watches().Slow })
	read(f, "etcd_debugging_mvcc_pending_events_total", "Number of events that wait to be sent to watchers.", func() int64 { return s.Watches().Pending })
	f.count("etcd_debugging_mvcc_events_total", "Number of events sent to watchers.", func() int64 { return s.Watches().Delivered })
	read(f, "os_fd_limit", "Maximum number of open file descriptors.", func() uint64 { return orZero(etcdruntime.FDLimit()) })
	read(f, "os_fd_used", "Number of open file descriptors.", func() uint64 { return orZero(etcdruntime.FDUsage()) })
	for port, expiry := range s.Expiries {
		f.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "muster_certificate_expiry_timestamp_seconds", Help: "Time at which the certificate of a port expires.",
			ConstLabels: prometheus.Labels{"certificate": port},
		}, func() float64 { return float64(expiry().Unix()) })
	}
	gates := f.gauges("etcd_server_feature_enabled", "1 if the feature gate is enabled.", "name", "stage")
	for feature, spec := range features.DefaultEtcdServerFeatureGates {
		on, set := s.Gates[string(feature)]
		if !set {
			on = spec.Default
		}
		gates.WithLabelValues(string(feature), strings.ToUpper(string(spec.PreRelease))).Set(truth(on))
	}
}

func orZero(n uint64, err error) uint64 {
	if err != nil {
		return 0
	}
	return n
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (f factory) truth(name, help string, value func() bool) {
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return truth(value()) })
}

func (f factory) label(name, help, label, value string) {
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: prometheus.Labels{label: value}}, func() float64 { return 1 })
}

func read[T int64 | uint64](f factory, name, help string, value func() T) {
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) })
}

// known is a gauge for every member there is.
type known struct {
	State
	desc *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (k known) Describe(descs chan<- *prometheus.Desc) { descs <- k.desc }

// Collect implements prometheus.Collector.
func (k known) Collect(metrics chan<- prometheus.Metric) {
	for _, member := range k.Members() {
		metrics <- prometheus.MustNewConstMetric(k.desc, prometheus.GaugeValue, 1, ID(k.Member), ID(member))
	}
}

// raised is a gauge for every alarm that is raised.
type raised struct {
	State
	desc *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (r raised) Describe(descs chan<- *prometheus.Desc) { descs <- r.desc }

// Collect implements prometheus.Collector.
func (r raised) Collect(metrics chan<- prometheus.Metric) {
	for _, alarm := range r.Alarms() {
		metrics <- prometheus.MustNewConstMetric(r.desc, prometheus.GaugeValue, 1, ID(alarm.GetMemberID()), alarm.GetAlarm().String())
	}
}

// Health is what the health checks count.
type Health struct {
	Successes, Failures prometheus.Counter
	last                *prometheus.GaugeVec
	checks              *prometheus.CounterVec
}

// NewHealth makes the collectors and registers them; nil registers nowhere.
func NewHealth(registry prometheus.Registerer) *Health {
	f := factory{promauto.With(registry)}
	return &Health{
		Successes: f.counter("etcd_server_health_success", "Number of successful /health checks."),
		Failures:  f.counter("etcd_server_health_failures", "Number of failed /health checks."),
		last:      f.gauges("etcd_server_healthcheck", "1 if the last check of this type and name passed.", "type", "name"),
		checks:    f.counters("etcd_server_healthchecks_total", "Number of checks of this type and name, by status.", "type", "name", "status"),
	}
}

// Checked counts one check of /livez or /readyz, the kind.
func (h *Health) Checked(kind, name string, err error) {
	status := "success"
	if err != nil {
		status = "error"
	}
	h.last.WithLabelValues(kind, name).Set(truth(err == nil))
	h.checks.WithLabelValues(kind, name, status).Inc()
}
