package archive

import "github.com/prometheus/client_golang/prometheus"

// Metrics are those of the continuous backup.
type Metrics struct {
	complete prometheus.Gauge
	verified prometheus.Gauge
	damaged  prometheus.Gauge
	missing  prometheus.Gauge
	failures prometheus.Counter
}

// NewMetrics registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		complete: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "muster_backup_complete_timestamp_seconds",
			Help: "When this member, as the leader, last found or made the continuous backup complete.",
		}),
		verified: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "muster_backup_verified_timestamp_seconds",
			Help: "When the continuous backup was last restored and compared with this member.",
		}),
		damaged: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "muster_backup_damaged", Help: "1 if the last verification of the continuous backup failed.",
		}),
		missing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "muster_backup_missing_revisions",
			Help: "On the leader: revisions of this cluster that are in the continuous backup and not in its data, which was set back.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "muster_backup_failures_total", Help: "Failed attempts to write the continuous backup.",
		}),
	}
	registry.MustRegister(m.complete, m.verified, m.damaged, m.missing, m.failures)
	return m
}
