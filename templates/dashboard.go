package templates

import (
	"encoding/json"
	"slices"
	"strings"
)

// Panel is one panel of the dashboard.
type Panel struct {
	Title string
	Query string // in PromQL; $cluster is chosen by who looks at it
	Unit  string // Grafana's name of it
	Label string // of each line
}

// panel is a Panel with its looks.
type panel struct {
	Panel
	// empty says what it means if the query has no data. Every cluster has data for a panel without it.
	empty string
	// musterd marks a panel for which etcd has no metric.
	musterd bool
	// steps are the colors of a figure in the first row, and words replace some of its values. A graph has neither.
	steps []step
	words map[string]string
}

// step is a color for the values from a threshold on. Grafana wants null for the first one.
type step struct {
	Color string `json:"color"`
	From  any    `json:"value"`
}

const (
	hasLeader = `max(etcd_server_has_leader{@})`
	// noAlarm is 0 while an alarm blocks writes.
	noAlarm = `(1 - (max(muster:alarm{@}) or vector(0)))`
	// quotaUsed is the size of its file for etcd, and the bytes in use for musterd.
	quotaUsed = `((etcd_mvcc_db_total_size_in_bytes{@} unless on (job, instance) muster_build_info{@}) ` +
		`or etcd_mvcc_db_total_size_in_use_in_bytes{@}) / etcd_server_quota_backend_bytes{@}`
	certificateEnds = `(muster_certificate_expiry_timestamp_seconds{@} or muster:client_certificate_expiry:timestamp_seconds{@} ` +
		`or muster:known_certificate_expiry:timestamp_seconds{@})`
	// Only the member that has written the backup knows that time, and only until it restarts.
	continuousAge = `time() - max(max_over_time(muster_backup_complete_timestamp_seconds{@}[1d]) > 0)`
	unknown       = "unknown: no member answers"
	host          = "{{host}}"
)

// answers are the first row. In a query, @ selects the members of the cluster; other exporters may have its label, too.
func answers() []panel {
	backupAges := `label_replace(time() - max(muster:last_snapshot:timestamp_seconds{@}), "kind", "snapshot", "", "") ` +
		`or label_replace(` + continuousAge + `, "kind", "continuous", "", "")`
	// A member has a leader only with a quorum, even if Prometheus does not reach the others.
	mayFail := `clamp_min(sum(etcd_server_has_leader{@}) - floor(count(up{@}) / 2) - 1, 0) + ` + hasLeader + ` - 1`
	return []panel{{
		Panel: Panel{"Clients can write", hasLeader + " * " + noAlarm, "none", "cluster"}, empty: unknown,
		steps: []step{{"red", nil}, {"green", 1}}, words: map[string]string{"0": "NO", "1": "yes"},
	}, {
		Panel: Panel{"Members that may fail", mayFail, "none", "cluster"}, empty: unknown,
		steps: []step{{"red", nil}, {"orange", 0}, {"green", 1}}, words: map[string]string{"-1": "no quorum"},
	}, {
		Panel: Panel{"Age of the backup", backupAges, "s", "{{kind}}"}, empty: "none seen yet",
		steps: []step{{"text", nil}}, // the limit depends on the schedule
	}, {
		Panel: Panel{"Next certificate expires in", `min(` + certificateEnds + `) - time()`, "s", "cluster"}, empty: unknown,
		steps: []step{{"red", nil}, {"orange", certificateWarning.Seconds()}, {"green", (30 * day).Seconds()}},
	}, {
		Panel: Panel{"Quota in use", `max(` + quotaUsed + `)`, "percentunit", "cluster"}, empty: unknown,
		steps: []step{{"green", nil}, {"orange", 0.8}, {"red", 0.95}},
	}}
}

// quantile takes histograms, of which a server has one.
func quantile(buckets ...string) string {
	return `histogram_quantile(0.99, sum by (host, instance, le) (rate(` + strings.Join(buckets, `[5m]) or rate(`) + `[5m])))`
}

