package collector

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"muster/kvserver/report"
	"muster/provision/base/clock"
	"muster/provision/base/reading"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/etcdbinary"
)

var usedMetrics = []string{
	diagnosis.HasLeaderMetric, diagnosis.IsLeaderMetric, diagnosis.QuotaMetric, report.ProcessStart, report.BackupComplete,
	report.BackupVerified, report.BackupObjectLost,
	report.BackupSnapshotFailed, report.BackupPruneFailed, report.BackupDamaged, report.BackupFailures, report.BackupMissing, report.StoreVerified,
	report.BackupUnseen,
}

func metricsOf(body []byte, err error) Reading[diagnosis.Metrics] {
	if err != nil {
		return readingOf(diagnosis.Metrics{}, err)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(usedLines(body)))
	m := diagnosis.Metrics{Values: map[string]float64{}, Release: report.ReleaseOfMetrics(body)}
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

// usedLines drops the hundreds of other series, which are slow to parse. An answer that has none of the
// used ones stays whole, so that the parser says what it is.
func usedLines(body []byte) (used []byte) {
	for line := range bytes.Lines(body) {
		series := bytes.TrimPrefix(line, []byte("# TYPE "))
		if end := bytes.IndexAny(series, " {"); end > 0 && slices.Contains(usedMetrics, string(series[:end])) {
			used = append(used, line...)
		}
	}
	if used == nil {
		return body
	}
	return used
}

// get reads a path of the metrics port, which needs no certificate.
func (h *Host) get(ctx context.Context, path string) ([]byte, error) {
	if h.Remote == nil {
		return nil, h.Err
	}
	return through(h).get(ctx, nil, h.Serving.MetricsURL+path)
}

// ReadMetrics reads the metrics of the member of a host.
func ReadMetrics(ctx context.Context, h Host) Reading[diagnosis.Metrics] {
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
func readReady(ctx context.Context, h *Host, to *diagnosis.Host) {
	if to.Ready = (Reading[bool]{}); to.Member.Present() || to.Metrics.OrZero().Values[diagnosis.HasLeaderMetric] == 0 {
		return
	}
	_, err := h.get(ctx, "/readyz?exclude=data_corruption")
	if reading.IsAbsent(err) {
		_, err = h.get(ctx, etcdbinary.HealthPath+"&exclude=CORRUPT")
	}
	if to.Ready = readingOf(true, err); errors.Is(err, errUnavailable) {
		to.Ready = readingOf(false, nil)
	}
}

// confirmContacts asks the leader again if it alone vouches for a member. That member may have just
// failed, and a new leader counts the time from its own first message.
func (c *reader) confirmContacts(ctx context.Context, seen diagnosis.Evidence) {
	seen.Unlisted = c.Unlisted
	if !seen.RestsOnContacts() || clock.Pause(ctx, diagnosis.RecentContact) != nil {
		return
	}
	c.each(func(h *Host, to *diagnosis.Host) {
		if len(to.Condition.OrZero().Peers) > 0 && h.Remote != nil {
			to.Condition = readCondition(ctx, h)
		}
	})
}

// hashesSums reports whether the hash of the member reads no values.
func hashesSums(m diagnosis.Metrics) bool {
	_, has := m.Values[report.StoreVerified]
	return has
}
