package kvserver

import (
	"crypto/tls"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/etcd/server/v3/features"

	"muster/kvserver/internal/metrics"
)

// memberMetrics are the collectors of the parts of a member.
type memberMetrics struct {
	registry *prometheus.Registry
	replica  *metrics.Replica
	leases   *metrics.Leases
	rpc      *metrics.RPC
	health   *metrics.Health
}

func newMetrics(c Config) *memberMetrics {
	registry := prometheus.NewRegistry()
	return &memberMetrics{
		registry: registry,
		replica:  metrics.NewReplica(registry),
		leases:   metrics.NewLeases(registry),
		rpc:      metrics.NewRPC(registry, c.ExtensiveMetrics),
		health:   metrics.NewHealth(registry),
	}
}

// expiries are those of the certificates that a member presents. They are loaded
// again when their files change.
func expiries(ports map[string]*tls.Config) map[string]func() time.Time {
	found := map[string]func() time.Time{}
	for port, config := range ports {
		if config == nil {
			continue
		}
		found[port] = func() time.Time {
			certificate, err := config.GetCertificate(nil)
			if err != nil || certificate.Leaf == nil {
				return time.Time{}
			}
			return certificate.Leaf.NotAfter
		}
	}
	return found
}

// registerState adds what is read at each scrape.
func (s *Server) registerState(clientTLS *tls.Config) {
	store := s.replica.Machine()
	s.metrics.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "muster_history_conflicts", Help: "Number of members whose history differs from that of this member.",
	}, func() float64 { return float64(len(s.replica.Conflicts())) }))
	s.metrics.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "muster_watch_delay_seconds", Help: "Time for which the watch that is furthest behind has been waiting for events.",
	}, func() float64 { return s.watches.Delay().Seconds() }))
	s.metrics.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "muster_bulk_write_delay_seconds_total",
		Help: "Time for which transactions with many writes have waited for the removal of compacted history.",
	}, func() float64 { return s.load.Slowed().Seconds() }))
	s.metrics.registry.MustRegister(&s.clientCerts)
	metrics.RegisterDisk(s.metrics.registry, s.config.DataDir)
	metrics.RegisterState(s.metrics.registry, metrics.State{
		Member:  s.replica.Member(),
		Leader:  func() uint64 { return s.replica.Status().Leader },
		Learner: s.learner,
		Members: func() (ids []uint64) {
			for _, member := range store.Members() {
				ids = append(ids, member.ID)
			}
			return ids
		},
		Alarms:       store.Alarms,
		Committed:    func() uint64 { return s.replica.Status().Committed },
		Applied:      func() uint64 { return s.replica.Status().Applied },
		LogEntries:   s.replica.LogEntries,
		Size:         store.Space().Size,
		InUse:        store.Space().InUseWithV2,
		Quota:        s.config.quota(),
		Revision:     store.Revision,
		Compacted:    store.CompactedRevision,
		AuthRevision: func() uint64 { return store.Auth().Revision() },
		Watches:      s.watches.Stats,
		Expiries:     expiries(map[string]*tls.Config{"client": clientTLS, "peer": s.peerTLS}),
		Gates: map[string]bool{
			string(features.InitialCorruptCheck): s.config.InitialCorruptCheck,
			string(features.CompactHashCheck):    s.config.CompactHashCheck,
		},
	})
}