// graphs follow in rows of two.
func graphs() []panel {
	const (
		// Earlier requests would give a latency to a cluster that serves none.
		whileLed      = ` and on () ` + hasLeader + ` == 1`
		whileWritable = whileLed + ` and on () ` + noAlarm + ` == 1`
		etcdRequests  = `etcd_server_request_duration_seconds_bucket{@, type=~`
		// A client ends each watch with Canceled.
		failed = `sum by (grpc_method, grpc_code) (rate(grpc_server_handled_total{@, grpc_code!~"OK|Canceled"}[5m])) > 0`
	)
	writes := quantile(`muster_write_duration_seconds_bucket{@}`, etcdRequests+`"Put|DeleteRange|Txn"}`) + whileWritable
	reads := quantile(`muster_read_duration_seconds_bucket{@}`, etcdRequests+`"Range|ReadonlyTxn"}`) + whileLed
	requests := `sum by (grpc_method) (rate(grpc_server_handled_total{@}[5m])) > 0`
	return []panel{
		{Panel: Panel{"Members with a leader", `sum(etcd_server_has_leader{@})`, "none", "members"}},
		{Panel: Panel{"Leader", `etcd_server_is_leader{@}`, "none", host}},
		{Panel: Panel{"Requests", requests, "reqps", "{{grpc_method}}"}, empty: "no requests"},
		{Panel: Panel{"Failed requests", failed, "reqps", "{{grpc_method}} {{grpc_code}}"}, empty: "no request has failed"},
		{Panel: Panel{"Write latency, 99th percentile", writes, "s", host}, empty: "no write succeeds, or etcd is older than 3.7"},
		{Panel: Panel{"Read latency, 99th percentile", reads, "s", host}, empty: "no leader, or etcd is older than 3.7"},
		{Panel: Panel{"Sync of the raft log, 99th percentile", quantile(`etcd_disk_wal_fsync_duration_seconds_bucket{@}`), "s", host}},
		{
			Panel: Panel{"Round trip between members, 99th percentile", quantile(`etcd_network_peer_round_trip_time_seconds_bucket{@}`), "s", host},
			empty: "no other member answers",
		},
		{Panel: Panel{"Database, share of the quota", quotaUsed, "percentunit", host}},
		{Panel: Panel{"Database on disk", `etcd_mvcc_db_total_size_in_bytes{@}`, "bytes", host}},
		{Panel: Panel{"Memory", `process_resident_memory_bytes{@}`, "bytes", host}},
		{Panel: Panel{"Watchers", `etcd_debugging_mvcc_watcher_total{@}`, "none", host}},
		{Panel: Panel{"Leader changes in an hour", `increase(etcd_server_leader_changes_seen_total{@}[1h])`, "none", host}},
		{Panel: Panel{"Time until a certificate expires", certificateEnds + ` - time()`, "s", host + " {{certificate}}{{client}}"}},
		{Panel: Panel{"Free disk space", `muster_disk_free_bytes{@}`, "bytes", host}, empty: "etcd does not report it", musterd: true},
		{Panel: Panel{"Age of the continuous backup", continuousAge, "s", "cluster"}, empty: "none is complete", musterd: true},
		{
			Panel: Panel{"Failed attempts of the continuous backup", `sum(increase(muster_backup_failures_total{@}[5m]))`, "none", "in 5 minutes"},
			empty: "the cluster has none", musterd: true,
		},
	}
}

func (p panel) forCluster() Panel {
	p.Query = strings.ReplaceAll(p.Query, "@", `job=~"muster-.+", cluster="$cluster"`)
	return p.Panel
}

// The sizes of panels, on a grid with 24 columns.
const columns, answerHeight, graphWidth, graphHeight = 24, 4, 12, 8

// Dashboard returns the dashboard for Grafana, without the panels that no server has metrics for.
func (m Monitoring) Dashboard() ([]byte, error) {
	var panels []map[string]any
	first := answers()
	for i, p := range first {
		left, right := i*columns/len(first), (i+1)*columns/len(first)
		panels = append(panels, p.model(len(panels)+1, map[string]int{"x": left, "y": 0, "w": right - left, "h": answerHeight}))
	}
	for i, p := range slices.DeleteFunc(graphs(), func(p panel) bool { return p.musterd && m.onlyEtcd() }) {
		place := map[string]int{"x": i % 2 * graphWidth, "y": answerHeight + i/2*graphHeight, "w": graphWidth, "h": graphHeight}
		panels = append(panels, p.model(len(panels)+1, place))
	}
	dashboard := map[string]any{
		"title": "muster", "uid": "muster", "tags": []string{"muster", "etcd"}, "schemaVersion": 39, "editable": true,
		"refresh": "30s", "time": map[string]string{"from": "now-6h", "to": "now"}, "panels": panels,
		"templating": map[string]any{"list": []map[string]any{
			{"name": "datasource", "type": "datasource", "query": "prometheus"},
			// A cluster stays in the list while none of its members answers.
			{"name": "cluster", "type": "query", "datasource": source(), "query": `label_values(up{job=~"muster-.+"}, cluster)`, "refresh": 2},
		}},
	}
	text, err := json.MarshalIndent(dashboard, "", "  ")
	return append(text, '\n'), err
}

func source() map[string]string {
	return map[string]string{"type": "prometheus", "uid": "${datasource}"}
}

// model returns the panel in Grafana's JSON model.
func (p panel) model(id int, place map[string]int) map[string]any {
	field := map[string]any{"unit": p.Unit}
	if p.empty != "" {
		field["noValue"] = p.empty
	}
	target := map[string]any{"refId": "A", "expr": p.forCluster().Query, "legendFormat": p.Label, "datasource": source()}
	model := map[string]any{
		"id": id, "type": "timeseries", "title": p.Title, "datasource": source(), "gridPos": place,
		"fieldConfig": map[string]any{"defaults": field, "overrides": []any{}}, "targets": []map[string]any{target},
	}
	if p.steps == nil {
		field["min"] = 0
		return model
	}
	// A range would show the last value of a cluster that no longer answers.
	target["instant"], target["range"] = true, false
	model["type"] = "stat"
	model["options"] = map[string]any{"graphMode": "none", "reduceOptions": map[string]any{"calcs": []string{"last"}}}
	field["color"], field["thresholds"] = map[string]string{"mode": "thresholds"}, map[string]any{"mode": "absolute", "steps": p.steps}
	if len(p.words) > 0 {
		texts := map[string]any{}
		for value, word := range p.words {
			texts[value] = map[string]string{"text": word}
		}
		field["mappings"] = []map[string]any{{"type": "value", "options": texts}}
	}
	return model
}
