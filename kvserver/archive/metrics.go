package archive

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/report"
)

// Metrics are those of the continuous backup.
type Metrics struct {
	complete prometheus.Gauge
	verified prometheus.Gauge
	missing  prometheus.Gauge
	unseen   prometheus.Gauge
	failures prometheus.Counter

	objectLost, snapshotFailed, pruneFailed prometheus.Gauge
	// The leader and the verifier each know of a damage.
	brokenChain, failedVerification atomic.Bool
	// failure is the result of the leader's last round.
	failure atomic.Pointer[error]
	sent    sentBytes
	// postponed is why the verification that is due has not taken place.
	postponed atomic.Pointer[error]
}

// sentBytes counts what the store has taken.
type sentBytes struct{ atomic.Int64 }

func (s *sentBytes) Write(p []byte) (int, error) {
	s.Add(int64(len(p)))
	return len(p), nil
}

// NewMetrics registers the metrics.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{
		complete: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupComplete,
			Help: "When this member, as the leader, last found or made the continuous backup complete.",
		}),
		verified: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupVerified,
			Help: "When the continuous backup was last restored and compared with a member.",
		}),
		objectLost: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupObjectLost,
			Help: "When this member, as the leader, last found an object of the continuous backup missing or changed.",
		}),
		snapshotFailed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupSnapshotFailed, Help: "On the leader: 1 if the last regular snapshot of the continuous backup failed.",
		}),
		pruneFailed: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupPruneFailed, Help: "On the leader: 1 if old objects of the continuous backup could not be deleted.",
		}),
		missing: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupMissing,
			Help: "On the leader: revisions of this cluster that are in the continuous backup and not in its data, which was rolled back.",
		}),
		unseen: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: report.BackupUnseen,
			Help: "On a follower: since when it has writes that it does not find in the directory of the continuous backup; otherwise 0.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: report.BackupFailures, Help: "Failed attempts to write the continuous backup.",
		}),
	}
	damaged := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: report.BackupDamaged, Help: "1 if the last verification of the continuous backup failed, or a lost object is not replaced yet.",
	}, func() float64 {
		if m.brokenChain.Load() || m.failedVerification.Load() {
			return 1
		}
		return 0
	})
	registry.MustRegister(m.complete, m.verified, damaged, m.missing, m.unseen, m.failures, m.objectLost, m.snapshotFailed, m.pruneFailed)
	return m
}

func (m *Metrics) noteVerified(at time.Time) {
	if !at.IsZero() {
		m.verified.Set(float64(at.Unix()))
	}
}

// resign resets what only a leader knows.
func (m *Metrics) resign() {
	m.brokenChain.Store(false)
	m.failure.Store(nil)
	for _, gauge := range []prometheus.Gauge{m.missing, m.snapshotFailed, m.pruneFailed} {
		gauge.Set(0)
	}
}
