package collector

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"muster/kvserver/report"
	"muster/provision/base/clock"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/etcdbinary"
)

// Metrics are those of a member that a finding can depend on.
type Metrics struct {
	Values map[string]float64
	// Release is that of musterd; empty for etcd.
	Release      string   `json:",omitzero"`
	GrowthLimits []string `json:",omitzero"`
	// ClusterVersion is the MAJOR.MINOR on which the members of an etcd have agreed.
	ClusterVersion string `json:",omitzero"`
	// Starved reports that the member is slow because it waits for a processor.
	Starved bool `json:",omitzero"`
}

const hasLeader, isLeader = "etcd_server_has_leader", "etcd_server_is_leader"

// quotaBytes is for etcd before 3.6, whose status lacks the quota.
const quotaBytes = "etcd_server_quota_backend_bytes"

var usedMetrics = []string{
	hasLeader, isLeader, quotaBytes, report.ProcessStart, report.BackupComplete, report.BackupVerified, report.BackupObjectLost,
	report.BackupSnapshotFailed, report.BackupPruneFailed, report.BackupDamaged, report.BackupFailures, report.BackupMissing, report.StoreVerified,
	report.BackupUnseen,
}

// hashesSums reports whether the hash of the member reads no values.
func (m Metrics) hashesSums() bool {
	_, has := m.Values[report.StoreVerified]
	return has
}

func metricsOf(body []byte, err error) Reading[Metrics] {
	if err != nil {
		return readingOf(Metrics{}, err)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
	m := Metrics{Values: map[string]float64{}, Release: report.ReleaseOfMetrics(body)}
	for _, name := range usedMetrics {
		for _, series := range families[name].GetMetric() {
			m.Values[name] += series.GetGauge().GetValue() + series.GetCounter().GetValue()
		}
	}
	for _, series := range report.Series(body, "muster_slow_member") {
		m.Starved = m.Starved || series.Value == 1 && series.Metric["reason"] == "processor"
	}
	for _, series := range report.Series(body, "etcd_cluster_version") {
		if series.Value == 1 {
			m.ClusterVersion = string(series.Metric["cluster_version"])
		}
	}
	for _, limit := range report.GrowthLimits(body) {
		m.GrowthLimits = append(m.GrowthLimits, limit.String())
	}
	return readingOf(m, err)
}

// get reads a path of the metrics port, which needs no certificate.
func (h *Host) get(ctx context.Context, path string) ([]byte, error) {
	if h.Remote == nil {
		return nil, h.Err
	}
	return through(h).get(ctx, nil, h.Serving.MetricsURL+path)
}

// ReadMetrics reads the metrics of the member of a host.
func ReadMetrics(ctx context.Context, h Host) Reading[Metrics] {
	return metricsOf(h.get(ctx, "/metrics"))
}

// ReadHistory reads the history of the member of a host.
func ReadHistory(ctx context.Context, h Host) Reading[report.History] {
	return decoded[report.History](h.get(ctx, "/history"))
}

func readCondition(ctx context.Context, h *Host) Reading[report.Condition] {
	return decoded[report.Condition](h.get(ctx, report.ConditionPath))
}

// readReady asks a member that has not answered at its client port whether it serves all the same.
func readReady(ctx context.Context, h *Host, to *HostReadings) {
	if to.Ready = (Reading[bool]{}); to.Member.State == Present || to.Metrics.Value.Values[hasLeader] == 0 {
		return
	}
	_, err := h.get(ctx, "/readyz?exclude=data_corruption")
	if errors.As(err, new(absence)) {
		_, err = h.get(ctx, etcdbinary.HealthPath+"&exclude=CORRUPT")
	}
	if to.Ready = readingOf(true, err); errors.Is(err, errUnavailable) {
		to.Ready = readingOf(false, nil)
	}
}

// A leader has heard a member within recentContact, and has lost it after lostContact.
const recentContact, lostContact = time.Second, 5 * time.Second

// confirmContacts asks the leader again if it alone vouches for a member. That member may have just
// failed, and a new leader counts the time from its own first message.
func (c *reader) confirmContacts(ctx context.Context, seen *Result) {
	vouched := slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.Member.Unknown && h.Member.Heard }) ||
		slices.ContainsFunc(c.Outsiders, func(m Outsider) bool { return m.Led.State != Present && c.contact(m.ID).Heard })
	if !vouched || clock.Pause(ctx, recentContact) != nil {
		return
	}
	c.each(func(h *Host, to *HostReadings) {
		if len(to.Condition.Value.Peers) > 0 && h.Remote != nil {
			to.Condition = readCondition(ctx, h)
		}
	})
}
