package templates

import (
	_ "embed" // of the alert rules
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"time"
)

// Monitoring is the clusters that Prometheus is to watch.
type Monitoring struct {
	Clusters []MonitoredCluster
}

// MonitoredCluster is one of them. The paths are those that Prometheus reads the
// files at, relative to its configuration.
type MonitoredCluster struct {
	Name          string
	Targets       []string // host:port of the client ports
	CA, Cert, Key string
	// SnapshotEvery is the longest time between two scheduled snapshots, and BackupEvery the interval of the
	// continuous backup. 0 stands for the default, and a negative SnapshotEvery for a time that is unknown.
	SnapshotEvery, BackupEvery time.Duration
}

// ScrapeConfig returns the configuration of Prometheus.
func (m Monitoring) ScrapeConfig() ([]byte, error) {
	return render("prometheus.yml.tmpl", template.FuncMap{"quote": strconv.Quote}, m)
}

// AlertRules are the alert rules for clusters with the default times of backups. See Monitoring.Alerts.
//
//go:embed alerts.yml
var AlertRules []byte

const day = 24 * time.Hour

// Alerts returns AlertRules with the limits for the age of backups that fit each cluster.
func (m Monitoring) Alerts() []byte {
	rules := m.limitAge(AlertRules, "muster_last_snapshot_timestamp_seconds", func(c MonitoredCluster) time.Duration {
		if c.SnapshotEvery < 0 {
			return -1
		}
		if c.SnapshotEvery == 0 || c.SnapshotEvery == day {
			return 0
		}
		return c.SnapshotEvery + min(max(c.SnapshotEvery, 2*time.Hour), day)
	})
	return m.limitAge(rules, "muster_backup_complete_timestamp_seconds", func(c MonitoredCluster) time.Duration {
		if c.BackupEvery <= 5*time.Minute {
			return 0
		}
		return 2 * c.BackupEvery
	})
}

// limitAge gives clusters their own limit in the rule for the age of a metric. With the limit 0 a cluster
// keeps that of the rule, and with a negative one it has no alert.
func (m Monitoring) limitAge(rules []byte, metric string, limitOf func(MonitoredCluster) time.Duration) []byte {
	rule := regexp.MustCompile(`(time\(\) - max by \(cluster\) \(` + metric + `\{[^}]*)\}\) > (.*)`)
	var others, own strings.Builder
	for _, c := range m.Clusters {
		limit := limitOf(c)
		if limit != 0 {
			fmt.Fprintf(&others, ", cluster!=%q", c.Name)
		}
		if limit > 0 {
			fmt.Fprintf(&own, "\n          or ${1}, cluster=%q}) > %d", c.Name, limit/time.Second)
		}
	}
	return rule.ReplaceAll(rules, []byte("${1}"+others.String()+"}) > ${2}"+own.String()))
}

// Panel is one graph of the dashboard.
type Panel struct {
	Title string
	Query string // in PromQL; $cluster is chosen by who looks at it
	Unit  string // Grafana's name of it
	Label string // of each line
}

// Panels are the graphs of the dashboard, in rows of two.
func Panels() []Panel {
	const instance = "{{instance}}"
	quantile := func(metric string) string {
		return `histogram_quantile(0.99, sum by (instance, le) (rate(` + metric + `_bucket{cluster="$cluster"}[5m])))`
	}
	return []Panel{
		{"Healthy members", `sum(up{cluster="$cluster"})`, "none", "members"},
		{"Leader", `etcd_server_is_leader{cluster="$cluster"}`, "none", instance},
		{"Leader changes in an hour", `increase(etcd_server_leader_changes_seen_total{cluster="$cluster"}[1h])`, "none", instance},
		{"Requests", `sum by (grpc_method) (rate(grpc_server_handled_total{cluster="$cluster"}[5m]))`, "reqps", "{{grpc_method}}"},
		{"Write latency, 99th percentile", quantile("muster_write_duration_seconds"), "s", instance},
		{"Read latency, 99th percentile", quantile("muster_read_duration_seconds"), "s", instance},
		{"Sync of the raft log, 99th percentile", quantile("etcd_disk_wal_fsync_duration_seconds"), "s", instance},
		{"Round trip between members, 99th percentile", quantile("etcd_network_peer_round_trip_time_seconds"), "s", instance},
		{"Database in use, share of the quota", `etcd_mvcc_db_total_size_in_use_in_bytes{cluster="$cluster"} / etcd_server_quota_backend_bytes{cluster="$cluster"}`, "percentunit", instance},
		{"Database on disk", `etcd_mvcc_db_total_size_in_bytes{cluster="$cluster"}`, "bytes", instance},
		{"Free disk space", `muster_disk_free_bytes{cluster="$cluster"}`, "bytes", instance},
		{"Memory", `process_resident_memory_bytes{cluster="$cluster"}`, "bytes", instance},
		{"Time until a certificate expires", `muster_certificate_expiry_timestamp_seconds{cluster="$cluster"} - time()`, "s", instance + " {{certificate}}"},
		{"Age of the last backup", `time() - max(muster_last_snapshot_timestamp_seconds{cluster="$cluster"})`, "s", "cluster"},
		{"Watchers", `etcd_debugging_mvcc_watcher_total{cluster="$cluster"}`, "none", instance},
	}
}

const (
	panelWidth  = 12 // of the 24 columns that a dashboard has
	panelHeight = 8
)

// Dashboard returns the dashboard for Grafana.
func Dashboard() ([]byte, error) {
	source := map[string]string{"type": "prometheus", "uid": "${datasource}"}
	var panels []map[string]any
	for i, p := range Panels() {
		panels = append(panels, map[string]any{
			"id": i + 1, "type": "timeseries", "title": p.Title, "datasource": source,
			"gridPos":     map[string]int{"x": i % 2 * panelWidth, "y": i / 2 * panelHeight, "w": panelWidth, "h": panelHeight},
			"fieldConfig": map[string]any{"defaults": map[string]any{"unit": p.Unit, "min": 0}, "overrides": []any{}},
			"targets":     []map[string]any{{"refId": "A", "expr": p.Query, "legendFormat": p.Label, "datasource": source}},
		})
	}
	dashboard := map[string]any{
		"title": "muster", "uid": "muster", "tags": []string{"muster", "etcd"}, "schemaVersion": 39, "editable": true,
		"refresh": "30s", "time": map[string]string{"from": "now-6h", "to": "now"}, "panels": panels,
		"templating": map[string]any{"list": []map[string]any{
			{"name": "datasource", "type": "datasource", "query": "prometheus"},
			{"name": "cluster", "type": "query", "datasource": source, "query": "label_values(etcd_server_has_leader, cluster)", "refresh": 2},
		}},
	}
	text, err := json.MarshalIndent(dashboard, "", "  ")
	return append(text, '\n'), err
}
